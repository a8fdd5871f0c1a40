package metrics

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// fixture fakes the agent and Raft for a healthy cluster of two members and a witness, in which n1 owns the
// group web.
type fixture struct {
	at            string // listen address
	status        api.Status
	state         cluster.State
	sinceLastPass time.Duration
	owner         func() string // if set, overrides the owner of the group
}

func (f *fixture) LocalStatus() api.Status {
	st := f.status
	if f.owner != nil {
		st.Groups = slices.Clone(st.Groups)
		st.Groups[0].Owner = f.owner()
	}
	return st
}

func (f *fixture) SinceLastPass() time.Duration { return f.sinceLastPass }
func (f *fixture) Remaining() time.Duration     { return 300 * time.Millisecond }
func (f *fixture) State() cluster.State         { return f.state }
func (f *fixture) Term() uint64                 { return 3 }
func (f *fixture) IsCaughtUp(uint64) bool       { return true }

func newFixture() *fixture {
	st := apitest.HealthyStatus(time.Now())
	move := api.NewMove(*st.LastEvent)
	move.Total = 300 * time.Millisecond
	st.Groups[0].Move = &move
	return &fixture{status: st, state: cluster.State{Index: 7, Groups: map[string]cluster.GroupState{"web": {}}}}
}

func (f *fixture) newServer(node string) *Server {
	return New(Config{Node: node, Version: "0.2.0", Listen: []string{f.at}, Log: slog.New(slog.DiscardHandler),
		OnListenError: func(string, error) {}, Agent: f, Lease: f, Raft: f})
}

// serve runs the server of a node until the test ends, and returns its address.
func (f *fixture) serve(t *testing.T, node string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f.at = l.Addr().String()
	l.Close()
	f.run(t, node)
	return f.at
}

// readTimeout is so long that a test can tell a busy machine from a server that waits for a slow client.
const readTimeout = time.Minute

// run is like serve, but listens on the fixture's address.
func (f *fixture) run(t *testing.T, node string) {
	t.Helper()
	srv := f.newServer(node)
	srv.readTimeout = readTimeout
	srv.ObserveProbe("web", "tomcat", health.Result{Probe: "http", Latency: 3 * time.Millisecond})
	ctx, end := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		srv.Run(ctx)
	}()
	t.Cleanup(func() {
		end()
		<-done
	})
	testutil.Eventually(t, "the port answers", func() bool {
		c, err := net.Dial("tcp", f.at)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
}

// fetch sends a request and returns the status code and body of the response.
func fetch(t *testing.T, method, url string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}
