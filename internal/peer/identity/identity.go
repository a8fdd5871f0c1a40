// Package identity manages the files in the data directory that record which node of which cluster this
// installation is.
//
// The replicated state identifies a node by its name and the ID of its key. A node whose disk was wiped has
// lost the record of its Raft votes. It must not start under its old identity, because it could vote twice.
package identity

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/pki"
)

// These errors mean that the agent cannot start. They are wrapped in messages that include the remedy.
var (
	ErrWiped      = errors.New("the data directory is empty")
	ErrDamaged    = errors.New("the file is damaged")
	ErrNotMember  = errors.New("this machine has not joined a cluster")
	ErrMismatch   = errors.New("the data directory belongs to another node")
	ErrSuperseded = errors.New("the cluster continued without this node")

	ErrIncarnation = errors.New("the Raft state and the identity of this node belong to different incarnations of " +
		"the cluster. If `hactl cluster force-quorum` was interrupted on this node, run it again. " +
		"Otherwise run `hactl node rejoin`")
)

// File names in the data directory.
const (
	identityFileName  = "identity.json"
	bootstrapFileName = "bootstrap.json"
	peersFileName     = "peers.json"
)

// Identity is stored in identity.json by `hactl init`, `join`, `node rejoin` and `cluster force-quorum`. All fields
// that are not marked omitempty are required.
type Identity struct {
	Cluster   string       `json:"cluster"`
	ClusterID string       `json:"cluster_id"`
	Name      string       `json:"name"`
	NodeID    string       `json:"node_id"` // equals pki.Identity.NodeID and cluster.NodeState.ID
	Role      cluster.Role `json:"role"`

	// TokenID identifies the token with which `hactl init` or `join` created the node. It lets these commands recognize
	// a repetition, even after the token has expired or the CA has been rotated.
	TokenID string `json:"token_id,omitempty"`
	// Incarnation changes with every forced quorum. It is empty if quorum was never forced.
	Incarnation string `json:"incarnation,omitempty"`
	// SupersededBy is the member on which the cluster continued while this node considered itself the only voter.
	SupersededBy string `json:"superseded_by,omitempty"`
	// Diverged means that the cause was a revert to a snapshot and not a forced quorum, so the certificate is still valid.
	Diverged bool `json:"diverged,omitempty"`
}

// CheckNotSuperseded returns an error that wraps ErrSuperseded if the node must rejoin, and nil otherwise.
func (id Identity) CheckNotSuperseded() error {
	if id.SupersededBy == "" {
		return nil
	}
	if id.Diverged {
		return fmt.Errorf("%w, on %s. The two nodes have different cluster states, because a member was reverted to a "+
			"snapshot. Run `hactl node rejoin` on this node", ErrSuperseded, id.SupersededBy)
	}
	return fmt.Errorf("%w, on %s. To rejoin, run the `hactl node rejoin` command that `hactl cluster force-quorum` "+
		"printed. To get a new command, run `hactl token --rejoin %s` on %[2]s", ErrSuperseded, id.SupersededBy, id.Name)
}

// Bootstrap is the content of bootstrap.json, which makes this node create the cluster at its first start.
// The agent then removes the file.
type Bootstrap struct {
	Addresses []string `json:"addresses"` // host:port of the cluster port
	Gossip    []string `json:"gossip"`    // host:port
	// Tokens holds the join tokens with which the cluster starts, by ID.
	Tokens map[string]cluster.Token `json:"tokens,omitempty"`
}

// Peers is the content of peers.json. It lists the last known nodes, for a start with a stale or empty Raft
// state.
type Peers struct {
	Index uint64                       `json:"index"` // the Raft index at which the list was current
	Nodes map[string]cluster.NodeState `json:"nodes"` // by name
	// IPs maps each hostname:port, including this node's, to its last known IP:port.
	IPs map[string]string `json:"ips,omitempty"`
	// Held lists the addresses that the cluster has recorded for this node. It is updated only while this machine has all of them.
	Held []netip.Addr `json:"held,omitempty"`
}

// Load reads the identity. The error wraps fs.ErrNotExist when there is none.
func Load(dataDir string) (Identity, error) {
	if err := CheckFormat(dataDir); err != nil {
		return Identity{}, err
	}
	var stored identityFile
	path := filepath.Join(dataDir, identityFileName)
	if err := readJSON(path, &stored); err != nil {
		return Identity{}, err
	}
	id := stored.Node
	required := []struct{ name, value string }{
		{"cluster", id.Cluster},
		{"cluster_id", id.ClusterID},
		{"name", id.Name},
		{"node_id", id.NodeID},
		{"role", string(id.Role)},
	}
	for _, f := range required {
		if f.value == "" {
			return Identity{}, fmt.Errorf("reading %s: %s is missing. Restore the file from a backup, or remove this "+
				"node from the cluster and join again", path, f.name)
		}
	}
	return id, nil
}

// Save writes the identity atomically and durably.
func Save(dataDir string, id Identity) error {
	return writeJSON(dataDir, identityFileName, identityFile{Format: currentFormat, Node: id})
}

// Open loads the identity and checks that an agent with the given name and certificates may start. The error
// wraps:
//   - ErrWiped if there are certificates but no identity
//   - ErrNotMember if there are neither
//   - ErrDamaged if the file is not valid JSON
//   - ErrSuperseded if the node must rejoin
//   - ErrMismatch if the name or a certificate belongs to another identity
func Open(dataDir, name string, certFiles ...string) (Identity, error) {
	id, err := Load(dataDir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		for _, c := range certFiles {
			if _, serr := os.Stat(c); serr == nil {
				return Identity{}, fmt.Errorf("node %s has certificates, but no identity in its data directory %s: "+
					"%w. If the disk is not mounted, mount it and start had. "+
					"Otherwise run `hactl node rejoin ADDRESS` on this node, with the address of another member. "+
					"A node that has lost its Raft state must rejoin with a new identity",
					name, dataDir, ErrWiped)
			}
		}
		return Identity{}, fmt.Errorf("node %s has no identity in %s: %w. Run `hactl init` to create a cluster, or "+
			"`hactl join` to join one", name, dataDir, ErrNotMember)
	case errors.As(err, new(*json.SyntaxError)):
		return Identity{}, fmt.Errorf("%w: %w. Run `hactl node rejoin ADDRESS` on this node, with the "+
			"address of another member",
			err, ErrDamaged)
	case err != nil:
		return Identity{}, err
	case id.SupersededBy != "":
		return Identity{}, id.CheckNotSuperseded()
	case id.Name != name:
		return Identity{}, fmt.Errorf("had.toml names this node %s, but the data directory %s was created for node "+
			"%s: %w. Restore the previous name, or remove the node from the cluster and "+
			"join with the new name", name, dataDir, id.Name, ErrMismatch)
	}
	return id, id.checkMatchesCertificates(dataDir, certFiles)
}

// checkMatchesCertificates rejects a data directory from before the last `hactl node rejoin`, such as a
// restored backup or the directory under a missing mount. Its Raft votes and log belong to another identity.
func (id Identity) checkMatchesCertificates(dataDir string, certFiles []string) error {
	for _, path := range certFiles {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // Loading the credentials reports this error later.
		}
		cert, err := pki.ParseCert(text)
		if err != nil {
			continue
		}
		//safeguard:older-data
		if certID, err := pki.IdentityOf(cert); err == nil && certID.NodeID != id.NodeID {
			return fmt.Errorf("the data directory %s is older than the certificate of node %s: %w. "+
				"Mount the correct file system, or run `hactl node rejoin` on this node", dataDir, id.Name, ErrMismatch)
		}
	}
	return nil
}

// LoadBootstrap reads the bootstrap marker; ok is false when there is none.
func LoadBootstrap(dataDir string) (b Bootstrap, ok bool, err error) {
	err = readJSON(filepath.Join(dataDir, bootstrapFileName), &b)
	if errors.Is(err, fs.ErrNotExist) {
		return b, false, nil
	}
	return b, err == nil, err
}

// SaveBootstrap writes the bootstrap marker.
func SaveBootstrap(dataDir string, b Bootstrap) error {
	return writeJSON(dataDir, bootstrapFileName, b)
}

// ClearBootstrap removes the marker if it exists. A power failure may undo the removal, but an agent that has
// Raft state ignores the marker and removes it again.
func ClearBootstrap(dataDir string) error {
	if err := os.Remove(filepath.Join(dataDir, bootstrapFileName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("removing the bootstrap marker: %w", err)
	}
	return nil
}

// LoadPeers reads peers.json. It returns an empty list if the file does not exist.
func LoadPeers(dataDir string) (Peers, error) {
	var p Peers
	if err := readJSON(filepath.Join(dataDir, peersFileName), &p); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Peers{}, err
	}
	return p, nil
}

// SavePeers writes peers.json.
func SavePeers(dataDir string, p Peers) error { return writeJSON(dataDir, peersFileName, p) }

// Files returns the paths of the identity, bootstrap and peers files.
func Files(dataDir string) []string {
	return []string{filepath.Join(dataDir, identityFileName), filepath.Join(dataDir, bootstrapFileName), filepath.Join(dataDir, peersFileName)}
}

// PendingKeysFileName is the file in the data directory that holds the keys of a rotation until they are
// fully installed.
const PendingKeysFileName = "keys.json"

// SetAside moves this package's files and the named files from dataDir to archiveDir, skipping missing ones.
// It moves the identity first, so that no agent can start on the remaining files. After an interruption, call
// it again with the same archiveDir.
func SetAside(dataDir, archiveDir string, names ...string) error {
	if err := os.MkdirAll(archiveDir, 0o700); err != nil {
		return fmt.Errorf("creating a directory for the old files: %w", err)
	}
	for _, name := range append([]string{identityFileName, peersFileName, bootstrapFileName, PendingKeysFileName}, names...) {
		err := fsutil.Rename(filepath.Join(dataDir, name), filepath.Join(archiveDir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("moving the old %s aside: %w", name, err)
		}
	}
	return nil
}

func readJSON(path string, v any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("reading %s: %w", path, err)
	}
	if err := json.Unmarshal(b, v); err != nil {
		return fmt.Errorf("reading %s: %w", path, err)
	}
	return nil
}

func writeJSON(dataDir, name string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encoding %s: %w", name, err)
	}
	return writeFile(filepath.Join(dataDir, name), append(b, '\n'))
}

// SaveGossipKey writes the gossip encryption key as one line of base64.
func SaveGossipKey(path string, key []byte) error {
	return writeFile(path, append(base64.StdEncoding.AppendEncode(nil, key), '\n'))
}

// LoadGossipKey reads the gossip encryption key, which must be an AES key of 16, 24 or 32 bytes.
func LoadGossipKey(path string) ([]byte, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("reading the gossip key: %w", err)
	}
	key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(b)))
	isAESKey := len(key) == 16 || len(key) == 24 || len(key) == 32
	if err != nil || !isAESKey {
		return nil, fmt.Errorf("reading the gossip key %s: the key is not 16, 24 or 32 bytes in base64. "+
			"Copy the file from another node", path)
	}
	return key, nil
}

// writeFile replaces a file durably, creating its directory with mode 0700 if necessary.
func writeFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("creating the directory of %s: %w", path, err)
	}
	return fsutil.WritePrivateFile(path, data)
}
