package backup

import (
	"bytes"
	"path/filepath"
	"testing"

	"hacluster/test/frozen"
)

func TestFrozenContent(t *testing.T) { frozen.JSON[Backup](t, "backup-content") }

func TestFrozenFile(t *testing.T) {
	frozen.Files(t, "backup", func(dir string) {
		frozen.WriteFile(t, filepath.Join(dir, "idm.backup"), encode(t, sample()))
		frozen.WriteJSON(t, filepath.Join(dir, "want.json"), sample())
	}, func(t *testing.T, dir string, _ bool) {
		got, err := Decode(bytes.NewReader(frozen.ReadFile(t, filepath.Join(dir, "idm.backup"))))
		if err != nil {
			t.Fatal(err)
		}
		frozen.CheckNothingLost(t, filepath.Join(dir, "want.json"), got)
	})
}
