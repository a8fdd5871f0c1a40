package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
)

// signOutLog stands for the Raft log.
type signOutLog struct {
	mu      sync.Mutex
	all     cluster.SignOuts
	entries int
	err     error // of each commit
}

func (l *signOutLog) commit(in cluster.SignIn) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.all, l.entries = l.all.With(in, time.Now()), l.entries+1
	}
	return l.err
}

func (l *signOutLog) list() cluster.SignOuts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all
}

func (l *signOutLog) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
}

// handover returns the token with which a signed-in browser would continue on another member.
func (s *fixture) handover(t *testing.T, c *http.Client) string {
	lines := s.openStream(t, c, "/live?key="+s.keys[c])
	awaitLine(t, lines, "event: handover")
	lines.Scan()
	return strings.TrimPrefix(lines.Text(), "data: ")
}

func TestSignOutEndsOnlyThatSignInEverywhere(t *testing.T) {
	one, two := newFixture(t, "n1"), newFixture(t, "n2")
	two.log = one.log
	first, moved, other := one.browser(t), one.browser(t), one.browser(t)
	for _, c := range []*http.Client{first, other} {
		one.call(t, c, "POST", "/session", one.link(t, localCaller(localsock.Viewer)))
	}
	two.call(t, moved, "POST", "/session", one.handover(t, first))
	unused := one.handover(t, first)

	if _, text := two.call(t, moved, "DELETE", "/session", ""); strings.Contains(text, "warning") {
		t.Errorf("signing out: %s", text)
	}
	if code, _ := one.call(t, first, "GET", "/v1/status", ""); code != http.StatusUnauthorized {
		t.Errorf("the session on the first member: %d", code)
	}
	if code, _ := one.call(t, one.browser(t), "POST", "/session", unused); code != http.StatusForbidden {
		t.Errorf("a handover token from before: %d", code)
	}
	if code, _ := one.call(t, other, "GET", "/v1/status", ""); code != http.StatusOK {
		t.Errorf("another sign-in of the same account: %d", code)
	}
}

func TestViewerCannotFillLogWithSignOuts(t *testing.T) {
	s := newFixture(t, "n1")
	c, started := s.browser(t), time.Now()
	for i := range 3 * signOutBurst {
		tok := token{Use: useSession, Who: "viewer", Role: localsock.Viewer, KeyDigest: digest("")}
		cookie := cookieName + "=" + s.tokens.issue(tok, time.Duration(i+1)*time.Minute)
		s.call(t, c, "DELETE", "/session", "", "Cookie", cookie)
		if code, _ := s.call(t, c, "GET", "/v1/status", "", "Cookie", cookie); code != http.StatusUnauthorized {
			t.Fatalf("after sign-out %d: %d", i, code)
		}
	}
	if limit := signOutBurst + int(time.Since(started)/signOutInterval); s.log.entries < signOutBurst || s.log.entries > limit {
		t.Errorf("the log has %d entries", s.log.entries)
	}

	s.call(t, c, "POST", "/session", s.link(t, localCaller(localsock.Admin)))
	if _, text := s.call(t, c, "DELETE", "/session", ""); strings.Contains(text, "warning") {
		t.Errorf("another account is affected: %s", text)
	}
}

func TestSignOutIsPassedOnWhenQuorumReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &signOutLog{err: errors.New("no leader")}
		c := New(Config{State: func() cluster.State { return cluster.State{SignOuts: log.list()} },
			SignOut: func(_ context.Context, in cluster.SignIn) error { return log.commit(in) }})
		go c.retrySignOuts(t.Context())
		for i := range 3 {
			c.tokens.signOuts.add(cluster.SignIn{Account: "anna", ID: fmt.Sprint(i), Expires: time.Now().Add(sessionTTL)})
		}

		time.Sleep(time.Hour)
		log.fail(nil)
		time.Sleep(time.Minute)
		if got := log.list(); len(got) != 3 || log.entries != 3 {
			t.Errorf("%d entries have stored %+v", log.entries, got)
		}
	})
}

func TestMergedSignOutEndsSessionAfterHandovers(t *testing.T) {
	s := newFixture(t, "n1")
	browsers := []*http.Client{s.browser(t), s.browser(t), s.browser(t)}
	s.call(t, browsers[0], "POST", "/session", s.link(t, localCaller(localsock.Viewer)))
	for i, c := range browsers[1:] {
		if code, _ := s.call(t, c, "POST", "/session", s.handover(t, browsers[i])); code != http.StatusOK {
			t.Fatalf("handover %d: %d", i, code)
		}
	}
	s.call(t, browsers[0], "DELETE", "/session", "")

	// The entry loses its ID when it is merged with an older one.
	ended := s.log.list()[0]
	other := newFixture(t, "n2")
	other.log.all = cluster.SignOuts{{Account: ended.Account, Expires: ended.Expires}}
	for i, c := range browsers[1:] {
		other.keys[c] = s.keys[c] // The cookie is sent to every port.
		if code, _ := other.call(t, c, "GET", "/v1/status", ""); code != http.StatusUnauthorized {
			t.Errorf("the session after handover %d: %d", i, code)
		}
	}
}

func TestSignOutWithoutKeyWarnsThatSignInContinues(t *testing.T) {
	s := newFixture(t, "n1")
	for _, key := range []string{"", "wrong"} {
		c := s.browser(t)
		s.call(t, c, "POST", "/session", s.link(t, localCaller(localsock.Admin)))
		if _, text := s.call(t, c, "DELETE", "/session", "", keyHeader, key); !strings.Contains(text, "warning") || s.log.entries > 0 {
			t.Errorf("key %q: %d entries and the response %s", key, s.log.entries, text)
		}
		if _, text := s.call(t, c, "DELETE", "/session", ""); strings.Contains(text, "warning") {
			t.Errorf("without a cookie: %s", text)
		}
	}
}
