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
	askTimeout     = 2 * time.Second // of each request to a web server
	proposeTimeout = 5 * time.Second
	examineEvery   = time.Minute // a node that does not lead checks so often that it reaches the web servers

	rest  = 200 * time.Millisecond // between two looks at least
	brisk = 500 * time.Millisecond // while something is on its way
	idle  = 5 * time.Second

	// settleTime is how long the condition of a service must last until it counts. Probes may not have seen yet that a
	// service starts again, and an agent that is restarted is silent for a moment.
	settleTime = 2 * time.Second

	// sessionGrace is how long users with a session stay on a service that gives wrong answers. Elsewhere they may have
	// to log in again, and a database that was away for a moment is back by then.
	sessionGrace = 10 * time.Second

	// restartTime is how long it may take to restart a web server, or to start it on another node.
	restartTime = 15 * time.Second

	// errorExpiry is how long after its last request a web server is believed that a member is in error. Only a request
	// shows it that the Tomcat serves again. By default both modules try such a member again after a minute.
	errorExpiry = time.Minute
)

// Log is the replicated state.
type Log interface {
	State() cluster.State
	Changed() <-chan struct{} // closed when State changes
	Propose(ctx context.Context, c cluster.Proposal) (cluster.Result, error)
}

// Election reports who leads.
type Election interface {
	LeadershipChanged() <-chan struct{} // closed when that may have changed
	Leader() string                     // empty: none is known
}

// Config of a Keeper. Everything is required.
type Config struct {
	Node  string
	Clock clock.Clock
	Log   *slog.Logger
	Leads func() bool // this node leads, and knows every earlier decision
	// Health is the condition of the service that answers on a node at a port.
	Health func(node string, port int) Condition
	// Healthy reports that a service runs on a node, and passes its probes of that port.
	Healthy func(node string, port int) bool
	// Behind lists the groups whose services answer at a port; none: it is not known, and may be any.
	Behind func(port int) []string
	News   func() // called when Leaves or Returns may say something else; must not wait
}

// Keeper makes the web servers follow the replicated state while its node leads.
type Keeper struct {
	Config
	state    Log
	election Election
	wake     chan struct{}

	led      bool      // as in the newest turn
	examined time.Time // when this node last asked without leading

	mu      sync.Mutex
	tables  []Balancer // nil: not known yet
	answers map[string]answer
	health  map[service]health
	faults  map[string]string // by URL: why a change did not succeed
	looked  map[string]aim    // by node: what the newest look was about
	leaving map[place]leaving
	waits   map[wait]time.Time // since when
}

// New makes the Keeper of a node. It comes before Raft is open; see Open.
func New(c Config) *Keeper {
	k := &Keeper{Config: c, wake: make(chan struct{}, 1)}
	k.forget()
	return k
}

// Open connects the Keeper to Raft. Call it before Loop.
func (k *Keeper) Open(l Log, e Election) { k.state, k.election = l, e }

// Configure sets the [[balancer]] tables of a configuration.
func (k *Keeper) Configure(tables []Balancer) {
	k.mu.Lock()
	k.tables = append([]Balancer{}, tables...)
	k.mu.Unlock()
	clock.Wake(k.wake)
}

// Loop looks anew after each event. An event only wakes it.
func (k *Keeper) Loop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed, elected := k.state.Changed(), k.election.LeadershipChanged()
		timer.Reset(k.turn(ctx))
		if !clock.Sleep(ctx, rest) {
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

// forget drops what a former leader knew.
func (k *Keeper) forget() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.answers, k.faults, k.looked = map[string]answer{}, map[string]string{}, map[string]aim{}
	k.leaving, k.waits, k.health = map[place]leaving{}, map[wait]time.Time{}, map[service]health{}
}

// turn looks once, acts, and returns how long to wait without an event.
func (k *Keeper) turn(ctx context.Context) time.Duration {
	k.mu.Lock()
	tables := k.tables
	k.mu.Unlock()
	leads := k.Leads()
	if leads != k.led {
		k.forget()
		k.led = leads
	}
	switch {
	case tables == nil,
		len(tables) == 0 && len(k.state.State().Balancing.Disabled) == 0 && len(Down(k.state.State().Events)) == 0:
		k.forget()
		return idle
	case !leads && k.election.Leader() == k.Node: // no event says when it knows every earlier decision
		return rest
	case !leads && !k.examined.IsZero() && k.Clock().Sub(k.examined) < examineEvery:
		return idle
	}
	answers := k.ask(ctx, tables)
	if !leads {
		k.mu.Lock()
		k.answers, k.examined = answers, k.Clock()
		k.mu.Unlock()
		return idle
	}
	st := k.state.State() // after the answers: they are not older than what they are compared with
	services := k.examine(tables, st, answers)
	k.mu.Lock()
	p := world{tables: tables, st: st, answers: answers, leaving: k.leaving, health: services, behind: k.Behind,
		now: k.Clock()}.decide()
	k.answers, k.health, k.leaving, k.looked = answers, services, p.leaving, map[string]aim{}
	for node := range st.Nodes { // order-free: fills other maps
		a := aimOf(st, node)
		if k.looked[node] = a; a == aimActive {
			delete(k.waits, wait{node: node})
		}
	}
	k.mu.Unlock()
	k.note(ctx, st, p)
	k.record(ctx, p.outages)
	faults := k.carryOut(ctx, p.change)
	k.mu.Lock()
	k.faults = faults
	k.mu.Unlock()
	settling := false
	for _, h := range services { // order-free: one is, or none
		settling = settling || h.Condition == Unwell && !h.settled
	}
	if len(p.leaving)+len(p.take)+len(p.change) == 0 && !settling && !slices.ContainsFunc(st.Balancing.Disabled,
		func(t cluster.BalancerMember) bool { return known(st, t.Node) }) {
		return idle
	}
	k.News()
	return brisk
}

// ask asks all web servers at the same time.
func (k *Keeper) ask(ctx context.Context, tables []Balancer) map[string]answer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	out := map[string]answer{}
	var asking sync.WaitGroup
	var mu sync.Mutex
	for _, b := range tables {
		for _, url := range b.URLs {
			asking.Go(func() {
				members, err := b.Access.Ask(ctx, url)
				before := k.answers[url] // only this loop writes it
				if err != nil {
					members = before.members
				}
				a := answer{members: members, err: err, off: refused(err), used: before.used.next(members, k.Clock())}
				if a.off {
					a.offSince = cmp.Or(before.offSince, k.Clock())
				}
				if k.cutOff(b, a) {
					a.cutSince = cmp.Or(before.cutSince, k.Clock())
				}
				a.missed = k.missed(b, a, before.missed)
				if silent(err) {
					a.silentSince = cmp.Or(before.silentSince, k.Clock())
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

// refused reports that nobody listens at a port.
func refused(err error) bool {
	const onWindows = syscall.Errno(10061) // WSAECONNREFUSED: no call there returns syscall.ECONNREFUSED
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, onWindows)
}

// examine returns what the cluster knows of the services behind the members. Nobody may hold mu: who is asked may be
// waiting for Leaves.
func (k *Keeper) examine(tables []Balancer, st cluster.State, answers map[string]answer) map[service]health {
	out, now := map[service]health{}, k.Clock()
	for _, b := range tables {
		for _, url := range b.URLs {
			for _, m := range answers[url].members {
				s := service{b.node(m, st.Nodes), m.Port}
				if _, asked := out[s]; asked || s.node == "" {
					continue
				}
				out[s] = k.health[s].next(k.Health(s.node, s.port), now) // only this loop writes it
			}
		}
	}
	return out
}

// note records whom the cluster takes out before it does, so that any later leader puts them back.
func (k *Keeper) note(ctx context.Context, st cluster.State, p plan) {
	for _, list := range []struct {
		all  []cluster.BalancerMember
		out  bool
		text string
	}{{p.take, true, "gets no new sessions: it is "}, {p.give, false, "gets requests again"},
		{p.lost, false, "stays out of a balancer that the cluster does not know any more; put it back there"}} {
		for _, node := range nodes(list.all) {
			mine := slices.DeleteFunc(slices.Clone(list.all), func(t cluster.BalancerMember) bool { return t.Node != node })
			text := node + " " + list.text
			if list.out {
				text += cmp.Or(string(aimOf(st, node)), "not healthy")
			}
			var evidence []string
			for _, t := range mine {
				evidence = append(evidence, fmt.Sprintf("%s in %s of %s", t.Name, t.Balancer, t.Server))
			}
			limited, cancel := context.WithTimeout(ctx, proposeTimeout)
			_, err := k.state.Propose(limited, cluster.Proposal{
				Command: cluster.RecordBalancerMembers{Node: node, Disabled: list.out, Members: mine},
				At:      time.Now(),
				By:      k.Node,
				Reason:  cluster.Reason{Rule: cluster.RuleBalancer, Text: text, Evidence: evidence},
			})
			cancel()
			if err != nil && ctx.Err() == nil { // the next look tries again
				k.Log.Warn("noting the members of a balancer", "node", node, "err", err)
			}
		}
	}
}

// carryOut tells all web servers at the same time, and each of them one thing after the other.
func (k *Keeper) carryOut(ctx context.Context, changes []change) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	faults, byServer := map[string]string{}, map[string][]change{}
	for _, c := range changes {
		byServer[c.Server] = append(byServer[c.Server], c)
	}
	var mu sync.Mutex
	var telling sync.WaitGroup
	for url, all := range byServer { // order-free: at the same time
		telling.Go(func() {
			for _, c := range all {
				if err := c.table.Access.Set(ctx, url, c.member, c.to); err != nil { // the others may be allowed
					mu.Lock()
					faults[url] = cmp.Or(faults[url], fmt.Sprintf("%s cannot be made %s: %v", c.Name, c.to, err))
					mu.Unlock()
					continue
				}
				k.Log.Info("told a web server", "server", url, "balancer", c.Balancer, "member", c.Name, "activation", c.to)
			}
		})
	}
	telling.Wait()
	return faults
}
