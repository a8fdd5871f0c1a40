// Package members decides who belongs to the cluster. It keeps the cluster's secrets on this node and replaces them,
// admits new nodes, and refuses all others.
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

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/pki"
)

const (
	formerKey = ".former" // after the name of the authority's key: the previous one
	sealUse   = "log"
)

func caKeyFile(files config.TLSFiles) string { return filepath.Join(filepath.Dir(files.CA), "ca.key") }

// Ring holds the cluster's secrets on this node.
type Ring struct {
	Credentials *pki.Credentials

	cfg  config.Node
	role cluster.Role
	now  atomic.Pointer[authority]

	readOnly atomic.Pointer[string] // why new keys cannot be written here; nil: nothing is known against it
}

// OpenRing reads the files. It first finishes a replacement that a crash has interrupted.
func OpenRing(cfg config.Node, role cluster.Role) (*Ring, error) {
	r := &Ring{cfg: cfg, role: role}
	err := r.finish()
	if err != nil {
		return nil, err
	}
	if r.Credentials, err = pki.LoadCredentials(cfg.TLS.CA, cfg.TLS.Cert, cfg.TLS.Key); err != nil {
		return nil, err
	}
	a, err := loadAuthority(cfg.TLS, role)
	r.now.Store(a)
	return r, err
}

// Seals are the secrets by which members recognise what members have written to the log. They are derived from the
// authority's key, which witnesses do not have. The previous authority's secret seals older entries.
func (r *Ring) Seals() [][]byte { return r.now.Load().seals }

// Gossip is the key of gossip.
func (r *Ring) Gossip() []byte { return r.now.Load().gossip }

// Authority is the fingerprint of the authority that this node has.
func (r *Ring) Authority() string { return r.now.Load().fingerprint }

// certify makes the certificate of a node that is a member in the state. With it this node vouches for the membership.
func (r *Ring) certify(st cluster.State, j api.Join) ([]byte, error) {
	id, err := r.Credentials.Admit(pki.Identity{Cluster: st.Cluster, ClusterID: st.ID, Name: j.Name, NodeID: j.ID},
		string(j.Role), st.Index)
	if err != nil {
		return nil, err
	}
	return r.now.Load().ca.Issue(j.CSR, id)
}

// Serving makes a certificate by which browsers know this node, of the cluster's authority.
func (r *Ring) Serving(hosts []string, lasts time.Duration) (*tls.Certificate, error) {
	ca := r.now.Load().ca
	if ca == nil {
		return nil, errors.New("a witness does not have the cluster's authority")
	}
	return ca.Serving(hosts, lasts)
}

// writable tries whether the files can be replaced. Once new keys are in force here, they have to be.
func (r *Ring) writable() error {
	f, err := os.CreateTemp(filepath.Dir(r.cfg.TLS.CA), ".new-keys-")
	if err != nil {
		text := fmt.Sprintf("the new keys of the cluster cannot be written: %v: give the agent's unit "+
			"ReadWritePaths=%s, for example by running `had install` again", err, filepath.Dir(r.cfg.TLS.CA))
		r.readOnly.Store(&text)
		return errors.New(text)
	}
	r.readOnly.Store(nil)
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// Warnings are for the status of this node.
func (r *Ring) Warnings() []string {
	if text := r.readOnly.Load(); text != nil {
		return []string{*text}
	}
	return nil
}

// take puts a keyring in force. After a crash the next start completes it.
func (r *Ring) take(k keyring) error {
	//safeguard:keys-unwritable
	if err := r.writable(); err != nil {
		return err
	}
	if err := r.check(k); err != nil {
		return err
	}
	k.InForce = true
	if err := r.keep(k); err != nil {
		return err
	}
	if err := r.finish(); err != nil {
		return err
	}
	a, err := loadAuthority(r.cfg.TLS, r.role)
	if err != nil {
		return err
	}
	if err := r.Credentials.Replace(k.CA, k.Cert); err != nil {
		return err
	}
	r.now.Store(a)
	return nil
}

// check refuses a keyring with which this node could not start again. It may come from a witness, and that may have
// been stolen. Nobody can make a whole one without the authority's key.
func (r *Ring) check(k keyring) error {
	key, err := os.ReadFile(r.cfg.TLS.Key)
	if err != nil {
		return err
	}
	next, err := pki.NewCredentials(k.CA, k.Cert, key)
	if err == nil && !next.Identity.Is(r.Credentials.Identity) {
		err = fmt.Errorf("the certificate is for %s", next.Identity.Name)
	}
	if err == nil && r.role != cluster.RoleWitness {
		_, err = pki.ParseCA(k.CA, k.CAKey)
	}
	if err != nil {
		return fmt.Errorf("the new keys of the cluster do not belong together: %w", err)
	}
	return nil
}

// authority is a node's part of the cluster's secrets. Members can admit others; a witness cannot, because it never
// leads.
type authority struct {
	cert        []byte   // PEM
	ca          *pki.CA  // nil on a witness
	seals       [][]byte // of this authority, then of the previous one
	gossip      []byte
	fingerprint string
}

func loadAuthority(files config.TLSFiles, role cluster.Role) (*authority, error) {
	cert, err := os.ReadFile(files.CA)
	if err != nil {
		return nil, err
	}
	a := &authority{cert: cert}
	if a.gossip, err = identity.LoadGossipKey(files.GossipKey); err != nil {
		return nil, err
	}
	if role == cluster.RoleWitness {
		parsed, err := pki.ParseCert(cert)
		if err != nil {
			return nil, fmt.Errorf("reading %s: %w", files.CA, err)
		}
		a.fingerprint = pki.Fingerprint(parsed)
		return a, nil
	}
	path := caKeyFile(files)
	key, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if a.ca, err = pki.ParseCA(cert, key); err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	a.fingerprint = a.ca.Fingerprint()
	seal, err := pki.Secret(key, sealUse)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	a.seals = [][]byte{seal}
	if old, err := os.ReadFile(path + formerKey); err == nil {
		if seal, err := pki.Secret(old, sealUse); err == nil {
			a.seals = append(a.seals, seal)
		}
	}
	return a, nil
}

// keyring is what a node receives at a rotation.
type keyring struct {
	CA      []byte `json:"ca"`               // PEM
	CAKey   []byte `json:"ca_key,omitempty"` // PEM; members only
	Cert    []byte `json:"cert"`             // PEM, for the key that the node has
	Gossip  []byte `json:"gossip"`
	InForce bool   `json:"in_force,omitempty"` // in identity.NextKeys: the files of [tls] are being replaced
}

func (k keyring) fingerprint() string {
	ca, err := pki.ParseCert(k.CA)
	if err != nil {
		return ""
	}
	return pki.Fingerprint(ca)
}

// keep writes a keyring to disk, for finish.
func (r *Ring) keep(k keyring) error {
	text, err := json.Marshal(k)
	if err != nil {
		return err
	}
	return pki.WriteFile(filepath.Join(r.cfg.DataDir, identity.NextKeys), text)
}

func loadKeys(dir string) (k keyring, err error) {
	text, err := os.ReadFile(filepath.Join(dir, identity.NextKeys))
	if err == nil {
		err = json.Unmarshal(text, &k)
	}
	return k, err
}

// finish writes the files of a keyring that is in force; without one it does nothing.
func (r *Ring) finish() error {
	k, err := loadKeys(r.cfg.DataDir)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !k.InForce {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading the new keys of the cluster: %w", err)
	}
	if err := writeKeys(r.cfg.TLS, k); err != nil {
		return err
	}
	return os.Remove(filepath.Join(r.cfg.DataDir, identity.NextKeys))
}

func writeKeys(files config.TLSFiles, k keyring) error {
	if len(k.CAKey) > 0 {
		path := caKeyFile(files)
		if old, err := os.ReadFile(path); err == nil && !bytes.Equal(old, k.CAKey) { // else a run before the crash did this
			if err := pki.WriteFile(path+formerKey, old); err != nil {
				return err
			}
		}
		if err := pki.WriteFile(path, k.CAKey); err != nil {
			return err
		}
	}
	if err := errors.Join(pki.WriteFile(files.CA, k.CA), pki.WriteFile(files.Cert, k.Cert)); err != nil {
		return err
	}
	return identity.SaveGossipKey(files.GossipKey, k.Gossip)
}
