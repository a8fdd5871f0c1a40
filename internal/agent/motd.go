package agent

import (
	"context"
	"time"

	"hacluster/internal/agent/motd"
	"hacluster/internal/base/clock"
)

const (
	// motdDelay joins the steps of a failover into one update, and leaves the processor to the failover.
	motdDelay = 200 * time.Millisecond
	// motdRecheckInterval bounds the delay of changes that have no event, such as a leader whose commits have stalled.
	motdRecheckInterval = 10 * time.Second
)

// maintainMOTD keeps the login message current until ctx is canceled, and then removes it.
func (n *Node) maintainMOTD(ctx context.Context) {
	file := n.opts.MOTDFile
	defer motd.Remove(file)
	wasFailing := false
	for {
		stateChanged, leaderChanged := n.raft.Changed(), n.raft.LeadershipChanged()
		caughtUp, leaseChanged := n.leases.CaughtUp()
		if caughtUp {
			leaseChanged = nil // It would wake this loop at every renewal.
		}

		// Without a quorum or a working disk, the groups may have moved without this node's knowledge.
		quorum := n.QuorumStatus()
		message := motd.MessageWithoutState(quorum, n.leaderless.IsStarting())
		if caughtUp && quorum.HasQuorum && !n.disk.hasFailed() {
			message = motd.Message(n.state(), n.id.Name, time.Now())
		}
		err := motd.Write(file, message)
		if err != nil {
			_ = motd.Remove(file) // No message is better than an outdated one.
		}
		if !wasFailing {
			n.logError("failed to write the login message", err)
		}
		wasFailing = err != nil

		select {
		case <-ctx.Done():
		case <-stateChanged:
		case <-leaderChanged:
		case <-leaseChanged:
		case <-time.After(motdRecheckInterval):
		}
		if !clock.Sleep(ctx, motdDelay) {
			return
		}
	}
}
