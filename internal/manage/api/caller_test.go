package api_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// callerRecorder records the caller of Status.
type callerRecorder struct {
	*apitest.Backend
	by string
}

func (f *callerRecorder) Status(ctx context.Context) (api.Status, error) {
	f.by = api.ForwardedBy(ctx) + " for " + api.CallerName(ctx)
	return f.Backend.Status(ctx)
}

// Any client can send the forwarding headers.
func TestOnlyNodesMayForwardRequests(t *testing.T) {
	ben := api.Caller{Name: func() string { return "ben on n1" },
		Role: func() localsock.Role { return localsock.Viewer }}
	node := api.Caller{Node: "n3", Name: func() string { return "root on n3" },
		Role: func() localsock.Role { return localsock.Admin }}
	witness := node
	witness.Witness = true
	users := func() cluster.Users { return cluster.Users{"anna": {ID: "k1", Role: "viewer"}} }
	for name, c := range map[string]struct {
		from          api.Caller
		by, who, user string // The forwarding headers.
		want          string
		fault         string
	}{
		"a person, who is nobody else":      {ben, "n2", "anna on n2", "", " for ben on n1", ""},
		"a node that forwards":              {node, "n2", "anna on n3", "", "n3 for anna on n3", ""},
		"a node that does not know who":     {node, "n3", "", "", "n3 for ", ""},
		"a witness, which is not believed":  {witness, "n3", "anna on n1", "", "n3 for root on n3", ""},
		"a node for itself":                 {node, "", "anna on n3", "", " for root on n3", ""},
		"a node for a user":                 {node, "n3", "anna", "k1", "n3 for anna", ""},
		"a node for a user who was removed": {node, "n3", "anna", "k2", "", "anna has no role in this cluster"},
		"nobody":                            {api.Caller{}, "n3", "anna", "k1", "", "the caller has no role"},
	} {
		t.Run(name, func(t *testing.T) {
			w := &callerRecorder{Backend: healthyBackend()}
			srv := httptest.NewUnstartedServer(api.NewServer(w, api.Options{Users: users}))
			srv.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context { return api.WithCaller(ctx, c.from) }
			srv.Start()
			defer srv.Close()
			client := api.NewClient("the test server", func(ctx context.Context) (net.Conn, error) {
				var d net.Dialer
				return d.DialContext(ctx, "tcp", srv.Listener.Addr().String())
			})
			defer client.Close()
			client.ForwardedBy, client.CallerName, client.CallerUserID = c.by, c.who, c.user
			_, err := client.Status(testContext(t))
			if w.by != c.want || (err == nil) != (c.fault == "") || err != nil && !strings.Contains(err.Error(), c.fault) {
				t.Errorf("got %q, %v, want %q, %q", w.by, err, c.want, c.fault)
			}
		})
	}
}

// A compromised witness or a viewer could otherwise keep the agent so busy that it loses its lease.
func TestViewersAreRateLimited(t *testing.T) {
	as := func(role localsock.Role) func() localsock.Role { return func() localsock.Role { return role } }
	for name, c := range map[string]struct {
		from api.Caller
		want time.Duration
	}{
		"a viewer":    {api.Caller{Role: as(localsock.Viewer)}, 10 * time.Second},
		"a witness":   {api.Caller{Node: "w1", Witness: true, Role: as(localsock.Admin)}, 10 * time.Second},
		"an operator": {api.Caller{Role: as(localsock.Operator)}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, begin := api.NewServer(healthyBackend(), api.Options{}), time.Now()
			for range 700 {
				w := httptest.NewRecorder()
				s.ServeHTTP(w, httptest.NewRequestWithContext(api.WithCaller(t.Context(), c.from), "GET", "/v1/version", nil))
				if w.Code != http.StatusOK {
					t.Fatalf("%s: %d %s", name, w.Code, w.Body)
				}
			}
			if took := time.Since(begin).Round(time.Second); took != c.want {
				t.Errorf("700 calls of %s took %s, want %s", name, took, c.want)
			}
		})
	}
}

// Waiting requests use memory even after their clients have disconnected.
func TestRateLimitQueueIsBounded(t *testing.T) {
	for name, c := range map[string]struct {
		server   func(api.Backend, api.Options) *api.Server
		answered int32
		took     time.Duration
	}{"viewers": {api.NewServer, 350, 3 * time.Second}, "joins": {api.NewJoinServer, 1000, 0}} {
		synctest.Test(t, func(t *testing.T) {
			s, begin := c.server(healthyBackend(), api.Options{}), time.Now()
			var calls sync.WaitGroup
			var answered atomic.Int32
			for range 1000 {
				calls.Go(func() {
					w := httptest.NewRecorder()
					if s.ServeHTTP(w, httptest.NewRequest("GET", "/v1/version", nil)); w.Header().Get("Connection") != "close" {
						answered.Add(1)
					}
				})
			}
			calls.Wait()
			// The last request is due exactly at its deadline, so it may go either way.
			if n, took := answered.Load(), time.Since(begin); n < c.answered-1 || n > c.answered || took > c.took {
				t.Errorf("%s: %d calls were answered, within %s", name, n, took)
			}
		})
	}
}
