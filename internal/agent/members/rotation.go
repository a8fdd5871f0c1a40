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

	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/pki"
	"hacluster/internal/transport"
)

// The authority and the gossip key are replaced without an outage, and in any order, because nodes know each other by
// their own keys, which stay. The state has only the fingerprint of the authority in force. A node with another
// authority asks the others for its new keys.

// keysRequest asks a member for the keys of an authority.
type keysRequest struct {
	Fingerprint string `json:"authority"`     // fingerprint
	CSR         []byte `json:"csr,omitempty"` // DER; none: only asks whether the node has the keys
}

const (
	fetchRetryInterval  = 2 * time.Second
	distributionTimeout = 5 * time.Second // for the nodes that are up; hactl waits for 10 s
	// a node that is lost sooner after a rotation may not have the keys
	distributionWindow = 10 * time.Second
)

// Rotation replaces the authority and the gossip key.
type Rotation struct {
	Node   string // this one
	Keys   *KeyStore
	Links  *transport.Links
	Raft   Raft
	Commit func(context.Context, cluster.Command) error
	Rekey  func(gossip []byte) error // switches gossip to another key
	Log    *slog.Logger

	stagingMu sync.Mutex // to use identity.NextKeys, which has room for one keyring
}

// Raft is the replicated state.
type Raft interface {
	State() cluster.State
	Known() cluster.State     // after a start: by the whole log on disk, which State may not have reached yet
	Changed() <-chan struct{} // closed when State changes
}

// Rotate makes a new authority and a new gossip key, and waits until the nodes that are up use them.
func (r *Rotation) Rotate(ctx context.Context, w api.RotateKeysRequest) (api.Reply, error) {
	st := r.Raft.State()
	//safeguard:rotated-twice
	if err := checkLastRotationComplete(st); err != nil {
		return api.Reply{}, err
	}
	if w.DryRun {
		return api.Reply{Message: "the authority and the gossip key would be replaced"}, nil
	}
	if err := r.Keys.checkWritable(); err != nil {
		return api.Reply{}, err
	}
	ca, err := pki.NewCA(st.Cluster, st.ID)
	if err != nil {
		return api.Reply{}, err
	}
	csr, err := r.Keys.Credentials.Request()
	if err != nil {
		return api.Reply{}, err
	}
	next := keyring{CA: ca.CertPEM(), Gossip: pki.NewGossipKey()}
	if next.CAKey, err = ca.KeyPEM(); err != nil {
		return api.Reply{}, err
	}
	if next.Cert, err = ca.Issue(csr, r.Keys.Credentials.Identity); err != nil {
		return api.Reply{}, err
	}
	if err := r.stageAndCommit(ctx, next); err != nil {
		return api.Reply{}, err
	}
	reply := api.Reply{Message: "the authority and the gossip key are new on every node"}
	if late := r.awaitKeys(ctx, ca.Fingerprint()); len(late) > 0 {
		reply.Message = "the authority and the gossip key are new"
		reply.Warnings = []string{fmt.Sprintf("not yet on %s: a node that is down takes them up when it is back",
			strings.Join(late, ", "))}
	}
	return reply, nil
}

// stageAndCommit puts a keyring in force that is on no other disk yet.
func (r *Rotation) stageAndCommit(ctx context.Context, next keyring) error {
	//safeguard:keys-decided-meanwhile 2 lines
	r.stagingMu.Lock()
	defer r.stagingMu.Unlock()
	if _, err := r.installStaged(r.Raft.State().Keys); err != nil { // of a decision just before
		return err
	}
	if err := r.Keys.stage(next); err != nil { // before another node asks for them
		return err
	}
	return r.Commit(ctx, cluster.Command{Kind: cluster.CmdKeys, ID: next.fingerprint(),
		Reason: cluster.Reason{Rule: cluster.RuleNode,
			Text: "an administrator replaced the authority and the gossip key; join tokens from before are void"}})
}

// installStaged puts the keys of an authority in force here if they were made here.
func (r *Rotation) installStaged(fingerprint string) (staged bool, err error) {
	k, err := loadStagedKeys(r.Keys.cfg.DataDir)
	if err != nil || k.fingerprint() != fingerprint {
		return false, nil
	}
	return true, r.install(k)
}

// checkLastRotationComplete refuses a second rotation while a member that is down lacks the keys of the first: it could not take up
// decisions that only a witness has when it returns (raft/DESIGN.md, Witnesses).
func checkLastRotationComplete(st cluster.State) error {
	for _, name := range slices.Sorted(maps.Keys(st.Nodes)) {
		if n := st.Nodes[name]; n.Lost && n.Role == cluster.RoleMember && mayHaveMissedRotation(st.Events, name) {
			return api.Errorf(api.CodeRefused, "start it first; if it will not come back: hactl node remove "+name+" --force",
				"%s has been down since before the last rotation, and does not have its keys yet", name)
		}
	}
	return nil
}

// mayHaveMissedRotation reports whether a node that is lost may have been so already when the keys were replaced last.
func mayHaveMissedRotation(events []cluster.Event, node string) bool {
	var firstEventAfter time.Time // the first news of the node since
	for _, e := range slices.Backward(events) {
		switch {
		case e.Kind == string(cluster.CmdKeys):
			return firstEventAfter.Sub(e.Time) < distributionWindow
		case e.Kind == string(cluster.CmdNodeSeen) && e.Node == node:
			firstEventAfter = e.Time
		}
	}
	return false
}

// awaitKeys waits until all nodes that are not lost have the keys of an authority, and returns those that do not.
func (r *Rotation) awaitKeys(ctx context.Context, fingerprint string) []string {
	ctx, cancel := context.WithTimeout(ctx, distributionTimeout)
	defer cancel()
	late := slices.Sorted(maps.Keys(r.Raft.State().Nodes))
	for {
		late = slices.DeleteFunc(late, func(name string) bool {
			if name == r.Node {
				return r.Keys.CAFingerprint() == fingerprint
			}
			_, err := transport.Ask(ctx, r.Links, name, keysRPC, keysRequest{Fingerprint: fingerprint}, time.Second)
			return err == nil
		})
		nodes := r.Raft.State().Nodes
		if !slices.ContainsFunc(late, func(name string) bool { return !nodes[name].Lost }) {
			return late
		}
		if !clock.Sleep(ctx, 100*time.Millisecond) {
			return late
		}
	}
}

var keysRPC = transport.Kind[keysRequest, keyring]{Name: "keys"}

// RegisterHandlers makes a server answer the questions of other nodes.
func (r *Rotation) RegisterHandlers(s *transport.Server) {
	transport.Handle(s, keysRPC, func(_ context.Context, from string, ask keysRequest) (keyring, error) {
		return r.handleKeysRequest(from, ask)
	})
}

// handleKeysRequest answers keysRequest.
func (r *Rotation) handleKeysRequest(to string, req keysRequest) (k keyring, err error) {
	keys, st := r.Keys.current.Load(), r.Raft.State()
	node := st.Nodes[to]
	switch id, err := pki.RequestID(req.CSR, to); {
	case keys.fingerprint != req.Fingerprint:
		return k, errors.New("this node does not have these keys yet")
	case len(req.CSR) == 0:
		return k, nil
	case keys.ca == nil:
		return k, errors.New("a witness has no key of the authority")
	case err != nil:
		return k, err
	case id != node.ID:
		return k, fmt.Errorf("the request is not for the key of %s", to)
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

// Run fetches the keys of the authority in force.
func (r *Rotation) Run(ctx context.Context) {
	for ctx.Err() == nil {
		changed := r.Raft.Changed()
		var again <-chan time.Time
		// After a start the state is that of the snapshot, whose keys may have been replaced since.
		if want := r.Raft.State().Keys; want != "" && want != r.Keys.CAFingerprint() && want == r.Raft.Known().Keys {
			if err := r.fetch(ctx, want); err != nil {
				if ctx.Err() == nil {
					r.Log.Warn("taking up the new keys of the cluster", "err", err)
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

// fetch takes the keys of an authority from this node's disk if they were made here, else from another node.
func (r *Rotation) fetch(ctx context.Context, fingerprint string) error {
	r.stagingMu.Lock()
	staged, err := r.installStaged(fingerprint)
	r.stagingMu.Unlock()
	if staged {
		return err
	}
	csr, err := r.Keys.Credentials.Request()
	if err != nil {
		return err
	}
	err = errors.New("no other node is known")
	for _, name := range slices.Sorted(maps.Keys(r.Raft.State().Nodes)) {
		if name == r.Node {
			continue
		}
		var k keyring
		k, err = transport.Ask(ctx, r.Links, name, keysRPC, keysRequest{Fingerprint: fingerprint, CSR: csr}, 2*time.Second)
		switch {
		case err != nil:
		case k.fingerprint() != fingerprint:
			err = fmt.Errorf("%s has sent other keys", name)
		default:
			if err = r.installFetched(k); err == nil {
				return nil
			}
		}
	}
	return err
}

// installFetched puts the keys of another node in force here, unless a later decision was made here meanwhile.
func (r *Rotation) installFetched(k keyring) error {
	r.stagingMu.Lock()
	defer r.stagingMu.Unlock()
	if k.fingerprint() != r.Raft.State().Keys {
		return errors.New("they have been replaced again")
	}
	return r.install(k)
}

// install puts a keyring in force on this node.
func (r *Rotation) install(k keyring) error {
	if err := r.Keys.install(k); err != nil {
		return err
	}
	r.Log.Info("this node has the new authority and gossip key of the cluster", "authority", r.Keys.CAFingerprint())
	return r.Rekey(r.Keys.GossipKey())
}
