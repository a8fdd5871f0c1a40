package members

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/text"
)

// A Grant is the permission for a node to join.
type Grant struct {
	Token    string // ID of the token to spend
	Replaces string // ID of the node that is replaced; empty if there is none
}

// Admit decides whether a node may join. It changes nothing.
func (s *Registrar) Admit(st cluster.State, j api.JoinRequest) (a Grant, refusal *api.Error) {
	var stored cluster.Token
	if a.Token, stored, refusal = s.checkToken(st, j); refusal != nil {
		return a, refusal
	}
	old, member := st.Nodes[j.Name]
	isRejoin := member && stored.Rejoin == j.Name
	if refusal := s.checkName(st, j, isRejoin); refusal != nil {
		return a, refusal
	}
	if !isRejoin || old.ID == j.ID {
		return a, nil
	}
	a.Replaces = old.ID
	return a, cmp.Or(s.Controller.Members.Spared(j.Name), s.checkOldIdentityGone(st, j.Name))
}

// checkOldIdentityGone refuses a rejoin while the node's old identity may still hold a lease: it has sent a
// heartbeat recently, or its groups have not been taken over.
func (s *Registrar) checkOldIdentityGone(st cluster.State, name string) *api.Error {
	silent, seen, ok := s.Controller.Silence(name)
	limit := 2 * s.Timing().Suspect
	switch {
	case !ok:
		return api.Errorf(api.CodeNoQuorum, "try again in a second", "this leader has just been elected")
	case silent < limit && !seen:
		return api.Errorf(api.CodeNoQuorum, "try again in a few seconds",
			"this leader was elected %s ago and cannot know before %s that %s is gone",
			silent.Round(time.Millisecond), limit, name)
	//safeguard:rejoin-while-alive
	case silent < limit:
		e := api.Errorf(api.CodeRefused,
			fmt.Sprintf("stop had on the machine that is %s now (%s), wait a few seconds, then try again", name,
				text.StopCommand("had")),
			"node %s may be up under its former identity: its last word is only %s old and %s of silence are needed", name,
			silent.Round(time.Millisecond), limit)
		e.Untried = true // lets hactl retry, for scripts that stop had and rejoin immediately
		return e
	}
	for _, group := range slices.Sorted(maps.Keys(st.Groups)) {
		//safeguard:rejoin-while-owning
		if st.Groups[group].Owner == name {
			return api.Errorf(api.CodeRefused,
				fmt.Sprintf("wait until another node has taken it over; if none can, run hactl group offline %s on a member",
					group), "node %s still owns group %s", name, group)
		}
	}
	return nil
}

// removeOldVoter removes the old identity from the Raft group. This is the first step of a rejoin: afterwards
// no quorum counts on votes that were lost with the disk, and the name is free. It is safe to repeat.
func (s *Registrar) removeOldVoter(ctx context.Context, name string) error {
	if err := s.Controller.Members.Remove(ctx, name); err != nil {
		return api.Errorf(api.CodeNoQuorum,
			"bring a majority of the other nodes up, then try again; if they are gone for good see hactl quorum force",
			"the vote of the former node %s cannot be taken away: %v", name, err)
	}
	return nil
}

// command returns the log entry that adds or replaces the node.
func (a Grant) command(j api.JoinRequest) cluster.Proposal {
	info := &cluster.NodeState{ID: j.ID, Role: j.Role, Addresses: j.Addresses, Gossip: j.Gossip, Version: j.Version}
	c := cluster.Proposal{
		Command: cluster.UpsertNode{Node: j.Name, Info: info},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Text: fmt.Sprintf("node %s is a %s now", j.Name, j.Role)},
	}
	if a.Replaces != "" {
		c.Command = cluster.ReplaceNode{Node: j.Name, OldID: a.Replaces, Info: info}
		c.Reason.Text = fmt.Sprintf("node %s comes back empty under a new identity; its former one is refused", j.Name)
	}
	return c
}
