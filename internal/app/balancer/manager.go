package balancer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"syscall"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const (
	httpTimeout          = 2 * time.Second // Limits one round of requests to the web servers.
	proposeTimeout       = 5 * time.Second
	followerPollInterval = time.Minute // How often a follower checks that it can reach the web servers.

	minPollInterval    = 200 * time.Millisecond // The minimum delay between two passes.
	activePollInterval = 500 * time.Millisecond // Applies while any member is out of rotation or about to change.
	idlePollInterval   = 5 * time.Second
	unusedPollInterval = time.Minute // Applies without web servers. A new configuration or state wakes the loop.

	// stableAfter is how long the condition of a service must last before the Manager acts on it. Probes may
	// not have noticed a restart yet, and a restarting agent is briefly unreachable.
	stableAfter = 2 * time.Second

	// sessionGrace is how long existing sessions stay on an unhealthy service. Moving them may log users out,
	// and a brief database outage is over by then.
	sessionGrace = 10 * time.Second

	// restartGrace is the time allowed for a web server to restart or to fail over to another node.
	restartGrace = 15 * time.Second

	// errorExpiry is how long after the last request a member's error state is trusted. httpd needs a request
	// to notice that a Tomcat has recovered. By default, both modules retry a failed member after a minute.
	errorExpiry = time.Minute
)

// ReplicatedState reads and changes the cluster state through Raft.
type ReplicatedState interface {
	State() cluster.State
	Changed() <-chan struct{} // The channel is closed when State changes.
	Propose(ctx context.Context, c cluster.Proposal) (cluster.Result, error)
}

// Election reports which node is the Raft leader.
type Election interface {
	LeadershipChanged() <-chan struct{} // The channel is closed when Leader may have changed.
	Leader() string                     // The result is empty if no leader is known.
}

// Backends provides the cluster's own view of the services behind the members.
type Backends interface {
	// BackendCondition classifies the service at a port of a node.
	BackendCondition(node string, port int) Condition
	// IsBackendHealthy reports whether that service is running, and is healthy or impaired.
	IsBackendHealthy(node string, port int) bool
	// GroupsOnPort returns the groups whose services use a port. An empty result means that it could be any group.
	GroupsOnPort(port int) []string
}

// Config configures a Manager. All fields are required.
type Config struct {
	Node     string
	Clock    clock.Clock
	Log      *slog.Logger
	Backends Backends
	// IsLeader reports whether this node is the leader and has applied all earlier log entries.
	IsLeader func() bool
	// OnChange is called when DrainBlocker or ReactivationBlocker may return a new result. It must not block.
	OnChange func()
}

// Manager keeps the web servers in line with the replicated state while this node is the leader.
type Manager struct {
	cfg      Config
	state    ReplicatedState
	election Election
	wake     chan struct{}

	wasLeader        bool // Whether this node was the leader in the previous pass.
	hosts            hostResolver
	lastFollowerPoll time.Time // When this node last polled as a follower.

	mu           sync.Mutex
	balancers    []Balancer // Nil until Configure is called.
	servers      map[string]serverStatus
	health       map[service]serviceHealth
	updateErrors map[string]string   // The first failed update of the last pass, by URL.
	plannedModes map[string]nodeMode // The mode that the last pass acted on, by node. Empty on followers.
	drains       map[drainKey]drainProgress
	waitingSince map[waitKey]time.Time
}

// New returns a Manager. It can be called before Raft is open; see Open.
func New(c Config) *Manager {
	mgr := &Manager{cfg: c, wake: make(chan struct{}, 1)}
	mgr.reset()
	return mgr
}

// Open connects the Manager to Raft. Call it before Loop.
func (mgr *Manager) Open(l ReplicatedState, e Election) { mgr.state, mgr.election = l, e }

// Configure replaces the set of [[balancer]] tables and triggers a pass.
func (mgr *Manager) Configure(balancers []Balancer) {
	mgr.mu.Lock()
	mgr.balancers = append([]Balancer{}, balancers...)
	mgr.mu.Unlock()
	clock.Wake(mgr.wake)
}

// Loop reconciles periodically, and after each change of state, leader or configuration, until ctx is
// canceled.
func (mgr *Manager) Loop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed, elected := mgr.state.Changed(), mgr.election.LeadershipChanged()
		timer.Reset(mgr.reconcile(ctx))
		if !clock.Sleep(ctx, minPollInterval) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-elected:
		case <-mgr.wake:
		case <-timer.C:
		}
	}
}

// reset discards everything that earlier passes observed.
func (mgr *Manager) reset() {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	mgr.servers = map[string]serverStatus{}
	mgr.health = map[service]serviceHealth{}
	mgr.updateErrors = map[string]string{}
	mgr.plannedModes = map[string]nodeMode{}
	mgr.drains = map[drainKey]drainProgress{}
	mgr.waitingSince = map[waitKey]time.Time{}
}

// reconcile runs one pass and returns the delay until the next.
func (mgr *Manager) reconcile(ctx context.Context) time.Duration {
	mgr.mu.Lock()
	balancers := mgr.balancers
	mgr.mu.Unlock()
	isLeader := mgr.cfg.IsLeader()
	if isLeader != mgr.wasLeader {
		mgr.reset()
		mgr.wasLeader = isLeader
	}
	switch {
	case !mgr.hasWork(balancers):
		mgr.reset()
		return unusedPollInterval
	case isLeader:
		return mgr.reconcileAsLeader(ctx, balancers)
	case mgr.election.Leader() == mgr.cfg.Node:
		// This node was just elected, and nothing signals when it has applied all earlier entries.
		return minPollInterval
	}
	mgr.pollAsFollower(ctx, balancers)
	return idlePollInterval
}

// hasWork reports whether a balancer is configured, or a removed one has left claims to clean up.
func (mgr *Manager) hasWork(balancers []Balancer) bool {
	if balancers == nil { // The configuration is not known yet.
		return false
	}
	st := mgr.state.State()
	return len(balancers) > 0 || len(st.Balancing.Disabled) > 0
}

// pollAsFollower polls the web servers occasionally, so that an access problem shows up before this node leads.
func (mgr *Manager) pollAsFollower(ctx context.Context, balancers []Balancer) {
	if !mgr.lastFollowerPoll.IsZero() && mgr.cfg.Clock().Sub(mgr.lastFollowerPoll) < followerPollInterval {
		return
	}
	servers := mgr.pollServers(ctx, balancers)
	mgr.lastFollowerPoll = mgr.cfg.Clock()
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	mgr.servers = servers
}

// reconcileAsLeader polls the web servers, makes a plan and executes it. It returns the delay until the next pass.
func (mgr *Manager) reconcileAsLeader(ctx context.Context, balancers []Balancer) time.Duration {
	servers := mgr.pollServers(ctx, balancers)
	st := mgr.state.State() // Polling can take seconds, so the state is read afterwards.
	services := mgr.assessServices(balancers, st, servers)
	p := mgr.makePlan(balancers, st, servers, services)

	mgr.recordClaims(ctx, st, p)
	failures := mgr.applyChanges(ctx, p.changes)
	mgr.mu.Lock()
	mgr.updateErrors = failures
	mgr.mu.Unlock()

	if !needsFrequentPolls(st, p, services) {
		return idlePollInterval
	}
	mgr.cfg.OnChange()
	return activePollInterval
}

// makePlan runs the planner, and publishes the observations and the progress of the drains.
func (mgr *Manager) makePlan(balancers []Balancer, st cluster.State, servers map[string]serverStatus,
	services map[service]serviceHealth) plan {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	p := planner{
		balancers: balancers,
		st:        st,
		servers:   servers,
		drains:    mgr.drains,
		health:    services,
		backends:  mgr.cfg.Backends,
		now:       mgr.cfg.Clock(),
	}.decide()
	mgr.servers = servers
	mgr.health = services
	mgr.drains = p.drains
	mgr.plannedModes = map[string]nodeMode{}
	for node := range st.Nodes { // order-free: fills other maps
		mode := desiredMode(st, node)
		mgr.plannedModes[node] = mode
		if mode == modeActive {
			delete(mgr.waitingSince, waitKey{node: node})
		}
	}
	return p
}

// needsFrequentPolls reports whether any member of an existing node is out of rotation or may be soon.
func needsFrequentPolls(st cluster.State, p plan, services map[service]serviceHealth) bool {
	if len(p.drains) > 0 || len(p.claim) > 0 || len(p.changes) > 0 {
		return true
	}
	for _, h := range services { // order-free: any match will do
		if h.condition == Unhealthy && !h.stable {
			return true
		}
	}
	return slices.ContainsFunc(st.Balancing.Disabled, func(id cluster.BalancerMember) bool { return hasNode(st, id.Node) })
}

// pollServers polls all web servers concurrently and returns their status by URL.
func (mgr *Manager) pollServers(ctx context.Context, balancers []Balancer) map[string]serverStatus {
	ctx, cancel := context.WithTimeout(ctx, httpTimeout)
	defer cancel()
	servers := map[string]serverStatus{}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, b := range balancers {
		for _, url := range b.URLs {
			wg.Go(func() {
				status := mgr.pollServer(ctx, b, url)
				mu.Lock()
				defer mu.Unlock()
				servers[url] = status
			})
		}
	}
	wg.Wait()
	return servers
}

// pollServer reads one status page. Conditions that persist keep their start time from the previous poll.
func (mgr *Manager) pollServer(ctx context.Context, b Balancer, url string) serverStatus {
	listed, err := b.Access.FetchMembers(ctx, url)
	members := mgr.locateMembers(ctx, url, listed)
	now := mgr.cfg.Clock()
	previous := mgr.servers[url] // Only Loop writes servers, and it is waiting for this call.
	if err != nil {
		members = previous.members
	}
	status := serverStatus{members: members, err: err, usage: previous.usage.next(members, now)}
	if isConnectionRefused(err) {
		status.notRunning = true
		status.notRunningSince = cmp.Or(previous.notRunningSince, now)
	}
	if isUnresponsive(err) {
		status.unresponsiveSince = cmp.Or(previous.unresponsiveSince, now)
	}
	if mgr.isCutOff(b, status) {
		status.cutOffSince = cmp.Or(previous.cutOffSince, now)
	}
	status.unreachableSince = mgr.unreachableMembers(b, status, previous.unreachableSince)
	return status
}

// isConnectionRefused reports whether err means that nothing listens on the port.
func isConnectionRefused(err error) bool {
	const onWindows = syscall.Errno(10061) // Windows returns WSAECONNREFUSED, never syscall.ECONNREFUSED.
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, onWindows)
}

// assessServices returns the health of the service behind each member. The caller must not hold mu, because
// the query needs the controller, which may itself be waiting for mu in DrainBlocker.
func (mgr *Manager) assessServices(balancers []Balancer, st cluster.State,
	servers map[string]serverStatus) map[service]serviceHealth {
	out, now := map[service]serviceHealth{}, mgr.cfg.Clock()
	for _, b := range balancers {
		for _, url := range b.URLs {
			for _, m := range servers[url].members {
				s := service{b.nodeOf(m, st.Nodes), m.Port}
				if _, seen := out[s]; seen || s.node == "" {
					continue
				}
				// Only Loop writes health, so it can read without mu.
				out[s] = mgr.health[s].next(mgr.cfg.Backends.BackendCondition(s.node, s.port), now)
			}
		}
	}
	return out
}

// recordClaims replicates which members the cluster takes out of rotation, so that any later leader can
// reactivate them, and removes the claims that have ended.
func (mgr *Manager) recordClaims(ctx context.Context, st cluster.State, p plan) {
	for _, node := range nodeNames(p.claim) {
		cmd := cluster.RecordBalancerMembers{Node: node, Members: membersOf(node, p.claim), Disabled: true}
		state := cmp.Or(string(desiredMode(st, node)), "unhealthy")
		mgr.proposeMembers(ctx, cmd, catalog.New(catalog.BalancerNodeDisabled, "node", node, "state", state))
	}
	for _, node := range nodeNames(p.release) {
		cmd := cluster.RecordBalancerMembers{Node: node, Members: membersOf(node, p.release)}
		mgr.proposeMembers(ctx, cmd, catalog.New(catalog.BalancerNodeEnabled, "node", node))
	}
	for _, node := range nodeNames(p.abandon) {
		cmd := cluster.RecordBalancerMembers{Node: node, Members: membersOf(node, p.abandon)}
		mgr.proposeMembers(ctx, cmd, catalog.New(catalog.BalancerNodeAbandoned, "node", node))
	}
}

// nodeNames returns the distinct nodes of the given members, sorted.
func nodeNames(members []cluster.BalancerMember) []string {
	var names []string
	for _, m := range members {
		names = append(names, m.Node)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func membersOf(node string, members []cluster.BalancerMember) []cluster.BalancerMember {
	return slices.DeleteFunc(slices.Clone(members), func(m cluster.BalancerMember) bool { return m.Node != node })
}

// proposeMembers proposes cmd with the message for its event. A failure is only logged, because the
// next pass plans the same command again.
func (mgr *Manager) proposeMembers(ctx context.Context, cmd cluster.RecordBalancerMembers, event catalog.Message) {
	var evidence []catalog.Message
	for _, m := range cmd.Members {
		evidence = append(evidence, catalog.New(catalog.BalancerMember, "member", m.Name, "balancer", m.Balancer,
			"server", m.Server))
	}
	proposeCtx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	_, err := mgr.state.Propose(proposeCtx, cluster.Proposal{
		Command: cmd,
		At:      time.Now(),
		By:      mgr.cfg.Node,
		Reason:  cluster.Reason{Rule: cluster.RuleBalancer, Message: event, Evidence: evidence},
	})
	if err != nil && ctx.Err() == nil {
		mgr.cfg.Log.Warn("failed to record the state of load balancer members", "node", cmd.Node, "err", err)
	}
}

// applyChanges updates all web servers concurrently, each one member at a time. It returns the first failure
// of each web server, by URL.
func (mgr *Manager) applyChanges(ctx context.Context, changes []activationChange) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, httpTimeout)
	defer cancel()
	failures, byServer := map[string]string{}, map[string][]activationChange{}
	for _, c := range changes {
		byServer[c.id.Server] = append(byServer[c.id.Server], c)
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for url, serverChanges := range byServer { // order-free: the servers are updated concurrently
		wg.Go(func() {
			for _, c := range serverChanges {
				// The remaining changes may still succeed.
				if err := c.balancer.Access.SetActivation(ctx, url, c.member.Member, c.to); err != nil {
					mu.Lock()
					failures[url] = cmp.Or(failures[url], fmt.Sprintf("cannot set member %s to %s: %v", c.id.Name, c.to, err))
					mu.Unlock()
					continue
				}
				mgr.cfg.Log.Info("updated a load balancer member", "server", url, "balancer", c.id.Balancer, "member", c.id.Name, "activation", c.to)
			}
		})
	}
	wg.Wait()
	return failures
}
