// Package members manages who belongs to the cluster and how this node reaches them.
//
//   - Registrar admits nodes and users, and Authorizer checks each connection.
//   - KeyStore holds the cluster CA and the gossip key, and Rotation replaces them.
//   - Directory knows the addresses of the nodes, and Network holds the connections to them.
//   - LinkMonitor and RedundancyMonitor detect the failure of one of several networks.
package members

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

const (
	previousKeySuffix = ".former" // appended to the file name of the previous CA key
	sealPurpose       = "log"
)

func caKeyFile(files config.TLSFiles) string { return filepath.Join(filepath.Dir(files.CA), "ca.key") }

// KeyStore holds this node's credentials and its copy of the cluster CA and the gossip key.
type KeyStore struct {
	Credentials *pki.Credentials

	cfg     config.Node
	role    cluster.Role
	current atomic.Pointer[clusterKeys]

	writeProblem atomic.Pointer[incident.Condition] // why new keys could not be written; nil if there was no failure
}

// OpenKeyStore loads the keys. It first completes an installation of new keys that a crash has interrupted.
func OpenKeyStore(cfg config.Node, role cluster.Role) (*KeyStore, error) {
	s := &KeyStore{cfg: cfg, role: role}
	err := s.finishInstall()
	if err != nil {
		return nil, err
	}
	if s.Credentials, err = pki.LoadCredentials(cfg.TLS.CA, cfg.TLS.Cert, cfg.TLS.Key); err != nil {
		return nil, err
	}
	keys, err := loadClusterKeys(cfg.TLS, role)
	s.current.Store(keys)
	return s, err
}

// SealKeys returns the secrets with which members authenticate log entries: the current one, then the previous
// one for older entries. They are derived from the CA key, which witnesses do not have.
func (s *KeyStore) SealKeys() [][]byte { return s.current.Load().seals }

// GossipKey returns the key that encrypts gossip.
func (s *KeyStore) GossipKey() []byte { return s.current.Load().gossip }

// CAFingerprint returns the fingerprint of the CA that is installed on this node.
func (s *KeyStore) CAFingerprint() string { return s.current.Load().fingerprint }

// issueNodeCert issues the certificate of a node that st contains. The certificate includes an admission
// signed by this node, for peers whose state is older.
func (s *KeyStore) issueNodeCert(st cluster.State, j api.JoinRequest) ([]byte, error) {
	id, err := s.Credentials.Admit(pki.Identity{Cluster: st.Cluster, ClusterID: st.ID, Name: j.Name, NodeID: j.ID},
		string(j.Role), st.Index)
	if err != nil {
		return nil, err
	}
	return s.current.Load().ca.Issue(j.CSR, id)
}

// IssueServerCert issues a certificate for the web console from the cluster CA. It fails on a witness.
func (s *KeyStore) IssueServerCert(hosts []string, lifetime time.Duration) (*tls.Certificate, error) {
	ca := s.current.Load().ca
	if ca == nil {
		return nil, errors.New("a witness cannot issue certificates: it does not have the key of the cluster CA")
	}
	return ca.IssueServerCert(hosts, lifetime)
}

// checkWritable tests whether the key files can be replaced, and updates writeProblem. Once a keyring is
// staged as committed, the agent cannot start without replacing them.
func (s *KeyStore) checkWritable() error {
	f, err := os.CreateTemp(filepath.Dir(s.cfg.TLS.CA), ".new-keys-")
	if err != nil {
		dir := filepath.Dir(s.cfg.TLS.CA)
		if pathErr, ok := errors.AsType[*os.PathError](err); ok {
			err = pathErr.Err // The random file name would change the condition with each attempt.
		}
		problem := incident.New(catalog.KeysNotWritable, incident.Subject{}, "directory", dir, "error", err)
		s.writeProblem.Store(&problem)
		return fmt.Errorf("cannot write the new cluster keys to %s: %w. Run `had install` again, or %s", dir, err,
			text.Local.Choose("add ReadWritePaths="+dir+" to the systemd unit of had", "give SYSTEM full control of the directory"))
	}
	s.writeProblem.Store(nil)
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// Conditions returns a condition if new keys could not be written.
func (s *KeyStore) Conditions() []incident.Condition {
	if problem := s.writeProblem.Load(); problem != nil {
		return []incident.Condition{*problem}
	}
	return nil
}

// install replaces the keys on disk and in memory. After a crash, the next start completes the installation.
func (s *KeyStore) install(k keyring) error {
	//safeguard:keys-unwritable
	if err := s.checkWritable(); err != nil {
		return err
	}
	if err := s.validate(k); err != nil {
		return err
	}
	k.Committed = true
	if err := s.stage(k); err != nil {
		return err
	}
	if err := s.finishInstall(); err != nil {
		return err
	}
	keys, err := loadClusterKeys(s.cfg.TLS, s.role)
	if err != nil {
		return err
	}
	if err := s.Credentials.Replace(k.CA, k.Cert); err != nil {
		return err
	}
	s.current.Store(keys)
	return nil
}

// validate refuses a keyring with which this node could not start again. The keyring may come from a stolen
// witness, which cannot forge a consistent one because it lacks the CA key.
func (s *KeyStore) validate(k keyring) error {
	key, err := os.ReadFile(s.cfg.TLS.Key)
	if err != nil {
		return err
	}
	next, err := pki.NewCredentials(k.CA, k.Cert, key)
	if err == nil && !next.Identity.Is(s.Credentials.Identity) {
		err = fmt.Errorf("the certificate was issued for %s", next.Identity.Name)
	}
	if err == nil && s.role != cluster.RoleWitness {
		_, err = pki.ParseCA(k.CA, k.CAKey)
	}
	if err != nil {
		return fmt.Errorf("the new cluster keys are inconsistent: %w", err)
	}
	return nil
}

// clusterKeys is a node's copy of the shared secrets. A witness never admits nodes, so it has no CA key.
type clusterKeys struct {
	caCert      []byte   // PEM
	ca          *pki.CA  // nil on a witness
	seals       [][]byte // derived from the current CA key, then from the previous one
	gossip      []byte
	fingerprint string
}

func loadClusterKeys(files config.TLSFiles, role cluster.Role) (*clusterKeys, error) {
	cert, err := os.ReadFile(files.CA)
	if err != nil {
		return nil, err
	}
	keys := &clusterKeys{caCert: cert}
	if keys.gossip, err = identity.LoadGossipKey(files.GossipKey); err != nil {
		return nil, err
	}
	if role == cluster.RoleWitness {
		parsed, err := pki.ParseCert(cert)
		if err != nil {
			return nil, fmt.Errorf("reading %s: %w", files.CA, err)
		}
		keys.fingerprint = pki.Fingerprint(parsed)
		return keys, nil
	}
	path := caKeyFile(files)
	key, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if keys.ca, err = pki.ParseCA(cert, key); err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	keys.fingerprint = keys.ca.Fingerprint()
	seal, err := pki.DeriveSecret(key, sealPurpose)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	keys.seals = [][]byte{seal}
	if old, err := os.ReadFile(path + previousKeySuffix); err == nil {
		if seal, err := pki.DeriveSecret(old, sealPurpose); err == nil {
			keys.seals = append(keys.seals, seal)
		}
	}
	return keys, nil
}

// keyring is the set of keys that a node receives in a rotation.
type keyring struct {
	CA        []byte `json:"ca"`               // PEM
	CAKey     []byte `json:"ca_key,omitempty"` // PEM; members only
	Cert      []byte `json:"cert"`             // PEM; certifies the node's existing key
	Gossip    []byte `json:"gossip"`
	Committed bool   `json:"in_force,omitempty"` // set in the staging file once the installation has begun
}

// fingerprint returns the fingerprint of the CA, or "" if its certificate is invalid.
func (k keyring) fingerprint() string {
	ca, err := pki.ParseCert(k.CA)
	if err != nil {
		return ""
	}
	return pki.Fingerprint(ca)
}

// stage writes a keyring to the staging file, replacing any other.
func (s *KeyStore) stage(k keyring) error {
	text, err := json.Marshal(k)
	if err != nil {
		return err
	}
	return fsutil.WritePrivateFile(filepath.Join(s.cfg.DataDir, identity.PendingKeysFileName), text)
}

func loadStagedKeys(dir string) (k keyring, err error) {
	text, err := os.ReadFile(filepath.Join(dir, identity.PendingKeysFileName))
	if err == nil {
		err = json.Unmarshal(text, &k)
	}
	return k, err
}

// finishInstall copies a committed keyring from the staging file to the key files. It does nothing if there
// is no such keyring.
func (s *KeyStore) finishInstall() error {
	k, err := loadStagedKeys(s.cfg.DataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading the new cluster keys: %w", err)
	}
	if !k.Committed {
		return nil
	}
	if err := writeKeys(s.cfg.TLS, k); err != nil {
		return err
	}
	return os.Remove(filepath.Join(s.cfg.DataDir, identity.PendingKeysFileName))
}

// writeKeys replaces the key files, and keeps the previous CA key for verifying older log entries. It can be
// repeated after a crash.
func writeKeys(files config.TLSFiles, k keyring) error {
	if len(k.CAKey) > 0 {
		path := caKeyFile(files)
		if old, err := os.ReadFile(path); err == nil && !bytes.Equal(old, k.CAKey) { // equal after an interrupted attempt
			if err := fsutil.WritePrivateFile(path+previousKeySuffix, old); err != nil {
				return err
			}
		}
		if err := fsutil.WritePrivateFile(path, k.CAKey); err != nil {
			return err
		}
	}
	if err := errors.Join(fsutil.WritePrivateFile(files.CA, k.CA), fsutil.WritePrivateFile(files.Cert, k.Cert)); err != nil {
		return err
	}
	return identity.SaveGossipKey(files.GossipKey, k.Gossip)
}
