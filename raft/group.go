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
	trans *theTransport // knows who responds
	hints *hinter       // knows how much of the log each has
}

// Server is one member of the Raft group.
type Server struct {
	Name  string
	Voter bool
	// As the leader sees it: the node has come back with an older log than it had. It may have forgotten a vote, and
	// what it confirmed counts for a majority. So it loses its vote until it has caught up.
	Older bool
}

// Servers are the members of the Raft group as this node knows them; the newest entry counts, committed or not.
func (g *group) Servers() ([]Server, error) {
	f := g.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, g.explain(err)
	}
	var out []Server
	for _, s := range f.Configuration().Servers {
		out = append(out, Server{Name: string(s.ID), Voter: s.Suffrage == hraft.Voter, Older: g.hints.older(s.ID)})
	}
	return out, nil
}

// AddNonvoter replicates the log to a node without a vote: the first step of a join.
func (g *group) AddNonvoter(ctx context.Context, name string) error {
	return g.change(ctx, "adding "+name+" without a vote", func() hraft.IndexFuture {
		return g.raft.AddNonvoter(hraft.ServerID(name), hraft.ServerAddress(name), 0, g.timing.Load().RaftElection)
	})
}

// AddVoter gives a node a vote, whether it was a member or not.
func (g *group) AddVoter(ctx context.Context, name string) error {
	defer g.hints.forget(hraft.ServerID(name), false) // what its log lacked before does not count any more
	return g.change(ctx, "giving "+name+" a vote", func() hraft.IndexFuture {
		return g.raft.AddVoter(hraft.ServerID(name), hraft.ServerAddress(name), 0, g.timing.Load().RaftElection)
	})
}

// Demote removes a node's vote; the node still receives the log. Leader only.
func (g *group) Demote(ctx context.Context, name string) error {
	return g.change(ctx, "taking the vote of "+name, func() hraft.IndexFuture {
		return g.raft.DemoteVoter(hraft.ServerID(name), 0, g.timing.Load().RaftElection)
	})
}

// Remove takes a node out of the group; removing one that is not in it does nothing. A leader that removes itself
// ends with ErrRemoved.
func (g *group) Remove(ctx context.Context, name string) error {
	defer g.hints.forget(hraft.ServerID(name), true) // it may return with an empty log
	err := g.change(ctx, "removing "+name, func() hraft.IndexFuture {
		return g.raft.RemoveServer(hraft.ServerID(name), 0, g.timing.Load().RaftElection)
	})
	if err == nil && name == g.cfg.Name {
		g.cancel(ErrRemoved)
	}
	return err
}

// change changes the members. All must hear of it at once: voters promise a lease to those that know the same ones.
func (g *group) change(ctx context.Context, what string, call func() hraft.IndexFuture) error {
	var f hraft.IndexFuture
	if err := g.wait(ctx, func() hraft.Future { f = call(); return f }); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	g.hints.committed(f.Index(), g.Term())
	return nil
}

// TransferLeadership hands leadership to the named voter, or if to is empty to the responding voter with the longest
// log. A voter that does not respond is refused at once. Leader only.
func (g *group) TransferLeadership(ctx context.Context, to string) error {
	if !g.IsLeader() {
		return fmt.Errorf("handing over leadership: %w", ErrNotLeader{Leader: g.Leader()})
	}
	to, err := g.successor(to)
	if err != nil {
		return fmt.Errorf("handing over leadership: %w", err)
	}
	g.trans.handingOver()
	if err := g.wait(ctx, func() hraft.Future {
		return g.raft.LeadershipTransferToServer(hraft.ServerID(to), hraft.ServerAddress(to))
	}); err != nil {
		return fmt.Errorf("handing leadership to %s: %w", to, err)
	}
	return nil
}

// successor checks the named voter, or chooses one if to is empty.
func (g *group) successor(to string) (string, error) {
	servers, err := g.Servers()
	if err != nil {
		return "", err
	}
	best, most := "", uint64(0)
	patience := max(2*g.timing.Load().RaftHeartbeat, time.Second)
	for _, s := range servers {
		silent := g.trans.silence(hraft.ServerID(s.Name)) > patience
		switch {
		case s.Name == g.cfg.Name || !s.Voter || g.witness(s.Name):
		case s.Name == to && silent:
			return "", fmt.Errorf("%s does not answer", to)
		case s.Name == to:
			return to, nil
		case to == "" && !silent:
			if has := g.hints.acknowledged(hraft.ServerID(s.Name)); best == "" || has > most {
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
