package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/supervisor"
	"hacluster/internal/transport"
)

// shutdownTimeout bounds announceShutdown, apart from the time needed to leave gossip.
const shutdownTimeout = time.Second

// announceShutdown prepares a graceful stop while the loops are still running. It extends the lease to cover
// the running resources until the next process has its own lease (L3). It also sends the voters a shutdown
// notice, even if this node owns nothing, so that they do not treat its silence as a failure. The notice is
// sent concurrently with the leadership transfer, which may use up the whole timeout.
func (n *Node) announceShutdown() {
	ctx, cancel := context.WithTimeout(n.ctx, shutdownTimeout)
	defer cancel()
	var notice sync.WaitGroup
	notice.Go(func() { n.leases.ExtendForRestart(ctx) })
	if n.raft.IsLeader() && !n.isOnlyVoter() {
		n.logError("handing leadership over", n.raft.TransferLeadership(ctx, ""))
	}
	n.logError("leaving gossip", n.directory.StopGossip(true))
	notice.Wait()
}

// Abandon stops an agent whose supervisor has died, and makes Run return err. If the agent froze now, nothing
// would stop its exclusive resources, so Abandon kills them.
//
// The VIPs stay until the lease expires, and the next agent adopts them. If the nftables filter enforces the
// lease and nothing has to be killed, the lease is first extended to cover the restart (L3).
func (n *Node) Abandon(err error) {
	exclusive, timing := n.reconciler.deadline.exclusiveResources(), n.reconciler.timing.Local()
	if timing.Layer == lease.Filter && len(exclusive) == 0 && n.raft.State().OwnsAnyGroup(n.id.Name) {
		ctx, cancel := context.WithTimeout(n.ctx, timing.Lease/2)
		n.leases.ExtendForRestart(ctx)
		cancel()
	}
	n.leases.Abandon() // a kill may be slow; meanwhile nothing must start and the lease must not be renewed
	supervisor.KillAll(n.reconciler.deadline.exclusiveResources(), 0, n.Log)
	n.fail(err)
}

// Leave hands this node's groups over to other nodes, and returns nil once it owns none. It waits up to
// standbyTimeout for standbys to become ready. It returns an error if ctx is canceled or no handover is
// possible.
func (n *Node) Leave(ctx context.Context, standbyTimeout time.Duration) error {
	defer n.reconciler.beginLeave(standbyTimeout)()
	defer n.reconciler.vips.resetDrainingConns()
	timing := n.reconciler.timing.Current()
	look := time.NewTicker(timing.Patient / 4)
	defer look.Stop()
	// A new agent does not know yet what the previous process owned. It waits to find out, but no longer than
	// that process's lease can last.
	caughtUp, _ := n.leases.CaughtUp()
	expiry := time.After(catchUpTimeout(timing.Longest, n.leases.Uptime(), caughtUp, n.raft.Leader()))
	for expired := false; ; {
		changed := n.raft.Changed()
		st, owns := n.raft.State(), ""
		for name, gs := range st.Groups {
			if gs.Owner == n.id.Name {
				owns = cmp.Or(owns, name)
			}
		}
		known, longer := n.leases.CaughtUp()
		if owns == "" && (known || expired) || n.leases.IsStartBlocked() {
			break
		}
		if isHandoverFutile(known, expired, n.leases.Remaining(), n.raft.Leader(), n.leases.Reports.Get(n.id.Name).Content()) {
			return fmt.Errorf("group %s is still given to this node: nobody can take it over in order, and the lease has ended",
				owns)
		}
		select {
		case <-ctx.Done():
			if owns == "" {
				return fmt.Errorf("learning what this node owns: %w", ctx.Err())
			}
			return fmt.Errorf("group %s is still here: %w", owns, ctx.Err())
		case <-changed:
		case <-longer:
		case <-expiry:
			expired = true
		case <-look.C:
		}
	}
	return nil
}

// catchUpTimeout is how long a stopping agent waits to learn what it owns. Without a leader it cannot learn that, so it
// waits only while a lease of the previous process may still be valid.
func catchUpTimeout(longest, uptime time.Duration, caughtUp bool, leader string) time.Duration {
	if caughtUp || leader != "" {
		return longest
	}
	return max(0, longest-uptime)
}

// mayStopRPC carries the ID of the agent process to the leader. The answer is true when the node may stop.
var mayStopRPC = transport.Method[string, bool]{Name: "may-stop"}

// ReleaseVote follows Leave. With dynamic quorum it waits until the remaining member keeps quorum without this node,
// or until ctx ends. Then it hands the leadership over.
func (n *Node) ReleaseVote(ctx context.Context) error {
	begun, logged := n.clock(), false
	for !n.mayStop(ctx) {
		if !logged && n.clock().Sub(begun) > time.Second {
			n.Log.Info("waiting for the votes to change, so that the cluster keeps quorum without this node")
			logged = true
		}
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("waiting for the votes to change: %w", ctx.Err())
		}
	}
	if n.raft.IsLeader() && !n.isOnlyVoter() {
		n.logError("handing leadership over", n.raft.TransferLeadership(ctx, ""))
	}
	return nil
}

// mayStop asks the leader once whether this node may stop.
func (n *Node) mayStop(ctx context.Context) bool {
	st := n.raft.State()
	if !st.UsesDynamicQuorum() || n.leases.IsStartBlocked() {
		return true
	}
	var granted bool
	err := controller.ErrNotLeader
	switch leader := n.raft.Leader(); leader {
	case "":
	case n.id.Name:
		granted, err = n.controller.Members.MayStop(leader, n.leases.Process)
	default:
		granted, err = transport.Call(ctx, n.network.Slow, leader, mayStopRPC, n.leases.Process, time.Second)
	}
	if err != nil { // an election may be in progress; once the lease has expired, the quorum is already lost
		return !slices.Contains(st.Voters.Names, n.id.Name) || n.leases.Remaining() == 0
	}
	return granted
}

// isHandoverFutile reports that a leaving agent has nothing left to hand over, whatever its state says: its lease has expired,
// nothing of its groups runs here, and there is no leader, as when all nodes are switched off. If it knows a leader,
// this may be temporary; after a whole lease it is not, as for a node that was removed. Until then a new agent does not
// know what the previous process held.
func isHandoverFutile(known, expired bool, left time.Duration, leader string, r cluster.Report) bool {
	if left > 0 || !expired && (!known || leader != "") {
		return false
	}
	for _, g := range r.Groups { // order-free
		if g.Holding {
			return false
		}
	}
	return true
}
