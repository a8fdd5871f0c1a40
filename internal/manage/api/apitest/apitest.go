// Package apitest provides a fake api.Backend for tests of the API and its clients. The fake makes no
// decisions: a test sets its responses, and may change them while a client is reading.
package apitest

import (
	"cmp"
	"context"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/localsock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

// Backend is a fake api.Backend. Its zero value returns an empty status and rejects writes and joins.
type Backend struct {
	OnWrite    func(*Backend, api.Request) (api.Reply, error)
	OnJoin     func(api.JoinRequest) (api.JoinResponse, error)
	ConfigText string // The default has only a cluster name.

	mu              sync.Mutex
	status          api.Status
	err             error
	events          []cluster.Event
	changed         chan struct{}
	writes          []api.Request
	previousConfigs []api.Config
}

// Update changes the status under the backend's lock.
func (b *Backend) Update(f func(*api.Status)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f(&b.status)
}

// SetConfig adds a version of the configuration.
func (b *Backend) SetConfig(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.previousConfigs = append([]api.Config{{Version: b.status.Config, Text: b.ConfigText}}, b.previousConfigs...)
	b.status.Config, b.ConfigText = b.status.Config+1, text
}

// SetReadError makes all reads fail with err, or succeed again if err is nil.
func (b *Backend) SetReadError(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
}

// AddEvents appends events to the log and numbers those that have no sequence number.
func (b *Backend) AddEvents(events ...cluster.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range events {
		if e.Seq == 0 {
			e.Seq = 1
			if n := len(b.events); n > 0 {
				e.Seq = b.events[n-1].Seq + 1
			}
		}
		b.events = append(b.events, e)
	}
	if b.changed != nil {
		close(b.changed)
		b.changed = nil
	}
}

// Writes returns the requests received so far.
func (b *Backend) Writes() []api.Request {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]api.Request(nil), b.writes...)
}

// Status implements api.Backend.
func (b *Backend) Status(ctx context.Context) (api.Status, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return api.Status{}, b.err
	}
	// Copy the parts that a test may change in place while the answer is encoded.
	st := b.status
	st.Nodes = append([]api.NodeStatus(nil), st.Nodes...)
	st.Groups = append([]api.GroupStatus(nil), st.Groups...)
	return st, ctx.Err()
}

// SetHandlers calls change under the backend's lock, so that it can set OnWrite and OnJoin while the server
// is running.
func (b *Backend) SetHandlers(change func(w *Backend)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change(b)
}

// Write implements api.Backend.
func (b *Backend) Write(_ context.Context, req api.Request) (api.Reply, error) {
	b.mu.Lock()
	b.writes = append(b.writes, req)
	handler := b.OnWrite
	b.mu.Unlock()
	if handler == nil {
		return api.Reply{}, api.Errorf(api.CodeRefused, "", "this cluster takes no writes")
	}
	return handler(b, req)
}

// Join implements api.Backend.
func (b *Backend) Join(_ context.Context, j api.JoinRequest) (api.JoinResponse, error) {
	b.mu.Lock()
	handler := b.OnJoin
	b.mu.Unlock()
	if handler == nil {
		return api.JoinResponse{}, api.Errorf(api.CodeUnauthorized, "make a new token: hactl token", "the token is not valid")
	}
	return handler(j)
}

// Config implements api.Backend.
func (b *Backend) Config(context.Context) (api.Config, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil || b.status.Config == 0 {
		return api.Config{}, b.err
	}
	return api.Config{Version: b.status.Config, Text: cmp.Or(b.ConfigText, "name = \"idm\"\n"), Previous: b.previousConfigs,
		Author: "anna"}, nil
}

// Events implements api.Backend.
func (b *Backend) Events(_ context.Context, since uint64) ([]cluster.Event, <-chan struct{}, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return nil, nil, b.err
	}
	if b.changed == nil {
		b.changed = make(chan struct{})
	}
	var out []cluster.Event
	for _, e := range b.events {
		if e.Seq > since {
			out = append(out, e)
		}
	}
	return out, b.changed, nil
}

// Serve serves the API on a local socket until the test ends. Every client gets the admin role.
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

// HealthyStatus returns the status of a cluster with the Tomcat nodes n1 and n2 and the witness w1. Node n1
// owns the group "web", and n2 is its hot standby.
func HealthyStatus(now time.Time) api.Status {
	node := func(name, ip string, role cluster.Role) api.NodeStatus {
		return api.NodeStatus{Name: name, Role: role, State: "up", Voter: true,
			Version: "0.2.0", Addresses: []string{ip + ":7400"}, LastSeen: 90 * time.Millisecond, Lease: 1300 * time.Millisecond,
			Config: 7, Enforcement: "agent, kernel lifetime",
			Abilities: cluster.Abilities{{Name: cluster.AbilityFilter, Error: "no nf_tables in this kernel"}}}
	}
	timing, err := lease.Derive(lease.LAN, lease.Address, lease.Overrides{})
	if err != nil {
		panic(err) // The built-in profiles are valid.
	}
	st := api.Status{Cluster: "prod", Profile: lease.LAN, Timing: timing, Health: api.HealthOK, Leader: "w1",
		Node: "n1", At: now, Config: 7, Quorum: api.Quorum{Voters: 3, Alive: 3, Needed: 2, Description: "one more node may fail"},
		Nodes: []api.NodeStatus{node("n1", "198.18.0.11", cluster.RoleMember),
			node("n2", "198.18.0.12", cluster.RoleMember), node("w1", "198.18.0.13", cluster.RoleWitness)}}
	st.Incidents = []incident.Description{}
	st.Nodes[0].Groups, st.Nodes[2].Leader = []string{"web"}, true
	since := now.Add(-12 * time.Second)
	why := cluster.Reason{Rule: cluster.RuleNodeLost, Message: catalog.Quote("the lease of n2 has expired; n1 takes group web"),
		Evidence: []catalog.Message{catalog.Quote("n1 and w1 received no heartbeat of n2 within its lease; the newest came 304ms ago")},
		Rejected: []cluster.Rejected{{Node: "w1", Why: catalog.New(catalog.NodeIsWitness, "node", "w1")}}}
	res := func(name, kind, node, verdict, detail string) api.ResourceStatus {
		return api.ResourceStatus{Group: "web", Name: name, Type: kind, Node: node, State: cluster.StateOnline,
			Health: cluster.Health(verdict), Detail: detail, Since: since}
	}
	st.Groups = []api.GroupStatus{{Name: "web", Availability: cluster.Up, OwnerAvailability: cluster.Up,
		State: "online", Owner: "n1", Epoch: 4,
		Phase: cluster.PhaseOwned, Since: since,
		Addresses: []string{"198.18.0.100/24"}, Why: why, Standbys: []api.StandbyStatus{{Node: "n2", Ready: true}},
		Resources: []api.ResourceStatus{res("vip", "address", "n1", "healthy", "198.18.0.100/24 on eth0"),
			res("tomcat", "systemd", "n1", "healthy", "CPONG in 2ms"),
			res("tomcat", "systemd", "n2", "healthy", "CPONG in 3ms")}}}
	st.LastEvent = &cluster.Event{Seq: 42, Time: since, Kind: "takeover", Group: "web", From: "n2", To: "n1", Epoch: 4,
		Reason: why, By: "w1"}
	return st
}

// AddOutages gives the first group a switchover, a failover and an ongoing deployment.
func AddOutages(st *api.Status) {
	ago := func(start, length time.Duration) incident.Period {
		return incident.Period{From: st.At.Add(-start), To: st.At.Add(length - start)}
	}
	h := incident.History{Since: st.At.Add(-240 * time.Hour)}.
		With(incident.ListedOutage{Period: ago(100*time.Hour, 42*time.Second), Planned: true,
			Cause: catalog.New(catalog.OutageSwitchover, "node", "n2")}).
		With(incident.ListedOutage{Period: ago(50*time.Hour, 55*time.Second), Cause: catalog.New(catalog.CauseOwnerLost, "node", "n2")})
	h.Planned = &incident.ListedOutage{Period: incident.Period{From: st.At.Add(-10 * time.Second)}, Planned: true,
		Cause: catalog.New(catalog.OutageDeployment, "files", "shop.war")}
	st.Groups[0].Uptime = h.Uptime(nil, st.At)
}

// AddIncident adds an active incident to a status. Unless the condition has a start, it began a minute ago.
func AddIncident(st *api.Status, c incident.Condition) {
	if c.Since.IsZero() {
		c.Since = st.At.Add(-time.Minute)
	}
	st.Incidents = append(st.Incidents, incident.Incident{ID: uint64(len(st.Incidents) + 1), Condition: c}.Describe(st.At, nil))
}

// StartColdFailover changes a status so that the owner of the first group took over from a lost node 20 seconds ago.
func StartColdFailover(st *api.Status, lost string) {
	g := &st.Groups[0]
	st.Health, g.State, g.Availability, g.Standbys, g.Resources = api.HealthDown, api.GroupPending, cluster.Starting, nil, nil
	since := st.At.Add(-20 * time.Second)
	active := []incident.Incident{
		{ID: 1, Condition: incident.New(catalog.GroupDown, incident.Subject{Group: g.Name}, "starting", "tomcat",
			"starting_on", g.Owner, "starting_since", since, "last_start", 26*time.Second, "recovering", true)},
		{ID: 2, Condition: incident.New(catalog.GroupFailedOver, incident.Subject{Group: g.Name, Node: lost}, "from", lost, "to", g.Owner)},
		{ID: 3, Condition: incident.New(catalog.NodeDown, incident.Subject{Node: lost})},
	}
	for i := range active {
		active[i].Since = since
	}
	active[0].Cause = catalog.New(catalog.CauseOwnerLost, "node", lost)
	active[1].Cause = active[0].Cause
	st.Incidents = incident.DescribeAll(active, st.At)
}

// AdminConnContext is an http.Server.ConnContext that gives every client the admin role.
func AdminConnContext(ctx context.Context, _ net.Conn) context.Context {
	return WithRole(ctx, localsock.Admin)
}

// WithRole returns a context for an anonymous caller with the given role.
func WithRole(ctx context.Context, role localsock.Role) context.Context {
	return api.WithCaller(ctx, api.Caller{Role: func() localsock.Role { return role }})
}
