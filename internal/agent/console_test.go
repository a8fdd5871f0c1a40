package agent

import (
	"crypto/tls"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/pki"
)

func TestConsoleCertificateRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		made := func(ca *pki.CA) *tls.Certificate {
			c, err := ca.IssueServerCert([]string{"10.0.0.11"}, consoleCertLifetime)
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		ca, _ := pki.NewCA("idm", "id")
		next, _ := pki.NewCA("idm", "id")
		first := made(ca)
		time.Sleep(time.Hour)
		later, rotated := made(ca), made(next)
		time.Sleep(consoleCertRenewalAge)
		for name, c := range map[string][2]*tls.Certificate{"new keys": {first, rotated}, "a month": {first, made(ca)},
			"the clock was set back": {later, first}} {
			if canKeepCertificate(c[0], c[1]) {
				t.Errorf("it stays after %s", name)
			}
		}
		if !canKeepCertificate(first, later) {
			t.Error("it is replaced without a reason")
		}
	})
}

func TestOnlyMembersCanSignPasses(t *testing.T) {
	key, csr, err := pki.NewCSR("a")
	if err != nil {
		t.Fatal(err)
	}
	ca, err := pki.NewCA("lab", "id")
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.Issue(csr, pki.Identity{Cluster: "lab", ClusterID: "id", Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	own, err := pki.NewCredentials(ca.CertPEM(), cert, key)
	if err != nil {
		t.Fatal(err)
	}
	text, nodes := []byte("pass"), func(id string, role cluster.Role) cluster.State {
		return cluster.State{Nodes: map[string]cluster.NodeState{"a": {ID: id, Role: role}}}
	}
	id := own.Identity.NodeID
	for name, c := range map[string]struct {
		st   cluster.State
		text string
		want bool
	}{
		"a member":                 {nodes(id, cluster.RoleMember), "pass", true},
		"of another text":          {nodes(id, cluster.RoleMember), "path", false},
		"a witness":                {nodes(id, cluster.RoleWitness), "pass", false},
		"a node that was replaced": {nodes("other", cluster.RoleMember), "pass", false},
	} {
		if got := isSignedByMember(c.st, []byte(c.text), newPassSigner(own)(text)); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
	for _, wrong := range [][]byte{nil, {0}, {200, 1}, {1, 1, 1}} {
		if isSignedByMember(nodes("", cluster.RoleMember), text, wrong) {
			t.Errorf("%v is a seal", wrong)
		}
	}
}
