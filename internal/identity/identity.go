// Package identity owns the few files of the data directory that say which node of which cluster this installation
// is. The replicated state knows a node by its name and by the id of its key; a disk that was wiped has lost the id,
// and with it the votes the node gave. Such a node must not return under its old name as if nothing had happened: it
// could vote twice.
package identity

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"hacluster/internal/cluster"
	"hacluster/internal/pki"
)

// Sentinels; the text around them says what to do.
var (
	ErrWiped      = errors.New("the data directory is empty")
	ErrDamaged    = errors.New("the file is damaged")
	ErrNotMember  = errors.New("this machine belongs to no cluster")
	ErrMismatch   = errors.New("the data directory belongs to another node")
	ErrSuperseded = errors.New("the cluster continued without this node")

	ErrIncarnation = errors.New("the Raft state and the identity of this node are of different incarnations of the " +
		"cluster: if `hactl quorum force` was interrupted here run it again, else run `hactl node rejoin`")
)

// Names of the files below the data directory.
const (
	identityFileName  = "identity.json"
	bootstrapFileName = "bootstrap.json"
	peersFileName     = "peers.json"
)

// Identity is identity.json, written by `hactl init`, `join`, `node rejoin` and `quorum force`. All fields but
// Incarnation and SupersededBy are required.
type Identity struct {
	Cluster   string       `json:"cluster"`
	ClusterID string       `json:"cluster_id"`
	Name      string       `json:"name"`
	NodeID    string       `json:"node_id"` // derived from its key: pki.Identity.NodeID, placement.NodeState.ID
	Role      cluster.Role `json:"role"`

	// Incarnation of the cluster, anew at each forced quorum; empty: none was forced.
	Incarnation string `json:"incarnation,omitempty"`
	// SupersededBy is the member on which the cluster continued while this node considered itself the only voter.
	SupersededBy string `json:"superseded_by,omitempty"`
}

// CheckNotSuperseded returns an error that wraps ErrSuperseded if the node must rejoin, and nil otherwise.
func (id Identity) CheckNotSuperseded() error {
	if id.SupersededBy == "" {
		return nil
	}
	return fmt.Errorf("%w, on %s. To rejoin, run the `hactl node rejoin` command that `hactl quorum force` printed. "+
		"To get a new one, run `hactl token --rejoin %s` on %[2]s", ErrSuperseded, id.SupersededBy, id.Name)
}

// Bootstrap is bootstrap.json: this node founds the cluster at its first start. The agent removes it once it has.
type Bootstrap struct {
	Addresses []string `json:"addresses"` // host:port of the cluster port
	Gossip    []string `json:"gossip"`    // host:port
}

// Peers is peers.json: the other nodes as this one knew them last, for a start with a state that is older or empty.
type Peers struct {
	Index uint64                       `json:"index"` // of the log, when it was so
	Nodes map[string]cluster.NodeState `json:"nodes"` // by name
	// the last known IP of each address with a host name, also of this node; both with the port
	IPs map[string]string `json:"ips,omitempty"`
}

// Load reads the identity. The error wraps fs.ErrNotExist when there is none.
func Load(dataDir string) (Identity, error) {
	var stored identityFile
	path := filepath.Join(dataDir, identityFileName)
	if err := readJSON(path, &stored); err != nil {
		return Identity{}, err
	}
	if err := stored.checkFormat(dataDir); err != nil {
		return Identity{}, err
	}
	id := stored.Node
	for _, f := range []struct{ name, value string }{{"cluster", id.Cluster}, {"cluster_id", id.ClusterID},
		{"name", id.Name}, {"node_id", id.NodeID}, {"role", string(id.Role)}} {
		if f.value == "" {
			return Identity{}, fmt.Errorf("reading %s: %s is missing: restore the file from a backup, or remove this node "+
				"from the cluster and join again", path, f.name)
		}
	}
	return id, nil
}

// Save writes the identity, durable when it returns.
func Save(dataDir string, id Identity) error {
	return writeJSON(dataDir, identityFileName, identityFile{Format: currentFormat, Node: id})
}

// Open is Load for an agent that starts as name with the given certificate files. Its errors say what to do: they
// wrap ErrWiped when certificates exist without an identity, ErrNotMember when nothing exists, ErrMismatch when name
// is not the identity's, ErrDamaged when its file is no JSON.
func Open(dataDir, name string, certFiles ...string) (Identity, error) {
	id, err := Load(dataDir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		for _, c := range certFiles {
			if _, serr := os.Stat(c); serr == nil {
				return Identity{}, fmt.Errorf("node %s has certificates but no identity in its data directory %s: "+
					"%w: if its disk is not mounted, mount it and start had; else run `hactl node rejoin ADDRESS` here, with the "+
					"address of another member: a node that forgot its votes may not return under the same identity",
					name, dataDir, ErrWiped)
			}
		}
		return Identity{}, fmt.Errorf("node %s has no identity in %s: %w: run `hactl init` for the first node of a new "+
			"cluster, or `hactl join`", name, dataDir, ErrNotMember)
	case errors.As(err, new(*json.SyntaxError)):
		return Identity{}, fmt.Errorf("%w: %w: run `hactl node rejoin ADDRESS` here, with the address of another member",
			err, ErrDamaged)
	case err != nil:
		return Identity{}, err
	case id.SupersededBy != "":
		return Identity{}, id.CheckNotSuperseded()
	case id.Name != name:
		return Identity{}, fmt.Errorf("had.toml names this node %s, the data directory %s is of node %s: %w: set name "+
			"back, or remove the node from the cluster and join under the new name", name, dataDir, id.Name, ErrMismatch)
	}
	return id, id.checkMatchesCertificates(dataDir, certFiles)
}

// checkMatchesCertificates refuses a data directory from before this node's last `node rejoin`: a backup, or what lies below a file
// system that is not mounted. Its votes and its log are of another identity.
func (id Identity) checkMatchesCertificates(dataDir string, certFiles []string) error {
	for _, path := range certFiles {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // whoever needs it says so
		}
		cert, err := pki.ParseCert(text)
		if err != nil {
			continue
		}
		//safeguard:older-data
		if certID, err := pki.IdentityOf(cert); err == nil && certID.NodeID != id.NodeID {
			return fmt.Errorf("the data directory %s is older than the certificate of node %s: %w: mount the right file "+
				"system there, or run `hactl node rejoin` here", dataDir, id.Name, ErrMismatch)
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

// ClearBootstrap removes the marker; none is fine. A power cut may bring it back: an agent that has state ignores it
// and removes it again.
func ClearBootstrap(dataDir string) error {
	if err := os.Remove(filepath.Join(dataDir, bootstrapFileName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("removing the bootstrap marker: %w", err)
	}
	return nil
}

// LoadPeers reads peers.json; without the file the list is empty.
func LoadPeers(dataDir string) (Peers, error) {
	var p Peers
	if err := readJSON(filepath.Join(dataDir, peersFileName), &p); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Peers{}, err
	}
	return p, nil
}

// SavePeers writes peers.json.
func SavePeers(dataDir string, p Peers) error { return writeJSON(dataDir, peersFileName, p) }

// Files returns the paths of the files this package writes, for checks that none is there yet.
func Files(dataDir string) []string {
	return []string{filepath.Join(dataDir, identityFileName), filepath.Join(dataDir, bootstrapFileName), filepath.Join(dataDir, peersFileName)}
}

// PendingKeysFileName is the file in the data directory with keys for this identity that are not in force yet, or not in all files
// yet.
const PendingKeysFileName = "keys.json"

// SetAside moves files of the data directory (names that are there are taken, others skipped) into the new directory
// to, the identity first: while it is missing no agent starts on what is left. Nothing is ever deleted. A second call
// after an interrupted one with the same to goes on.
func SetAside(dataDir, archiveDir string, names ...string) error {
	if err := os.MkdirAll(archiveDir, 0o700); err != nil {
		return fmt.Errorf("making a place for the old files: %w", err)
	}
	for _, name := range append([]string{identityFileName, peersFileName, bootstrapFileName, PendingKeysFileName}, names...) {
		err := os.Rename(filepath.Join(dataDir, name), filepath.Join(archiveDir, name))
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

// SaveGossipKey writes the key of package membership as one line of base64, to the file had.toml names.
func SaveGossipKey(path string, key []byte) error {
	return writeFile(path, append(base64.StdEncoding.AppendEncode(nil, key), '\n'))
}

// LoadGossipKey reads what SaveGossipKey wrote: 16, 24 or 32 bytes (AES-128, -192, -256).
func LoadGossipKey(path string) ([]byte, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("reading the gossip key: %w", err)
	}
	key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(b)))
	if err != nil || len(key) != 16 && len(key) != 24 && len(key) != 32 {
		return nil, fmt.Errorf("reading the gossip key %s: it is not 16, 24 or 32 bytes in base64: "+
			"copy the file from another node", path)
	}
	return key, nil
}

// writeFile makes the directory, for the owner only, and replaces the file durably.
func writeFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("making the directory of %s: %w", path, err)
	}
	return pki.WriteFile(path, data)
}
