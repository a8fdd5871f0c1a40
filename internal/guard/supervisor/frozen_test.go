package supervisor

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/test/frozen"
)

// After the programs are replaced, a running supervisor can start an agent of the new version.
func TestFrozenMessages(t *testing.T) {
	frozen.JSON[deadline.Message](t, "supervisor-message")
	frozen.JSON[Action](t, "supervisor-action")
}

// An upgrade causes no downtime only if the new version reads the runtime files of the previous version.
func TestFrozenRuntimeFiles(t *testing.T) {
	const bootID = "0f1e2d3c-0000-4000-8000-000000000000"
	until, held := time.Unix(1000, 0), frozen.Sample[deadline.Held]()
	frozen.Files(t, "runtime", func(dir string) {
		file, err := os.Create(filepath.Join(dir, "lease"))
		if err != nil {
			t.Fatal(err)
		}
		leaseFile := &LeaseFile{file: file, bootID: bootID}
		leaseFile.Write(until)
		leaseFile.Close()

		data, err := encodeHeld(held, bootID)
		if err != nil {
			t.Fatal(err)
		}
		frozen.WriteFile(t, filepath.Join(dir, "held"), data)
		frozen.WriteJSON(t, filepath.Join(dir, "held.want.json"), held)
	}, func(t *testing.T, dir string, isLatest bool) {
		leasePath := LeaseFilePath(filepath.Join(dir, "had.sock"))
		if got := parseLeaseFile(string(frozen.ReadFile(t, leasePath)), bootID); !got.Equal(until) {
			t.Errorf("the lease expires at %v, want %v", got, until)
		}
		got, err := parseHeld(frozen.ReadFile(t, heldPath(leasePath)), bootID)
		if err != nil {
			t.Fatal(err)
		}
		frozen.CheckNothingLost(t, filepath.Join(dir, "held.want.json"), got)
		if isLatest {
			frozen.CheckNothingNew(t, filepath.Join(dir, "held.want.json"), held)
		}
	})
}
