package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/agent/apply"
	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/supervisor"
	"hacluster/internal/transport"
	"hacluster/raft"
	"hacluster/raft/votes"
)

const (
	// historyPath is served with the join protocol, because a forced quorum revokes the certificate of the caller.
	historyPath       = "/v1/history"
	historyTimeout    = 2 * time.Second
	bootGuardInterval = time.Second
	// supersededStopTimeout bounds the wait for resources that are neither exclusive nor VIPs.
	supersededStopTimeout = 30 * time.Second
)

// bootGuard prevents a split brain under dynamic quorum. After a boot, the only voter must not start its
// groups before it has checked that the other member did not continue without it. votes.Guard decides, and
// bootGuard gathers its input.
type bootGuard struct {
	n         *Node
	authority func() string // fingerprint of the cluster CA
	guard     votes.Guard
}

// run keeps checking after the node has started its groups: the other member may become reachable much later.
func (g *bootGuard) run(ctx context.Context) {
	n, logged := g.n, false
	for {
		changed := n.raft.Changed()
		var again <-chan time.Time
		if partner := votes.Partner(n.raft.State(), n.id.Name); partner != "" {
			g.check(ctx, partner)
			again = time.After(bootGuardInterval)
			if n.leases.IsStartBlocked() && !logged {
				n.Log.Warn("this node is the only voter, and starts nothing until it has checked the other member",
					"member", partner, "wait_if_unreachable", votes.GuardWait)
				logged = true
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		}
	}
}

func (g *bootGuard) check(ctx context.Context, partner string) {
	n := g.n
	held := n.leases.IsStartBlocked()
	if !held && n.clock().Sub(n.leases.Reports.Get(partner).At) < n.reconciler.timing.Current().Suspect {
		return // a member that continued alone would send no heartbeats to this node
	}
	seen := g.query(ctx, partner)
	if held && seen.History == nil && !seen.Activity {
		seen.Activity = g.virtualIPInUse(ctx)
	}
	// The state is read after the answer, so that a change of voters by this node cannot look like a newer history.
	alone := n.isOnlyVoter()
	st := n.raft.State()
	if !alone || !n.raft.Ready(st.Index) || votes.Partner(st, n.id.Name) != partner {
		return
	}
	switch g.guard.Observe(votes.HistoryOf(st), seen, n.clock()) {
	case votes.Proceed:
		if held {
			n.Log.Info("the only voter may start its groups", "member", partner, "confirmed", seen.History != nil)
			n.leases.AllowStart()
		}
	case votes.Superseded:
		n.stopSuperseded(partner)
	}
}

// query asks the other member for its history.
func (g *bootGuard) query(ctx context.Context, partner string) votes.Observation {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	var responded atomic.Bool
	client := api.NewClient(partner, func(context.Context) (net.Conn, error) {
		conn, err := transport.DialJoin(ctx, g.n.directory.Resolve(partner), g.authority())
		if err != nil {
			responded.Store(ctx.Err() == nil && !isUnreachable(err))
			return nil, err
		}
		responded.Store(true)
		if peer, _ := transport.PeerOf(conn); peer.NodeID != g.n.raft.State().Nodes[partner].ID {
			conn.Close()
			return nil, fmt.Errorf("another node responds at the address of %s", partner)
		}
		return conn, nil
	})
	defer client.Close()
	var history votes.History
	if err := client.Get(ctx, historyPath, &history); err != nil {
		g.n.Log.Debug("failed to query the other member", "member", partner, "err", err)
		return votes.Observation{Activity: responded.Load()}
	}
	return votes.Observation{History: &history}
}

// isUnreachable distinguishes a machine that is off from one that fails the TLS handshake, as after a key rotation.
func isUnreachable(err error) bool {
	var op *net.OpError
	var timeout net.Error
	return errors.As(err, &op) && op.Op == "dial" || errors.As(err, &timeout) && timeout.Timeout()
}

// virtualIPInUse reports whether another machine answers for a virtual IP of the cluster.
func (g *bootGuard) virtualIPInUse(ctx context.Context) bool {
	c, err := config.ParseApplied(g.n.raft.State())
	if err != nil {
		return false // this node cannot start anything either
	}
	// An address that cannot be probed, because this node lacks its network, must not block the other groups forever.
	holders, _ := g.n.stack.ARP.Conflicts(ctx, apply.AddressesOf(c), address.ConflictWait)
	return len(holders) > 0
}

// isOnlyVoter reports whether this node is the only voter in the latest Raft configuration, committed or not.
func (n *Node) isOnlyVoter() bool {
	servers, err := n.raft.Servers()
	return err == nil && !slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Voter != (s.Name == n.id.Name) })
}

// withHistory adds the answer to the boot guard of the other member to a handler.
func (n *Node) withHistory(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.URL.Path != historyPath {
			next.ServeHTTP(w, r)
			return
		}
		st := n.raft.State()
		if n.isOnlyVoter() && !n.raft.Ready(st.Index) {
			http.Error(w, "this node is still replaying its log", http.StatusServiceUnavailable)
			return
		}
		// The caller may be a superseded only voter that has announced the virtual IPs, and drops them after this answer.
		// It is not authenticated, so the rate limit of announceAgain is required.
		n.reconciler.vips.announceAgain()
		// The state of a node that has just rejoined is empty, but its identity has the incarnation.
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(votes.History{Incarnation: n.id.Incarnation, Voters: st.Voters.Index})
	})
}

// stopSuperseded stops the groups and the agent of a node that the cluster has continued without. The mark in its
// identity keeps the agent from starting again, even if the other member is unreachable then, until the node rejoins.
func (n *Node) stopSuperseded(by string) {
	n.Log.Error("the cluster continued without this node; stopping all groups", "member", by)
	n.leases.Revoke()
	n.reconciler.vips.releaseAll()
	supervisor.KillAll(n.reconciler.deadline.exclusiveResources(), 0, n.Log)
	id := n.id
	id.SupersededBy = by
	n.logError("failed to record that this node must rejoin", identity.Save(n.Config.DataDir, id))
	ctx, cancel := context.WithTimeout(n.ctx, supersededStopTimeout)
	defer cancel()
	for n.holdsGroups() {
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			break
		}
	}
	n.fail(id.Superseded())
}

// holdsGroups reports whether a resource that is only for the owner of its group may still run on this node.
func (n *Node) holdsGroups() bool {
	for _, g := range n.leases.Report().Groups { // order-free
		if g.Holding {
			return true
		}
	}
	return false
}
