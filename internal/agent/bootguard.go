package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/agent/apply"
	"hacluster/internal/agent/outside"
	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/guard/supervisor"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/transport"
	"hacluster/raft/votes"
	"hacluster/vip"
)

const (
	// historyPath is served with the join protocol, because a forced quorum revokes the certificate of the caller.
	historyPath       = "/v1/history"
	queryTimeout      = 2 * time.Second
	bootGuardInterval = time.Second
	// supersededStopTimeout bounds the wait for resources that are neither exclusive nor VIPs.
	supersededStopTimeout = 30 * time.Second
	// revertShownFor is how long the revert of a node remains an incident.
	revertShownFor = 10 * time.Minute
)

// historyAnswer is the response at historyPath.
type historyAnswer struct {
	Incarnation string `json:"incarnation"`
	Committed   uint64 `json:"committed"` // see raft.Raft.CommittedIndex
}

// bootGuard prevents a split brain after the cluster has continued without this node: quorum was forced on the other
// member, or this machine was reverted to a snapshot. Package raft postpones the election of an only voter and compares
// the histories. bootGuard ends the wait for a member that is off, and stops a node that must rejoin.
type bootGuard struct {
	n     *Node
	guard votes.Guard
}

// needsBootGuard reports whether an only voter must check the other member before its election. A valid lease of the
// previous process shows that only the agent was restarted.
func (n *Node) needsBootGuard(st cluster.State) bool {
	return votes.Partner(st, n.id.Name) != "" && n.leases.InheritedExpiry().IsZero()
}

// run keeps checking after the node has started its groups: the other member may become reachable much later.
func (g *bootGuard) run(ctx context.Context) {
	n := g.n
	if n.raft.IsElectionHeld() {
		n.log.Info("this node is the only voter and will not start groups until it has checked the state of the other member",
			"wait_if_unreachable", votes.GuardWait)
	}
	for {
		changed := n.raft.Changed()
		for _, c := range n.raft.Divergences() {
			if c.MustStop() {
				n.stopSuperseded(c.Other.Node, true)
				return
			}
		}

		var again <-chan time.Time
		if st := n.raft.MembershipState(); n.isOnlyVoter() || st.WitnessStore != nil {
			again = time.After(bootGuardInterval)
			g.check(ctx, votes.Partner(st, n.id.Name))
		}

		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		case <-n.raft.HistoryFindings():
			n.vips.announceAgain() // A reverted member may have announced the virtual IPs.
			n.waker.Wake()
			clock.Sleep(ctx, bootGuardInterval/10) // The next check may cause another finding.
		}
	}
}

// check observes the other member once. Depending on the result it allows the election, stops this node as superseded,
// or does nothing.
func (g *bootGuard) check(ctx context.Context, partner string) {
	n := g.n

	// A member that can act alone must notice a forced quorum. With a witness store the record normally shows it, but
	// the other member may be unable to write the record.
	if !n.raft.IsElectionHeld() {
		g.guard = votes.Guard{}
		if witness, _ := n.witnessVote.latest(); !witness.InUse && !n.isOnlyVoter() {
			return
		}
		if other := g.findForcedMember(ctx); other != "" {
			n.stopSuperseded(other, false)
		}
		return
	}

	answer, responded := g.query(ctx, partner)
	if answer != nil && answer.Incarnation != n.id.Incarnation {
		n.stopSuperseded(partner, false)
		return
	}
	if responded {
		n.raft.CompareHistory(partner)
	}
	if !n.raft.IsElectionHeld() {
		return
	}

	// The comparison fails if the other member rejects this node's certificate, for example because of a wrong clock. That
	// must not keep the service down, unless that member may have decisions that this node lacks.
	mayBeAhead := responded && (answer == nil || answer.Committed > n.raft.CommittedIndex())

	// Without a link to the clients, the silence proves nothing, and a start would help nobody.
	inDoubt := mayBeAhead || n.isClientLinkDown() || g.isAnyVIPInUse(ctx)
	if mayContinue := g.guard.Observe(inDoubt, n.clock()); mayContinue {
		n.log.Warn("the other member is unreachable and no machine uses a virtual IP; starting the groups", "member", partner)
		n.raft.AllowElection()
	}
}

// historyConditions lists the nodes that were reverted recently, and those that must rejoin because their history has
// diverged from that of this node.
func (n *Node) historyConditions() (conditions []incident.Condition) {
	for _, c := range n.raft.Divergences() {
		if _, isNode := n.state().Nodes[c.Other.Node]; isNode && c.OtherMustStop() {
			conditions = append(conditions,
				incident.New(catalog.HistoryDiverged, incident.Subject{Name: c.Other.Node}, "kept", n.id.Name))
		}
	}
	reverts := n.raft.Reverts()
	for _, node := range slices.Sorted(maps.Keys(reverts)) {
		if time.Since(reverts[node]) < revertShownFor && n.raft.Leader() != "" && len(n.raft.Divergences()) == 0 {
			conditions = append(conditions, incident.New(catalog.NodeReverted, incident.Subject{Name: node}))
		}
	}
	return conditions
}

// findForcedMember returns the other member if it has continued without this node after a forced quorum. It returns ""
// if that member belongs to the same incarnation or does not respond.
func (g *bootGuard) findForcedMember(ctx context.Context) string {
	n := g.n
	other := votes.Partner(n.raft.MembershipState(), n.id.Name)
	isSending := n.clock().Sub(n.leases.Reports.Get(other).At) < n.timing.Current().Suspect
	if other == "" || isSending {
		return ""
	}
	if answer, _ := g.query(ctx, other); answer == nil || answer.Incarnation == n.id.Incarnation {
		return ""
	}
	return other
}

// query requests the history of the other member, which is nil if there is no usable answer. The second result
// reports whether anything has responded on the cluster port.
func (g *bootGuard) query(ctx context.Context, partner string) (*historyAnswer, bool) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var responded atomic.Bool
	client := api.NewClient(partner, func(context.Context) (net.Conn, error) {
		conn, err := transport.DialJoin(ctx, g.n.directory.Resolve(partner), g.n.keys.CAFingerprint())
		if err != nil {
			responded.Store(ctx.Err() == nil && !isUnreachable(err))
			return nil, err
		}
		responded.Store(true)
		if peer, _ := transport.PeerOf(conn); peer.NodeID != g.n.raft.MembershipState().Nodes[partner].ID {
			conn.Close()
			return nil, fmt.Errorf("another node responds at the address of %s", partner)
		}
		return conn, nil
	})
	defer client.Close()
	var answer historyAnswer
	if err := client.Get(ctx, historyPath, &answer); err != nil {
		g.n.log.Debug("failed to query the other member", "member", partner, "err", err)
		return nil, responded.Load()
	}
	return &answer, true
}

// isUnreachable distinguishes a machine that is off from one that fails the TLS handshake, as after a key rotation.
func isUnreachable(err error) bool {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return true
	}
	var timeout net.Error
	return errors.As(err, &timeout) && timeout.Timeout()
}

// isAnyVIPInUse reports whether another machine answers for a virtual IP of the cluster.
func (g *bootGuard) isAnyVIPInUse(ctx context.Context) bool {
	c, err := config.ParseApplied(g.n.raft.MembershipState())
	if err != nil {
		return false // this node cannot start anything either
	}
	// An address that cannot be probed, because this node lacks its network, must not block the other groups forever.
	holders, _ := g.n.stack.ARP.Conflicts(ctx, apply.VIPsOf(c), address.ConflictTimeout)
	return len(holders) > 0 || g.isAnyRoutedVIPInUse(ctx, c)
}

// isAnyRoutedVIPInUse reports whether the service of another machine responds at a virtual IP with arp = false.
func (g *bootGuard) isAnyRoutedVIPInUse(ctx context.Context, c config.Cluster) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var inUse atomic.Bool
	var checks sync.WaitGroup
	for _, group := range c.Groups {
		for _, r := range group.Resources {
			if !r.Spec.NoARP {
				continue
			}
			if isLocal, err := g.n.stack.VIPs.Present(vip.Spec{Address: r.Spec.Address}); isLocal || err != nil {
				continue // This node would connect to itself.
			}
			checks.Go(func() {
				if outside.IsResponding(ctx, group, r.Spec.Address.Addr()) {
					inUse.Store(true)
				}
			})
		}
	}
	checks.Wait()
	return inUse.Load()
}

// isOnlyVoter reports whether this node is the only voter in the latest Raft configuration, committed or not.
func (n *Node) isOnlyVoter() bool {
	servers, err := n.raft.Servers()
	if err != nil {
		return false
	}
	for _, s := range servers {
		isSelf := s.Name == n.id.Name
		if s.Voter != isSelf {
			return false
		}
	}
	return true
}

// withHistory adds the answer to the boot guard of the other member to a handler.
func (n *Node) withHistory(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.URL.Path != historyPath {
			next.ServeHTTP(w, r)
			return
		}
		// The caller may be a superseded only voter that has announced the virtual IPs, and drops them after this answer.
		// It is not authenticated, so the rate limit of announceAgain is required.
		n.vips.announceAgain()
		// The state of a node that has just rejoined is empty, but its identity has the incarnation.
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(historyAnswer{Incarnation: n.id.Incarnation, Committed: n.raft.CommittedIndex()})
	})
}

// stopSuperseded stops the groups and the agent of a node that the cluster has continued without. The mark in its
// identity keeps the agent from starting again, even if the other member is unreachable then, until the node rejoins.
// diverged distinguishes a diverged history from a forced quorum.
func (n *Node) stopSuperseded(by string, diverged bool) {
	n.log.Error("the cluster continued without this node; stopping all groups", "member", by)
	n.revokeGroups()
	id := n.id
	id.SupersededBy, id.Diverged = by, diverged
	n.logError("failed to record that this node must rejoin", identity.Save(n.cfg.DataDir, id))
	n.failWhenStopped(id.CheckNotSuperseded())
}

// revokeGroups permanently ends this process's lease, removes its virtual IPs and kills its exclusive resources.
func (n *Node) revokeGroups() {
	n.leases.Revoke()
	n.vips.releaseAll()
	supervisor.KillAll(n.deadline.exclusiveResources(), 0, n.log)
}

// failWhenStopped follows revokeGroups. It waits until the remaining resources have stopped, and makes Run return err.
func (n *Node) failWhenStopped(err error) {
	ctx, cancel := context.WithTimeout(n.ctx, supersededStopTimeout)
	defer cancel()
	for holdsGroups(n.leases.Report()) {
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			break
		}
	}
	n.fail(err)
}
