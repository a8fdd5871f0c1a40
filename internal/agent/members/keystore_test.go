package members

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident/incidenttest"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// newKeyringFactory returns the configuration of a node, and a function that creates valid keyrings for it.
func newKeyringFactory(t *testing.T) (config.Node, func() keyring) {
	t.Helper()
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	cfg := config.Node{DataDir: dir, TLS: config.TLSFiles{CA: file("ca.pem"), Cert: file("node.pem"),
		Key: file("node.key"), GossipKey: file("gossip.key")}}
	key, csr, err := pki.NewCSR("a")
	if err == nil {
		err = fsutil.WritePrivateFile(cfg.TLS.Key, key)
	}
	if err != nil {
		t.Fatal(err)
	}
	return cfg, func() keyring {
		ca, err := pki.NewCA("lab", "1")
		if err != nil {
			t.Fatal(err)
		}
		k := keyring{CA: ca.CertPEM(), Gossip: pki.NewGossipKey()}
		if k.CAKey, err = ca.KeyPEM(); err != nil {
			t.Fatal(err)
		}
		if k.Cert, err = ca.Issue(csr, pki.Identity{Cluster: "lab", ClusterID: "1", Name: "a"}); err != nil {
			t.Fatal(err)
		}
		return k
	}
}

// A crash during an installation leaves a mix of old and new files.
func TestInterruptedInstallIsCompleted(t *testing.T) {
	cfg, newKeyring := newKeyringFactory(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(writeKeys(cfg.TLS, newKeyring()))
	r, err := OpenKeyStore(cfg, cluster.RoleMember)
	must(err)
	next := newKeyring()
	must(r.stage(next))
	if r, err = OpenKeyStore(cfg, cluster.RoleMember); err != nil || r.CAFingerprint() == next.fingerprint() {
		t.Fatalf("uncommitted keys were installed (%v)", err)
	}
	next.Committed = true
	must(r.stage(next))
	for _, file := range []string{cfg.TLS.CA, cfg.TLS.Cert, cfg.TLS.GossipKey} {
		must(os.WriteFile(file, nil, 0o600))
	}
	r, err = OpenKeyStore(cfg, cluster.RoleMember)
	must(err)
	if r.CAFingerprint() != next.fingerprint() || string(r.GossipKey()) != string(next.Gossip) || len(r.SealKeys()) != 2 {
		t.Errorf("authority %s, want %s; %d seals", r.CAFingerprint(), next.fingerprint(), len(r.SealKeys()))
	}
	if _, err := os.Stat(filepath.Join(cfg.DataDir, identity.PendingKeysFileName)); !os.IsNotExist(err) {
		t.Errorf("%s is left: %v", identity.PendingKeysFileName, err)
	}
}

// A node requests new keys from all other nodes, and one of them may be a stolen witness.
func TestInstallRejectsInconsistentKeyring(t *testing.T) {
	cfg, newKeyring := newKeyringFactory(t)
	old, next := newKeyring(), newKeyring()
	if err := writeKeys(cfg.TLS, old); err != nil {
		t.Fatal(err)
	}
	r, err := OpenKeyStore(cfg, cluster.RoleMember)
	if err != nil {
		t.Fatal(err)
	}
	for name, wrong := range map[string]keyring{"no key": {CA: next.CA, Cert: next.Cert, Gossip: next.Gossip},
		"another certificate": {CA: next.CA, CAKey: next.CAKey, Cert: old.Cert, Gossip: next.Gossip}} {
		if err := r.install(wrong); err == nil {
			t.Errorf("%s: taken", name)
		}
		if _, err := OpenKeyStore(cfg, cluster.RoleMember); err != nil {
			t.Errorf("%s: the node cannot start again: %v", name, err)
		}
	}
	if err := r.install(next); err != nil || r.CAFingerprint() != next.fingerprint() {
		t.Errorf("the right ones: %v", err)
	}
}

// The agent's unit may make /etc read-only. The node must then continue with its old keys and warn.
func TestInstallRequiresWritableDirectory(t *testing.T) {
	gone := filepath.Join(t.TempDir(), "gone", "ca.crt")
	r := &KeyStore{cfg: config.Node{DataDir: t.TempDir(), TLS: config.TLSFiles{CA: gone}}}
	err := r.install(keyring{})
	if got := incidenttest.Text(t, r.Conditions()); err == nil || !strings.HasPrefix(got, "keys-not-writable: ") {
		t.Errorf("%v, conditions %q", err, got)
	}
	if _, err := loadStagedKeys(r.cfg.DataDir); err == nil {
		t.Error("the next start would try to write them, and fail")
	}
}
