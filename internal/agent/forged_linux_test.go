package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/pki"
	"hacluster/internal/transport"
)

// forge uses the CA of a member to create credentials whose admission names a log index far in the future.
func (m *testNode) forge(name string, sponsor *pki.Credentials) *pki.Credentials {
	key, csr, err := pki.NewCSR(name)
	m.must(err)
	id := sponsor.Identity
	id.Name = name
	id.NodeID, err = pki.RequestID(csr, name)
	m.must(err)
	id, err = sponsor.Admit(id, string(cluster.RoleMember), 1<<40)
	m.must(err)
	ca := m.loadCA()
	cert, err := ca.Issue(csr, id)
	m.must(err)
	forged, err := pki.NewCredentials(ca.CertPEM(), cert, key)
	m.must(err)
	return forged
}

func TestRemovalRevokesForgedCertificates(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "c")
	stolen, leader := c.follower(), c.leader()
	connect := func(as *pki.Credentials) *api.Client {
		dialer := tls.Dialer{Config: as.Client(leader.name, func(pki.Identity) error { return nil }, transport.ALPNAPI)}
		client := api.NewClient(leader.name, func(ctx context.Context) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", leader.addresses(7400)[0])
		})
		t.Cleanup(func() { client.Close() })
		return client
	}
	own, err := pki.LoadCredentials(stolen.cfg.TLS.CA, stolen.cfg.TLS.Cert, stolen.cfg.TLS.Key)
	stolen.must(err)
	first := stolen.forge("first", own)
	second := stolen.forge("second", first)
	open := connect(second)
	for _, client := range []*api.Client{connect(first), open} {
		if _, err := client.Status(t.Context()); err != nil {
			t.Fatalf("before the removal: %v", err)
		}
	}

	c.mustWrite(api.RemoveNodeRequest{Node: stolen.name, Force: true})
	c.waitFor("the removal is applied", func() error {
		if _, member := leader.agent.raft.State().Nodes[stolen.name]; member {
			return errors.New("not yet")
		}
		return nil
	})
	for name, client := range map[string]*api.Client{
		"the first certificate":                  connect(first),
		"the second certificate":                 connect(second),
		"a connection that was already open":     open,
		"a certificate forged after the removal": connect(stolen.forge("third", first)),
	} {
		if _, err := client.Write(t.Context(), api.TokenRequest{}); err == nil {
			t.Errorf("%s obtained a join token", name)
		}
	}
	if !leader.agent.directory.IsWitness("first") {
		t.Error("the forged node still has the rights of a member")
	}
	stolen.cancel()
	<-stolen.done
	stolen.agent = nil
}
