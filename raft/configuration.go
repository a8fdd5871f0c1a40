package raft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/lease"

	hraft "github.com/hashicorp/raft"
)

// Server is a node in the Raft configuration.
type Server struct {
	Name  string
	Voter bool
	// RolledBack is set on the leader if the node's log is shorter than what the node had already applied,
	// for example after a restore from backup. It may have forgotten votes and acknowledged entries, so it
	// must not vote until it has caught up.
	RolledBack bool
}

// IsWitnessStore reports whether the server stands for a witness store, and so has no address.
func (s Server) IsWitnessStore() bool { return lease.IsWitnessStore(s.Name) }

// Servers returns the latest Raft configuration on this node, which may be uncommitted.
func (r *Raft) Servers() ([]Server, error) {
	f := r.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, r.translateError(err)
	}
	var out []Server
	for _, s := range f.Configuration().Servers {
		out = append(out, Server{Name: string(s.ID), Voter: s.Suffrage == hraft.Voter,
			RolledBack: r.hints.hasRolledBack(s.ID)})
	}
	return out, nil
}

// AddNonvoter starts replicating the log to a node, as the first step of a join. Only the leader can call it.
func (r *Raft) AddNonvoter(ctx context.Context, name string) error {
	return r.changeConfiguration(ctx, "adding "+name+" as a nonvoter", func() hraft.IndexFuture {
		return r.raft.AddNonvoter(hraft.ServerID(name), hraft.ServerAddress(name), 0, r.timing.Load().RaftElection)
	})
}

// AddVoter adds a node as a voter or promotes a nonvoter. Only the leader can call it.
func (r *Raft) AddVoter(ctx context.Context, name string) error {
	defer r.hints.clearRolledBack(hraft.ServerID(name))
	return r.changeConfiguration(ctx, "promoting "+name+" to a voter", func() hraft.IndexFuture {
		return r.raft.AddVoter(hraft.ServerID(name), hraft.ServerAddress(name), 0, r.timing.Load().RaftElection)
	})
}

// Demote turns a voter into a nonvoter, which still receives the log. Only the leader can call it.
func (r *Raft) Demote(ctx context.Context, name string) error {
	return r.changeConfiguration(ctx, "demoting "+name, func() hraft.IndexFuture {
		return r.raft.DemoteVoter(hraft.ServerID(name), 0, r.timing.Load().RaftElection)
	})
}

// Remove removes a node from the Raft configuration, if it is there. Only the leader can call it. A leader
// that removes itself stops with ErrRemoved.
func (r *Raft) Remove(ctx context.Context, name string) error {
	defer r.hints.resetPeer(hraft.ServerID(name)) // The node may return with an empty log.
	err := r.changeConfiguration(ctx, "removing "+name, func() hraft.IndexFuture {
		return r.raft.RemoveServer(hraft.ServerID(name), 0, r.timing.Load().RaftElection)
	})
	if err == nil && name == r.cfg.Name {
		r.cancel(ErrRemoved)
	}
	return err
}

// changeConfiguration runs a configuration change and sends a commit hint. All nodes must apply the change
// quickly, because voters grant leases only to nodes that know the same set of voters.
func (r *Raft) changeConfiguration(ctx context.Context, what string, call func() hraft.IndexFuture) error {
	var f hraft.IndexFuture
	if err := r.await(ctx, func() hraft.Future { f = call(); return f }); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	r.hints.recordCommit(f.Index(), r.Term())
	return nil
}

// TransferLeadership transfers leadership to the named voter or, if to is empty, to the responsive voter with
// the longest log. It fails immediately if the target is unresponsive or a witness, or if this node is not
// the leader.
func (r *Raft) TransferLeadership(ctx context.Context, to string) error {
	if !r.IsLeader() {
		return fmt.Errorf("transferring leadership: %w", NotLeaderError{Leader: r.Leader()})
	}
	to, err := r.chooseSuccessor(to)
	if err != nil {
		return fmt.Errorf("transferring leadership: %w", err)
	}
	r.trans.recordTransferStart()
	if err := r.await(ctx, func() hraft.Future {
		return r.raft.LeadershipTransferToServer(hraft.ServerID(to), hraft.ServerAddress(to))
	}); err != nil {
		return fmt.Errorf("transferring leadership to %s: %w", to, err)
	}
	return nil
}

// chooseSuccessor validates the requested target of a leadership transfer, or picks one if to is empty.
func (r *Raft) chooseSuccessor(to string) (string, error) {
	servers, err := r.Servers()
	if err != nil {
		return "", err
	}
	var eligible []string
	for _, s := range servers {
		canLead := s.Voter && !r.isWitness(s.Name) && !s.IsWitnessStore()
		if canLead && s.Name != r.cfg.Name {
			eligible = append(eligible, s.Name)
		}
	}
	if to != "" {
		if !slices.Contains(eligible, to) {
			return "", fmt.Errorf("%s is not another voter", to)
		}
		if r.isUnresponsive(to) {
			return "", fmt.Errorf("%s is unreachable", to)
		}
		return to, nil
	}
	responsive := slices.DeleteFunc(eligible, r.isUnresponsive)
	if len(responsive) == 0 {
		return "", errors.New("no other voting member is reachable")
	}
	return slices.MaxFunc(responsive, func(a, b string) int {
		return cmp.Compare(r.hints.matchIndex(hraft.ServerID(a)), r.hints.matchIndex(hraft.ServerID(b)))
	}), nil
}

// isUnresponsive reports whether a follower has stopped responding to this leader.
func (r *Raft) isUnresponsive(name string) bool {
	timeout := max(2*r.timing.Load().RaftHeartbeat, time.Second)
	return r.trans.sinceLastResponse(hraft.ServerID(name)) > timeout
}

// removalCheckInterval is how long a node must be without a leader before it checks whether it was removed.
// It is longer than an election.
const removalCheckInterval = 2 * time.Second

// detectRemovalLoop dials the peers while there is no leader, which updates RefusedBy and lets a reverted
// member find the entries that it has lost. A candidate dials anyway to request votes, but a witness or a nonvoter
// does not.
func (r *Raft) detectRemovalLoop() {
	for clock.Sleep(r.ctx, removalCheckInterval) {
		if r.Leader() != "" {
			r.trans.stream.refusedBy.Store("") // The rejecting peer had stale state.
			continue
		}
		if time.Since(r.raft.LastContact()) < removalCheckInterval {
			continue
		}
		servers, _ := r.Servers() // This fails only during shutdown.
		for _, s := range servers {
			if s.Name == r.cfg.Name || s.IsWitnessStore() {
				continue
			}
			r.CompareHistory(s.Name)
		}
	}
}
