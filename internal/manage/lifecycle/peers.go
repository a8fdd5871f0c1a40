package lifecycle

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/remote"
	"hacluster/internal/peer/pki"
	"hacluster/raft"
)

// Peer is the result of contacting another node before quorum is forced.
type Peer struct {
	Name        string
	Voter       bool
	Witness     bool
	LiveAddress string // An address at which the node may still be running.
	Status      *PeerStatus
	Err         error // Why Status is nil.
}

// PeerStatus is the part of api.Status that is decoded. It is minimal because the node may be a compromised
// witness; see api.Client.Get.
type PeerStatus struct {
	Leader string           `json:"leader"`
	Log    *api.LogPosition `json:"log"`
}

// Position returns the last entry in the node's log, and false if the node did not report it.
func (r Peer) Position() (raft.Position, bool) {
	if r.Status == nil || r.Status.Log == nil {
		return raft.Position{}, false
	}
	l := r.Status.Log
	return raft.Position{Term: l.Term, Index: l.Index, Applied: l.Applied}, true
}

// queryPeers contacts all other nodes concurrently with this node's certificate.
func queryPeers(ctx context.Context, local StoppedNode) []Peer {
	voters := map[string]bool{}
	for _, s := range local.Store.Servers {
		voters[s.Name] = s.Voter
	}
	var out []Peer
	for _, name := range slices.Sorted(maps.Keys(local.Store.State.Nodes)) {
		if name != local.Identity.Name {
			out = append(out, Peer{Name: name, Voter: voters[name], Err: errors.New("the node is unreachable"),
				Witness: local.Store.State.Nodes[name].Role == cluster.RoleWitness})
		}
	}
	var all sync.WaitGroup
	for i := range out {
		h := &out[i]
		all.Go(func() {
			for _, addr := range local.Store.State.Nodes[h.Name].Addresses {
				h.query(ctx, local.Credentials, addr)
				if h.Status != nil {
					return
				}
			}
		})
	}
	all.Wait()
	return out
}

// query contacts the node at one address. A member counts as possibly running if anything accepts the
// connection, because its agent may be frozen. A witness must also present its certificate, because a
// compromised witness could have registered a survivor's address as its own.
func (r *Peer) query(ctx context.Context, cred *pki.Credentials, addr string) {
	attemptCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(attemptCtx, "tcp", addr)
	if err != nil {
		return
	}
	conn.Close()
	var authenticated atomic.Bool
	cfg := remote.NodeTLSConfig(cred)
	verifyCluster := cfg.VerifyConnection
	cfg.VerifyConnection = func(cs tls.ConnectionState) error {
		if node, err := pki.PeerIdentity(cs); err != nil || node.Name != r.Name {
			return fmt.Errorf("a different machine responds at %s", addr)
		}
		authenticated.Store(true)
		return verifyCluster(cs)
	}
	client := remote.NewClient(cfg, addr)
	defer client.Close()
	var st PeerStatus
	err = client.Get(attemptCtx, "/v1/status", &st)
	if authenticated.Load() || !r.Witness {
		r.LiveAddress = addr
	}
	if err != nil {
		r.Err = errors.New(text.Abbreviate(err.Error(), remote.MaxUntrustedText))
		return
	}
	st.Leader = text.Abbreviate(st.Leader, remote.MaxUntrustedText)
	r.Status, r.Err = &st, nil
}
