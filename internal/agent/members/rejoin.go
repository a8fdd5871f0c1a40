package members

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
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
	if !member && st.WitnessStoreExcludes(req.Role) {
		return grant, api.Errorf(api.CodeRefused, "run `hactl witness remove` on a member, and join again",
			"node %s cannot join: the cluster has a witness store, which works only for two members without a witness node", req.Name)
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
		return api.Errorf(api.CodeNoQuorum, "try again in a few seconds", "the leader has only just been elected")
	case silent < limit && !seen:
		return api.Errorf(api.CodeNoQuorum, "try again in a few seconds",
			"the leader was elected only %s ago and needs %s to confirm that %s is down", timefmt.Duration(silent), timefmt.Duration(limit), name)
	//safeguard:rejoin-while-alive
	case silent < limit:
		e := api.Errorf(api.CodeRefused,
			fmt.Sprintf("stop had on the machine that currently runs as %s (`%s`), wait a few seconds, and try again", name,
				text.StopCommand("had")),
			"node %s may still be running with its previous identity: its last heartbeat was %s ago, and a rejoin "+
				"requires %s without heartbeats", name, timefmt.Duration(silent), timefmt.Duration(limit))
		e.Retryable = true // lets hactl retry, for scripts that stop had and rejoin immediately
		return e
	}
	for _, group := range slices.Sorted(maps.Keys(st.Groups)) {
		//safeguard:rejoin-while-owning
		if st.Groups[group].Owner == name {
			return api.Errorf(api.CodeRefused,
				fmt.Sprintf("wait until another node has taken over the group. If no node can, run `hactl group "+
					"offline %s` on a member",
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
			"start enough of the other nodes to restore quorum, and try again. If they are permanently lost, see "+
				"`hactl cluster force-quorum --help`",
			"cannot remove the previous identity of node %s from the voters: %v", name, err)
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
		Reason: cluster.Reason{Rule: cluster.RuleNode,
			Message: catalog.New(catalog.NodeJoined, "node", req.Name, "role", req.Role)},
	}
	if g.Replaces != "" {
		c.Command = cluster.ReplaceNode{Node: req.Name, OldID: g.Replaces, Info: info}
		c.Reason.Message = catalog.New(catalog.NodeRejoined, "node", req.Name)
	}
	return c
}
