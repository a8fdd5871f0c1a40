//go:build release

package guests

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/test/lab"
)

const mirroredDir = "/srv/files"

// uploadDuring uploads files before and during the call of work. It returns the time at which the service acknowledged each file,
// by file name. Each file contains its own name.
func (s *site) uploadDuring(t *testing.T, work func()) map[string]time.Time {
	ctx, cancel := context.WithCancel(t.Context())
	var user sync.WaitGroup
	defer user.Wait()
	defer cancel()

	acknowledged := map[string]time.Time{}
	var count atomic.Int32
	user.Go(func() {
		browser := lab.NewBrowser(s.lab.Client(), 5*time.Second, 0)
		for clock.Sleep(ctx, 100*time.Millisecond) {
			name := fmt.Sprint("upload-", time.Now().UnixNano())
			request, _ := http.NewRequest(http.MethodPut, fmt.Sprintf("http://%s/files/%s", netip.AddrPortFrom(s.vips[0], 8080), name),
				strings.NewReader(name)) // The URL is valid.
			if response, err := browser.Do(request); err == nil {
				if response.Body.Close(); response.StatusCode == http.StatusOK {
					acknowledged[name] = time.Now()
					count.Add(1)
				}
			}
		}
	})
	testutil.EventuallyWithin(t, patience, "files are uploaded", func() bool { return count.Load() >= 100 })
	work()
	return acknowledged
}

// listIntactUploads returns the names of the uploads below some directories of a node.
func (s *site) listIntactUploads(t *testing.T, node, directories string) map[string]bool {
	intact := map[string]bool{}
	for line := range strings.FieldsSeq(s.shell(t, node, "grep -rs upload- "+directories+" || true")) {
		if file, content, _ := strings.Cut(line, ":"); path.Base(file) == content {
			intact[content] = true
		}
	}
	return intact
}

// The test cuts the power of the guest twice: while it owns the group, and while it is the standby. The service writes each upload
// to the disk before it responds, so every acknowledged upload must still exist on one of the members.
func (s *site) testPowerCutsWithMirror(t *testing.T) {
	for _, node := range []string{guest, peer} {
		s.shell(t, node, fmt.Sprintf(`install -d -o nobody %s; sed -i -e 's,-name,-files %[1]s &,' -e '$a User=nobody' /etc/systemd/system/app.service
			systemctl daemon-reload; sync`, mirroredDir))
	}
	s.moveTo(t, peer)
	await(t, "the directory is declared", func() error {
		_, err := s.run(peer, "hactl --timeout 2m group data app --yes --mirrored "+mirroredDir)
		return err
	})
	s.moveTo(t, guest)

	var cutAt time.Time
	uploads := s.uploadDuring(t, func() {
		cutAt = time.Now()
		must(t, s.vm.qemu.Kill9())
		s.awaitServer(t, peer)
	})
	s.vm.powerOn(t)
	s.awaitReady(t)
	served, setAside := s.listIntactUploads(t, peer, mirroredDir), s.listIntactUploads(t, guest, "/.had-mirror/*/*/lost")
	for name, at := range uploads {
		if !served[name] && (!setAside[name] || cutAt.Sub(at) > 5*time.Second) {
			t.Errorf("%s from %s before the cut is missing; set aside: %t", name, cutAt.Sub(at), setAside[name])
		}
	}
	t.Logf("of %d uploads, the new owner has %d, and %d are set aside", len(uploads), len(served), len(setAside))

	uploads = s.uploadDuring(t, func() {
		must(t, s.vm.qemu.Kill9())
		s.vm.powerOn(t)
		s.moveTo(t, guest)
	})
	for name := range uploads {
		served[name] = true
	}
	onGuest := s.listIntactUploads(t, guest, mirroredDir)
	for name := range served {
		if !onGuest[name] {
			t.Errorf("%s is missing after the power cut of the receiver", name)
		}
	}
}
