package members

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/text"
)

// A Grant is the permission for a node to join.
type Grant struct {
	Token    string // ID of the token to spend
	Replaces string // ID of the node that is replaced; empty if there is none
}

// Admit decides whether a node may join. It changes nothing.
func (r *Registrar) Admit(st cluster.State, req api.JoinRequest) (grant Grant, refusal *api.Error) {
	token, stored, refusal := r.checkToken(st, req)
	grant.Token = token
	if refusal != nil {
		return grant, refusal
	}
	old, member := st.Nodes[req.Name]
	isRejoin := member && stored.Rejoin == req.Name
	if refusal := r.checkName(st, req, isRejoin); refusal != nil {
		return grant, refusal
	}
	if !isRejoin || old.ID == req.ID {
		return grant, nil
	}
	grant.Replaces = old.ID
	return grant, cmp.Or(r.Controller.Members.CheckNoFencing(req.Name), r.checkOldIdentityGone(st, req.Name))
}

// checkOldIdentityGone refuses a rejoin while the node's old identity may still hold a lease: it has sent a
// heartbeat recently, or its groups have not been taken over.
func (r *Registrar) checkOldIdentityGone(st cluster.State, name string) *api.Error {
	silent, seen, ok := r.Controller.HeartbeatAge(name)
	limit := 2 * r.Timing().Suspect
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
func (r *Registrar) removeOldVoter(ctx context.Context, name string) error {
	if err := r.Controller.Members.Remove(ctx, name); err != nil {
		return api.Errorf(api.CodeNoQuorum,
			"bring a majority of the other nodes up, then try again; if they are gone for good see hactl cluster force-quorum",
			"the vote of the former node %s cannot be taken away: %v", name, err)
	}
	return nil
}

// command returns the log entry that adds or replaces the node.
func (g Grant) command(req api.JoinRequest) cluster.Proposal {
	info := &cluster.NodeState{
		ID:        req.ID,
		Role:      req.Role,
		Addresses: req.Addresses,
		Gossip:    req.Gossip,
		Version:   req.Version,
	}
	c := cluster.Proposal{
		Command: cluster.UpsertNode{Node: req.Name, Info: info},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Message: catalog.Quote(fmt.Sprintf("node %s is a %s now", req.Name, req.Role))},
	}
	if g.Replaces != "" {
		c.Command = cluster.ReplaceNode{Node: req.Name, OldID: g.Replaces, Info: info}
		c.Reason.Message = catalog.Quote(fmt.Sprintf("node %s comes back empty under a new identity; its former one is refused", req.Name))
	}
	return c
}
