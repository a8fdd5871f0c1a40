package raft

import (
	"context"
	"errors"
	"fmt"
	"time"

	hraft "github.com/hashicorp/raft"
)

// group changes who is a member of the Raft group, who votes and who leads.
type group struct {
	*server
	trans *peerTransport // knows who responds
	hints *hinter        // knows how much of the log each has
}

// Server is a node in the Raft configuration.
type Server struct {
	Name  string
	Voter bool
	// RolledBack is set on the leader if the node's log is shorter than what the node had already applied,
	// for example after a restore from backup. It may have forgotten votes and acknowledged entries, so it
	// must not vote until it has caught up.
	RolledBack bool
}

// Servers returns the latest Raft configuration on this node, which may be uncommitted.
func (g *group) Servers() ([]Server, error) {
	f := g.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, g.translateError(err)
	}
	var out []Server
	for _, s := range f.Configuration().Servers {
		out = append(out, Server{Name: string(s.ID), Voter: s.Suffrage == hraft.Voter, RolledBack: g.hints.hasRolledBack(s.ID)})
	}
	return out, nil
}

// AddNonvoter starts replicating the log to a node, as the first step of a join. Only the leader can call it.
func (g *group) AddNonvoter(ctx context.Context, name string) error {
	return g.changeConfiguration(ctx, "adding "+name+" without a vote", func() hraft.IndexFuture {
		return g.raft.AddNonvoter(hraft.ServerID(name), hraft.ServerAddress(name), 0, g.timing.Load().RaftElection)
	})
}

// AddVoter adds a node as a voter or promotes a nonvoter. Only the leader can call it.
func (g *group) AddVoter(ctx context.Context, name string) error {
	defer g.hints.forget(hraft.ServerID(name), false)
	return g.changeConfiguration(ctx, "giving "+name+" a vote", func() hraft.IndexFuture {
		return g.raft.AddVoter(hraft.ServerID(name), hraft.ServerAddress(name), 0, g.timing.Load().RaftElection)
	})
}

// Demote turns a voter into a nonvoter, which still receives the log. Only the leader can call it.
func (g *group) Demote(ctx context.Context, name string) error {
	return g.changeConfiguration(ctx, "taking the vote of "+name, func() hraft.IndexFuture {
		return g.raft.DemoteVoter(hraft.ServerID(name), 0, g.timing.Load().RaftElection)
	})
}

// Remove removes a node from the Raft configuration, if it is there. Only the leader can call it. A leader
// that removes itself stops with ErrRemoved.
func (g *group) Remove(ctx context.Context, name string) error {
	defer g.hints.forget(hraft.ServerID(name), true) // The node may return with an empty log.
	err := g.changeConfiguration(ctx, "removing "+name, func() hraft.IndexFuture {
		return g.raft.RemoveServer(hraft.ServerID(name), 0, g.timing.Load().RaftElection)
	})
	if err == nil && name == g.cfg.Name {
		g.cancel(ErrRemoved)
	}
	return err
}

// changeConfiguration runs a configuration change and sends a commit hint. All nodes must apply the change
// quickly, because voters grant leases only to nodes that know the same set of voters.
func (g *group) changeConfiguration(ctx context.Context, what string, call func() hraft.IndexFuture) error {
	var f hraft.IndexFuture
	if err := g.await(ctx, func() hraft.Future { f = call(); return f }); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	g.hints.recordCommit(f.Index(), g.Term())
	return nil
}

// TransferLeadership transfers leadership to the named voter or, if to is empty, to the responsive voter with
// the longest log. It fails immediately if the target is unresponsive or a witness, or if this node is not
// the leader.
func (g *group) TransferLeadership(ctx context.Context, to string) error {
	if !g.IsLeader() {
		return fmt.Errorf("handing over leadership: %w", NotLeaderError{Leader: g.Leader()})
	}
	to, err := g.chooseSuccessor(to)
	if err != nil {
		return fmt.Errorf("handing over leadership: %w", err)
	}
	g.trans.recordTransferStart()
	if err := g.await(ctx, func() hraft.Future {
		return g.raft.LeadershipTransferToServer(hraft.ServerID(to), hraft.ServerAddress(to))
	}); err != nil {
		return fmt.Errorf("handing leadership to %s: %w", to, err)
	}
	return nil
}

// chooseSuccessor validates the requested target of a leadership transfer, or picks one if to is empty.
func (g *group) chooseSuccessor(to string) (string, error) {
	servers, err := g.Servers()
	if err != nil {
		return "", err
	}
	best, most := "", uint64(0)
	patience := max(2*g.timing.Load().RaftHeartbeat, time.Second)
	for _, s := range servers {
		silent := g.trans.sinceLastResponse(hraft.ServerID(s.Name)) > patience
		switch {
		case s.Name == g.cfg.Name || !s.Voter || g.isWitness(s.Name):
		case s.Name == to && silent:
			return "", fmt.Errorf("%s does not answer", to)
		case s.Name == to:
			return to, nil
		case to == "" && !silent:
			if has := g.hints.matchIndex(hraft.ServerID(s.Name)); best == "" || has > most {
				best, most = s.Name, has
			}
		}
	}
	if best == "" && to == "" {
		return "", errors.New("no other member that votes answers")
	}
	if best == "" {
		return "", fmt.Errorf("%s is not another voter", to)
	}
	return best, nil
}
