package agent

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/guard/supervisor"
	"hacluster/internal/peer/transport"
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
	n.transferLeadership(ctx)
	n.logError("failed to leave the gossip pool", n.directory.StopGossip(true))
	notice.Wait()
}

// Abandon stops an agent whose supervisor has died, and makes Run return err. If the agent froze now, nothing
// would stop its exclusive resources, so Abandon kills them.
//
// The VIPs stay until the lease expires, and the next agent adopts them. If the nftables filter enforces the
// lease and nothing has to be killed, the lease is first extended to cover the restart (L3).
func (n *Node) Abandon(err error) {
	exclusive := n.deadline.exclusiveResources()
	timing := n.timing.Local()
	if timing.Layer == lease.Filter && len(exclusive) == 0 && n.raft.State().OwnsAnyGroup(n.id.Name) {
		ctx, cancel := context.WithTimeout(n.ctx, timing.Lease/2)
		n.leases.ExtendForRestart(ctx)
		cancel()
	}
	n.leases.Abandon() // a kill may be slow; meanwhile nothing must start and the lease must not be renewed
	supervisor.KillAll(n.deadline.exclusiveResources(), 0, n.log)
	n.fail(err)
}

// Leave hands this node's groups over to other nodes, and returns nil once it owns none. It waits up to
// standbyTimeout for standbys to become ready, and lets running requests finish. It returns an error if ctx is canceled or no handover is
// possible.
func (n *Node) Leave(ctx context.Context, standbyTimeout time.Duration) error {
	stopTimer := n.reconciler.beginLeave(standbyTimeout)
	defer stopTimer()
	defer n.vips.endDrains(ctx)
	timing := n.timing.Current()
	poll := time.NewTicker(timing.ExtendedLease / 4)
	defer poll.Stop()
	// A new agent does not know yet what the previous process owned. It waits to find out, but no longer than
	// that process's lease can last.
	caughtUp, _ := n.leases.CaughtUp()
	timeout := time.After(catchUpTimeout(timing.Longest, n.leases.Uptime(), caughtUp, n.raft.Leader()))
	timedOut := false
	for {
		changed := n.raft.Changed()
		ownedGroup := anyOwnedGroup(n.raft.State(), n.id.Name)
		caughtUp, leaseChanged := n.leases.CaughtUp()
		if ownedGroup == "" && (caughtUp || timedOut) {
			n.sessions.AwaitDelivery(ctx)
			return nil
		}
		if n.raft.IsElectionHeld() {
			return nil // the boot guard has not let this process start anything
		}
		if err := n.raft.DiskError(); err != nil {
			return fmt.Errorf("storing the decision to hand over: %w", err)
		}
		if isHandoverFutile(caughtUp, timedOut, n.leases.Remaining(), n.raft.Leader(), n.sentReport()) {
			return fmt.Errorf("group %s is still assigned to this node: no other node can take it over gracefully, "+
				"and the lease has expired",
				ownedGroup)
		}
		select {
		case <-ctx.Done():
			if ownedGroup == "" {
				return fmt.Errorf("waiting for the current cluster state: %w", ctx.Err())
			}
			return fmt.Errorf("waiting for group %s to move to another node: %w", ownedGroup, ctx.Err())
		case <-changed:
		case <-leaseChanged:
		case <-timeout:
			timedOut = true
		case <-poll.C:
		}
	}
}

// anyOwnedGroup returns the name of one group that node owns, or "" if it owns none.
func anyOwnedGroup(st cluster.State, node string) string {
	for name, gs := range st.Groups {
		if gs.Owner == node {
			return name
		}
	}
	return ""
}

// isHandoverFutile reports whether a stopping agent should give up waiting for a handover, although the state still
// assigns groups to it. timedOut is true once catchUpTimeout has passed.
func isHandoverFutile(caughtUp, timedOut bool, leaseLeft time.Duration, leader string, r cluster.Report) bool {
	if leaseLeft > 0 || holdsGroups(r) {
		return false
	}
	if timedOut {
		return true // the loss of the lease is not temporary; this node may have been removed
	}
	// Without a leader no node can take over, for example when all nodes are shutting down. An agent that has not
	// caught up must still wait, because it does not know what the previous process held.
	return caughtUp && leader == ""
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
var mayStopRPC = transport.Method[string, bool]{Name: "may-stop", AllowsWitness: true}

// ReleaseVote follows Leave. With dynamic quorum or a witness store, it waits until the remaining member keeps quorum
// without this node, or until ctx ends. Then it hands the leadership over.
func (n *Node) ReleaseVote(ctx context.Context) error {
	begun := n.clock()
	logged := false
	for !n.mayStop(ctx) {
		if !logged && n.clock().Sub(begun) > time.Second {
			n.log.Info("waiting for the votes to change, so that the cluster keeps quorum without this node")
			logged = true
		}
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("waiting for the votes to change: %w", ctx.Err())
		}
	}
	n.transferLeadership(ctx)
	return nil
}

// mayStop checks once whether this node may stop. With dynamic quorum or a witness store, the leader decides that.
func (n *Node) mayStop(ctx context.Context) bool {
	st := n.raft.State()
	switch {
	case n.raft.IsElectionHeld():
		return true
	case !st.UsesDynamicQuorum() && !st.HasWitnessStore():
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
	if err != nil {
		// An election may be in progress, so a voter keeps waiting. Once its lease has expired, quorum is lost anyway.
		// A voter that cannot write to its disk contributes nothing to the election.
		return !slices.Contains(st.Voters.Names, n.id.Name) || n.leases.Remaining() == 0 || n.raft.DiskError() != nil
	}
	return granted
}

// handleMayStop answers mayStopRPC on the leader.
func (n *Node) handleMayStop(_ context.Context, from, process string) (bool, error) {
	return n.controller.Members.MayStop(from, process)
}

// transferLeadership passes the leadership on if this node has it and there is another voter.
func (n *Node) transferLeadership(ctx context.Context) {
	if n.raft.IsLeader() && !n.isOnlyVoter() {
		n.logError("failed to transfer leadership", n.raft.TransferLeadership(ctx, ""))
	}
}
