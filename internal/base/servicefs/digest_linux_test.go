package servicefs

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestHashingHasLowPriorityAndTheRightsOfTheService(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "secret"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	files := ForUser(User{Name: "nobody"})
	for _, contentBytes := range []int64{1, MaxBatchBytes} {
		if got, err := files.Describe(t.Context(), dir, []string{"secret"}, contentBytes); err != nil || got[0] != (Description{State: Denied}) {
			t.Errorf("with %d bytes: got %+v, %v", contentBytes, got, err)
		}
	}

	pid := helperFor(*files.WithOwnHelper(hashingPurpose).always).cmd.Process.Pid
	if priority, err := unix.Getpriority(unix.PRIO_PROCESS, pid); err != nil || 20-priority < hashingNice {
		t.Errorf("the helper has the nice value %d (%v)", 20-priority, err)
	}
}
