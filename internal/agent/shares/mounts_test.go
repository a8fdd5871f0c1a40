package shares

import (
	"io/fs"
	"strconv"
	"testing"

	"hacluster/internal/base/proc"
)

const (
	uploads    = "/srv/uploads"
	rootMount  = "1 0 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n"
	shareMount = "2 1 0:50 / /srv/uploads rw - nfs4 files:/uploads rw\n"
)

func parseMounts(text string) mountTable { return newMountTable(proc.ParseMounts(text)) }

func TestLocateTellsShareFromMountPoint(t *testing.T) {
	for name, c := range map[string]struct {
		mounts, dir, configured string
		want                    bool
	}{
		"root disk":          {dir: uploads},
		"NFS":                {mounts: shareMount, dir: uploads, configured: uploads, want: true},
		"subdirectory":       {mounts: shareMount, dir: uploads + "/a", want: true},
		"similar name":       {mounts: shareMount, dir: uploads + "2"},
		"inner mount absent": {mounts: shareMount, dir: uploads + "/a/b", configured: uploads + "/a"},
		"covered":            {mounts: shareMount + "3 1 8:2 / /srv rw - xfs /dev/sdb rw", dir: uploads},
		"data disk":          {mounts: "2 1 8:2 / /data rw - xfs /dev/sdb rw", dir: "/data/a"},
		"subvolume":          {mounts: "2 1 0:9 /@d /data rw - btrfs /dev/sdb rw,subvol=/@d", dir: "/data/a"},
		"bound /var":         {mounts: "2 1 8:1 /ostree/var /var rw - ext4 /dev/sda1 rw", dir: "/var/a"},
		"bind mount":         {mounts: "2 1 8:2 /x /data rw - xfs /dev/sdb rw", dir: "/data/a", want: true},
		"automount":          {mounts: "2 1 0:9 / /data rw - autofs systemd-1 rw", dir: "/data", configured: "/data", want: true},
		"spaces":             {mounts: `2 1 0:9 / /a\040b rw - cifs //f/s rw,user=a b`, dir: "/a b", want: true},
	} {
		at := parseMounts(rootMount+c.mounts).locate(c.dir, func(point string) bool { return point == c.configured })
		if at.isMounted != c.want {
			t.Errorf("%s: got %+v", name, at)
		}
	}
}

// The test times out if the table is searched again for each layer.
func TestTopOfManyStackedMounts(t *testing.T) {
	const last = 100_000 // the default of fs.mount-max
	table := parseMounts(rootMount)
	for id := 2; id <= last; id++ {
		table = append(table, mount{ID: strconv.Itoa(id), Parent: strconv.Itoa(id - 1), Point: uploads})
	}
	if got := table.top(uploads).ID; got != strconv.Itoa(last) {
		t.Errorf("got mount %s", got)
	}
}

func TestResolveLinksNeverAccessesShare(t *testing.T) {
	links := map[string]string{"/var/app": "../srv/uploads", "/loop": "/loop/a"}
	readLink := func(name string) (string, error) {
		if name == uploads {
			t.Error("the share was accessed")
		}
		if target, ok := links[name]; ok {
			return target, nil
		}
		return "", fs.ErrInvalid
	}

	table := parseMounts(rootMount + shareMount)
	if got := table.resolveLinks("/var/app/a", readLink); got != uploads+"/a" {
		t.Errorf("got %s", got)
	}
	table.resolveLinks("/loop", readLink) // This must return.
}

func FuzzParseMounts(f *testing.F) {
	f.Add(rootMount + shareMount)
	f.Add("1 1 0:1 / / rw - rootfs none rw\n")
	f.Fuzz(func(t *testing.T, text string) {
		table := parseMounts(text)
		if at := table.locate(uploads, func(string) bool { return false }); at.isMounted && at.isBareIn(table) {
			t.Errorf("the share counts as its own mount point: %+v", at)
		}
	})
}
