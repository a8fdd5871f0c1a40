package members

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
)

// Registrar admits nodes and manages users. Its methods must be called on the leader, and return refusals as
// *api.Error.
type Registrar struct {
	Keys *KeyStore
	Raft interface {
		State() cluster.State
		AddNonvoter(ctx context.Context, name string) error
	}
	Controller *controller.Controller
	Timing     func() lease.Timing // returns the current timing
}

// Join admits a node that presents a valid token, and returns its certificate and the cluster's keys. A name
// that is in use requires a rejoin token, because a node with a wiped disk has forgotten its votes.
func (r *Registrar) Join(ctx context.Context, req api.JoinRequest) (api.JoinResponse, error) {
	err := validateJoin(req)
	if err != nil {
		return api.JoinResponse{}, err
	}
	req.Version = text.Abbreviate(req.Version, 100) // the version is stored on every node
	if req.ID, err = pki.CSRKeyID(req.CSR, req.Name); err != nil {
		return api.JoinResponse{}, api.Errorf(api.CodeInvalid, "run `hactl join` again", "%v", err)
	}
	st := r.Raft.State()
	grant, refusal := r.Admit(st, req)
	if refusal != nil {
		return api.JoinResponse{}, refusal
	}
	keys := r.Keys.current.Load()
	var key []byte
	if req.Role != cluster.RoleWitness {
		if key, err = keys.ca.KeyPEM(); err != nil {
			return api.JoinResponse{}, err
		}
	}
	if grant.Replaces != "" {
		if err := r.removeOldVoter(ctx, req.Name); err != nil {
			return api.JoinResponse{}, err
		}
	}
	if err := r.Controller.Commit(ctx, cluster.Proposal{
		Command: cluster.UseToken{ID: grant.Token, Node: req.Name},
		Reason: cluster.Reason{Rule: cluster.RuleNode,
			Message: catalog.New(catalog.NodeJoining, "node", req.Name)},
	}); err != nil {
		return api.JoinResponse{}, err
	}
	if err := r.Controller.Commit(ctx, grant.command(req)); err != nil {
		e := api.AsError(err)
		if e.Retryable { // the token is already spent, so a retry would fail
			e.Retryable = false
			e.Hint = "run `hactl token` on a member to create a new token, then join again"
		}
		return api.JoinResponse{}, e
	}
	st = r.Raft.State()
	cert, err := r.Keys.issueNodeCert(st, req)
	if err != nil {
		return api.JoinResponse{}, err
	}
	if err := r.Raft.AddNonvoter(ctx, req.Name); err != nil {
		return api.JoinResponse{}, api.Errorf(api.CodeNoQuorum,
			fmt.Sprintf("run `hactl token --rejoin %s` on a member, then run `hactl node rejoin` with that token on this node", req.Name),
			"node %s was admitted, but could not be added to the Raft group: %v", req.Name, err)
	}
	return api.JoinResponse{
		Cluster:     st.Cluster,
		ClusterID:   st.ID,
		Incarnation: st.Incarnation,
		CA:          keys.caCert,
		CAKey:       key,
		Cert:        cert,
		Gossip:      keys.gossip,
		Nodes:       maps.Clone(st.Nodes),
		Index:       st.Index,
	}, nil
}

// validateJoin checks the syntax of the name and the addresses in a request.
func validateJoin(req api.JoinRequest) error {
	if err := pki.CheckName(req.Name); err != nil {
		return api.Errorf(api.CodeInvalid, "choose a different name with --name", "%v", err)
	}
	if err := config.CheckAddresses(req.Addresses); err != nil {
		return api.Errorf(api.CodeInvalid, "correct the value of --address", "%v", err)
	}
	if err := config.CheckAddresses(req.Gossip); err != nil && len(req.Gossip) > 0 {
		return api.Errorf(api.CodeInvalid, "correct the value of --address", "invalid gossip address: %v", err)
	}
	return nil
}

// tokenRole returns the role that a token is restricted to, or an empty role if there is no restriction. The rejoin
// token of a removed node has no role. A removed witness must still not return as a member, which gets the CA key.
func tokenRole(st cluster.State, token cluster.Token) cluster.Role {
	if token.Role != "" {
		return token.Role
	}
	if st.RemovedNodes[token.Rejoin] == cluster.RoleWitness {
		return cluster.RoleWitness
	}
	return ""
}

// checkToken refuses a token that is unknown, used, expired, or for another node or role.
func (r *Registrar) checkToken(st cluster.State, req api.JoinRequest) (id string, stored cluster.Token,
	refusal *api.Error) {
	const newTokenHint = "run `hactl token` on a member to create a new token"
	token, err := pki.ParseToken(req.Token)
	if err != nil {
		return "", stored, api.Errorf(api.CodeUnauthorized, newTokenHint, "%v", err)
	}
	stored, ok := st.Tokens[token.ID]
	role := tokenRole(st, stored)
	switch {
	case !ok || !token.Matches(stored.Hash):
		return "", stored, api.Errorf(api.CodeUnauthorized, newTokenHint, "the join token is not valid for this cluster")
	case stored.UsedBy == req.Name: // an earlier attempt of this machine was interrupted
		return "", stored, api.Errorf(api.CodeUnauthorized,
			"run `hactl token --rejoin "+req.Name+"` on a member to create a new token",
			"node %s has already used this join token", req.Name)
	case stored.UsedBy != "":
		return "", stored, api.Errorf(api.CodeUnauthorized, newTokenHint,
			"the join token has already been used by node %s", stored.UsedBy)
	case stored.IsExpired(time.Now()):
		return "", stored, api.Errorf(api.CodeUnauthorized, newTokenHint,
			"the join token has expired: it was valid from %s to %s, according to the leader's clock",
			stored.Created.Local().Format(time.DateTime), stored.Expires.Local().Format(time.DateTime))
	case stored.Rejoin != "" && stored.Rejoin != req.Name:
		return "", stored, api.Errorf(api.CodeRefused, "run `hactl token` on a member to create a new token",
			"this token is only valid for rejoining node %s", stored.Rejoin)
	//safeguard:token-of-another-node
	case stored.Node != "" && stored.Node != req.Name:
		return "", stored, api.Errorf(api.CodeRefused, newTokenHint, "this token is only valid for node %s", stored.Node)
	case role != req.Role && role != "":
		hint := fmt.Sprintf("join with --role %s", role)
		if stored.Rejoin == "" { // a rejoining node must keep its role
			hint += fmt.Sprintf(", or create a new token with `hactl token --role %s`", req.Role)
		}
		return "", stored, api.Errorf(api.CodeRefused, hint, "the join token is for a %s, not for a %s", role,
			cmp.Or(req.Role, "node without a role"))
	}
	return token.ID, stored, nil
}

// checkName refuses a name or an address that belongs to another node. isRejoin is true if the token allows
// the replacement of the node with this name.
func (r *Registrar) checkName(st cluster.State, req api.JoinRequest, isRejoin bool) *api.Error {
	if old, taken := st.Nodes[req.Name]; taken && old.ID != req.ID && !isRejoin {
		return api.Errorf(api.CodeRefused, fmt.Sprintf("to replace %s with this machine, run `hactl token --rejoin %s` "+
			"on a member and join with that token. Otherwise, choose a different --name", req.Name, req.Name),
			"the name %s is already used by another node of the cluster", req.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(st.Nodes)) {
		for _, addr := range st.Nodes[name].Addresses {
			// A node may always keep its recorded addresses, because a stolen witness could claim them as
			// well.
			newlyClaimed := slices.Contains(req.Addresses, addr) && !slices.Contains(st.Nodes[req.Name].Addresses, addr)
			if name != req.Name && newlyClaimed {
				return api.Errorf(api.CodeRefused, "use --address to give this node a unique address",
					"address %s is already used by node %s", addr, name)
			}
		}
	}
	return nil
}

// maxWitnessTokens limits the unexpired rejoin tokens that a witness can request for itself. Each token adds
// an event to the log, and its use adds a revoked identity to the state.
const maxWitnessTokens = 10

// countRejoinTokens counts the unexpired rejoin tokens of a node, whether used or not.
func countRejoinTokens(st cluster.State, node string) (n int) {
	for _, t := range st.Tokens { // order-free: counts
		if t.Rejoin == node && !t.IsExpired(time.Now()) {
			n++
		}
	}
	return n
}

// CreateToken creates a single-use token with which a node can join or rejoin. The default lifetime is one
// hour.
func (r *Registrar) CreateToken(ctx context.Context, req api.TokenRequest) (api.Reply, error) {
	ttl := req.TTL
	if ttl <= 0 {
		ttl = time.Hour
	}
	role := cmp.Or(req.Role, cluster.RoleMember)
	event := catalog.New(catalog.JoinTokenCreated, "role", role, "duration", timefmt.Setting(ttl))
	description := fmt.Sprintf("join token for one %s, valid for %s", role, timefmt.Setting(ttl))
	if req.Rejoin != "" {
		st := r.Raft.State()
		old, ok := st.Nodes[req.Rejoin]
		requestedByWitness := req.Role == cluster.RoleWitness // hactl sends no role with --rejoin
		// An administrator may let a removed node return, but a removed witness must not readmit itself.
		mayReturn := !requestedByWitness && st.RemovedNodes[req.Rejoin] != ""
		if !ok && !mayReturn {
			return api.Reply{}, api.Errorf(api.CodeNotFound,
				"run `hactl node list` to see the nodes. To add a new node, run `hactl token` without --rejoin",
				"node %s is not a member of the cluster", req.Rejoin)
		}
		if requestedByWitness && countRejoinTokens(st, req.Rejoin) >= maxWitnessTokens {
			return api.Reply{}, api.Errorf(api.CodeNotReady,
				"wait until the tokens expire, or run `hactl token --rejoin "+req.Rejoin+"` on a member",
				"node %s has reached the limit of %d rejoin tokens that it can request for itself", req.Rejoin, maxWitnessTokens)
		}
		role = old.Role
		event = catalog.New(catalog.RejoinTokenCreated, "node", req.Rejoin, "duration", timefmt.Setting(ttl))
		description = fmt.Sprintf("rejoin token for node %s, valid for %s", req.Rejoin, timefmt.Setting(ttl))
	}
	token := pki.NewToken(r.Keys.CAFingerprint())
	err := r.Controller.Commit(ctx, cluster.Proposal{
		Command: cluster.CreateToken{
			ID: token.ID,
			Token: &cluster.Token{
				Hash:    token.Hash(),
				Role:    role,
				Rejoin:  req.Rejoin,
				Created: time.Now(),
				Expires: time.Now().Add(ttl),
			},
		},
		Reason: cluster.Reason{Rule: cluster.RuleNode, Message: event},
	})
	if err != nil {
		return api.Reply{}, err
	}
	return api.Reply{Message: description, Token: token.String()}, nil
}

// RevokeToken makes an unused join token invalid.
func (r *Registrar) RevokeToken(ctx context.Context, req api.RevokeTokenRequest) (api.Reply, error) {
	token, ok := r.Raft.State().Tokens[req.ID]
	switch {
	case !ok:
		return api.Reply{}, api.Errorf(api.CodeNotFound, "run `hactl token list` to see the IDs",
			"there is no join token with the ID %q", req.ID)
	case token.UsedBy != "":
		return api.Reply{}, api.Errorf(api.CodeRefused, "to remove that node, run `hactl node remove "+token.UsedBy+"`",
			"cannot revoke join token %s: node %s has already used it", req.ID, token.UsedBy)
	}
	return api.Reply{Message: "join token " + req.ID + " is revoked"}, r.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.RevokeToken{ID: req.ID},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Message: catalog.New(catalog.TokenRevoked, "token", req.ID)},
	})
}
