package members

import (
	"context"
	"maps"
	"slices"
	"time"

	"hacluster/internal/base/secret"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
)

// AddUser issues a certificate for a user and registers the user's key with the cluster.
func (r *Registrar) AddUser(ctx context.Context, req api.AddUserRequest) (api.Reply, error) {
	id, cert, err := r.issueUserCert(req.User, req.CSR)
	if err != nil {
		return api.Reply{}, err
	}
	event := catalog.New(catalog.UserAdded, "user", req.User, "role", req.UserRole)
	reply := api.Reply{Message: event.String(), Cert: cert}
	return reply, r.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.UpsertUser{
			Name: req.User,
			User: &cluster.User{ID: id, Role: string(req.UserRole), Created: time.Now()},
		},
		Reason: cluster.Reason{Rule: cluster.RuleNode, Message: event},
	})
}

// RenewUser issues a new certificate for an existing user, whose previous certificate stops working.
func (r *Registrar) RenewUser(ctx context.Context, req api.RenewUserRequest) (api.Reply, error) {
	user, err := r.lookUpUser(req.User)
	if err != nil {
		return api.Reply{}, err
	}
	id, cert, err := r.issueUserCert(req.User, req.CSR)
	if err != nil {
		return api.Reply{}, err
	}
	previousKey := user.ID
	user.ID = id
	event := catalog.New(catalog.UserRenewed, "user", req.User)
	return api.Reply{Message: event.String(), Cert: cert}, r.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.UpsertUser{Name: req.User, User: &user, ReplacesKey: previousKey},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Message: event},
	})
}

// issueUserCert signs the certificate request of a user. It returns the ID of the user's key, and the certificates of
// the user and the CA in PEM.
func (r *Registrar) issueUserCert(name string, csr []byte) (keyID string, chain []byte, err error) {
	id, err := pki.CSRKeyID(csr, name)
	if err != nil {
		return "", nil, api.Errorf(api.CodeInvalid, "use `hactl user add`", "%v", err)
	}
	st := r.Raft.State()
	user := pki.User{Cluster: st.Cluster, ClusterID: st.ID, Name: name}
	for _, node := range slices.Sorted(maps.Keys(st.Nodes)) {
		// The user will trust the nodes listed here. Witnesses are left out, so that a stolen one cannot pose
		// as a member.
		if n := st.Nodes[node]; n.Role != cluster.RoleWitness {
			user.Nodes = append(user.Nodes, n.ID)
		}
	}
	keys := r.Keys.current.Load()
	cert, err := keys.ca.IssueUser(csr, user)
	if err != nil {
		return "", nil, api.Errorf(api.CodeInvalid, "choose a different user name", "%v", err)
	}
	return id, slices.Concat(cert, keys.caCert), nil
}

// SetPassword sets a user's password for the console. The request holds an argon2id hash, so the cluster
// never sees the password.
func (r *Registrar) SetPassword(ctx context.Context, req api.SetPasswordRequest) (api.Reply, error) {
	if err := secret.ValidateHash(req.Password); err != nil {
		return api.Reply{}, api.Errorf(api.CodeInvalid, "use `hactl user passwd`", "invalid password hash: %v", err)
	}
	user, err := r.lookUpUser(req.User)
	if err != nil {
		return api.Reply{}, err
	}
	user.Password = req.Password
	event := catalog.New(catalog.UserPasswordChanged, "user", req.User)
	reply := api.Reply{Message: event.String()}
	return reply, r.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.UpsertUser{Name: req.User, User: &user},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Message: event},
	})
}

func (r *Registrar) lookUpUser(name string) (cluster.User, error) {
	user, known := r.Raft.State().Users[name]
	if !known {
		return user, api.Errorf(api.CodeNotFound, "run `hactl user list` to see the users", "user %q does not exist", name)
	}
	return user, nil
}

// RemoveUser revokes a user's access.
func (r *Registrar) RemoveUser(ctx context.Context, req api.RemoveUserRequest) (api.Reply, error) {
	if _, err := r.lookUpUser(req.User); err != nil {
		return api.Reply{}, err
	}
	reply := api.Reply{Message: "removed user " + req.User + ", and revoked the user's certificate and all existing join tokens"}
	return reply, r.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.RemoveUser{Name: req.User},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Message: catalog.New(catalog.UserRemoved, "user", req.User)},
	})
}
