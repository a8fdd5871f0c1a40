// Package backup defines what `hactl backup` saves, and the format of its file.
//
// A backup contains what administrators have decided: the configuration, the users, and what is offline. It contains
// no Raft state, owners, epochs, keys or key IDs. A restore is therefore an ordinary configuration change of whichever
// cluster receives it, and cannot bring back a vote, a lease or a revoked certificate.
package backup

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/localsock"
	"hacluster/internal/base/secret"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/pki"
)

// Backup is the content of a backup file. It contains the secrets of the configuration and password hashes.
type Backup struct {
	Cluster    string    `json:"cluster"`     // The name of the cluster.
	ClusterID  string    `json:"cluster_id"`  // Identifies the original cluster. A new cluster gets another ID.
	Created    time.Time `json:"created"`     // When the backup was made.
	HadVersion string    `json:"had_version"` // The version of the agent that made the backup.

	ConfigVersion uint64 `json:"config_version"` // The version of the configuration in the original cluster.
	Config        string `json:"config"`         // The content of cluster.toml.

	Offline []cluster.OfflineItem `json:"offline,omitempty"` // The groups and resources that are offline.
	Users   map[string]User       `json:"users,omitempty"`   // The users by name.
	Nodes   map[string]Node       `json:"nodes"`             // The nodes by name. They must join a new cluster again.

	// The location of the witness store. It is not restored, because a new cluster must not use the original's record.
	Witness cluster.WitnessLocation `json:"witness,omitzero"`
}

// User is a user without a certificate.
type User struct {
	Role     localsock.Role `json:"role"`               // The role of the user.
	Created  time.Time      `json:"created"`            // When the user was added.
	Password string         `json:"password,omitempty"` // The argon2id hash of the console password.
}

// Node is a node of the original cluster.
type Node struct {
	Role      cluster.Role  `json:"role"`      // The role of the node.
	Admin     cluster.Admin `json:"admin"`     // Whether the node was paused or drained. This is not restored.
	Addresses []string      `json:"addresses"` // The host and cluster port of each network.
}

// New returns a backup of a state.
func New(st cluster.State, hadVersion string, now time.Time) Backup {
	b := Backup{Cluster: st.Cluster, ClusterID: st.ID, Created: now.UTC().Truncate(time.Second), HadVersion: hadVersion,
		ConfigVersion: st.ConfigVersion, Config: config.StripOrigin(st.ConfigText), Offline: st.OfflineItems(),
		Users: map[string]User{}, Nodes: map[string]Node{}}
	if st.WitnessStore != nil {
		b.Witness = st.WitnessStore.Location
	}
	for name, u := range st.Users {
		b.Users[name] = User{Role: localsock.Role(u.Role), Created: u.Created, Password: u.Password}
	}
	for name, n := range st.Nodes {
		b.Nodes[name] = Node{Role: n.Role, Admin: n.Admin, Addresses: n.Addresses}
	}
	return b
}

// Restoration returns what the backup adds to a cluster besides the configuration. Each user gets a random key ID, which
// matches no certificate.
func (b Backup) Restoration() *cluster.Restoration {
	r := &cluster.Restoration{Offline: b.Offline, Users: cluster.Users{}}
	for name, u := range b.Users {
		r.Users[name] = cluster.User{ID: pki.NewID(), Role: string(u.Role), Created: u.Created, Password: u.Password}
	}
	return r
}

// NodeNames returns the names of the nodes in alphabetical order.
func (b Backup) NodeNames() []string { return slices.Sorted(maps.Keys(b.Nodes)) }

// UserNames returns the names of the users in alphabetical order.
func (b Backup) UserNames() []string { return slices.Sorted(maps.Keys(b.Users)) }

// ExpectNodes adds the nodes that env lacks, so that the configuration may name nodes that have not joined yet.
func (b Backup) ExpectNodes(env config.Environment) config.Environment {
	joined := slices.Concat(env.Members, env.Witnesses)
	for _, name := range b.NodeNames() {
		switch {
		case slices.Contains(joined, name):
		case b.Nodes[name].Role == cluster.RoleWitness:
			env.Witnesses = append(slices.Clip(env.Witnesses), name)
		default:
			env.Members = append(slices.Clip(env.Members), name)
		}
	}
	return env
}

// CheckOfflineItems returns an error if a configuration lacks a group or resource that is offline in the backup. The
// item may have been renamed, and would start under its new name.
func (b Backup) CheckOfflineItems(c config.Cluster) error {
	policy := c.Policy()
	for _, item := range b.Offline {
		g, exists := policy.Group(item.Group)
		if exists && item.Resource != "" {
			_, exists = g.Resource(item.Resource)
		}
		if !exists {
			return fmt.Errorf("%s is offline in the backup, but is missing from the configuration", item)
		}
	}
	return nil
}

// Validate checks all fields except the syntax of the configuration. The error names the first invalid key.
func (b Backup) Validate() error {
	if err := config.CheckName(b.Cluster); err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	if b.ClusterID == "" {
		return errors.New("cluster_id: the value is missing")
	}
	if strings.TrimSpace(b.Config) == "" {
		return errors.New("config: the value is missing")
	}
	for i, item := range b.Offline {
		if item.Group == "" || item.Resource == "" && item.Node != "" {
			return fmt.Errorf("entry %d of the list \"offline\" has no group name or no resource name", i+1)
		}
	}
	for _, name := range b.UserNames() {
		if err := b.Users[name].validate(name); err != nil {
			return fmt.Errorf("users: %w", err)
		}
	}
	for _, name := range b.NodeNames() {
		if err := pki.CheckName(name); err != nil {
			return fmt.Errorf("nodes: %w", err)
		}
		if role := b.Nodes[name].Role; role != cluster.RoleMember && role != cluster.RoleWitness {
			return fmt.Errorf("nodes: %s has the unknown role %q", name, role)
		}
	}
	return nil
}

func (u User) validate(name string) error {
	if err := pki.CheckName(name); err != nil {
		return err
	}
	if !slices.Contains(localsock.Roles, u.Role) {
		return fmt.Errorf("%s has the unknown role %q", name, u.Role)
	}
	if u.Password == "" {
		return nil
	}
	if err := secret.ValidateHash(u.Password); err != nil {
		return fmt.Errorf("the password hash of %s is invalid: %w", name, err)
	}
	return nil
}
