package appdata

import (
	"testing"

	"hacluster/internal/base/proc"
)

const smbMount = `2 1 0:9 / /srv/my\040files ro,relatime shared:1 - cifs //files/shop rw,username=Shop User` + "\n"

func TestMountOptionMayContainSpace(t *testing.T) {
	table := newMountTable(proc.ParseMounts(smbMount))
	if got := table.find("/srv/my files/a"); got != (mount{networkFS: "cifs", isReadOnly: true}) {
		t.Errorf("got %+v", got)
	}
}

func FuzzParseMounts(f *testing.F) {
	f.Add(smbMount)
	f.Fuzz(func(t *testing.T, text string) {
		table := newMountTable(proc.ParseMounts(text))
		for _, m := range table {
			if m.networkFS != "" && (proc.Mount{FSType: m.networkFS}).NetworkType() != m.networkFS {
				t.Errorf("the service has chosen the printed type %q", m.networkFS)
			}
		}
	})
}
