package pki

import (
	"slices"
	"strings"
	"testing"
)

// issueUserFile returns the credentials of a user who trusts the given node IDs.
func issueUserFile(t testing.TB, ca *CA, name string, nodes ...string) []byte {
	t.Helper()
	key, csr, err := NewCSR(name)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.IssueUser(csr, User{Cluster: "shop", ClusterID: clusterIDOf(ca), Name: name, Nodes: nodes})
	if err != nil {
		t.Fatal(err)
	}
	return slices.Concat(key, cert, ca.CertPEM())
}

func TestUserClientVerifiesNode(t *testing.T) {
	ca, other := newCA(t), newCA(t)
	n1 := issue(t, ca, "n1")
	next, err := NewCA("shop", clusterIDOf(ca)) // after `hactl cluster rotate-keys`
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		file []byte
		node *Credentials
		want string // expected in the error; empty for success
	}{
		"a node of the authority":                  {issueUserFile(t, ca, "anna"), n1, ""},
		"a known node, after a rotation":           {issueUserFile(t, next, "anna", n1.Identity.NodeID), n1, ""},
		"a node of another authority":              {issueUserFile(t, next, "anna"), n1, "cannot prove"},
		"a node of another cluster":                {issueUserFile(t, other, "anna"), n1, "is for cluster shop"},
		"a user with the name of a node is a user": {issueUserFile(t, ca, "n1"), n1, ""},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, err := UserClientConfig(c.file)
			if err != nil {
				t.Fatal(err)
			}
			server := c.node.ServerConfig(nil)
			server.VerifyConnection = nil
			if _, err := handshake(t, server, cfg); (err == nil) != (c.want == "") ||
				err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestUserCannotAuthenticateAsNode(t *testing.T) {
	ca := newCA(t)
	n1 := issue(t, ca, "n1")
	cfg, err := UserClientConfig(issueUserFile(t, ca, "n2"))
	if err != nil {
		t.Fatal(err)
	}
	if err, _ := handshake(t, n1.ServerConfig(nil), cfg); err == nil || !strings.Contains(err.Error(), "had://") {
		t.Errorf("a server for nodes says %v", err)
	}
	if u, ok := UserOf(cfg.Certificates[0].Leaf); !ok || u.Name != "n2" || u.ClusterID != clusterIDOf(ca) {
		t.Errorf("%+v, %t", u, ok)
	}
	if u, ok := UserOf(n1.cert.Load().Leaf); ok {
		t.Errorf("a node is the user %+v", u)
	}
}

func FuzzUserClient(f *testing.F) {
	ca, err := NewCA("shop", "c")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(issueUserFile(f, ca, "anna", "0123"))
	f.Add(ca.CertPEM())
	f.Fuzz(func(t *testing.T, b []byte) {
		if cfg, err := UserClientConfig(b); err == nil {
			if u, ok := UserOf(cfg.Certificates[0].Leaf); !ok || u.validate() != nil {
				t.Errorf("user %v is not well formed", u)
			}
		}
	})
}
