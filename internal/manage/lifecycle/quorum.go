package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
	"hacluster/raft"
)

// Survey is what a surviving member knows about its cluster before quorum is forced.
type Survey struct {
	Node       StoppedNode
	Peers      []Peer // All other nodes. A witness store is a voter but not a node.
	AllowStale bool   // The user accepts that this node's log may not be the latest.
}

// SurveyCluster checks that quorum can be forced on this node, and queries the other nodes until ctx expires.
func SurveyCluster(ctx context.Context, local StoppedNode, allowStale bool) (Survey, error) {
	switch {
	case local.StoreErr != nil:
		return Survey{}, refusef("run the command on another surviving member. If there is none, the cluster state is lost: "+
			"create a new cluster with `hactl init` and `hactl apply`", "cannot force quorum on this node: %s", local.DescribeStore())
	case local.Identity.Role == cluster.RoleWitness:
		return Survey{}, refusef("run the command on a surviving member. If there is none, create a new cluster with `hactl "+
			"init` and `hactl apply`, and add this witness with `hactl join`", "cannot force quorum on a witness: a witness cannot become the leader")
	case local.Credentials == nil:
		return Survey{}, refusef("restore the certificate files that are configured in "+local.ConfigFile, "cannot read the certificate of this node")
	case local.Store.State.Nodes[local.Identity.Name].ID != local.Identity.NodeID:
		return Survey{}, refusef("run the command on another surviving member", "this node has not received the cluster state since it joined")
	case !local.IsVoter() && !allowStale && local.OtherSoleVoter() == "":
		return Survey{}, refusef("run the command on a surviving member that is a voter. If there is none, add --force",
			"this node is not a voter, so its copy of the cluster state may be out of date")
	}
	return Survey{Node: local, Peers: queryPeers(ctx, local), AllowStale: allowStale}, nil
}

// CheckQuorumIsLost returns an error if the cluster has quorum, or would have it once this node starts.
func (survey Survey) CheckQuorumIsLost() error {
	local := survey.Node
	instead := "start the agent on this node instead: `" + text.StartCommand("had") + "`"
	if local.IsRunning {
		instead = "run `hactl status` to see why this node has no leader"
	}
	voters, alive := 0, 0
	if local.IsVoter() {
		alive++
	}
	for _, s := range local.Store.Servers {
		if s.Voter {
			voters++
		}
	}
	for _, h := range survey.Peers {
		if h.Status != nil && h.Status.Leader != "" {
			return refusef(instead,
				"the cluster already has quorum: %s reports that %s is the leader", h.Name, h.Status.Leader)
		}
		if h.Voter && h.Status != nil {
			alive++
		}
	}
	if need := voters/2 + 1; alive >= need && local.Identity.SupersededBy == "" {
		return refusef(instead,
			"there is no need to force quorum: including this node, %d of %d voters are available, and %d are required", alive, voters, need)
	}
	return nil
}

// PresumedLost returns the lost nodes if another member was the only voter. In all other cases it returns nil, because
// only the user knows which nodes are lost.
func (survey Survey) PresumedLost() (lost []string) {
	voter := survey.Node.OtherSoleVoter()
	if voter == "" {
		return nil
	}
	for _, peer := range survey.Peers {
		if peer.Name == voter || peer.Status == nil {
			lost = append(lost, peer.Name)
		}
	}
	return lost
}

// ForceQuorumPlan makes this node the only voter after quorum is lost permanently.
type ForceQuorumPlan struct {
	HasLatestLog bool // No surviving node has newer cluster state.

	node StoppedNode
	lost []string
}

// PlanForceQuorum checks everything that this node can verify. The user must confirm that the lost nodes are powered off.
func PlanForceQuorum(survey Survey, lost []string) (*ForceQuorumPlan, error) {
	local, others := survey.Node, survey.Peers
	if err := survey.CheckQuorumIsLost(); err != nil {
		return nil, err
	}
	if err := checkLostNodes(local, others, lost); err != nil {
		return nil, err
	}

	// Changes that only another survivor has would be discarded.
	best, at := local.Identity.Name, local.Store.Position
	for _, h := range others {
		if p, ok := h.Position(); ok && p.Compare(at) > 0 {
			best, at = h.Name, p
		}
	}
	hasLatestLog := best == local.Identity.Name
	if !hasLatestLog && !survey.AllowStale {
		instead := "run the command on " + best + " instead"
		if local.Store.State.Nodes[best].Role == cluster.RoleWitness {
			instead = "quorum cannot be forced on a witness"
		}
		return nil, refusef(fmt.Sprintf("%s. To use this node anyway, add --force, which discards the changes that only %s has",
			instead, best),
			"%s has newer cluster state (%s) than this node (%s)", best, DescribePosition(at), DescribePosition(local.Store.Position))
	}

	return &ForceQuorumPlan{HasLatestLog: hasLatestLog, node: local, lost: lost}, nil
}

// checkLostNodes verifies that the nodes that are declared lost are unreachable, and that all others respond.
func checkLostNodes(local StoppedNode, others []Peer, lost []string) error {
	for _, name := range lost {
		i := slices.IndexFunc(others, func(h Peer) bool { return h.Name == name })
		switch {
		case name == local.Identity.Name:
			return refusef("list only other nodes as lost", "cannot declare %s lost: it is this node", name)
		case i < 0:
			return refusef("the nodes of the cluster are: "+strings.Join(slices.Sorted(maps.Keys(local.Store.State.Nodes)), ", "),
				"%s is not a node of this cluster", name)
		case others[i].LiveAddress != "":
			return refusef("bring the node back into the cluster: start had on it, or repair its network. If the "+
				"address now belongs to another machine, or the node is compromised, block connections from this "+
				"node to that address",
				"cannot declare %s lost: its address %s still accepts connections", name, others[i].LiveAddress)
		}
	}
	for _, h := range others {
		if !slices.Contains(lost, h.Name) && h.Status == nil {
			return refusef("start had on that node, so that its state can be compared with this node's state. If the "+
				"node is lost, add it to --lost", "%s is not listed as lost, but its state cannot be queried: %v", h.Name, h.Err)
		}
	}
	return nil
}

// Commit makes this node the only voter of a new incarnation of the cluster, and returns the backup
// directory. It writes the identity first, so that an interrupted run leaves a node that refuses to start.
func (p *ForceQuorumPlan) Commit(now time.Time) (backupDir string, err error) {
	local := p.node
	backupDir = local.backupDir("force", now)
	next := local.Identity
	next.Incarnation, next.SupersededBy, next.Diverged = pki.NewID(), "", false
	evidence := []string{"lost nodes: " + cmp.Or(strings.Join(p.lost, ", "), "none"),
		"Raft log of this node: " + DescribePosition(local.Store.Position),
		"backup of the previous state: " + backupDir}
	var copies []string
	for _, c := range local.ListCompleteCopies() {
		copies = append(copies, c.Path)
	}
	last := cluster.Proposal{
		Command: cluster.ForceQuorum{Node: local.Identity.Name, Incarnation: next.Incarnation, CompleteCopies: copies},
		At:      now,
		By:      local.Identity.Name,
		Reason: cluster.Reason{
			Rule: cluster.RuleQuorumForce, Message: catalog.New(catalog.QuorumForced, "node", local.Identity.Name),
			Evidence: catalog.QuoteAll(evidence)},
	}

	// Otherwise the agent would wait for the log entry at that index, which no node can send anymore.
	if peers, err := identity.LoadPeers(local.Config.DataDir); err == nil && peers.Index > local.Store.State.Index {
		peers.Index = local.Store.State.Index
		if err := identity.SavePeers(local.Config.DataDir, peers); err != nil {
			return "", err
		}
	}

	if err := identity.Save(local.Config.DataDir, next); err != nil {
		return "", err
	}
	if err := raft.Recover(local.Config.DataDir, backupDir, local.Identity.Name, last); err != nil {
		found, readErr := raft.ReadDiskState(local.Config.DataDir)
		// Restore the identity if the store is unchanged. had may have been started during the prompts.
		unchanged := readErr == nil && found.State.Incarnation == local.Identity.Incarnation
		if unchanged || errors.Is(err, raft.ErrInUse) {
			err = errors.Join(err, identity.Save(local.Config.DataDir, local.Identity))
		}
		return "", err
	}
	return backupDir, nil
}

// DescribePosition describes the end of a Raft log.
func DescribePosition(p raft.Position) string {
	return fmt.Sprintf("index %d, term %d, applied %d", p.Index, p.Term, p.Applied)
}
