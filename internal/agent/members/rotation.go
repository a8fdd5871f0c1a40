package members

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

// keysRequest requests the keys that belong to a CA.
type keysRequest struct {
	Fingerprint string `json:"fingerprint"`   // identifies the CA
	CSR         []byte `json:"csr,omitempty"` // DER; if empty, only checks that the node has the keys
}

const (
	fetchRetryInterval  = 2 * time.Second
	distributionTimeout = 5 * time.Second // must be shorter than the 10 s that hactl waits
	// A node that is lost within distributionWindow after a rotation may not have the new keys.
	distributionWindow = 10 * time.Second
)

// Rotation replaces the cluster CA and the gossip key.
//
// Nodes can switch in any order without an outage, because they recognize each other by their node keys,
// which do not change. The replicated state holds only the fingerprint of the current CA. A node with a
// different CA fetches the new keys from the other nodes.
type Rotation struct {
	Node      string // name of this node
	Keys      *KeyStore
	Links     *transport.Client
	Raft      Raft
	Committer Committer
	Gossip    Rekeyer
	Log       *slog.Logger

	stagingMu sync.Mutex // guards the staging file, which holds only one keyring
}

// Committer commits a command to the Raft log. The controller implements it.
type Committer interface {
	Commit(context.Context, cluster.Proposal) error
}

// Rekeyer switches gossip to another key. *Directory implements it.
type Rekeyer interface {
	Rekey(key []byte) error
}

// Raft provides the replicated state. *raft.Raft implements it.
type Raft interface {
	State() cluster.State
	MembershipState() cluster.State // includes entries on disk that State has not reached after a start
	Changed() <-chan struct{}       // closed when State changes
}

// Rotate creates a new CA and gossip key, and waits until the reachable nodes have installed them. It must be
// called on the leader.
func (r *Rotation) Rotate(ctx context.Context, w api.RotateKeysRequest) (api.Reply, error) {
	st := r.Raft.State()
	//safeguard:rotated-twice
	if err := checkLastRotationComplete(st); err != nil {
		return api.Reply{}, err
	}
	if w.DryRun {
		return api.Reply{Message: "would rotate the cluster CA and the gossip encryption key"}, nil
	}
	if err := r.Keys.checkWritable(); err != nil {
		return api.Reply{}, err
	}
	next, err := r.generateKeyring(st)
	if err != nil {
		return api.Reply{}, err
	}
	if err := r.stageAndCommit(ctx, next); err != nil {
		return api.Reply{}, err
	}
	reply := api.Reply{Message: "rotated the cluster CA and the gossip encryption key on all nodes"}
	if late := r.awaitKeys(ctx, next.fingerprint()); len(late) > 0 {
		reply.Message = "rotated the cluster CA and the gossip encryption key"
		reply.Warnings = []string{fmt.Sprintf("the new keys are not yet installed on %s. A node that is down installs "+
			"them when it starts",
			strings.Join(late, ", "))}
	}
	return reply, nil
}

// generateKeyring creates a new CA and gossip key, and a certificate for this node's existing key.
func (r *Rotation) generateKeyring(st cluster.State) (keyring, error) {
	ca, err := pki.NewCA(st.Cluster, st.ID)
	if err != nil {
		return keyring{}, err
	}
	csr, err := r.Keys.Credentials.NewCSR()
	if err != nil {
		return keyring{}, err
	}
	next := keyring{CA: ca.CertPEM(), Gossip: pki.NewGossipKey()}
	if next.CAKey, err = ca.KeyPEM(); err != nil {
		return keyring{}, err
	}
	if next.Cert, err = ca.Issue(csr, r.Keys.Credentials.Identity); err != nil {
		return keyring{}, err
	}
	return next, nil
}

// stageAndCommit saves a new keyring, which no other node has yet, and commits its fingerprint.
func (r *Rotation) stageAndCommit(ctx context.Context, next keyring) error {
	//safeguard:keys-decided-meanwhile 2 lines
	r.stagingMu.Lock()
	defer r.stagingMu.Unlock()
	// do not overwrite the keys of a rotation just committed
	if _, err := r.installStaged(r.Raft.State().CAFingerprint); err != nil {
		return err
	}
	if err := r.Keys.stage(next); err != nil { // the keys must be on disk before they are committed
		return err
	}
	return r.Committer.Commit(ctx, cluster.Proposal{
		Command: cluster.RotateKeys{CAFingerprint: next.fingerprint()},
		Reason: cluster.Reason{Rule: cluster.RuleNode,
			Message: catalog.New(catalog.KeysRotated)},
	})
}

// installStaged installs the staged keyring if it has the given fingerprint, and reports whether it has.
func (r *Rotation) installStaged(fingerprint string) (staged bool, err error) {
	k, err := loadStagedKeys(r.Keys.cfg.DataDir)
	if err != nil || k.fingerprint() != fingerprint {
		return false, nil
	}
	return true, r.install(k)
}

// checkLastRotationComplete refuses another rotation while a member that is down lacks the keys of the last
// one. On its return that member could not verify log entries that only a witness has (raft/DESIGN.md,
// Witnesses).
func checkLastRotationComplete(st cluster.State) error {
	for _, name := range slices.Sorted(maps.Keys(st.Nodes)) {
		n := st.Nodes[name]
		mayHaveMissedRotation := !st.KeysRotatedAt.IsZero() && n.LostAt.Before(st.KeysRotatedAt.Add(distributionWindow))
		if n.Lost && n.Role == cluster.RoleMember && mayHaveMissedRotation {
			return api.Errorf(api.CodeRefused, "start the node first. If it is permanently lost, run `hactl node remove "+name+" --force`",
				"cannot rotate the keys: node %s is down and has not received the keys of the previous rotation", name)
		}
	}
	return nil
}

// awaitKeys waits up to distributionTimeout until every node that is not lost has the keys. It returns the
// nodes that lack them, including lost ones.
func (r *Rotation) awaitKeys(ctx context.Context, fingerprint string) []string {
	ctx, cancel := context.WithTimeout(ctx, distributionTimeout)
	defer cancel()
	late := slices.Sorted(maps.Keys(r.Raft.State().Nodes))
	for {
		late = slices.DeleteFunc(late, func(name string) bool {
			if name == r.Node {
				return r.Keys.CAFingerprint() == fingerprint
			}
			_, err := transport.Call(ctx, r.Links, name, keysRPC, keysRequest{Fingerprint: fingerprint}, time.Second)
			return err == nil
		})
		nodes := r.Raft.State().Nodes
		anyReachable := slices.ContainsFunc(late, func(name string) bool { return !nodes[name].Lost })
		if !anyReachable {
			return late
		}
		if !clock.Sleep(ctx, 100*time.Millisecond) {
			return late
		}
	}
}

var keysRPC = transport.Method[keysRequest, keyring]{Name: "keys", AllowsWitness: true}

// RegisterHandlers makes s answer other nodes' requests for keys.
func (r *Rotation) RegisterHandlers(s *transport.Server) {
	transport.Handle(s, keysRPC, func(_ context.Context, from string, ask keysRequest) (keyring, error) {
		return r.handleKeysRequest(from, ask)
	})
}

// handleKeysRequest returns the keyring for the requesting node. A witness does not get the CA key.
func (r *Rotation) handleKeysRequest(to string, req keysRequest) (k keyring, err error) {
	keys := r.Keys.current.Load()
	st := r.Raft.State()
	node := st.Nodes[to]
	id, err := pki.CSRKeyID(req.CSR, to)
	switch {
	case keys.fingerprint != req.Fingerprint:
		return k, errors.New("this node does not have the requested keys yet")
	case len(req.CSR) == 0:
		return k, nil
	case keys.ca == nil:
		return k, errors.New("a witness does not have the key of the cluster CA")
	case err != nil:
		return k, err
	case id != node.ID:
		return k, fmt.Errorf("the certificate request does not match the key of node %s", to)
	}
	cert, err := r.Keys.issueNodeCert(st, api.JoinRequest{Name: to, ID: node.ID, Role: node.Role, CSR: req.CSR})
	if err != nil {
		return k, err
	}
	k = keyring{CA: keys.caCert, Cert: cert, Gossip: keys.gossip}
	if node.Role != cluster.RoleWitness {
		k.CAKey, err = keys.ca.KeyPEM()
	}
	return k, err
}

// Run installs new keys whenever the state names a different CA, until ctx is canceled.
func (r *Rotation) Run(ctx context.Context) {
	for ctx.Err() == nil {
		changed := r.Raft.Changed()
		var again <-chan time.Time
		// After a start, the state comes from the snapshot, and later log entries may have replaced its keys.
		want := r.Raft.State().CAFingerprint
		needsKeys := want != "" && want != r.Keys.CAFingerprint()
		if needsKeys && want == r.Raft.MembershipState().CAFingerprint {
			if err := r.fetch(ctx, want); err != nil {
				if ctx.Err() == nil {
					r.Log.Warn("failed to install the new cluster keys; retrying", "err", err)
				}
				again = time.After(fetchRetryInterval)
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}

// fetch installs the keys with the given fingerprint: from the staging file if this node created them, and
// otherwise from another node.
func (r *Rotation) fetch(ctx context.Context, fingerprint string) error {
	r.stagingMu.Lock()
	staged, err := r.installStaged(fingerprint)
	r.stagingMu.Unlock()
	if staged {
		return err
	}
	csr, err := r.Keys.Credentials.NewCSR()
	if err != nil {
		return err
	}
	err = errors.New("no other node is known")
	for _, name := range slices.Sorted(maps.Keys(r.Raft.State().Nodes)) {
		if name == r.Node {
			continue
		}
		var k keyring
		k, err = transport.Call(ctx, r.Links, name, keysRPC, keysRequest{Fingerprint: fingerprint, CSR: csr}, 2*time.Second)
		switch {
		case err != nil:
		case k.fingerprint() != fingerprint:
			err = fmt.Errorf("node %s sent keys with an unexpected fingerprint", name)
		default:
			if err = r.installFetched(k); err == nil {
				return nil
			}
		}
	}
	return err
}

// installFetched installs keys from another node, unless a later rotation has been committed meanwhile.
func (r *Rotation) installFetched(k keyring) error {
	r.stagingMu.Lock()
	defer r.stagingMu.Unlock()
	if k.fingerprint() != r.Raft.State().CAFingerprint {
		return errors.New("the keys were rotated again in the meantime")
	}
	return r.install(k)
}

// install installs a keyring and switches gossip to its key. The caller holds stagingMu.
func (r *Rotation) install(k keyring) error {
	if err := r.Keys.install(k); err != nil {
		return err
	}
	r.Log.Info("installed the new cluster CA and gossip encryption key", "fingerprint", r.Keys.CAFingerprint())
	return r.Gossip.Rekey(r.Keys.GossipKey())
}
