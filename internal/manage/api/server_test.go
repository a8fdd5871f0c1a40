package api_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/goleak"

	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// serve serves the backend on a local socket and returns a client and the socket path.
func serve(t *testing.T, w *apitest.Backend, o api.Options) (*api.Client, string) {
	t.Helper()
	sock := apitest.Serve(t, w, o)
	c := api.NewSocketClient(sock)
	t.Cleanup(c.Close)
	return c, sock
}

func healthyBackend() *apitest.Backend {
	w := &apitest.Backend{}
	w.Update(func(s *api.Status) { *s = apitest.HealthyStatus(noon) })
	w.OnWrite = func(_ *apitest.Backend, wr api.Request) (api.Reply, error) {
		return api.Reply{Message: "done", Epoch: 5}, nil
	}
	return w
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// sendAsAdmin sends a raw request to a handler with the admin role.
func sendAsAdmin(h http.Handler, method, path, body string) (*httptest.ResponseRecorder, *api.Error) {
	return sendAs(apitest.WithRole(context.Background(), localsock.Admin), h, method, path, body)
}

func sendAs(caller context.Context, h http.Handler, method, path, body string) (*httptest.ResponseRecorder,
	*api.Error) {
	rec := httptest.NewRecorder()
	h.ServeHTTP(rec, httptest.NewRequest(method, path, strings.NewReader(body)).WithContext(caller))
	var b struct{ Error *api.Error }
	json.Unmarshal(rec.Body.Bytes(), &b)
	return rec, b.Error
}

func TestRouteResponses(t *testing.T) {
	big := `{"config":"` + strings.Repeat("x", api.MaxBody) + `"}`
	for _, c := range []struct {
		name, method, path, body string
		status                   int
		code                     api.Code
		text                     string // Expected in the response.
	}{
		{"status", "GET", "/v1/status", "", 200, "", `"leader": "w1"`},
		{"nodes", "GET", "/v1/nodes", "", 200, "", `"name": "n2"`},
		{"one node", "GET", "/v1/nodes/n2", "", 200, "", `"name": "n2"`},
		{"a node that is not there", "GET", "/v1/nodes/n9", "", 404, api.CodeNotFound, "available nodes: n1, n2, w1"},
		{"groups", "GET", "/v1/groups", "", 200, "", `"owner": "n1"`},
		{"one group", "GET", "/v1/groups/web", "", 200, "", `"epoch": 4`},
		{"a group that is not there", "GET", "/v1/groups/x", "", 404, api.CodeNotFound, "available groups: web"},
		{"resources", "GET", "/v1/resources", "", 200, "", "CPONG in 2ms"},
		{"events", "GET", "/v1/events", "", 200, "", "[]"},
		{"events since a word", "GET", "/v1/events?since=x", "", 400, api.CodeInvalid, "not an event sequence number"},
		{"events with an unknown parameter", "GET", "/v1/events?from=1", "", 400, api.CodeInvalid, `unknown parameter \"from\"`},
		{"events follow maybe", "GET", "/v1/events?follow=maybe", "", 400, api.CodeInvalid, "invalid value"},
		{"version", "GET", "/v1/version", "", 200, "", `"version": "1.2.3"`},
		{"apply", "POST", "/v1/config", `{"config":"x"}`, 200, "", "done"},
		{"apply nothing", "POST", "/v1/config", `{}`, 400, api.CodeInvalid, "the configuration is empty"},
		{"move", "POST", "/v1/groups/web/move", `{"to":"n2"}`, 200, "", "done"},
		{"move without a body", "POST", "/v1/groups/web/move", "", 200, "", "done"},
		{"online", "POST", "/v1/groups/web/online", "", 200, "", "done"},
		{"offline", "POST", "/v1/groups/web/offline", "", 200, "", "done"},
		{"pause", "POST", "/v1/nodes/n1/pause", "", 200, "", "done"},
		{"drain", "POST", "/v1/nodes/n1/drain", `{"force":true}`, 200, "", "done"},
		{"resume", "POST", "/v1/nodes/n1/resume", "", 200, "", "done"},
		{"remove", "DELETE", "/v1/nodes/n1", "", 200, "", "done"},
		{"token", "POST", "/v1/tokens", `{"role":"witness","ttl_ns":3600000000000}`, 200, "", "done"},
		{"token for a king", "POST", "/v1/tokens", `{"role":"king"}`, 400, api.CodeInvalid, "use member or witness"},
		{"token for ever", "POST", "/v1/tokens", `{"ttl_ns":9000000000000000}`, 400, api.CodeInvalid, "7 days"},
		{"join without anything", "POST", "/v1/join", `{}`, 400, api.CodeInvalid, "token is missing"},
		{"join refused", "POST", "/v1/join", `{"token":"t","name":"n","addresses":["a"],"csr":"AA=="}`, 403,
			api.CodeUnauthorized, "make a new token"},
		{"unknown route", "GET", "/v1/nonsense", "", 404, api.CodeNotFound, "GET /v1/status"},
		{"root", "GET", "/", "", 404, api.CodeNotFound, "GET /v1/status"},
		{"unclean path", "GET", "/v1//status", "", 404, api.CodeNotFound, "unknown API path /v1//status"},
		{"path with dots", "GET", "/v1/groups/../status", "", 404, api.CodeNotFound, "unknown API path"},
		{"slash at the end", "GET", "/v1/status/", "", 404, api.CodeNotFound, "unknown API path"},
		{"wrong method", "POST", "/v1/status", "", 405, api.CodeMethod, "use GET /v1/status"},
		{"wrong method of two", "PUT", "/v1/nodes/n1", "", 405, api.CodeMethod, "use GET or DELETE"},
		{"unknown field", "POST", "/v1/groups/web/move", `{"target":"n2"}`, 400, api.CodeInvalid, `unknown field \"target\"`},
		{"field of another verb", "POST", "/v1/groups/web/move", `{"ttl_ns":1}`, 400, api.CodeInvalid,
			`unknown field \"ttl_ns\"`},
		{"wrong type", "POST", "/v1/groups/web/move", `{"to":1}`, 400, api.CodeInvalid,
			`field \"to\" cannot be a JSON number`},
		{"a list", "POST", "/v1/groups/web/move", `[]`, 400, api.CodeInvalid, "cannot be a JSON array"},
		{"half of it", "POST", "/v1/groups/web/move", `{"to":`, 400, api.CodeInvalid, "incomplete JSON"},
		{"garbage", "POST", "/v1/groups/web/move", "\x16\x03\x01", 400, api.CodeInvalid, "is not valid JSON"},
		{"two values", "POST", "/v1/groups/web/move", `{} {}`, 400, api.CodeInvalid, "data after the JSON value"},
		{"too large", "POST", "/v1/config", big, 413, api.CodeTooLarge, "send at most 2097152 bytes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			rec, e := sendAsAdmin(api.NewServer(healthyBackend(), api.Options{Node: "n1", Version: "1.2.3"}), c.method, c.path,
				c.body)
			if rec.Code != c.status || !strings.Contains(rec.Body.String(), c.text) {
				t.Fatalf("got %d %s, want %d with %q", rec.Code, rec.Body, c.status, c.text)
			}
			if ct := rec.Header().Get("Content-Type"); ct != "application/json" {
				t.Errorf("content type %q", ct)
			}
			if c.code == "" {
				return
			}
			if e == nil || e.Code != c.code || e.Message == "" || e.Hint == "" {
				t.Fatalf("refusal is incomplete: %+v", e)
			}
		})
	}
}

func TestBackendErrorsGetDefaults(t *testing.T) {
	for _, c := range []struct {
		name   string
		err    error
		status int
		code   api.Code
		text   string
	}{
		{"no hint of its own", api.Errorf(api.CodeNoQuorum, "", "1 of 3 voters"), 503, api.CodeNoQuorum, "1 of 3 voters"},
		{"wrapped", fmt.Errorf("moving web: %w", api.Errorf(api.CodeRefused, "", "n2 is paused")), 409, api.CodeRefused,
			"moving web: n2 is paused"},
		{"a deadline", fmt.Errorf("asking the leader: %w", context.DeadlineExceeded), 504, api.CodeTimeout,
			"asking the leader"},
		{"any other", errors.New("disk on fire"), 500, api.CodeInternal, "disk on fire"},
		{"an unknown code", &api.Error{Code: "odd", Message: "m"}, 500, "odd", "m"},
		{"an empty one", &api.Error{}, 500, api.CodeInternal, "no error message"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := healthyBackend()
			w.SetReadError(c.err)
			rec, e := sendAsAdmin(api.NewServer(w, api.Options{}), "GET", "/v1/status", "")
			if rec.Code != c.status || e == nil || e.Code != c.code || !strings.Contains(e.Message, c.text) || e.Hint == "" {
				t.Fatalf("got %d %+v", rec.Code, e)
			}
		})
	}
}

func TestPanicIsLoggedAndReturns500(t *testing.T) {
	w := healthyBackend()
	w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) { panic("boom") }
	var log bytes.Buffer
	rec, e := sendAsAdmin(api.NewServer(w, api.Options{Log: slog.New(slog.NewTextHandler(&log, nil))}), "POST",
		"/v1/groups/web/move", "")
	if rec.Code != 500 || e == nil || e.Code != api.CodeInternal || strings.Contains(rec.Body.String(), "boom") {
		t.Fatalf("got %d %s", rec.Code, rec.Body)
	}
	if !strings.Contains(log.String(), "boom") || !strings.Contains(log.String(), "stack=") {
		t.Fatalf("log: %s", log.String())
	}
}

func TestGroupHealthIs200OnlyOnOnlineOwner(t *testing.T) {
	for _, c := range []struct {
		name   string
		node   string
		change func(*api.Status)
		status int
		why    string
	}{
		{"the owner, online", "n1", nil, 200, "owns the group"},
		{"a standby", "n2", nil, 503, "the group is owned by n1"},
		{"the answering node when the server has no name", "", nil, 200, "owns the group"},
		{"the owner, starting", "n1", func(s *api.Status) { s.Groups[0].OwnerAvailability = cluster.Starting }, 503, "starting"},
		{"the owner, releasing", "n1", func(s *api.Status) { s.Groups[0].Phase = cluster.PhaseReleasing }, 503, "is releasing"},
		{"no owner", "n1", func(s *api.Status) { s.Groups[0].Owner = "" }, 503, "has no owner"},
		{"cut off, lease alive", "n1", func(s *api.Status) { s.Stale = true }, 200, "owns the group"},
		{"cut off, lease over", "n1", func(s *api.Status) { s.Stale = true; s.Nodes[0].Lease = 0 }, 503,
			"its lease has expired"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := healthyBackend()
			if c.change != nil {
				w.Update(c.change)
			}
			rec, _ := sendAsAdmin(api.NewServer(w, api.Options{Node: c.node}), "GET", "/v1/groups/web/health", "")
			var h api.GroupHealth
			if err := json.Unmarshal(rec.Body.Bytes(), &h); err != nil || rec.Code != c.status ||
				!strings.Contains(h.Reason, c.why) || h.Available != (c.status == 200) {
				t.Fatalf("got %d %s (%v)", rec.Code, rec.Body, err)
			}
		})
	}
	rec, e := sendAsAdmin(api.NewServer(healthyBackend(), api.Options{}), "GET", "/v1/groups/x/health", "")
	if rec.Code != 404 || e == nil {
		t.Fatalf("an unknown group: %d %s", rec.Code, rec.Body)
	}
}

func TestJoinServerServesOnlyJoin(t *testing.T) {
	s := api.NewJoinServer(healthyBackend(), api.Options{})
	for _, path := range []string{"/v1/status", "/v1/events", "/v1/config", "/v1/tokens", "/v1/groups/web/move"} {
		for _, method := range []string{"GET", "POST"} {
			if rec, e := sendAsAdmin(s, method, path, ""); rec.Code != 404 || e == nil || strings.Contains(e.Hint, "tokens") {
				t.Errorf("%s %s: got %d %s", method, path, rec.Code, rec.Body)
			}
		}
	}
	if rec, _ := sendAsAdmin(s, "POST", "/v1/join", `{}`); rec.Code != 400 {
		t.Errorf("join: got %d %s", rec.Code, rec.Body)
	}
	if rec, _ := sendAsAdmin(s, "POST", "/v1/join", `{"addresses":[""`+strings.Repeat(`,""`, 50_000)+
		`]}`); rec.Code != 413 {
		t.Errorf("a long one is decoded, from anybody: %d", rec.Code)
	}
}

func TestRequestRoundTrip(t *testing.T) {
	w := healthyBackend()
	c, _ := serve(t, w, api.Options{})
	later := time.Now().UTC().Truncate(time.Second).Add(time.Hour)
	want := []api.Request{
		api.ApplyRequest{Config: "name = \"x\"\n", File: "c.toml", DryRun: true},
		api.MoveRequest{Group: "web", Node: "n2", Force: true},
		api.MoveRequest{Group: "a b/c", Node: ""},
		api.MoveRequest{Group: "web", Drain: time.Second, At: later, Pin: later.Add(time.Hour)},
		api.CancelMoveRequest{Group: "web", DryRun: true},
		api.ClearFailureRequest{Group: "web", Node: "n2"},
		api.GroupStateRequest{Group: "web"},
		api.GroupStateRequest{Offline: true, Group: "web", Force: true},
		api.ResourceStateRequest{Group: "web", Resource: "tomcat"},
		api.ResourceStateRequest{Offline: true, Group: "web", Resource: "tomcat", Node: "n1", DryRun: true},
		api.PauseRequest{Node: "n1"},
		api.DrainRequest{Node: "n1", Force: true, To: "n2"},
		api.ResumeRequest{Node: "n1"},
		api.RemoveNodeRequest{Node: "n1", Force: true},
		api.FenceRequest{Node: "n2", Action: "off"},
		api.FenceRequest{Node: "n2", DryRun: true},
		api.RotateKeysRequest{},
		api.SetWitnessRequest{URL: "https://host/bucket", Region: "eu-west-1"},
		api.RemoveWitnessRequest{DryRun: true},
		api.PatchRequest{Patch: cluster.PatchReport{Patch: cluster.Patch{ID: "p", ReadyTimeout: time.Minute}}},
		api.FenceCheckRequest{},
		api.FenceCheckRequest{Node: "n2"},
		api.TokenRequest{Role: cluster.RoleWitness, TTL: time.Hour},
	}
	for _, wr := range want {
		if r, err := c.Write(testContext(t), wr); err != nil || r.Epoch != 5 {
			t.Fatalf("%+v: got %+v, %v", wr, r, err)
		}
	}
	if d := cmp.Diff(want, w.Writes()); d != "" {
		t.Fatal(d)
	}
	for _, wr := range []api.Request{api.MoveRequest{}, api.MoveRequest{Group: ".."},
		api.PauseRequest{}} {
		_, err := c.Write(testContext(t), wr)
		var e *api.Error
		if !errors.As(err, &e) || e.Code != api.CodeInvalid || e.Hint == "" {
			t.Errorf("%+v: got %v", wr, err)
		}
	}
}

func TestResponseRoundTrip(t *testing.T) {
	w := healthyBackend()
	w.AddEvents(cluster.Event{Kind: "note"})
	c, _ := serve(t, w, api.Options{Node: "n1", Version: "1.2.3"})
	st, err := c.Status(testContext(t))
	if d := cmp.Diff(apitest.HealthyStatus(noon), st); d != "" || err != nil {
		t.Fatal(err, d)
	}
	if v, err := c.Version(testContext(t)); err != nil || v.Version != "1.2.3" {
		t.Fatal(v, err)
	}
	if ev, err := c.Events(testContext(t), 0); err != nil || len(ev) != 1 {
		t.Fatal(ev, err)
	}
	if ev, err := c.Events(testContext(t), 1); err != nil || len(ev) != 0 {
		t.Fatal(ev, err)
	}
}

func TestClientClassifiesTransportErrors(t *testing.T) {
	answer := func(t *testing.T, h http.HandlerFunc) *api.Client {
		srv := httptest.NewServer(h)
		t.Cleanup(srv.Close)
		c := api.NewClient("the test server", func(ctx context.Context) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", srv.Listener.Addr().String())
		})
		t.Cleanup(c.Close)
		return c
	}
	check := func(t *testing.T, err error, code api.Code, text string) {
		t.Helper()
		var e *api.Error
		if !errors.As(err, &e) || e.Code != code || !strings.Contains(e.Message+" "+e.Hint, text) || e.Hint == "" {
			t.Fatalf("got %#v, want %s with %q", err, code, text)
		}
	}
	t.Run("no socket", func(t *testing.T) {
		_, err := api.NewSocketClient(filepath.Join(t.TempDir(), "none")).Status(testContext(t))
		check(t, err, api.CodeUnreachable, "start the agent")
	})
	t.Run("dial knows better", func(t *testing.T) {
		c := api.NewClient("x", func(context.Context) (net.Conn, error) {
			return nil, api.Errorf(api.CodeUnauthorized, "h", "m")
		})
		_, err := c.Status(testContext(t))
		check(t, err, api.CodeUnauthorized, "m")
	})
	t.Run("no answer in time", func(t *testing.T) {
		c := answer(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer cancel()
		_, err := c.Status(ctx)
		check(t, err, api.CodeTimeout, "did not respond in time")
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal("the cause is lost")
		}
	})
	t.Run("interrupted before an answer", func(t *testing.T) {
		ctx, cancel := context.WithCancel(testContext(t))
		c := answer(t, func(_ http.ResponseWriter, r *http.Request) { cancel(); <-r.Context().Done() })
		_, err := c.Status(ctx)
		check(t, err, api.CodeTimeout, "interrupted")
	})
	t.Run("cut in the middle", func(t *testing.T) {
		c := answer(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "1000")
			io.WriteString(w, "{")
		})
		_, err := c.Status(testContext(t))
		check(t, err, api.CodeUnreachable, "reading the response")
	})
	t.Run("an agent that ends while it carries out an order", func(t *testing.T) {
		c := answer(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
		_, err := c.Write(testContext(t), api.CancelMoveRequest{Group: "web"})
		check(t, err, api.CodeTimeout, "the request may have taken effect")
	})
	t.Run("not JSON", func(t *testing.T) {
		c := answer(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>") })
		_, err := c.Status(testContext(t))
		check(t, err, api.CodeInternal, "cannot parse the response")
	})
	t.Run("a refusal of someone else", func(t *testing.T) {
		c := answer(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "nginx", http.StatusBadGateway) })
		_, err := c.Status(testContext(t))
		check(t, err, api.CodeInternal, "HTTP status 502")
	})
	t.Run("a newer agent", func(t *testing.T) {
		c := answer(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"cluster":"c","new_field":1}`) })
		if st, err := c.Status(testContext(t)); err != nil || st.Cluster != "c" {
			t.Fatal(st, err)
		}
	})
}

var ignoreUnexported = cmpopts.IgnoreUnexported(api.Error{})

func TestErrorRoundTrip(t *testing.T) {
	w := healthyBackend()
	want := &api.Error{Status: 400, Code: api.CodeInvalid, Message: "2 faults", Hint: "correct them",
		Details: []string{"a", "b"}}
	w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) { return api.Reply{}, want }
	c, _ := serve(t, w, api.Options{})
	_, err := c.Write(testContext(t), api.ApplyRequest{Config: "x"})
	var got *api.Error
	if !errors.As(err, &got) {
		t.Fatal(err)
	}
	if d := cmp.Diff(want, got, ignoreUnexported); d != "" {
		t.Fatal(d)
	}
}

func TestShutdownLosesQuorum(t *testing.T) {
	for name, c := range map[string]struct {
		voter bool
		state string
		alive int
		want  bool
	}{
		"all are up":        {true, "up", 3, false},
		"another is down":   {true, "up", 2, true},
		"it has no vote":    {false, "up", 2, false},
		"it is down itself": {true, "down", 2, false},
	} {
		st := api.Status{Quorum: api.Quorum{Voters: 3, Needed: 2, Alive: c.alive},
			Nodes: []api.NodeStatus{{Name: "n1", Voter: c.voter, State: c.state}}}
		if got := st.ShutdownLosesQuorum("n1"); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// A configuration may be 1 MiB long, and JSON escaping doubles its quotes and newlines.
func TestLargestConfigFitsInRequest(t *testing.T) {
	c, _ := serve(t, healthyBackend(), api.Options{})
	const line = "name = \"web\"\n"
	all := strings.Repeat(line, (1<<20)/len(line))
	if _, err := c.Write(testContext(t), api.ApplyRequest{Config: all}); err != nil {
		t.Error(err)
	}
}
