package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/pki"
	"hacluster/internal/text"
	"hacluster/internal/transport"
)

// joinCmd implements `hactl join`, which adds this machine to an existing cluster.
type joinVerb struct {
	*env
	place
	Member string // The host:port of any member.
	Token  pki.Token
}

func joinCommand(e *env) *cli.Command {
	return &cli.Command{Name: "join", Usage: "make this machine a node of an existing cluster",
		ArgsUsage: "ADDRESS[:PORT]",
		Flags:     append(tokenFlags("made by hactl token on a node of the cluster (required)"), placeFlags()...),
		Action: withArg("address of any member of the cluster", func(c *cli.Context, member string) error {
			token, err := tokenOf(c, e.In)
			if err != nil {
				return err
			}
			if token == (pki.Token{}) {
				return usagef("run `hactl token` on a node of the cluster and use --token", "a node joins with a token only")
			}
			p, err := placeOf(c)
			if err != nil {
				return err
			}
			member = withPort(member, config.DefaultNode().Port)
			return (&joinVerb{env: e, place: p, Member: member, Token: token}).run(c.Context)
		})}
}

func (v *joinVerb) run(ctx context.Context) error {
	if err := v.fresh(); err != nil {
		return err
	}
	key, csr, nodeID, err := newKey(v.Node.Name)
	if err != nil {
		return err
	}
	asking, cancel := v.bounded(ctx, defaultTimeout)
	defer cancel()
	client := api.NewClient("the node at "+v.Member, joinAt(v.Member, v.Token))
	defer client.Close()
	j, err := whenLed(asking, v.env, func() (api.JoinResponse, error) {
		return client.PostJoin(asking, api.JoinRequest{Token: v.Token.String(), Name: v.Node.Name, Role: v.Node.Role, CSR: csr,
			Version: version, Addresses: v.peers(v.Node.Port), Gossip: v.peers(v.Node.GossipPort)})
	})
	if err != nil {
		var e *api.Error
		if errors.As(err, &e) && e.Code == api.CodeUnreachable {
			e.Hint = howToReach(v.Member, e.Message)
		}
		return err
	}
	id := v.identity(j.Cluster, j.ClusterID, nodeID)
	id.Incarnation = j.Incarnation
	if err := verifyJoined(j, key, id, v.Token.Fingerprint); err != nil {
		return err
	}
	err = v.store(keysFromJoin(j, key), id, func() error {
		return identity.SavePeers(v.Node.DataDir, identity.Peers{Index: j.Index, Nodes: j.Nodes})
	})
	if err != nil {
		return err
	}
	runs, err := v.start(ctx)
	if err != nil {
		return err
	}
	if v.JSON {
		return v.printJSON(newSetupResult(id, v.config(), v.Node.DataDir))
	}
	v.printf("This machine is now node %s (%s) of cluster %s.\n\nNext, here, as %s:\n", id.Name, id.Role,
		clean(id.Cluster), text.AdminAccount)
	instance := ""
	if v.Instance != "" {
		instance = " --instance " + v.Instance
	}
	if !runs {
		v.printf("  had install --now%s\n", instance)
	}
	v.printf("  hactl%s status\n", instance)
	return nil
}

func keysFromJoin(j api.JoinResponse, nodeKey []byte) secrets {
	return secrets{ca: j.CA, caKey: j.CAKey, cert: j.Cert, key: nodeKey, gossip: j.Gossip}
}

// unreachableHint returns the hint for a failed connection to a member.
func howToReach(addr, why string) string {
	if strings.Contains(why, transport.LockedOutText) {
		return "see that no agent runs on this machine, and repeat the command after a minute"
	}
	return "check the address, that had runs there, and that no firewall is between: TCP " + portOf(addr)
}

// joinDialer returns a dialer for join requests. It rejects a witness, which would otherwise see the token
// and the CA key.
func joinAt(addr string, token pki.Token) api.Dial {
	return func(ctx context.Context) (net.Conn, error) {
		c, err := transport.DialJoin(ctx, []string{addr}, token.Fingerprint)
		if err != nil {
			return nil, err
		}
		//safeguard:joined-by-a-witness
		if node, _ := transport.PeerOf(c); node.Admission.Role == string(cluster.RoleWitness) {
			c.Close()
			return nil, api.Errorf(api.CodeRefused, "use the address of a member", "%s is a witness: it admits nobody",
				node.Name)
		}
		return c, nil
	}
}

// verifyJoinResponse checks that the CA matches the token's fingerprint and that the certificate belongs to
// this node.
func verifyJoined(j api.JoinResponse, key []byte, id identity.Identity, fingerprint string) error {
	ca, err := pki.ParseCert(j.CA)
	if err == nil && id.Role != cluster.RoleWitness {
		_, err = pki.ParseCA(j.CA, j.CAKey)
	}
	if err != nil {
		return fmt.Errorf("reading the authority that the cluster sent: %w", err)
	}
	if pki.Fingerprint(ca) != fingerprint {
		return refusef("make a new token on the cluster that this node is to join",
			"the authority that was sent is not that of the cluster")
	}
	cred, err := pki.NewCredentials(j.CA, j.Cert, key)
	if err != nil {
		return fmt.Errorf("reading the certificate that the cluster sent: %w", err)
	}
	if !cred.Identity.Is(certIdentity(id)) {
		return refusef("check that all nodes run one version of had", "the certificate that was sent is for %+v, this is %+v",
			cred.Identity, certIdentity(id))
	}
	return nil
}
