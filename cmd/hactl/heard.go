package main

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

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/pki"
	"hacluster/internal/text"
	"hacluster/raft"
)

// heard is what was received from another node of the cluster.
type heard struct {
	Name    string
	Voter   bool
	Witness bool
	At      string // an address at which it may still run; empty: none
	Status  *standing
	Err     error // why there is no status
}

// standing is the only part of a status that is decoded: the node may be a stolen witness; see api.Client.Get.
type standing struct {
	Leader string           `json:"leader"`
	Log    *api.LogPosition `json:"log"`
}

// position returns the last entry in its log; false when it did not report it.
func (h heard) position() (raft.Position, bool) {
	if h.Status == nil || h.Status.Log == nil {
		return raft.Position{}, false
	}
	l := h.Status.Log
	return raft.Position{Term: l.Term, Index: l.Index, Applied: l.Applied}, true
}

// listen asks every other node at the same time, with the certificate of this node.
func (v *forceVerb) listen(ctx context.Context, r remains) []heard {
	ctx, cancel := v.bounded(ctx, 5*time.Second)
	defer cancel()
	voters := map[string]bool{}
	for _, s := range r.found.Servers {
		voters[s.Name] = s.Voter
	}
	var out []heard
	for _, name := range slices.Sorted(maps.Keys(r.found.State.Nodes)) {
		if name != r.id.Name {
			out = append(out, heard{Name: name, Voter: voters[name], Err: errors.New("does not answer"),
				Witness: r.found.State.Nodes[name].Role == cluster.RoleWitness})
		}
	}
	var all sync.WaitGroup
	for i := range out {
		h := &out[i]
		all.Go(func() {
			for _, addr := range r.found.State.Nodes[h.Name].Addresses {
				h.hear(ctx, r.cred, addr)
				if h.Status != nil {
					return
				}
			}
		})
	}
	all.Wait()
	return out
}

// hear asks at one address. Whatever accepts a connection there may be a member whose agent is frozen. A witness has to
// show its certificate: a stolen one can record any address as its own, also one of a survivor.
func (h *heard) hear(ctx context.Context, cred *pki.Credentials, addr string) {
	one, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(one, "tcp", addr)
	if err != nil {
		return
	}
	conn.Close()
	var shown atomic.Bool
	cfg := asNode(cred)
	ofCluster := cfg.VerifyConnection
	cfg.VerifyConnection = func(cs tls.ConnectionState) error {
		if node, err := pki.PeerIdentity(cs); err != nil || node.Name != h.Name {
			return fmt.Errorf("another machine answers at %s", addr)
		}
		shown.Store(true)
		return ofCluster(cs)
	}
	client := dial(cfg, addr)
	defer client.Close()
	var st standing
	err = client.Get(one, "/v1/status", &st)
	if shown.Load() || !h.Witness {
		h.At = addr
	}
	if err != nil {
		h.Err = errors.New(text.Abbreviate(err.Error(), longestWord))
		return
	}
	st.Leader = text.Abbreviate(st.Leader, longestWord)
	h.Status, h.Err = &st, nil
}
