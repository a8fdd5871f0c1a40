package proc

import (
	"os"
	"strings"
	"testing"
)

func TestMountTableIsReadCompletelyOrNotAtAll(t *testing.T) {
	if table, err := ReadMounts(os.Getpid(), 16<<20); err != nil || len(table) == 0 {
		t.Errorf("got %d mounts, %v", len(table), err)
	}
	if table, err := ReadMounts(os.Getpid(), 50); err == nil {
		t.Errorf("got a part of the table: %+v", table)
	}
}

func FuzzParseMounts(f *testing.F) {
	f.Add("31 25 0:25 / /srv/uploads rw shared:7 - nfs4 files:/uploads rw\n32 25 - nfs")
	f.Fuzz(func(t *testing.T, table string) {
		for _, m := range ParseMounts(table) {
			if strings.ContainsAny(m.ID+m.FSType, " \n") {
				t.Errorf("got %+v", m)
			}
		}
	})
}
