//go:build integration

package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

// newMirroredSite returns a shop whose uploads are mirrored.
func newMirroredSite(t *testing.T, o shopOptions) *shopSite {
	t.Helper()
	o.Uploads, o.ProtectFlags = uploadsLocal, "--mirrored-data "+shopUploadDir
	return newShopSite(t, o)
}

// An uploader stores one file after another, and remembers when the shop has acknowledged each.
type uploader struct {
	site *shopSite
	stop func()

	mu           sync.Mutex
	acknowledged map[string]time.Time
}

func (s *shopSite) startUploader(prefix string) *uploader {
	u := &uploader{site: s, acknowledged: map[string]time.Time{}}
	number := 0
	stopped, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for tick := time.Tick(50 * time.Millisecond); ; {
			select {
			case <-stopped:
				return
			case <-tick:
			}
			number++
			if name := fmt.Sprint(prefix, number); s.upload(name) == nil {
				u.mu.Lock()
				u.acknowledged[name] = time.Now()
				u.mu.Unlock()
			}
		}
	}()
	u.stop = sync.OnceFunc(func() {
		close(stopped)
		<-done
	})
	s.t.Cleanup(u.stop)
	return u
}

// awaitMore returns when the shop has acknowledged further uploads.
func (u *uploader) awaitMore() {
	u.site.t.Helper()
	count := func() int {
		u.mu.Lock()
		defer u.mu.Unlock()
		return len(u.acknowledged)
	}
	enough := count() + 10
	u.site.within(shopWaitLimit, "the shop takes uploads", func() (bool, string) { return count() >= enough, "" })
}

// listMissing stops the uploads, and returns those that the current owner lacks.
func (u *uploader) listMissing() map[string]time.Time {
	u.site.t.Helper()
	u.awaitMore()
	u.stop()

	// Each upload contains its name.
	present := map[string]bool{}
	for line := range strings.Lines(u.site.runScript(u.site.owner(), "cd "+shopUploadDir+" && grep -rI ''")) {
		name, content, _ := strings.Cut(strings.TrimSpace(line), ":")
		present[name] = name == content
	}
	missing := map[string]time.Time{}
	for name, at := range u.acknowledged {
		if !present[name] {
			missing[name] = at
		}
	}
	u.site.t.Logf("%d of %d uploads are missing", len(missing), len(u.acknowledged))
	return missing
}

// expectNoUploadLost performs planned work while a user uploads files.
func (s *shopSite) expectNoUploadLost(prefix string, work func()) {
	s.t.Helper()
	u := s.startUploader(prefix)
	u.awaitMore()
	work()
	s.waitStandbyReady()
	if missing := u.listMissing(); len(missing) > 0 {
		s.t.Errorf("%s has lost the uploads %v", prefix, missing)
	}
	if st, err := s.Status(s.ctx); err != nil || st.HasIncident(catalog.FilesSetAside, catalog.MirrorStopped, catalog.DataLeftBehind) {
		s.t.Errorf("after %s, the incidents are %+v, %v", prefix, st.Incidents, err)
	}
}

// waitDownload waits until users get an upload.
func (s *shopSite) waitDownload(name string) {
	s.t.Helper()
	s.within(shopWaitLimit, "users get the upload "+name, func() (bool, string) {
		err := s.download(name)
		return err == nil, fmt.Sprint(err)
	})
}

// waitSetAside waits until a member has a file among those that it has set aside.
func (s *shopSite) waitSetAside(node, name string) {
	s.t.Helper()
	s.within(shopWaitLimit, name+" is set aside on "+node, func() (bool, string) {
		found := s.runScript(node, "find / /srv/uploads/ -xdev -path '*/.had-mirror/*/lost/*' -name "+name+" 2>/dev/null; true")
		return found != "", ""
	})
}

// A switchover loses no upload, and a power cut only the latest ones, which are named when the owner returns (M1, M2).
// These are the situations 1, 3, 4 and 6 in internal/agent/mirror/DESIGN.md.
func TestUploadsFollowTheService(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Uploads: uploadsLocal})
	first, second := members[0], members[1]

	// The refusal prints the command that turns the mirror on, while users work.
	s.must(s.upload("before"))
	s.within(shopWaitLimit, "the search finds the upload", func() (bool, string) {
		out := s.runScript(first, "hactl validate; true")
		return strings.Contains(out, "--mirrored"), out
	})
	declare := "hactl group data " + Group + " --mirrored " + shopUploadDir
	s.expectCommandRefused("hactl switchover", declare)
	s.expectNoUploadLost("switchover", func() {
		s.run(first, declare)
		s.within(shopWaitLimit, "the status shows a complete copy", func() (bool, string) {
			st, err := s.Status(s.ctx)
			mirrors := MainGroup(st).Mirrors
			return len(mirrors) == 1 && mirrors[0].Complete && mirrors[0].Behind != nil, fmt.Sprint(mirrors, err)
		})
		_, _ = s.try(first, "hactl status") // The exit code depends on how fast the warning about the data ends.
		s.run(first, "hactl switchover --wait")
	})
	s.must(s.download("before"))

	u := s.startUploader("crash")
	u.awaitMore()
	s.must(s.Lab.Node(second).PowerCut())
	s.waitDownload("before")
	missing := u.listMissing()

	// The lab keeps what a node has not flushed, so every missing upload is still on its disk.
	s.must(s.PowerOn(second))
	s.waitStandbyReady()
	for name := range missing {
		s.waitSetAside(second, name)
	}
	if len(missing) > 0 {
		t.Log(s.waitAlert(catalog.FilesSetAside, shopWaitLimit).Text)
	}
}
