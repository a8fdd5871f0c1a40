package members

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/lease"
	"hacluster/internal/pki"
	"hacluster/internal/text"
)

// Joins admits nodes and users, where this node leads.
type Joins struct {
	Ring *Ring
	Raft interface {
		State() cluster.State
		AddNonvoter(ctx context.Context, name string) error
	}
	Controller *controller.Controller
	Timing     func() lease.Timing // in force
}

// Join admits a node that shows a token. A name that is taken is refused unless the node has the right to come back:
// with a wiped disk it has forgotten the votes it gave.
func (s *Joins) Join(ctx context.Context, j api.Join) (api.Joined, error) {
	err := pki.CheckName(j.Name)
	if err != nil {
		return api.Joined{}, api.Errorf(api.CodeInvalid, "choose another with --name", "%v", err)
	}
	if err := config.CheckAddresses(j.Addresses); err != nil {
		return api.Joined{}, api.Errorf(api.CodeInvalid, "correct --address", "%v", err)
	}
	if err := config.CheckAddresses(j.Gossip); err != nil && len(j.Gossip) > 0 {
		return api.Joined{}, api.Errorf(api.CodeInvalid, "correct --address", "gossip: %v", err)
	}
	j.Version = text.Abbreviate(j.Version, 100) // every node keeps it
	if j.ID, err = pki.RequestID(j.CSR, j.Name); err != nil {
		return api.Joined{}, api.Errorf(api.CodeInvalid, "run hactl join again", "%v", err)
	}
	st := s.Raft.State()
	a, refusal := s.Admit(st, j)
	if refusal != nil {
		return api.Joined{}, refusal
	}
	keys := s.Ring.now.Load()
	var key []byte
	if j.Role != cluster.RoleWitness {
		if key, err = keys.ca.KeyPEM(); err != nil {
			return api.Joined{}, err
		}
	}
	if a.Replaces != "" {
		if err := s.detach(ctx, j.Name); err != nil {
			return api.Joined{}, err
		}
	}
	if err := s.Controller.Orders.Commit(ctx, cluster.Command{Kind: cluster.CmdUseToken, ID: a.Token, Node: j.Name,
		Reason: cluster.Reason{Rule: cluster.RuleNode,
			Text: fmt.Sprintf("node %s joins with a token", j.Name)}}); err != nil {
		return api.Joined{}, err
	}
	if err := s.Controller.Orders.Commit(ctx, a.command(j)); err != nil {
		e := api.AsError(err)
		if e.Untried { // the token is spent by now
			e.Untried, e.Hint = false, "make a new token on a member with hactl token, then join with it"
		}
		return api.Joined{}, e
	}
	st = s.Raft.State()
	cert, err := s.Ring.certify(st, j)
	if err != nil {
		return api.Joined{}, err
	}
	if err := s.Raft.AddNonvoter(ctx, j.Name); err != nil {
		return api.Joined{}, api.Errorf(api.CodeNoQuorum,
			fmt.Sprintf("run hactl token --rejoin %s on a member, then hactl node rejoin with it", j.Name),
			"node %s was admitted, but not added to the Raft group: %v", j.Name, err)
	}
	return api.Joined{Cluster: st.Cluster, ClusterID: st.ID, Incarnation: st.Incarnation, CA: keys.cert, CAKey: key,
		Cert: cert, Gossip: keys.gossip, Nodes: maps.Clone(st.Nodes), Index: st.Index}, nil
}

// checkToken refuses a token that is unknown, used, expired, or for another node or role.
func (s *Joins) checkToken(st cluster.State, j api.Join) (id string, kept cluster.Token, refusal *api.Error) {
	const again = "make a new one on a member with hactl token"
	token, err := pki.ParseToken(j.Token)
	if err != nil {
		return "", kept, api.Errorf(api.CodeUnauthorized, again, "%v", err)
	}
	kept, ok := st.Tokens[token.ID]
	role := kept.Role // that of a removed node is not in the state, and a member gets the key of the authority
	if e := removal(st, kept.Rejoin); role == "" && e != nil && e.Reason.Cause == cluster.CauseWitness {
		role = cluster.RoleWitness
	}
	switch {
	case !ok || !token.Matches(kept.Hash):
		return "", kept, api.Errorf(api.CodeUnauthorized, again, "the join token is not known to this cluster")
	case kept.Used == j.Name: // by this machine, when the command was interrupted
		return "", kept, api.Errorf(api.CodeUnauthorized, "make a new one on a member with hactl token --rejoin "+j.Name,
			"node %s has joined with this token already", j.Name)
	case kept.Used != "":
		return "", kept, api.Errorf(api.CodeUnauthorized, again, "the join token was used by node %s already", kept.Used)
	case kept.Expired(time.Now()):
		return "", kept, api.Errorf(api.CodeUnauthorized, again,
			"the join token has expired: it was good from %s to %s by the clock of the leader",
			kept.Made.Local().Format(time.DateTime), kept.Expires.Local().Format(time.DateTime))
	case kept.Rejoin != "" && kept.Rejoin != j.Name:
		return "", kept, api.Errorf(api.CodeRefused, "make one with hactl token",
			"the token lets node %s come back and nobody else", kept.Rejoin)
	case role != j.Role && role != "":
		hint := fmt.Sprintf("join with --role %s", role)
		if kept.Rejoin == "" { // a node comes back in the role it had
			hint += fmt.Sprintf(", or make a token with hactl token --role %s", j.Role)
		}
		return "", kept, api.Errorf(api.CodeRefused, hint, "the join token is for a %s, not for a %s", role,
			cmp.Or(j.Role, "node without a role"))
	}
	return token.ID, kept, nil
}

// checkName refuses a name or an address that another node has. back says that the token lets this name come back.
func (s *Joins) checkName(st cluster.State, j api.Join, back bool) *api.Error {
	if old, taken := st.Nodes[j.Name]; taken && old.ID != j.ID && !back {
		return api.Errorf(api.CodeRefused, fmt.Sprintf("if this machine is to take the place of %s, "+
			"run hactl token --rejoin %s on a member and join with that token; else choose another --name", j.Name, j.Name),
			"the name %s belongs to a member with another identity", j.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(st.Nodes)) {
		for _, addr := range st.Nodes[name].Addresses {
			// A stolen witness can record the address of a member as its own, too.
			if name != j.Name && slices.Contains(j.Addresses, addr) && !slices.Contains(st.Nodes[j.Name].Addresses, addr) {
				return api.Errorf(api.CodeRefused, "give this node its own address with --address",
					"address %s belongs to node %s", addr, name)
			}
		}
	}
	return nil
}

// mostOwn is how many tokens a witness gets for itself within api.OwnToken: each is an event of the history, and its
// use leaves a revoked identity in the state.
const mostOwn = 10

// removal is the newest event in which a node of that name was removed; nil: the history has none.
func removal(st cluster.State, name string) *cluster.Event {
	for i, e := range slices.Backward(st.Events) {
		if e.Kind == string(cluster.CmdRemoveNode) && e.Node == name {
			return &st.Events[i]
		}
	}
	return nil
}

// tokensOf counts the tokens for the return of a node that have not expired, used or not.
func tokensOf(st cluster.State, node string) (n int) {
	for _, t := range st.Tokens { // order-free: counts
		if t.Rejoin == node && !t.Expired(time.Now()) {
			n++
		}
	}
	return n
}

// Token makes a token that admits a node.
func (s *Joins) Token(ctx context.Context, w api.Write) (api.Reply, error) {
	ttl := w.TTL
	if ttl <= 0 {
		ttl = time.Hour
	}
	role := cmp.Or(w.Role, cluster.RoleMember)
	what := fmt.Sprintf("join token for one %s, valid for %s", role, ttl)
	if w.Rejoin != "" {
		st := s.Raft.State()
		old, ok := st.Nodes[w.Rejoin]
		own := w.Role == cluster.RoleWitness // a witness asks for itself; hactl sends no role with --rejoin
		if !ok && (own || removal(st, w.Rejoin) == nil) {
			return api.Reply{}, api.Errorf(api.CodeNotFound,
				"hactl node list shows the members; for another machine run hactl token, without --rejoin",
				"node %s is not a member", w.Rejoin)
		}
		if own && tokensOf(st, w.Rejoin) >= mostOwn {
			return api.Reply{}, api.Errorf(api.CodeNotReady,
				"wait until they have expired, or run hactl token --rejoin "+w.Rejoin+" on a member",
				"node %s has got %d tokens for itself lately", w.Rejoin, mostOwn)
		}
		role, what = old.Role, fmt.Sprintf("token with which %s can come back, valid for %s", w.Rejoin, ttl)
	}
	token := pki.NewToken(s.Ring.Authority())
	err := s.Controller.Orders.Commit(ctx, cluster.Command{Kind: cluster.CmdToken, ID: token.ID,
		Admission: cluster.Admission{Token: &cluster.Token{Hash: token.Hash(), Role: role, Rejoin: w.Rejoin,
			Made: time.Now(), Expires: time.Now().Add(ttl)}},
		Reason: cluster.Reason{Rule: cluster.RuleNode, Text: "a " + what}})
	if err != nil {
		return api.Reply{}, err
	}
	return api.Reply{Message: what, Token: token.String()}, nil
}
