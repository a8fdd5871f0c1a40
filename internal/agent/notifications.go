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

// buildNotifier creates the component that sends notifications.
func (n *Node) buildNotifier() {
	n.notifier = notify.New(notify.Config{
		Ctx:      n.ctx,
		Node:     n.id.Name,
		Cluster:  n.id.Cluster,
		Clock:    n.clock,
		Log:      n.log,
		Witness:  n.id.Role == cluster.RoleWitness,
		Go:       n.goroutines.Go,
		Agent:    n,
		OnChange: n.waker.Wake,
		IsLeader: n.isActiveLeader,
	})
}

// handleRelay sends a notification on behalf of the leader. It refuses all other callers.
func (n *Node) handleRelay(ctx context.Context, from string, e notify.RelayRequest) (string, error) {
	if from != n.raft.Leader() || n.directory.IsWitness(from) {
		return "", controller.ErrNotLeader
	}
	return n.notifier.Send(ctx, e)
}

// relayRPC makes a member send a notification on behalf of the leader.
var relayRPC = transport.Method[notify.RelayRequest, string]{Name: "send"}

// maxRelays limits how many members try to send one notification, because the receiver itself may be down.
const maxRelays = 2

// RelayNotification sends a notification through other members, in case only the leader has lost the receiver's
// network. It returns the receiver's response and whether any member succeeded.
func (n *Node) RelayNotification(ctx context.Context, e notify.RelayRequest, limit time.Duration) (string, bool) {
	nodes := n.state().Nodes
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(nodes)), func(name string) bool {
		return name == n.id.Name || nodes[name].Lost || nodes[name].Role != cluster.RoleMember
	})
	for _, name := range others[:min(len(others), maxRelays)] {
		if answer, err := transport.Call(ctx, n.network.Slow, name, relayRPC, e, limit+time.Second); err == nil {
			return answer, true
		}
	}
	return "", false
}

// The restart of an agent looks like an outage for up to restartGracePeriod. Notifications wait that long, at
// most once per restartGraceInterval.
const (
	restartGracePeriod   = 3 * time.Second
	restartGraceInterval = 15 * time.Second
)

// restartGrace is the wait for a possible agent restart. All notifications share one wait, because a lost
// node causes one notification for each of its groups.
type restartGrace struct {
	mu    sync.Mutex
	began time.Time
}

// shouldWait reports whether a notification should still wait. It starts a new grace period if one is due.
func (g *restartGrace) shouldWait(now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now.Sub(g.began) > restartGraceInterval {
		g.began = now
	}
	return now.Sub(g.began) < restartGracePeriod
}

// statusAfterRestartGrace returns the status of the cluster. If that could be explained by the restart of an agent,
// it polls until the status is certain or the grace period is over.
func (n *Node) statusAfterRestartGrace(ctx context.Context) (api.Status, error) {
	for {
		st, err := n.backend.Status(ctx)
		if err != nil || st.Stale || !st.IsDownUncertain() {
			return st, err
		}
		wait := n.restartGrace.shouldWait(n.clock())
		if !wait {
			return st, nil
		}
		if !clock.Sleep(ctx, 200*time.Millisecond) {
			return st, nil
		}
	}
}

// NotificationSummary returns the state of the cluster for inclusion in a notification. It is the leader's
// view, or this node's own view if there is no leader.
func (n *Node) NotificationSummary(ctx context.Context) notify.ClusterStatus {
	st, err := n.statusAfterRestartGrace(ctx)
	if err != nil {
		return notify.ClusterStatus{}
	}
	out := notify.ClusterStatus{Margin: st.Quorum.Description, Removed: st.EvictionWarning() != ""}
	for _, g := range st.Groups {
		ready := slices.IndexFunc(g.Standbys, func(s api.StandbyStatus) bool { return s.Ready })
		if g.Why.Everywhere && ready >= 0 && (g.State == api.GroupPartial || g.UnhealthyResource() != "") {
			// the standby handles requests, whatever is wrong on the owner
			g.Owner, g.Resources = g.Standbys[ready].Node, nil
		}
		out.Groups = append(out.Groups, notify.GroupStatus{
			Name:             g.Name,
			Owner:            g.Owner,
			State:            g.State,
			Served:           isGroupAvailable(g, st.At),
			Settled:          isGroupSettled(g),
			OfflineRequested: g.Offline,
			UnhealthyService: g.UnhealthyResource(),
			HasReadyStandby:  ready >= 0,
		})
	}
	return out
}

// isGroupAvailable reports whether clients of a group get responses. An owner that must release the group
// keeps running it until it has applied that decision, which takes long if its disk hangs.
func isGroupAvailable(g api.GroupStatus, at time.Time) bool {
	if g.State == api.GroupPending && g.Phase == cluster.PhaseReleasing {
		return g.IsAvailable()
	}
	return (g.State == api.GroupOnline || g.State == api.GroupPartial) && !g.IsDown(at)
}

// isGroupSettled reports whether a group is in a stable state. A failed group is not, because it will be
// retried. A notification sent before the retry would report an outage whose end is never reported.
func isGroupSettled(g api.GroupStatus) bool {
	return g.Offline || g.Phase != cluster.PhaseReleasing && (g.State == api.GroupOnline || g.State == api.GroupPartial)
}
