// Package apitest simulates a cluster by its status only: it is an api.Backend for tests of the API and of hactl. It
// decides nothing; a test sets the answers of the cluster and changes them while a client reads.
package apitest

import (
	"cmp"
	"context"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/localsock"
)

// Backend is the backend. Its zero value answers an empty status and refuses writes and joins.
type Backend struct {
	OnWrite    func(*Backend, api.Request) (api.Reply, error)  // nil: refused
	OnJoin     func(api.JoinRequest) (api.JoinResponse, error) // nil: refused
	ConfigText string                                          // cluster.toml in force; empty: it only has a name

	mu      sync.Mutex
	status  api.Status
	err     error
	events  []cluster.Event
	changed chan struct{}
	writes  []api.Request
}

// Update changes the status that the cluster answers.
func (w *Backend) Update(f func(*api.Status)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(&w.status)
}

// SetReadError makes reads fail with err; nil ends that.
func (w *Backend) SetReadError(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
}

// AddEvents adds events; their numbers continue unless they have one.
func (w *Backend) AddEvents(events ...cluster.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range events {
		if e.Seq == 0 {
			e.Seq = 1
			if n := len(w.events); n > 0 {
				e.Seq = w.events[n-1].Seq + 1
			}
		}
		w.events = append(w.events, e)
	}
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}

// Writes returns what was written so far.
func (w *Backend) Writes() []api.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]api.Request(nil), w.writes...)
}

// Status is part of api.Backend.
func (w *Backend) Status(ctx context.Context) (api.Status, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return api.Status{}, w.err
	}
	// Copy the parts that a test may change in place while the answer is encoded.
	st := w.status
	st.Nodes = append([]api.NodeStatus(nil), st.Nodes...)
	st.Groups = append([]api.GroupStatus(nil), st.Groups...)
	return st, ctx.Err()
}

// SetHandlers changes the functions that answer writes and joins while the world is served.
func (w *Backend) SetHandlers(change func(w *Backend)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(w)
}

// Write is part of api.Backend.
func (w *Backend) Write(_ context.Context, wr api.Request) (api.Reply, error) {
	w.mu.Lock()
	w.writes = append(w.writes, wr)
	answer := w.OnWrite
	w.mu.Unlock()
	if answer == nil {
		return api.Reply{}, api.Errorf(api.CodeRefused, "", "this cluster takes no writes")
	}
	return answer(w, wr)
}

// Join is part of api.Backend.
func (w *Backend) Join(_ context.Context, j api.JoinRequest) (api.JoinResponse, error) {
	w.mu.Lock()
	answer := w.OnJoin
	w.mu.Unlock()
	if answer == nil {
		return api.JoinResponse{}, api.Errorf(api.CodeUnauthorized, "make a new token: hactl token", "the token is not valid")
	}
	return answer(j)
}

// Config is part of api.Backend.
func (w *Backend) Config(context.Context) (api.Config, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil || w.status.Config == 0 {
		return api.Config{}, w.err
	}
	return api.Config{Version: w.status.Config, Text: cmp.Or(w.ConfigText, "name = \"idm\"\n")}, nil
}

// Events is part of api.Backend.
func (w *Backend) Events(_ context.Context, since uint64) ([]cluster.Event, <-chan struct{}, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return nil, nil, w.err
	}
	if w.changed == nil {
		w.changed = make(chan struct{})
	}
	var out []cluster.Event
	for _, e := range w.events {
		if e.Seq > since {
			out = append(out, e)
		}
	}
	return out, w.changed, nil
}

// Serve answers the API on a control socket until the test ends. Whoever connects is an administrator.
func Serve(t testing.TB, b api.Backend, o api.Options) (socket string) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "had.sock")
	l, err := localsock.Listen(socket)
	if err != nil {
		t.Fatal(err)
	}
	srv := api.NewServer(b, o).HTTP()
	srv.ConnContext = AdminConnContext
	done := make(chan error, 1)
	go func() { done <- srv.Serve(l) }()
	t.Cleanup(func() { srv.Close(); <-done })
	return socket
}

// HealthyStatus returns the status of a healthy cluster at the given instant: two Tomcat nodes and a witness, a hot standby
// group web owned by n1.
func HealthyStatus(now time.Time) api.Status {
	node := func(name, ip string, role cluster.Role) api.NodeStatus {
		return api.NodeStatus{Name: name, Role: role, State: "up", Voter: true,
			Version: "0.2.0", Addresses: []string{ip + ":7400"}, LastSeen: 90 * time.Millisecond, Lease: 1300 * time.Millisecond,
			Config: 7, Release: "agent, kernel lifetime", NoGate: "no nf_tables in this kernel"}
	}
	timing, err := lease.Derive(lease.LAN, lease.Address, lease.Overrides{})
	if err != nil {
		panic(err) // the default profile is valid
	}
	st := api.Status{Cluster: "prod", Profile: lease.LAN, Timing: timing, Health: api.HealthOK, Leader: "w1",
		Node: "n1", At: now, Config: 7, Quorum: api.Quorum{Voters: 3, Alive: 3, Needed: 2, Margin: "one more node may fail"},
		Nodes: []api.NodeStatus{node("n1", "198.18.0.11", cluster.RoleMember),
			node("n2", "198.18.0.12", cluster.RoleMember), node("w1", "198.18.0.13", cluster.RoleWitness)}}
	st.Nodes[0].Groups, st.Nodes[2].Leader = []string{"web"}, true
	since := now.Add(-12 * time.Second)
	why := cluster.Reason{Rule: cluster.RuleNodeLost, Text: "the lease of n2 has expired; n1 takes group web",
		Evidence: []string{"n1 and w1 received no heartbeat of n2 within its lease; the newest came 304ms ago"},
		Rejected: []cluster.Rejected{{Node: "w1", Why: "a witness owns nothing"}}}
	res := func(name, kind, node, verdict, detail string) api.ResourceStatus {
		return api.ResourceStatus{Group: "web", Name: name, Type: kind, Node: node, State: cluster.StateOnline,
			Verdict: verdict, Detail: detail, Since: since}
	}
	st.Groups = []api.GroupStatus{{Name: "web", State: "online", Owner: "n1", Epoch: 4,
		Phase: cluster.PhaseOwned, Since: since,
		Addresses: []string{"198.18.0.100/24"}, Why: why, Standbys: []api.StandbyStatus{{Node: "n2", Ready: true}},
		Resources: []api.ResourceStatus{res("vip", "address", "n1", "healthy", "198.18.0.100/24 on eth0"),
			res("tomcat", "systemd", "n1", "healthy", "CPONG in 2ms"),
			res("tomcat", "systemd", "n2", "healthy", "CPONG in 3ms")}}}
	st.LastEvent = &cluster.Event{Seq: 42, Time: since, Kind: "takeover", Group: "web", From: "n2", To: "n1", Epoch: 4,
		Reason: why, By: "w1"}
	return st
}

// AdminConnContext introduces whoever connects as an administrator, for http.Server.ConnContext.
func AdminConnContext(ctx context.Context, _ net.Conn) context.Context {
	return WithRole(ctx, localsock.Admin)
}

// WithRole introduces the caller as somebody with a role.
func WithRole(ctx context.Context, role localsock.Role) context.Context {
	return api.WithCaller(ctx, api.Caller{Role: func() localsock.Role { return role }})
}
