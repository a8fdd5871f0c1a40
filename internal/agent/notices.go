package agent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/notify"
	"hacluster/internal/transport"
)

// buildNotifier makes the part that tells the receivers of notifications what happens.
func (n *Node) buildNotifier() {
	n.notifier = notify.New(notify.Config{Ctx: n.ctx, Node: n.id.Name, Cluster: n.id.Cluster, Clock: n.clock, Log: n.Log,
		Witness: n.id.Role == cluster.RoleWitness, Go: n.loops.Go, Now: n.notificationSummary, News: n.waker.Wake,
		Leads: leads(n.controller), Relay: relay{n.id.Name, n.directory.State, n.network.Slow}.send})
	transport.Handle(&n.network.Server, relayRPC, func(ctx context.Context, from string, e notify.Errand) (string, error) {
		if from != n.raft.Leader() || n.directory.IsWitness(from) {
			return "", controller.ErrNotLeader
		}
		return n.notifier.Send(ctx, e)
	})
}

// relayRPC is from the leader to a member: send this for me.
var relayRPC = transport.Kind[notify.Errand, string]{Name: "send"}

// maxRelays bounds the members that try a message: its receiver may be down.
const maxRelays = 2

// relay has messages sent by other members. The leader may be the node that has lost the network of the receiver.
type relay struct {
	node  string // this one
	state func() cluster.State
	links *transport.Links
}

func (r relay) send(ctx context.Context, e notify.Errand, limit time.Duration) (string, bool) {
	nodes := r.state().Nodes
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(nodes)), func(name string) bool {
		return name == r.node || nodes[name].Lost || nodes[name].Role != cluster.RoleMember
	})
	for _, name := range others[:min(len(others), maxRelays)] {
		if answer, err := transport.Ask(ctx, r.links, name, relayRPC, e, limit+time.Second); err == nil {
			return answer, true
		}
	}
	return "", false
}

// leads reports whether this node leads, and knows every earlier decision.
func leads(c *controller.Controller) func() bool {
	return func() bool {
		_, leads := c.View()
		return leads
	}
}

// The restart of an agent looks like an outage, and has ended after restartGracePeriod.
const (
	restartGracePeriod   = 3 * time.Second
	restartGraceInterval = 15 * time.Second
)

// restartGrace is the wait for the end of such a restart. Messages share it: a lost node has one for each of its groups.
type restartGrace struct {
	mu    sync.Mutex
	began time.Time
}

// shouldWait reports whether a message is to wait at now.
func (d *restartGrace) shouldWait(now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now.Sub(d.began) > restartGraceInterval {
		d.began = now
	}
	return now.Sub(d.began) < restartGracePeriod
}

// notificationSummary is the cluster for a message, as the leader knows it. Without a leader it is what points to the cause.
func (n *Node) notificationSummary(ctx context.Context) notify.Now {
	st, err := n.backend.Status(ctx)
	for err == nil && !st.Stale && st.IsDownUncertain() && n.restartGrace.shouldWait(n.clock()) && clock.Sleep(ctx, 200*time.Millisecond) {
		st, err = n.backend.Status(ctx)
	}
	if err != nil {
		return notify.Now{}
	}
	out := notify.Now{Margin: st.Quorum.Margin, Removed: st.EvictionWarning() != ""}
	for _, g := range st.Groups {
		ready := slices.IndexFunc(g.Standbys, func(s api.StandbyStatus) bool { return s.Ready })
		if g.Why.Everywhere && ready >= 0 && (g.State == api.GroupPartial || g.UnhealthyResource() != "") {
			g.Owner, g.Resources = g.Standbys[ready].Node, nil // that one serves, whatever the owner lacks
		}
		out.Groups = append(out.Groups, notify.Group{Name: g.Name, Owner: g.Owner, State: g.State,
			Served: isGroupAvailable(g, st.At), Settled: isGroupSettled(g), Ordered: g.Offline, Unwell: g.UnhealthyResource(), Standby: ready >= 0})
	}
	return out
}

// isGroupAvailable reports that clients of a group get answers. An owner that is to release it serves until it has learned that,
// which takes long when its disk hangs.
func isGroupAvailable(g api.GroupStatus, at time.Time) bool {
	if g.State == api.GroupPending && g.Phase == cluster.PhaseReleasing {
		return g.IsAvailable()
	}
	return (g.State == api.GroupOnline || g.State == api.GroupPartial) && !g.IsDown(at)
}

// isGroupSettled reports that a group is not on its way. One that has failed is tried again: only the history says that this
// lasts. A message that came before would say that clients are not served, and nobody would be told of the end.
func isGroupSettled(g api.GroupStatus) bool {
	return g.Offline || g.Phase != cluster.PhaseReleasing && (g.State == api.GroupOnline || g.State == api.GroupPartial)
}
