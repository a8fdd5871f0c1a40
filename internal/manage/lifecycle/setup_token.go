package lifecycle

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/netutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

// RoleInSetupToken returns the role in which a setup token admits a node.
func RoleInSetupToken(token pki.SetupToken, node string) cluster.Role {
	if slices.Contains(token.Witnesses, node) {
		return cluster.RoleWitness
	}
	return cluster.RoleMember
}

// rebuiltNodeHint is the advice for a machine that is installed again with the setup token of an existing cluster.
func rebuiltNodeHint(node string) string {
	return "If the cluster already exists and this machine replaces " + node + ", run `hactl token --rejoin " + node +
		"` on a member, and run `hactl join` with that token on this machine"
}

func checkSetupTokenNotExpired(token pki.SetupToken, node string, now time.Time) error {
	if token.Expires.After(now) {
		return nil
	}
	return refusef("check the clock of this machine. For a new cluster, create another token with `hactl token prepare`. "+
		rebuiltNodeHint(node), "the setup token expired at %s. Nothing was changed", token.Expires.Format(time.RFC3339))
}

// initialTokens returns the join tokens, by ID, with which a new cluster admits the other nodes of a setup token.
func initialTokens(setup pki.SetupToken, firstNode string, now time.Time) map[string]cluster.Token {
	tokens := map[string]cluster.Token{}
	for _, node := range setup.Nodes() {
		if node != firstNode {
			token := setup.JoinToken(node, "")
			tokens[token.ID] = cluster.Token{Hash: token.Hash(), Role: RoleInSetupToken(setup, node), Node: node,
				Created: now, Expires: setup.Expires}
		}
	}
	return tokens
}

// rollCall answers join requests before the cluster exists, and records which nodes have sent one.
//
// A node sends join requests only while it belongs to no cluster. When all other nodes of the setup token have done so,
// the first node knows that they are not part of an earlier cluster. Silence would not prove that: a first node that is
// rebuilt with the same token while the other nodes are unreachable would create a second cluster with the same virtual
// IPs.
type rollCall struct {
	complete chan struct{} // closed when no node is missing

	mu      sync.Mutex
	missing map[string]cluster.Token // by token ID
}

func (r *rollCall) missingNodes() (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, token := range r.missing {
		names = append(names, token.Node)
	}
	slices.Sort(names)
	return names
}

// record marks the owner of a valid token as present.
func (r *rollCall) record(token pki.Token) {
	r.mu.Lock()
	defer r.mu.Unlock()
	stored, isMissing := r.missing[token.ID]
	//safeguard:roll-call-unauthenticated
	if !isMissing || !token.Matches(stored.Hash) {
		return
	}
	delete(r.missing, token.ID)
	if len(r.missing) == 0 {
		close(r.complete)
	}
}

// ServeHTTP implements http.Handler. Every request is told to try again, because only the agent can admit a node.
func (r *rollCall) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	var join struct {
		Token string `json:"token"`
	}
	_ = json.NewDecoder(http.MaxBytesReader(w, req.Body, 64<<10)).Decode(&join) // An error leaves the token invalid.
	if token, err := pki.ParseToken(join.Token); err == nil {
		r.record(token)
	}
	message := "the first node is creating the cluster"
	if missing := r.missingNodes(); len(missing) > 0 {
		message = "the first node is waiting for these nodes: " + strings.Join(missing, ", ")
	}
	api.Respond(w, nil, api.RetryableErrorf("run `hactl join` on all nodes that the setup token names", "%s", message))
}

// awaitRollCall listens on the cluster port until the owner of each token has tried to join.
func (n Setup) awaitRollCall(ctx context.Context, keys keyMaterial, tokens map[string]cluster.Token) error {
	cred, err := pki.NewCredentials(keys.ca, keys.cert, keys.key)
	if err != nil {
		return err
	}
	mux, err := transport.Listen(n.RaftAddresses(), transport.Config{Credentials: cred})
	if err != nil {
		return refusef("stop the program that uses the port, or choose another port with --port", "%v", err)
	}
	defer mux.Close()
	call := &rollCall{complete: make(chan struct{}), missing: maps.Clone(tokens)}
	server := &http.Server{Handler: call, ReadTimeout: requestTimeout}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer server.Close()
	listener := &netutil.LimitListener{Listener: mux.Listener(transport.ALPNJoin), MaxConns: transport.MaxJoinConns}
	serving.Go(func() { _ = server.Serve(listener) })
	select {
	case <-call.complete:
		return nil
	case <-ctx.Done():
		return api.Errorf(api.CodeTimeout, fmt.Sprintf("run `hactl join` with the same setup token on these nodes, check that "+
			"firewalls allow TCP port %d, and run this command again. %s", n.Node.Port, rebuiltNodeHint(cred.Identity.Name)),
			"no cluster was created, because these nodes have not tried to join: %s", strings.Join(call.missingNodes(), ", "))
	}
}

// deriveJoinToken fetches the CA certificate from a member, and returns this node's join token if the setup token
// endorses that CA. It sends no secret.
func deriveJoinToken(ctx context.Context, setup pki.SetupToken, member, node string) (pki.Token, error) {
	ca, err := transport.FetchCA(ctx, member)
	if err != nil {
		return pki.Token{}, api.Errorf(api.CodeUnreachable, "", "cannot connect to the node at %s: %v", member, err)
	}
	//safeguard:setup-impostor
	if !setup.Endorses(ca, node) {
		return pki.Token{}, refusef("check the address, and give all nodes the tokens from one run of `hactl token prepare`. "+
			"To join a cluster that already exists, run `hactl token` on a member",
			"cannot trust the node at %s: its cluster was created with another token, or its keys were rotated", member)
	}
	return setup.JoinToken(node, pki.Fingerprint(ca)), nil
}
