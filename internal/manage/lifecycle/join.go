package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/remote"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

// JoinOptions describes how this machine joins an existing cluster.
type JoinOptions struct {
	Setup      Setup
	Member     string          // The host:port of any member.
	Token      pki.Token       // With a SetupToken, it is derived once the member's CA is known.
	SetupToken *pki.SetupToken // It is nil for an ordinary join token.
	Version    string          // The version of had on this machine.
}

// JoinPlan adds this machine to an existing cluster.
type JoinPlan struct {
	JoinOptions

	existing *existingNode
	key, csr []byte
	nodeID   string
}

// PlanJoin checks that this machine is no node yet, or is already the node that the options describe.
func PlanJoin(options JoinOptions) (p *JoinPlan, err error) {
	if err := RequireNodePlatform("join"); err != nil {
		return nil, err
	}
	p = &JoinPlan{JoinOptions: options}
	if p.existing, err = p.Setup.findExisting(); err != nil {
		return nil, err
	}

	if node := p.existing; node != nil {
		if p.tokenID() != node.id.TokenID && p.Token.Fingerprint != pki.Fingerprint(node.cred.CA()) {
			return nil, node.conflictError("the existing node did not join with this token, and the token is not from its cluster")
		}
		return p, nil
	}

	if p.key, p.csr, p.nodeID, err = newNodeKey(p.Setup.Node.Name); err != nil {
		return nil, err
	}
	return p, nil
}

// Exists reports whether an earlier run has created this node. Commit then only checks that the cluster accepts the node.
func (p *JoinPlan) Exists() bool { return p.existing != nil }

// Commit makes one attempt to join, and writes the files of the node. It can be called again if the member was
// unreachable or its error was retryable.
func (p *JoinPlan) Commit(ctx context.Context, now time.Time) (identity.Identity, error) {
	if p.Exists() {
		return p.existing.id, p.checkAccepted(ctx, *p.existing)
	}

	j, err := p.sendRequest(ctx, now)
	if err != nil {
		return identity.Identity{}, err
	}
	id := p.Setup.newIdentity(j.Cluster, j.ClusterID, p.nodeID)
	id.Incarnation, id.TokenID = j.Incarnation, p.tokenID()
	if err := verifyJoinResponse(j, p.key, id, p.Token.Fingerprint); err != nil {
		return id, err
	}

	return id, p.Setup.writeFiles(keysFromJoin(j, p.key), id, func() error {
		return identity.SavePeers(p.Setup.Node.DataDir, identity.Peers{Index: j.Index, Nodes: j.Nodes})
	})
}

// checkAccepted connects to the member with the certificate of the existing node, to detect that the node was removed.
func (p *JoinPlan) checkAccepted(ctx context.Context, node existingNode) error {
	isOriginalToken := p.tokenID() == node.id.TokenID
	if isOriginalToken {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, requestTimeout)
		defer cancel()
	}
	member := remote.NewMemberClient(node.cred, p.Member)
	defer member.Close()
	_, err := member.Version(ctx)
	if err == nil {
		return nil
	}

	// Members block a machine whose agent they have rejected repeatedly. Only that agent then knows of the rejection.
	if api.AsError(err).Code == api.CodeUnauthorized || isAgentRejected(ctx, node.config.Socket) {
		return refusef("run `hactl token --rejoin "+node.id.Name+"` on a member, and then `hactl node rejoin --token TOKEN` on "+
			"this machine", "this machine has the files of node %s, but the cluster rejects that node. Nothing was changed",
			node.id.Name)
	}

	// The original command must also succeed while the member is down. A new token needs the member's response: it may come
	// from automation, but also from an administrator who wants a removed node back.
	if isOriginalToken {
		return nil
	}
	return err
}

// tokenID returns the ID of the token with which this node joins.
func (p *JoinPlan) tokenID() string {
	if p.SetupToken != nil {
		return p.SetupToken.JoinToken(p.Setup.Node.Name, "").ID
	}
	return p.Token.ID
}

// isAgentRejected reports whether a local agent is running and reports that the cluster rejects its node.
func isAgentRejected(ctx context.Context, socket string) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	agent := api.NewSocketClient(socket)
	defer agent.Close()
	st, err := agent.Status(ctx)
	return err == nil && st.HasIncident(catalog.NodeRejected)
}

// sendRequest makes one attempt to join.
func (p *JoinPlan) sendRequest(ctx context.Context, now time.Time) (j api.JoinResponse, err error) {
	node := p.Setup.Node
	if p.SetupToken != nil {
		if err := checkSetupTokenNotExpired(*p.SetupToken, node.Name, now); err != nil {
			return j, err
		}
		p.Token, err = deriveJoinToken(ctx, *p.SetupToken, p.Member, node.Name)
	}
	if err == nil {
		client := api.NewClient("the node at "+p.Member, joinDialer(p.Member, p.Token))
		defer client.Close()
		j, err = client.PostJoin(ctx, api.JoinRequest{Token: p.Token.String(), Name: node.Name, Role: node.Role, CSR: p.csr,
			Version: p.Version, Addresses: p.Setup.RaftAddresses(), Gossip: p.Setup.GossipAddresses()})
	}
	if e, ok := errors.AsType[*api.Error](err); ok && e.Code == api.CodeUnreachable {
		e.Hint = unreachableHint(p.Member, err)
	}
	return j, err
}

// unreachableHint returns the hint for a failed connection to a member.
func unreachableHint(addr string, err error) string {
	if errors.Is(err, transport.ErrLockedOut) {
		return "make sure that had is not running on this machine, and run the command again after a minute"
	}
	_, port, _ := net.SplitHostPort(addr)
	return "check the address, make sure that had is running on that member, and check that " +
		"firewalls allow TCP port " + port
}

// joinDialer returns a dialer for join requests. It rejects a witness, which would otherwise see the token
// and the CA key.
func joinDialer(addr string, token pki.Token) api.Dial {
	return func(ctx context.Context) (net.Conn, error) {
		c, err := transport.DialJoin(ctx, []string{addr}, token.Fingerprint)
		if err != nil {
			return nil, err
		}
		//safeguard:joined-by-a-witness
		if node, _ := transport.PeerOf(c); node.Admission.Role == string(cluster.RoleWitness) {
			c.Close()
			return nil, api.Errorf(api.CodeRefused, "use the address of a member", "cannot join through %s: a "+
				"witness cannot add nodes to the cluster",
				node.Name)
		}
		return c, nil
	}
}

// verifyJoinResponse checks that the CA matches the token's fingerprint and that the certificate belongs to
// this node.
func verifyJoinResponse(j api.JoinResponse, key []byte, id identity.Identity, fingerprint string) error {
	ca, err := pki.ParseCert(j.CA)
	if err == nil && id.Role != cluster.RoleWitness {
		_, err = pki.ParseCA(j.CA, j.CAKey)
	}
	if err != nil {
		return fmt.Errorf("reading the CA that the cluster sent: %w", err)
	}
	if pki.Fingerprint(ca) != fingerprint {
		return refusef("create a new token on the cluster that you want to join",
			"the CA that the member sent does not match the token")
	}
	cred, err := pki.NewCredentials(j.CA, j.Cert, key)
	if err != nil {
		return fmt.Errorf("reading the certificate that the cluster sent: %w", err)
	}
	if !cred.Identity.Is(certIdentity(id)) {
		return refusef("check that all nodes run the same version of had", "the member sent a certificate for %+v, "+
			"but this node is %+v",
			cred.Identity, certIdentity(id))
	}
	return nil
}
