package members

import (
	"errors"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
)

func TestAllowUser(t *testing.T) {
	d := &Authorizer{Membership: fixedState{Users: cluster.Users{"anna": {ID: "k2"}}}}
	for name, c := range map[string]struct {
		user pki.User
		want bool
	}{
		"anna":                         {pki.User{Name: "anna", KeyID: "k2"}, true},
		"anna, before she was removed": {pki.User{Name: "anna", KeyID: "k1"}, false},
		"her key with another name":    {pki.User{Name: "ben", KeyID: "k2"}, false},
		"a stranger":                   {pki.User{Name: "ben", KeyID: "k3"}, false},
	} {
		if err := d.AllowUser(c.user); (err == nil) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Node addresses end up in shell commands, for example with `hactl rolling run --pre`.
func TestJoinRejectsUnsafeAddresses(t *testing.T) {
	_, csr, err := pki.NewCSR("x")
	if err != nil {
		t.Fatal(err)
	}
	for _, wrong := range []string{"$(reboot):7400", "fe80::1%$(reboot):7400", "[fe80::1%$(reboot)]:7400", "a;b:7400",
		"a"} {
		_, err := (&Registrar{}).Join(t.Context(),
			api.JoinRequest{Name: "x", CSR: csr, Addresses: []string{"10.0.0.1:7400", wrong}})
		if e := (*api.Error)(nil); !errors.As(err, &e) || e.Code != api.CodeInvalid {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}

// A node that missed a join must be able to follow the new member as leader, but not a new witness.
func TestNewMemberIsAcceptedAsGuest(t *testing.T) {
	ca, err := pki.NewCA("shop", "c0ffee")
	if err != nil {
		t.Fatal(err)
	}
	issue := func(name string, admit func(pki.Identity) pki.Identity) *pki.Credentials {
		key, csr, err := pki.NewCSR(name)
		if err != nil {
			t.Fatal(err)
		}
		id, err := pki.CSRKeyID(csr, name)
		if err != nil {
			t.Fatal(err)
		}
		cert, err := ca.Issue(csr, admit(pki.Identity{Cluster: "shop", ClusterID: "c0ffee", Name: name, NodeID: id}))
		if err != nil {
			t.Fatal(err)
		}
		c, err := pki.NewCredentials(ca.CertPEM(), cert, key)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	a := issue("a", func(id pki.Identity) pki.Identity { return id })
	d := &Authorizer{Membership: fixedState{Index: 1, Nodes: map[string]cluster.NodeState{"a": {ID: a.Identity.NodeID,
		Role: cluster.RoleMember}}}}
	for name, role := range map[string]cluster.Role{"b": cluster.RoleMember, "w": cluster.RoleWitness} {
		node := issue(name, func(id pki.Identity) pki.Identity {
			id, err := a.Admit(id, string(role), 9)
			if err != nil {
				t.Fatal(err)
			}
			return id
		})
		if err := d.Allow(node.Identity); err != nil {
			t.Fatal(err)
		}
		if got := d.IsGuest(name); got != (role == cluster.RoleMember) {
			t.Errorf("%s, a %s: %t", name, role, got)
		}
	}
}
