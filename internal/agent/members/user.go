package members

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/pki"
	"hacluster/internal/secret"
)

// AddUser issues a certificate for a user and registers the user's key with the cluster.
func (s *Registrar) AddUser(ctx context.Context, w api.AddUserRequest) (api.Reply, error) {
	id, err := pki.RequestID(w.CSR, w.User)
	if err != nil {
		return api.Reply{}, api.Errorf(api.CodeInvalid, "use `hactl user add`", "%v", err)
	}
	st := s.Raft.State()
	user := pki.User{Cluster: st.Cluster, ClusterID: st.ID, Name: w.User}
	for _, name := range slices.Sorted(maps.Keys(st.Nodes)) {
		// The user will trust the nodes listed here. Witnesses are left out, so that a stolen one cannot pose
		// as a member.
		if n := st.Nodes[name]; n.Role != cluster.RoleWitness {
			user.Nodes = append(user.Nodes, n.ID)
		}
	}
	keys := s.Keys.current.Load()
	cert, err := keys.ca.IssueUser(w.CSR, user)
	if err != nil {
		return api.Reply{}, api.Errorf(api.CodeInvalid, "choose another name", "%v", err)
	}
	reply := api.Reply{Message: fmt.Sprintf("user %s has the role %s", w.User, w.UserRole),
		Cert: slices.Concat(cert, keys.caCert)}
	return reply, s.Controller.Orders.Carry(ctx, w, cluster.Proposal{
		Command: cluster.UpsertUser{
			Name: w.User,
			User: &cluster.User{ID: id, Role: string(w.UserRole), Created: time.Now()},
		},
		Reason: cluster.Reason{Rule: cluster.RuleNode, Text: reply.Message},
	})
}

// SetPassword sets a user's password for the console. The request holds an argon2id hash, so the cluster
// never sees the password.
func (s *Registrar) SetPassword(ctx context.Context, w api.SetPasswordRequest) (api.Reply, error) {
	if err := secret.ValidateHash(w.Password); err != nil {
		return api.Reply{}, api.Errorf(api.CodeInvalid, "use `hactl user passwd`", "this is no password: %v", err)
	}
	user, err := s.lookUpUser(w.User)
	if err != nil {
		return api.Reply{}, err
	}
	user.Password = w.Password
	reply := api.Reply{Message: fmt.Sprintf("user %s has a new password", w.User)}
	return reply, s.Controller.Orders.Carry(ctx, w, cluster.Proposal{
		Command: cluster.UpsertUser{Name: w.User, User: &user},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Text: reply.Message},
	})
}

func (s *Registrar) lookUpUser(name string) (cluster.User, error) {
	user, known := s.Raft.State().Users[name]
	if !known {
		return user, api.Errorf(api.CodeNotFound, "`hactl user list` lists them", "there is no user %q", name)
	}
	return user, nil
}

// RemoveUser revokes a user's access.
func (s *Registrar) RemoveUser(ctx context.Context, w api.RemoveUserRequest) (api.Reply, error) {
	if _, err := s.lookUpUser(w.User); err != nil {
		return api.Reply{}, err
	}
	reply := api.Reply{Message: "user " + w.User + " is removed; the certificate is refused from now on, and so are " +
		"all join tokens made until now"}
	return reply, s.Controller.Orders.Carry(ctx, w, cluster.Proposal{
		Command: cluster.RemoveUser{Name: w.User},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Text: "user " + w.User + " is removed"},
	})
}
