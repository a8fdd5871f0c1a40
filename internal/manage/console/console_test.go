package console

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/localsock"
	"hacluster/internal/base/secret"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/peer/transport"
)

// fixture is a console in front of a fake cluster.
type fixture struct {
	*Console
	apiServer http.Handler
	url       string
	backend   *apitest.Backend
	usersMu   sync.Mutex // for the tests that change users while a page is open
	users     cluster.Users
	revoked   map[string]time.Time
	keys      map[*http.Client]string // session key of each browser
	log       *signOutLog             // may be shared with other fixtures
}

func newFixture(t testing.TB, node string) *fixture {
	s := &fixture{backend: &apitest.Backend{}, keys: map[*http.Client]string{}, log: &signOutLog{}}
	s.users = cluster.Users{"anna": {ID: "key of anna", Role: "operator"}}
	s.backend.Update(func(st *api.Status) {
		st.Cluster, st.Node, st.Groups = "idm", node, []api.GroupStatus{{Name: "web", State: "online", Owner: "n1"}}
	})
	known := func() cluster.State {
		st, _ := s.backend.Status(t.Context())
		nodes := map[string]cluster.NodeState{}
		for _, n := range st.Nodes {
			nodes[n.Name] = cluster.NodeState{Role: n.Role, Addresses: n.Addresses}
		}
		return cluster.State{Nodes: nodes, Users: s.listUsers(), Revoked: s.revoked, SignOuts: s.log.list()}
	}
	s.Console = New(Config{Node: node, Listen: []string{"127.0.0.1:7403"}, Hosts: []string{"10.0.0.11"},
		Log: slog.New(slog.DiscardHandler), Backend: s.backend, State: known, FailedLogins: &transport.FailureLimiter{},
		OnListenError: func(string, error) {},
		SignOut:       func(_ context.Context, in cluster.SignIn) error { return s.log.commit(in) },
		Sign:          fakeSign, Verify: func(text, given []byte) bool { return bytes.Equal(given, fakeSign(text)) }})
	s.apiServer = api.NewServer(s.backend, api.Options{Node: node, Users: s.listUsers,
		Memory: fakeDiagnostics{}, Console: s.Link})
	server := httptest.NewTLSServer(s.handler(s.apiServer))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

func (s *fixture) listUsers() cluster.Users {
	s.usersMu.Lock()
	defer s.usersMu.Unlock()
	return s.users
}

// fakeSign is the signature function of all nodes in these tests.
func fakeSign(text []byte) []byte {
	sum := sha256.Sum256(append([]byte("secret"), text...))
	return sum[:]
}

// fakeDiagnostics describes a service that was slow and then hung.
type fakeDiagnostics struct{}

func (fakeDiagnostics) Latency(_ context.Context, _ string, at time.Time) []api.Latency {
	slow := api.Latency{Node: "tomcat2", Resource: "tomcat", Probe: "http"}
	for i := range 31 {
		took := time.Duration(11+i%4) * time.Millisecond
		if i > 23 {
			took <<= i - 23
		}
		slow.Minutes = append(slow.Minutes, api.LatencyMinute{At: at.Add(time.Duration(i-30) * time.Minute),
			Worst: took, Failed: i == 30})
	}
	return []api.Latency{slow}
}

func (fakeDiagnostics) Evidence(_ context.Context, node, file string) (string, error) {
	return "thread dump of " + file + " on " + node, nil
}

func (fakeDiagnostics) RecentErrors(context.Context, string) []api.Excerpt { return nil }

func (fakeDiagnostics) Excerpts(_ context.Context, group string) []api.Excerpt {
	if group != "shop" {
		return []api.Excerpt{}
	}
	return []api.Excerpt{{Nodes: []string{"tomcat1", "tomcat2"}, Service: "Tomcat", Kind: api.ExcerptLog, Time: time.Now(),
		Source: "journalctl -u tomcat10", Lines: []string{"Unrecognized VM option <b>Fast</b>", "Error: Could not create the JVM."}}}
}

// browser returns a client that keeps cookies and accepts any certificate.
func (s *fixture) browser(t *testing.T) *http.Client {
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig.InsecureSkipVerify = true
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Jar: jar, Transport: transport}
}

func (s *fixture) call(t *testing.T, c *http.Client, method, path, body string, header ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, s.url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set(keyHeader, s.keys[c])
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := c.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.Header.Get("Content-Type") == "text/event-stream" {
		return resp.StatusCode, "" // Reading a stream to its end would hang the test.
	}
	text, _ := io.ReadAll(resp.Body)
	var begun session
	if json.Unmarshal(text, &begun) == nil && begun.Key != "" {
		s.keys[c] = begun.Key
	}
	return resp.StatusCode, string(text)
}

// link returns the token of the link that `hactl console` would print for the caller.
func (s *fixture) link(t testing.TB, c api.Caller) string {
	t.Helper()
	l, err := s.Link(api.WithCaller(t.Context(), c))
	if err != nil {
		t.Fatal(err)
	}
	_, pass, _ := strings.Cut(l.URLs[0], "/#")
	return pass
}

func localCaller(role localsock.Role) api.Caller {
	return api.Caller{Name: func() string { return "root on n1" }, Role: func() localsock.Role { return role }}
}

func TestLinkIsSingleUse(t *testing.T) {
	s := newFixture(t, "n1")
	c, link := s.browser(t), s.link(t, localCaller(localsock.Admin))
	if code, _ := s.call(t, c, "GET", "/v1/status", ""); code != http.StatusUnauthorized {
		t.Errorf("before: %d", code)
	}
	ended := s.tokens.issue(token{Use: useLink, Node: "n1", Role: localsock.Admin}, -time.Second)
	other := s.tokens.issue(token{Use: useLink, Node: "n2", Role: localsock.Admin}, time.Minute)
	cookie := s.tokens.issue(token{Use: useSession, Role: localsock.Admin}, time.Minute)
	for name, wrong := range map[string]string{"nothing": "", "another text": "a.b", "an old one": ended,
		"a changed one": link[:9] + "x" + link[10:], "one of another node": other, "the cookie of somebody": cookie} {
		if code, _ := s.call(t, c, "POST", "/session", wrong); code != http.StatusForbidden {
			t.Errorf("%s: %d", name, code)
		}
	}
	if code, text := s.call(t, c, "POST", "/session", link); code != http.StatusOK {
		t.Fatalf("%d %s", code, text)
	}
	if code, text := s.call(t, c, "GET", "/v1/status", ""); code != http.StatusOK || !strings.Contains(text, `"idm"`) {
		t.Errorf("%d %s", code, text)
	}
	if code, _ := s.call(t, s.browser(t), "POST", "/session", link); code != http.StatusForbidden {
		t.Errorf("the second time: %d", code)
	}
	at, _ := url.Parse(s.url)
	copied := []string{"Cookie", c.Jar.Cookies(at)[0].String(), keyHeader, s.keys[c]}
	if code, _ := s.call(t, s.browser(t), "GET", "/v1/status", "", copied...); code != http.StatusOK {
		t.Fatalf("a copied cookie with its key: %d", code)
	}
	s.call(t, c, "DELETE", "/session", "")
	code, _ := s.call(t, s.browser(t), "GET", "/v1/status", "", copied...)
	if code != http.StatusUnauthorized {
		t.Errorf("a copied cookie is good after signing out: %d", code)
	}
	if code, _ := s.call(t, c, "GET", "/v1/status", ""); code != http.StatusUnauthorized {
		t.Errorf("after signing out: %d", code)
	}
}

// Browsers send a cookie to every port of a host, so an application in Tomcat can see an administrator's
// cookie.
func TestCookieWithoutKeyIsRejected(t *testing.T) {
	s := newFixture(t, "n1")
	c := s.browser(t)
	s.call(t, c, "POST", "/session", s.link(t, localCaller(localsock.Admin)))
	at, _ := url.Parse(s.url)
	learned := []string{"Cookie", c.Jar.Cookies(at)[0].String()}
	for _, path := range []string{"/v1/status", "/live", "/config"} {
		if code, _ := s.call(t, s.browser(t), "GET", path, "", learned...); code != http.StatusUnauthorized {
			t.Errorf("%s: %d", path, code)
		}
	}
	if code, _ := s.call(t, s.browser(t), "GET", "/v1/status", "", append(learned, keyHeader, "x")...); code !=
		http.StatusUnauthorized {
		t.Errorf("with another key: %d", code)
	}
}

// Otherwise a session could renew itself forever, even after its local account has lost its role.
func TestSessionCannotCreateLinks(t *testing.T) {
	s := newFixture(t, "n1")
	c := s.browser(t)
	s.call(t, c, "POST", "/session", s.link(t, localCaller(localsock.Admin)))
	if code, text := s.call(t, c, "GET", "/v1/console", ""); code < 400 {
		t.Errorf("%d %s", code, text)
	}
}

func TestSessionHasRoleOfUser(t *testing.T) {
	s := newFixture(t, "n1")
	s.backend.SetHandlers(func(w *apitest.Backend) {
		w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) { return api.Reply{Message: "m"}, nil }
	})
	move := func(c *http.Client, header ...string) int {
		code, _ := s.call(t, c, "POST", "/v1/groups/web/move", "{}", header...)
		return code
	}
	viewer := s.browser(t)
	s.call(t, viewer, "POST", "/session", s.link(t, localCaller(localsock.Viewer)))
	if code := move(viewer); code != http.StatusForbidden {
		t.Errorf("a viewer moves a group: %d", code)
	}
	anna := s.browser(t)
	s.call(t, anna, "POST", "/session", s.link(t, api.Caller{User: "key of anna",
		Role: func() localsock.Role { return localsock.Operator }}))
	if code := move(anna); code != http.StatusOK {
		t.Errorf("an operator does not: %d", code)
	}
	if code := move(anna, "Sec-Fetch-Site", "cross-site"); code != http.StatusForbidden {
		t.Errorf("another site moves a group: %d", code)
	}
	s.users = nil
	if code := move(anna); code != http.StatusUnauthorized {
		t.Errorf("after she was removed: %d", code)
	}
}

// Every node accepts the tokens of the others. An attacker who controlled a node must not keep a session
// after its removal.
func TestNodeRemovalInvalidatesSessions(t *testing.T) {
	s := newFixture(t, "n1")
	c := s.browser(t)
	for _, gone := range []map[string]time.Time{nil, {"key of n3": {}}} {
		s.revoked = gone
		if code, _ := s.call(t, c, "GET", "/v1/status", ""); code != http.StatusUnauthorized {
			t.Errorf("before somebody signs in, %d removed: %d", len(gone), code)
		}
		s.call(t, c, "POST", "/session", s.link(t, localCaller(localsock.Admin)))
		if code, _ := s.call(t, c, "GET", "/v1/status", ""); code != http.StatusOK {
			t.Errorf("afterwards, %d removed: %d", len(gone), code)
		}
	}
}

func TestForecastQueueIsBounded(t *testing.T) {
	s := newFixture(t, "n1")
	c := s.browser(t)
	s.call(t, c, "POST", "/session", s.link(t, localCaller(localsock.Viewer)))
	s.pendingForecasts.Store(maxForecasts)
	if _, body := s.call(t, c, "GET", "/simulate", ""); !strings.Contains(body, "too many simulations") ||
		s.pendingForecasts.Load() != maxForecasts {
		t.Errorf("%d wait: %s", s.pendingForecasts.Load(), body)
	}
}

// Otherwise a single client could take the CPU time that this node needs to renew its lease.
func TestRequestsAreRateLimited(t *testing.T) {
	site := newFixture(t, "n1")
	// With a real clock, package rate counts twice the time for which a caller is paused after reading the
	// clock.
	synctest.Test(t, func(t *testing.T) {
		handler, began := site.handler(site.apiServer), time.Now()
		var all sync.WaitGroup
		for range requestBurst + 50 {
			all.Go(func() { handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/alive", nil)) })
		}
		all.Wait()
		if took, least := time.Since(began), time.Second/requestsPerSecond*49; took < least {
			t.Errorf("%d requests have begun within %v", requestBurst+50, took)
		}
	})
}

func TestRateLimitRecoversAfterFlood(t *testing.T) {
	site := newFixture(t, "n1")
	synctest.Test(t, func(t *testing.T) {
		handler, began := site.handler(site.apiServer), time.Now()
		var all sync.WaitGroup
		for range 4 * requestsPerSecond {
			all.Go(func() { handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/alive", nil)) })
		}
		all.Wait()
		if took := time.Since(began); took > time.Second {
			t.Errorf("its requests have taken the turns of %v", took)
		}
	})
}

func TestUnauthenticatedClientsCannotFloodLog(t *testing.T) {
	s := newFixture(t, "n1")
	var log bytes.Buffer
	s.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
	c := s.browser(t)
	for range 30 {
		s.call(t, c, "POST", "/password", "{")
	}
	if lines := strings.Count(log.String(), "\n"); lines != 1 {
		t.Errorf("%d lines: %s", lines, log.String())
	}
}

func TestPasswordSignIn(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "n1")
	kept, err := secret.HashPassword("correct horse battery")
	if err != nil {
		t.Fatal(err)
	}
	s.users["anna"] = cluster.User{ID: "key of anna", Role: "operator", Password: kept}
	s.users["ben"] = cluster.User{ID: "key of ben", Role: "admin"}
	c := s.browser(t)
	sign := func(user, text string) int {
		code, _ := s.call(t, c, "POST", "/password", `{"user": "`+user+`", "password": "`+text+`"}`)
		return code
	}
	for _, wrong := range [][2]string{{"anna", "correct horse"}, {"ben", ""}, {"carl", "correct horse battery"}} {
		if code := sign(wrong[0], wrong[1]); code != http.StatusForbidden {
			t.Errorf("%q: %d", wrong, code)
		}
	}
	if code := sign("anna", "correct horse battery"); code != http.StatusOK {
		t.Errorf("the right one: %d", code)
	}
	if _, text := s.call(t, c, "GET", "/v1/users", ""); !strings.Contains(text, "anna") || strings.Contains(text, kept) {
		t.Errorf("the users are %s", text)
	}
	s.users["anna"] = cluster.User{ID: "key of anna", Role: "operator", Password: "another one"}
	if code, _ := s.call(t, c, "GET", "/v1/status", ""); code != http.StatusUnauthorized {
		t.Errorf("after a new password the session goes on: %d", code)
	}
	var guesses sync.WaitGroup
	var checked atomic.Int64
	for range 30 {
		guesses.Go(func() {
			if sign("anna", "guess") == http.StatusForbidden {
				checked.Add(1)
			}
		})
	}
	guesses.Wait()
	if n := checked.Load(); n == 0 || n > 10 {
		t.Errorf("%d guesses at the same time were checked", n)
	}
	if code := sign("anna", "correct horse battery"); code != http.StatusTooManyRequests {
		t.Errorf("somebody may guess without end: %d", code)
	}
}

func TestGuessesFromManyAddressesAreBounded(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "n1")
	begun, checked := time.Now(), 0
	for i := range 100 {
		r := httptest.NewRequest("POST", "/password", strings.NewReader(`{"user": "anna", "password": "guess"}`))
		r.RemoteAddr = fmt.Sprintf("198.18.%d.1:1024", i)
		if _, err := s.authenticatePassword(r); errors.Is(err, errPassword) {
			checked++
		}
	}
	if most := 21 + int(time.Since(begun).Seconds()); checked < 20 || checked > most {
		t.Errorf("%d guesses were checked, and %d may be", checked, most)
	}
}

func TestWrongLinksDoNotFloodTheLog(t *testing.T) {
	s := newFixture(t, "n1")
	var log bytes.Buffer
	s.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
	c := s.browser(t)
	for range 100 {
		s.call(t, c, "POST", "/session", "a.b")
	}
	if lines := strings.Count(log.String(), "\n"); lines == 0 || lines > 10 {
		t.Errorf("%d lines", lines)
	}
	if code, _ := s.call(t, c, "POST", "/session", s.link(t, localCaller(localsock.Admin))); code != http.StatusOK {
		t.Errorf("a right link afterwards: %d", code)
	}
}

// When its node is lost, a page continues on another node without a new link.
func TestSessionHandover(t *testing.T) {
	one, two := newFixture(t, "n1"), newFixture(t, "n2")
	c := one.browser(t)
	one.call(t, c, "POST", "/session", one.link(t, localCaller(localsock.Viewer)))
	word := one.handover(t, c)
	if code, text := two.call(t, c, "POST", "/session", word); code != http.StatusOK {
		t.Errorf("%d %s", code, text)
	}
	// A handover does not extend the session.
	soon := one.tokens.issue(token{Use: useHandover, Role: localsock.Viewer,
		SessionExpires: time.Now().Add(time.Hour)}, time.Minute)
	two.call(t, c, "POST", "/session", soon)
	at, _ := url.Parse(two.url)
	if p, err := two.tokens.verify(c.Jar.Cookies(at)[0].Value, useSession); err != nil ||
		time.Until(p.Expires) > time.Hour {
		t.Errorf("it ends at %s (%v)", p.Expires, err)
	}
}

// A browser opens at most six connections to a server, and commands need one of them.
func TestStreamsPerBrowserAreLimited(t *testing.T) {
	s := newFixture(t, "n1")
	for range 2 { // two browsers of the same person
		c := s.browser(t)
		s.call(t, c, "POST", "/session", s.link(t, localCaller(localsock.Viewer)))
		for range 5 {
			awaitLine(t, s.openStream(t, c, "/live"), "event: handover")
		}
		awaitLine(t, s.openStream(t, c, "/live"), "data: busy")
	}
}

// openStream opens an event stream and returns its lines.
func (s *fixture) openStream(t *testing.T, c *http.Client, path string) *bufio.Scanner {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	r, _ := http.NewRequestWithContext(ctx, "GET", s.url+path, nil)
	r.Header.Set(keyHeader, s.keys[c])
	resp, err := c.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return bufio.NewScanner(resp.Body)
}

func awaitLine(t *testing.T, lines *bufio.Scanner, what string) {
	t.Helper()
	for lines.Scan() {
		if strings.Contains(lines.Text(), what) {
			return
		}
	}
	t.Fatalf("%q never came: %v", what, lines.Err())
}

func TestEventStreamClosesWithSession(t *testing.T) {
	s := newFixture(t, "n1")
	c := s.browser(t)
	s.call(t, c, "POST", "/session", s.link(t, localCaller(localsock.Viewer)))
	lines := s.openStream(t, c, "/v1/events?follow=1")
	s.backend.AddEvents(cluster.Event{Reason: cluster.Reason{Message: catalog.Quote("before")}})
	awaitLine(t, lines, "before")
	s.call(t, c, "DELETE", "/session", "")
	s.backend.AddEvents(cluster.Event{Reason: cluster.Reason{Message: catalog.Quote("afterwards")}})
	for lines.Scan() {
		if lines.Text() != "" {
			t.Fatalf("somebody who has signed out reads %s", lines.Text())
		}
	}
}

func TestStatusStream(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "n1")
	c := s.browser(t)
	s.call(t, c, "POST", "/session", s.link(t, localCaller(localsock.Viewer)))
	lines := s.openStream(t, c, "/live?key="+s.keys[c])
	awaitLine(t, lines, `"owner":"n1"`)
	s.backend.Update(func(st *api.Status) { st.Groups[0].Owner = "n2" })
	awaitLine(t, lines, `"owner":"n2"`)
	s.backend.Update(func(st *api.Status) { st.At = time.Now() })
	awaitLine(t, lines, "data: ") // a keep-alive message
}

func TestAssetSizeAndSecurityPolicy(t *testing.T) {
	size := int64(0)
	err := fs.WalkDir(static, ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		size += info.Size()
		return err
	})
	if err != nil || size > 150<<10 {
		t.Errorf("%d bytes, %v", size, err)
	}
	s := newFixture(t, "n1")
	s.backend.Update(func(st *api.Status) {
		st.Nodes = []api.NodeStatus{{Name: "n2", Role: cluster.RoleMember, Addresses: []string{"10.0.0.12:7400"}}}
	})
	resp, err := s.browser(t).Get(s.url + "/")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	policy := resp.Header.Get("Content-Security-Policy")
	if !strings.Contains(policy, "connect-src 'self' https://10.0.0.12:7403;") || strings.Contains(policy, "unsafe") {
		t.Errorf("policy %q", policy)
	}
	// The node has a new address.
	s.backend.Update(func(st *api.Status) { st.Nodes[0].Addresses = []string{"10.0.0.14:7400"} })
	resp, err = s.browser(t).Get(s.url + "/")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if policy := resp.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "https://10.0.0.14:7403;") {
		t.Errorf("a new page may not go on at a new node: %q", policy)
	}
}

// A browser caches the files, but must never mix those of two versions of the agent.
func TestAssetsAreCachedByEdition(t *testing.T) {
	s := newFixture(t, "n1")
	get := func(path string) (text, kept string) {
		resp, err := s.browser(t).Get(s.url + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		all, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s, %v", path, resp.Status, err)
		}
		return string(all), resp.Header.Get("Cache-Control")
	}
	page, kept := get("/")
	names := regexp.MustCompile(`static/\w+/\w+\.(?:js|css|svg)`).FindAllString(page, -1)
	if kept != "no-cache" || len(names) == 0 {
		t.Fatalf("the page is kept by %q, and names %v", kept, names)
	}
	for _, name := range names {
		if _, kept := get("/" + name); !strings.Contains(kept, "immutable") {
			t.Errorf("%s is kept by %q", name, kept)
		}
	}
	if _, kept := get("/static/former/app.js"); kept != "no-cache" {
		t.Errorf("a file is kept by %q under the name of another edition", kept)
	}
}

// If a closing page canceled the query to the leader, all other pages would show the node's stale local
// status.
func TestClosedStreamDoesNotCancelSharedQuery(t *testing.T) {
	s := newFixture(t, "n1")
	ctx, leave := context.WithCancel(t.Context())
	leave()
	if _, err := s.cachedStatus(ctx); err != nil {
		t.Error(err)
	}
}

func TestRangeHeaderIsIgnored(t *testing.T) {
	r, w := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
	r.SetPathValue("file", "app.js")
	r.Header.Set("Range", "bytes=-1"+strings.Repeat(",-1", 1000))
	if loadAssets().serveFile(w, r); w.Code != http.StatusOK {
		t.Errorf("status %d, %s", w.Code, w.Header().Get("Content-Type"))
	}
}

// A single import of a missing module leaves the whole console blank.
func TestImportedModulesExist(t *testing.T) {
	scripts, err := fs.Glob(static, "static/*.js")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("found scripts %v, error %v", scripts, err)
	}
	importPath := regexp.MustCompile(`from "\./([^"]+)"`)
	for _, script := range scripts {
		source, err := static.ReadFile(script)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range importPath.FindAllStringSubmatch(string(source), -1) {
			if !slices.Contains(scripts, "static/"+match[1]) {
				t.Errorf("%s imports %s, which does not exist", script, match[1])
			}
		}
	}
}

// The agent's messages contain text from probes and web servers, which must never be interpreted as HTML.
func TestScriptsNeverParseHTML(t *testing.T) {
	scripts, _ := fs.Glob(static, "static/*.js")
	sink := regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|setHTMLUnsafe|document\.write|DOMParser`)
	for _, script := range scripts {
		source, err := static.ReadFile(script)
		if found := sink.Find(source); err != nil || found != nil {
			t.Errorf("%s uses %q, error %v", script, found, err)
		}
	}
}
