package drift

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"hacluster/internal/base/proc"
)

// expectMissingMount checks whether the only difference is protected as a file on a share that n1 has not mounted.
func (p pair) expectMissingMount(when string, want bool) {
	p.Helper()
	got := p.n2.detector.Compare(p.Context(), "idm", "n1").Differences
	if len(got) != 1 || (got[0].Remedy() == Mount) != want || got[0].NeedsOnlySync() == want {
		p.Errorf("%s: %+v", when, got)
	}
}

func TestFileUnderAnUnmountedMountPointReplacesNothingOnTheShare(t *testing.T) {
	for fsType, isShare := range map[string]bool{"nfs4": true, "virtiofs": true, "9p": true, "ext4": false} {
		p := newTomcatPair(t)
		p.n1.write(t, "conf/share/a.xml", "<a>current</a>")
		p.n2.write(t, "conf/share/a.xml", "<a>current</a>")
		p.scan()
		p.scan()
		p.n1.write(t, "conf/share/a.xml", "<a>stale</a>")
		p.n2.mounts = []proc.Mount{{Point: p.n2.path("conf/share"), FSType: fsType}}
		p.expectMissingMount(fsType, isShare)
	}
}

func TestShareWithinAShareCanBeMissing(t *testing.T) {
	p := newTomcatPair(t)
	p.n1.write(t, "conf/a.xml", "<a/>")
	p.n2.write(t, "conf/a.xml", "<a/>")
	p.scan()
	p.must(os.Remove(p.n1.path("conf/a.xml")))

	outer := proc.Mount{Point: filepath.Dir(p.n1.dir), FSType: "nfs4"}
	p.n1.mounts = []proc.Mount{outer}
	p.n2.mounts = []proc.Mount{{Point: p.n2.dir, FSType: "nfs4"}, outer}
	p.expectMissingMount("only the outer share is mounted", true)
	p.n1.mounts = append(p.n1.mounts, proc.Mount{Point: p.n1.dir, FSType: "nfs4"})
	p.expectMissingMount("both shares are mounted", false)
}

func TestPatternCanReachAShareThroughALink(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("mounts are read only on Linux")
	}
	for _, pattern := range []string{"www/*/*/*.pdf", "www/*/docs", "www/*"} {
		n1, n2 := newPair(t, Files{Paths: []string{pattern}})
		p := pair{t, n1, n2}
		for _, n := range []*node{n1, n2} {
			n.write(t, "mnt/up/docs/a.pdf", "x")
			n.write(t, "www/local/docs/b.pdf", "x")
			p.must(os.Symlink("../mnt/up", n.path("www/up")))
			n.mounts = []proc.Mount{{Point: n.path("mnt/up"), FSType: "nfs4"}}
		}
		p.scan()
		p.must(os.RemoveAll(n1.path("mnt/up/docs")))
		p.expectMissingMount(pattern+" with the share", false)
		n1.mounts = nil
		p.expectMissingMount(pattern+" without the share", true)
	}
}
