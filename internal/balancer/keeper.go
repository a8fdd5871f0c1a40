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

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

const (
	httpTimeout          = 2 * time.Second // Limits one round of requests to the web servers.
	proposeTimeout       = 5 * time.Second
	followerPollInterval = time.Minute // How often a follower checks that it can reach the web servers.

	minPollInterval    = 200 * time.Millisecond // The minimum delay between two passes.
	activePollInterval = 500 * time.Millisecond // Applies while any member is out of rotation or about to change.
	idlePollInterval   = 5 * time.Second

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

// Config configures a Manager. All fields are required.
type Config struct {
	Node     string
	Clock    clock.Clock
	Log      *slog.Logger
	IsLeader func() bool // this node leads, and knows every earlier decision
	// Health is the condition of the service that answers on a node at a port.
	Health func(node string, port int) Condition
	// Healthy reports that a service runs on a node, and passes its probes of that port.
	Healthy func(node string, port int) bool
	// Behind lists the groups whose services answer at a port; none: it is not known, and may be any.
	Behind   func(port int) []string
	OnChange func() // called when Leaves or Returns may say something else; must not wait
}

// Manager keeps the web servers in line with the replicated state while this node is the leader.
type Manager struct {
	cfg      Config
	state    ReplicatedState
	election Election
	wake     chan struct{}

	wasLeader        bool      // Whether this node was the leader in the previous pass.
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
	k := &Manager{cfg: c, wake: make(chan struct{}, 1)}
	k.reset()
	return k
}

// Open connects the Manager to Raft. Call it before Loop.
func (k *Manager) Open(l ReplicatedState, e Election) { k.state, k.election = l, e }

// Configure replaces the set of [[balancer]] tables and triggers a pass.
func (k *Manager) Configure(balancers []Balancer) {
	k.mu.Lock()
	k.balancers = append([]Balancer{}, balancers...)
	k.mu.Unlock()
	clock.Wake(k.wake)
}

// Loop reconciles periodically, and after each change of state, leader or configuration, until ctx is
// canceled.
func (k *Manager) Loop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed, elected := k.state.Changed(), k.election.LeadershipChanged()
		timer.Reset(k.reconcile(ctx))
		if !clock.Sleep(ctx, minPollInterval) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-elected:
		case <-k.wake:
		case <-timer.C:
		}
	}
}

// reset discards everything that earlier passes observed.
func (k *Manager) reset() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.servers, k.updateErrors, k.plannedModes = map[string]serverStatus{}, map[string]string{}, map[string]nodeMode{}
	k.drains, k.waitingSince, k.health = map[drainKey]drainProgress{}, map[waitKey]time.Time{}, map[service]serviceHealth{}
}

// reconcile looks once, acts, and returns how long to wait without an event.
func (k *Manager) reconcile(ctx context.Context) time.Duration {
	k.mu.Lock()
	balancers := k.balancers
	k.mu.Unlock()
	leads := k.cfg.IsLeader()
	if leads != k.wasLeader {
		k.reset()
		k.wasLeader = leads
	}
	switch {
	case balancers == nil,
		len(balancers) == 0 && len(k.state.State().Balancing.Disabled) == 0 && len(OpenOutages(k.state.State().Events)) == 0:
		k.reset()
		return idlePollInterval
	case !leads && k.election.Leader() == k.cfg.Node: // no event says when it knows every earlier decision
		return minPollInterval
	case !leads && !k.lastFollowerPoll.IsZero() && k.cfg.Clock().Sub(k.lastFollowerPoll) < followerPollInterval:
		return idlePollInterval
	}
	servers := k.pollServers(ctx, balancers)
	if !leads {
		k.mu.Lock()
		k.servers, k.lastFollowerPoll = servers, k.cfg.Clock()
		k.mu.Unlock()
		return idlePollInterval
	}
	st := k.state.State() // after the answers: they are not older than what they are compared with
	services := k.assessServices(balancers, st, servers)
	k.mu.Lock()
	p := planner{balancers: balancers, st: st, servers: servers, drains: k.drains, health: services, behind: k.cfg.Behind,
		now: k.cfg.Clock()}.decide()
	k.servers, k.health, k.drains, k.plannedModes = servers, services, p.drains, map[string]nodeMode{}
	for node := range st.Nodes { // order-free: fills other maps
		a := desiredMode(st, node)
		if k.plannedModes[node] = a; a == modeActive {
			delete(k.waitingSince, waitKey{node: node})
		}
	}
	k.mu.Unlock()
	k.recordMembers(ctx, st, p)
	k.recordOutages(ctx, p.outages)
	faults := k.applyChanges(ctx, p.changes)
	k.mu.Lock()
	k.updateErrors = faults
	k.mu.Unlock()
	settling := false
	for _, h := range services { // order-free: one is, or none
		settling = settling || h.condition == Unhealthy && !h.stable
	}
	if len(p.drains)+len(p.claim)+len(p.changes) == 0 && !settling && !slices.ContainsFunc(st.Balancing.Disabled,
		func(t cluster.BalancerMember) bool { return hasNode(st, t.Node) }) {
		return idlePollInterval
	}
	k.cfg.OnChange()
	return activePollInterval
}

// pollServers asks all web servers at the same time.
func (k *Manager) pollServers(ctx context.Context, balancers []Balancer) map[string]serverStatus {
	ctx, cancel := context.WithTimeout(ctx, httpTimeout)
	defer cancel()
	out := map[string]serverStatus{}
	var asking sync.WaitGroup
	var mu sync.Mutex
	for _, b := range balancers {
		for _, url := range b.URLs {
			asking.Go(func() {
				members, err := b.Access.FetchMembers(ctx, url)
				before := k.servers[url] // only this loop writes it
				if err != nil {
					members = before.members
				}
				a := serverStatus{members: members, err: err, notRunning: isConnectionRefused(err), usage: before.usage.next(members, k.cfg.Clock())}
				if a.notRunning {
					a.notRunningSince = cmp.Or(before.notRunningSince, k.cfg.Clock())
				}
				if k.isCutOff(b, a) {
					a.cutOffSince = cmp.Or(before.cutOffSince, k.cfg.Clock())
				}
				a.unreachableSince = k.unreachableMembers(b, a, before.unreachableSince)
				if isUnresponsive(err) {
					a.unresponsiveSince = cmp.Or(before.unresponsiveSince, k.cfg.Clock())
				}
				mu.Lock()
				defer mu.Unlock()
				out[url] = a
			})
		}
	}
	asking.Wait()
	return out
}

// isConnectionRefused reports whether err means that nothing listens on the port.
func isConnectionRefused(err error) bool {
	const onWindows = syscall.Errno(10061) // Windows returns WSAECONNREFUSED, never syscall.ECONNREFUSED.
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, onWindows)
}

// assessServices returns the health of the service behind each member. The caller must not hold mu, because
// the query needs the controller, which may itself be waiting for mu in DrainBlocker.
func (k *Manager) assessServices(balancers []Balancer, st cluster.State, servers map[string]serverStatus) map[service]serviceHealth {
	out, now := map[service]serviceHealth{}, k.cfg.Clock()
	for _, b := range balancers {
		for _, url := range b.URLs {
			for _, m := range servers[url].members {
				s := service{b.nodeOf(m, st.Nodes), m.Port}
				if _, seen := out[s]; seen || s.node == "" {
					continue
				}
				// Only Loop writes health, so it can read without mu.
				out[s] = k.health[s].next(k.cfg.Health(s.node, s.port), now)
			}
		}
	}
	return out
}

// recordMembers records whom the cluster takes out before it does, so that any later leader puts them back.
func (k *Manager) recordMembers(ctx context.Context, st cluster.State, p plan) {
	for _, list := range []struct {
		all  []cluster.BalancerMember
		out  bool
		text string
	}{{p.claim, true, "gets no new sessions: it is "}, {p.release, false, "gets requests again"},
		{p.abandon, false, "stays out of a balancer that the cluster does not know any more; put it back there"}} {
		for _, node := range nodeNames(list.all) {
			mine := slices.DeleteFunc(slices.Clone(list.all), func(t cluster.BalancerMember) bool { return t.Node != node })
			text := node + " " + list.text
			if list.out {
				text += cmp.Or(string(desiredMode(st, node)), "not healthy")
			}
			var evidence []string
			for _, t := range mine {
				evidence = append(evidence, fmt.Sprintf("%s in %s of %s", t.Name, t.Balancer, t.Server))
			}
			limited, cancel := context.WithTimeout(ctx, proposeTimeout)
			_, err := k.state.Propose(limited, cluster.Proposal{
				Command: cluster.RecordBalancerMembers{Node: node, Disabled: list.out, Members: mine},
				At:      time.Now(),
				By:      k.cfg.Node,
				Reason:  cluster.Reason{Rule: cluster.RuleBalancer, Text: text, Evidence: evidence},
			})
			cancel()
			if err != nil && ctx.Err() == nil { // the next look tries again
				k.cfg.Log.Warn("noting the members of a balancer", "node", node, "err", err)
			}
		}
	}
}

// applyChanges updates all web servers concurrently, each one member at a time. It returns the first failure
// of each web server, by URL.
func (k *Manager) applyChanges(ctx context.Context, changes []activationChange) map[string]string {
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
				if err := c.balancer.Access.SetActivation(ctx, url, c.member, c.to); err != nil {
					mu.Lock()
					failures[url] = cmp.Or(failures[url], fmt.Sprintf("%s cannot be made %s: %v", c.id.Name, c.to, err))
					mu.Unlock()
					continue
				}
				k.cfg.Log.Info("told a web server", "server", url, "balancer", c.id.Balancer, "member", c.id.Name, "activation", c.to)
			}
		})
	}
	wg.Wait()
	return failures
}
