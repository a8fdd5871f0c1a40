//go:build release

package e2e

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/manage/notify"
)

// This file has the users of a sequence, who upload files, place orders and log in.

// keepUploading uploads a file each second. Requests may fail, but the shop must keep each file that it has accepted.
func (s *sequence) keepUploading() (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var uploader sync.WaitGroup
	uploader.Go(func() {
		for clock.Sleep(ctx, time.Second) {
			_ = s.uploadNext()
		}
	})
	return func() {
		cancel()
		uploader.Wait()
	}
}

// keepOrdering lets users order during an action. Orders may fail, but none may be lost or stored twice.
func (s *sequence) keepOrdering() (stop func()) {
	page := s.orderURL("http", Port)
	if s.Apache {
		page = s.secureOrderURL()
	}
	stopBuyers := s.ledger.StartBuyers(page, 2)
	return func() {
		stopBuyers()
		s.expectNoOrderLostOrDoubled(s.ledger)
	}
}

func (s *sequence) uploadNext() error {
	name := fmt.Sprintf("%d.pdf", time.Now().UnixNano())
	err := s.upload(name)
	if err == nil {
		s.uploads = append(s.uploads, name)
	}
	return err
}

// expectUploads checks that the owner has all uploads, and that clients get those from the index firstNew on.
func (s *sequence) expectUploads(firstNew int) {
	s.t.Helper()
	dir := s.hostPath(s.owner(), shopUploadDir)
	for _, name := range s.uploads {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			s.t.Fatalf("the shop has accepted an upload that its owner lacks: %v", err)
		}
	}
	for _, name := range s.uploads[firstNew:] {
		s.must(s.download(name))
	}
}

// replicateSessions runs the commands of docs/operate/keep-users-logged-in.md for a standby that is already hot.
func (s *shopSite) replicateSessions() {
	configure := func(node, variable string) string {
		output := s.run(node, variable+" hactl config render replication --write "+path.Dir(s.Layout.Settings))
		s.run(node, "hactl resource restart tomcat --yes --node "+node)
		s.waitStandbyReady()
		return output
	}

	owner := s.owner()
	output := configure(OtherMember(owner), "")
	s.runWithRemedy(owner, "hactl switchover --yes --wait", s.differingFiles())
	configure(owner, regexp.MustCompile(`HACTL_SESSION_KEY=\w+`).FindString(output))
}

// expectNoDataOrSessionAlert checks that the cluster has reported no loss, because the users have had none.
func (s *shopSite) expectNoDataOrSessionAlert(alerts []notify.Message) {
	s.t.Helper()
	for _, alert := range alerts {
		isAboutLoss := strings.Contains(string(alert.Code), "data") || strings.Contains(string(alert.Code), "session")
		if isAboutLoss && !alert.Resolved {
			s.t.Errorf("false alert: %+v", alert)
		}
	}
}

// changeUsers logs two users in, and then logs out the user who has been logged in for the longest time.
func (s *sequence) changeUsers() {
	s.t.Helper()
	if s.Layout == layoutJar {
		return // It has no login.
	}

	for range 2 {
		user := s.newBrowser()
		_, err := user.get(s.url() + "login")
		s.must(err)
		s.loggedIn = append(s.loggedIn, user)
	}

	// The browser keeps its cookie.
	leaving := s.loggedIn[0]
	_, err := leaving.get(s.url() + "logout")
	s.must(err)
	s.loggedIn, s.loggedOut = s.loggedIn[1:], append(s.loggedOut, leaving)
}

// expectLogins checks that no session has ended, and that no ended session has returned.
func (s *sequence) expectLogins() {
	s.t.Helper()
	for i, user := range s.loggedIn {
		if _, err := user.get(s.url() + "session"); err != nil {
			s.t.Fatalf("user %d of %d is logged out, unlike on a single server: %v", i+1, len(s.loggedIn), err)
		}
	}
	for _, user := range s.loggedOut {
		if _, err := user.get(s.url() + "session"); err == nil {
			s.t.Fatal("a user who has logged out is logged in again")
		}
	}
}
