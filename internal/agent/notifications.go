package agent

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/explain"
	"hacluster/internal/manage/notify"
	"hacluster/internal/peer/transport"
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

		QuorumAlertFile: filepath.Join(n.cfg.DataDir, "quorum-alert.json"),
	})
	n.addLoops(n.notifier.Run, n.logIncidents)
}

// logIncidents writes the transitions of incidents to the log until ctx is canceled.
func (n *Node) logIncidents(ctx context.Context) {
	logger := notify.IncidentLogger{File: filepath.Join(n.cfg.DataDir, "logged-event"), Log: n.log, Raft: n.raft}
	logger.Run(ctx)
}

// handleRelay sends a notification on behalf of the leader. It refuses all other callers.
func (n *Node) handleRelay(_ context.Context, from string, e notify.RelayRequest) (string, error) {
	if from != n.raft.Leader() {
		return "", controller.ErrNotLeader
	}
	return n.notifier.Send(e)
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
		if response, err := transport.Call(ctx, n.network.Slow, name, relayRPC, e, limit+time.Second); err == nil {
			return response, true
		}
	}
	return "", false
}

// quorumAlertRPC queries whether a node handles the quorum alert for a receiver.
var quorumAlertRPC = transport.Method[string, bool]{Name: "quorum-alert", AllowsWitness: true}

// quorumAlertTimeout is how long a node waits for the responses to quorumAlertRPC.
const quorumAlertTimeout = 2 * time.Second

func (n *Node) handleQuorumAlertQuery(_ context.Context, _, receiver string) (bool, error) {
	return n.notifier.HandlesQuorumAlert(receiver), nil
}

// PeerHandlesQuorumAlert reports whether another member sends the quorum alert to a receiver. Witnesses are not
// queried, because a compromised one could otherwise suppress the alert.
func (n *Node) PeerHandlesQuorumAlert(ctx context.Context, receiver string) bool {
	var handled atomic.Bool
	var calls sync.WaitGroup
	for name, node := range n.directory.MembershipState().Nodes { // order-free: any positive response counts
		if name == n.id.Name || node.Role != cluster.RoleMember {
			continue
		}
		calls.Go(func() {
			handles, err := transport.Call(ctx, n.network.Slow, name, quorumAlertRPC, receiver, quorumAlertTimeout)
			if err == nil && handles {
				handled.Store(true)
			}
		})
	}
	calls.Wait()
	return handled.Load()
}

// AssessService returns the answer of the status in the terms of a notification.
func (n *Node) AssessService() notify.Service {
	return explain.AssessImpact(n.backend.StatusReader.Status())
}

// QuorumStatus returns what this node knows about its own quorum, lease and groups.
func (n *Node) QuorumStatus() notify.QuorumStatus {
	hasLeader := n.raft.Leader() != ""
	status := notify.QuorumStatus{
		HasQuorum: hasLeader && !n.raft.IsCommitStalled(),
		Removed:   !hasLeader && n.raft.RefusedBy() != "",
		Lease:     n.leases.Remaining(),
	}
	if problem := n.disk.currentStatus().problem; problem.Code == catalog.DiskFailing {
		// Raft on this node is blocked, so only the lease shows whether the voters respond.
		status.DiskFailure, status.HasQuorum = problem, status.Lease > 0
	}
	st := n.latestKnownState()
	status.Owned, status.Unavailable = assessOwnGroups(st, n.id.Name, n.leases.Report())
	if !status.HasQuorum {
		status.Missing = n.missingVoters(st)
		status.Cause = n.quorumLossCause()
	}
	return status
}

// quorumLossCause returns the value of notify.QuorumStatus.Cause.
func (n *Node) quorumLossCause() catalog.Message {
	st := n.raft.MembershipState()
	other := st.OtherMember(n.id.Name)
	witness, _ := n.witnessVote.latest()
	switch {
	case other == "":
	case st.OnlyVoter() == other:
		return catalog.New(catalog.QuorumOnlyVoterMissing, "node", n.id.Name, "voter", other, "survivor", n.id.Name)
	case witness.Reachable && witness.Holder == other:
		return catalog.New(catalog.QuorumWitnessVoteHeld, "node", n.id.Name, "other", other)
	}
	return catalog.Message{}
}

// assessOwnGroups returns the values of notify.QuorumStatus.Owned and Unavailable for a node.
func assessOwnGroups(st cluster.State, node string, report cluster.Report) (owned, unavailable []string) {
	for _, g := range st.Policy.Groups {
		gs := st.Groups[g.Name]
		switch {
		case gs.Offline || g.RunsEverywhere(): // The lease does not matter to the clients of these groups.
		case gs.Owner == "":
			unavailable = append(unavailable, g.Name)
		case gs.Owner == node:
			availability := cluster.AssessNode(g, gs, node, report.Groups[g.Name]).Availability
			if availability == cluster.Offline {
				continue
			}
			owned = append(owned, g.Name)
			if !availability.IsAvailable() {
				unavailable = append(unavailable, g.Name)
			}
		}
	}
	return owned, unavailable
}

// missingVoters returns the other voters that have sent no recent heartbeat. It returns nil on a node without a vote,
// because only voters receive heartbeats.
func (n *Node) missingVoters(st cluster.State) []string {
	if !slices.Contains(st.Voters.Names, n.id.Name) {
		return nil
	}
	recent := n.clock().Add(-n.timing.Current().Suspect)
	return slices.DeleteFunc(slices.Clone(st.Voters.Names), func(name string) bool {
		return name == n.id.Name || lease.IsWitnessStore(name) || n.leases.Reports.Get(name).At.After(recent)
	})
}
