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

// Grant is the right by which a node is admitted.
type Grant struct {
	Token    string // id of the token to spend
	Replaces string // former identity of the member of that name; empty: the name is new
}

// Admit decides whether a node may be admitted, and by what right.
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

// checkOldIdentityGone refuses while the former identity may still hold a lease: it sends heartbeats, or its groups have not been
// taken over.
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
		e.Untried = true // a script stops had and rejoins at once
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

// removeOldVoter removes the former identity's vote. That comes first: from then on no majority counts votes that were lost
// with the disk, and the name is free in the Raft group. A second try repeats it.
func (s *Registrar) removeOldVoter(ctx context.Context, name string) error {
	if err := s.Controller.Members.Remove(ctx, name); err != nil {
		return api.Errorf(api.CodeNoQuorum,
			"bring a majority of the other nodes up, then try again; if they are gone for good see hactl quorum force",
			"the vote of the former node %s cannot be taken away: %v", name, err)
	}
	return nil
}

// command is the one entry that makes the node a member.
func (a Grant) command(j api.JoinRequest) cluster.Command {
	c := cluster.Command{Kind: cluster.CmdNode, Node: j.Name,
		Admission: cluster.Admission{NodeInfo: &cluster.NodeState{ID: j.ID, Role: j.Role, Addresses: j.Addresses,
			Gossip: j.Gossip, Version: j.Version}},
		Reason: cluster.Reason{Rule: cluster.RuleNode, Text: fmt.Sprintf("node %s is a %s now", j.Name, j.Role)}}
	if a.Replaces != "" {
		c.Kind, c.ID = cluster.CmdReplaceNode, a.Replaces
		c.Reason.Text = fmt.Sprintf("node %s comes back empty under a new identity; its former one is refused", j.Name)
	}
	return c
}
