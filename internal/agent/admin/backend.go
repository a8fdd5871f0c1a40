// Package admin implements the API that hactl and the web console use. Backend validates the requests of
// administrators and turns them into Raft proposals on the leader. StatusReader assembles the status of the
// cluster.
package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/apply"
	"hacluster/internal/agent/controller"
	"hacluster/internal/agent/deployer"
	"hacluster/internal/agent/members"
	"hacluster/internal/app/balancer"
	"hacluster/internal/app/drift"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/localsock"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/notify"
	"hacluster/internal/peer/transport"
)

// leaderDialTimeout bounds connecting to the leader. Waiting longer for a dead leader is pointless, because
// its successor is elected in the meantime.
const leaderDialTimeout = 2 * time.Second

// Backend implements api.Backend. It forwards status queries and writes to the leader, and serves the
// configuration and the events from this node's copy of the replicated state. All fields are required.
type Backend struct {
	Node      string // name of this node
	Clock     clock.Clock
	Timing    func() lease.Timing // returns the current timing settings
	Raft      Raft
	Dialer    *transport.Dialer
	Directory *members.Directory

	Controller   *controller.Controller
	FenceDevices *controller.Devices
	Applier      *apply.Leader
	Deployer     *deployer.Deployer
	Registrar    *members.Registrar
	Rotation     *members.Rotation
	StatusReader *StatusReader
	StoreChecker *StoreChecker
	Notifier     *notify.Notifier
	Balancers    *balancer.Manager

	Patch         *LocalPatch
	RefreshReport func() // makes this node build its report again, and does not block

	// CompareFiles returns how the files of a group on node differ from those on peer now. An empty peer means the owner.
	// Older files that a deployment to the paths in replaced would change on node are left out.
	CompareFiles func(ctx context.Context, group, node, peer string, replaced ...string) drift.Report
	// CheckPeer is drift.Detector.CheckPeer.
	CheckPeer func(ctx context.Context, group, member string) error
	// SearchData returns the undeclared data that the groups have on their owners now. It may be nil.
	SearchData func(context.Context) []incident.Condition
}

// Raft is the part of this node's Raft instance that Backend uses.
type Raft interface {
	DiskError() error
	LogWriteTime() time.Duration
	State() cluster.State
	Changed() <-chan struct{} // closed when State changes
	Leader() string           // empty if no leader is known
	IsLeader() bool
	StoredIndex(node string) uint64                          // last log index on the node's disk, as known to the leader
	TransferLeadership(ctx context.Context, to string) error // to == "" selects the most up-to-date voter
}

// forwardToLeader runs call with a client that is connected to the leader. If this node is the leader or
// knows no leader, forwarded is false and the caller must handle the request itself. A request is never
// forwarded twice.
func forwardToLeader[T any](ctx context.Context, b *Backend,
	call func(context.Context, *api.Client) (T, error)) (out T, forwarded bool, err error) {
	leader := b.Raft.Leader()
	if leader == b.Node || leader == "" {
		return out, false, nil
	}
	if by := api.ForwardedBy(ctx); by != "" {
		return out, true, api.RetryableErrorf("try again in a few seconds",
			"the leader has changed: %s forwarded the request to %s, but the leader is now %s", by, b.Node, leader)
	}
	var reached atomic.Bool // atomic, because a canceled call may still be dialing
	client := api.NewClient(leader, func(ctx context.Context) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, leaderDialTimeout)
		defer cancel()
		c, err := b.Dialer.Dial(ctx, leader, transport.ALPNAPI)
		if err == nil {
			reached.Store(true)
		}
		return c, err
	})
	client.ForwardedBy, client.CallerUserID = b.Node, api.CallerUserID(ctx)
	defer client.Close()
	out, err = call(ctx, client)
	if err != nil && !reached.Load() && ctx.Err() == nil {
		err = api.RetryableErrorf(api.NoQuorumAdvice,
			"cannot reach the leader: %v", err)
	}
	return out, true, err
}

// Status implements api.Backend. It falls back to LocalStatus if the leader does not respond within two
// seconds.
func (b *Backend) Status(ctx context.Context) (api.Status, error) {
	limited, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	st, forwarded, err := forwardToLeader(limited, b, func(ctx context.Context, c *api.Client) (api.Status, error) {
		return c.Status(ctx)
	})
	var refused *api.Error
	switch {
	case forwarded && err == nil:
		st.Node = b.Node
		return st, nil
	case errors.As(err, &refused) && refused.Code == api.CodeUnauthorized:
		// The leader may know of a removal that this node has not applied yet.
		return st, err
	}
	return b.LocalStatus(limited), nil
}

// LocalStatus returns the status as this node knows it, without querying the leader.
func (b *Backend) LocalStatus(ctx context.Context) api.Status {
	b.Controller.AwaitHeartbeats(ctx)
	st := b.StatusReader.Status()
	if !st.Stale {
		st.Balancers = b.Balancers.Servers()
		for i, n := range st.Nodes {
			st.Nodes[i].Clients = cmp.Or(b.Balancers.DrainBlocker(n.Name), b.Balancers.RemainingTraffic(n.Name),
				b.Balancers.ReactivationBlocker(n.Name))
		}
	}
	return st
}

// Config implements api.Backend from this node's copy of the state. Only an administrator gets the secrets, the
// arguments of commands and the comments.
func (b *Backend) Config(ctx context.Context) (api.Config, error) {
	text := config.StripOrigin
	if !api.HasRole(ctx, localsock.Admin) {
		text = func(full string) string { masked, _ := config.Redact(config.StripOrigin(full)); return masked }
	}
	st := b.Raft.State()
	authorAt := func(at time.Time) string {
		i := slices.IndexFunc(st.Events, func(e cluster.Event) bool { return e.Reason.Rule == cluster.RuleConfig && e.Time.Equal(at) })
		if i < 0 {
			return ""
		}
		return st.Events[i].Reason.Requester()
	}
	out := api.Config{Version: st.ConfigVersion, Text: text(st.ConfigText), At: st.ConfigAt, By: st.ConfigBy, Author: authorAt(st.ConfigAt),
		LeaseEnforcement: st.LeaseEnforcement}
	for _, f := range slices.Backward(st.PreviousConfigs) {
		out.Previous = append(out.Previous, api.Config{Version: f.Version, Text: text(f.Text), At: f.At, By: f.By, Author: authorAt(f.At),
			LeaseEnforcement: f.LeaseEnforcement})
	}
	return out, nil
}

// Events implements api.Backend. It returns the events in this node's copy of the state whose sequence number
// is greater than since, and a channel that is closed when the state changes.
func (b *Backend) Events(_ context.Context, since uint64) ([]cluster.Event, <-chan struct{}, error) {
	changed := b.Raft.Changed()
	events := b.Raft.State().Events
	i, _ := slices.BinarySearchFunc(events, since+1,
		func(e cluster.Event, seq uint64) int { return cmp.Compare(e.Seq, seq) })
	described := make([]cluster.Event, 0, len(events)-i)
	for _, e := range events[i:] {
		described = append(described, api.DescribeEvent(e, nil))
	}
	return described, changed, nil
}

// Write implements api.Backend. It executes the request if this node is the leader, and otherwise forwards
// it.
func (b *Backend) Write(ctx context.Context, req api.Request) (api.Reply, error) {
	req, err := b.authorizeWrite(ctx, req)
	if err != nil {
		return api.Reply{}, err
	}
	if check, ok := req.(api.FenceCheckRequest); ok { // This request tests the fence agents of the node that receives it.
		return b.checkFenceDevices(ctx, check)
	}
	if patch, ok := req.(api.PatchRequest); ok { // It reaches the leader with the heartbeats.
		return b.renewPatch(patch)
	}
	r, forwarded, err := forwardToLeader(ctx, b, func(ctx context.Context, c *api.Client) (api.Reply, error) {
		c.CallerName, c.CallerIsRoot = api.CallerName(ctx), api.CallerIsRoot(ctx)
		return c.Write(ctx, req)
	})
	if forwarded {
		return r, err
	}
	if err := b.checkIsLeader(); err != nil {
		return api.Reply{}, err
	}
	if err := checkNamesExist(b.Raft.State(), req.Info().Names); err != nil {
		return api.Reply{}, err
	}
	b.Controller.AwaitHeartbeats(ctx)
	undeclared := b.findUndeclaredData(ctx, req)
	before := b.Raft.State().Index
	reply, err := b.dispatch(ctx, req)
	if err == nil {
		reply.Warnings = append(reply.Warnings, warnUndeclaredData(undeclared, req, reply)...)
	}
	if err != nil || req.Info().DryRun {
		return reply, err
	}
	if st := b.Raft.State(); st.Index > before {
		reply.StoredOnlyOn = b.awaitSecondCopy(ctx, st)
	}
	return reply, nil
}

// dispatch calls the handler for a request on the leader.
func (b *Backend) dispatch(ctx context.Context, req api.Request) (api.Reply, error) {
	switch req := req.(type) {
	case api.ApplyRequest:
		return b.Applier.Apply(ctx, req)
	case api.DeployRequest:
		return b.startDeployment(ctx, req)
	case api.SyncRequest:
		return b.startSync(ctx, req)
	case api.RestoreRequest:
		return b.Applier.Restore(ctx, req)
	case api.MoveRequest:
		return b.moveGroup(ctx, req)
	case api.CancelMoveRequest:
		return b.cancelScheduledMove(ctx, req)
	case api.ClearFailureRequest:
		return b.clearStartFailure(ctx, req)
	case api.GroupStateRequest:
		return b.setGroupState(ctx, api.ResourceStateRequest{Group: req.Group, Offline: req.Offline, DryRun: req.DryRun})
	case api.ResourceStateRequest:
		return b.setGroupState(ctx, req)
	case api.RestartResourceRequest:
		return b.restartResource(ctx, req)
	case api.FailResourceRequest:
		return b.injectFailure(ctx, req)
	case api.PauseRequest:
		return b.setNodeState(ctx, cluster.AdminPaused, api.DrainRequest{Node: req.Node, DryRun: req.DryRun})
	case api.DrainRequest:
		return b.setNodeState(ctx, cluster.AdminDrain, req)
	case api.ResumeRequest:
		return b.setNodeState(ctx, cluster.AdminUp, api.DrainRequest{Node: req.Node, DryRun: req.DryRun})
	case api.RemoveNodeRequest:
		return b.removeNode(ctx, req)
	case api.MaintenanceRequest:
		return b.setMaintenance(ctx, req)
	case api.BalancerRequest:
		return b.setBalancerState(ctx, req)
	case api.StartRollingRequest:
		return b.startRollingRun(ctx, req)
	case api.RollingTurnRequest:
		return b.advanceRollingRun(ctx, req)
	case api.AbortRollingRequest:
		return b.abortRollingRun(ctx, req)
	case api.AddUserRequest:
		return b.Registrar.AddUser(ctx, req)
	case api.RemoveUserRequest:
		return b.Registrar.RemoveUser(ctx, req)
	case api.RenewUserRequest:
		return b.Registrar.RenewUser(ctx, req)
	case api.SetPasswordRequest:
		return b.Registrar.SetPassword(ctx, req)
	case api.TokenRequest:
		return b.Registrar.CreateToken(ctx, req)
	case api.RevokeTokenRequest:
		return b.Registrar.RevokeToken(ctx, req)
	case api.NotifyTestRequest:
		return b.sendTestNotification(ctx, req)
	case api.FenceRequest:
		return b.fenceNode(ctx, req)
	case api.SetWitnessRequest:
		return b.setWitnessStore(ctx, req)
	case api.RemoveWitnessRequest:
		return b.removeWitnessStore(ctx, req)
	case api.RotateKeysRequest:
		return b.Rotation.Rotate(ctx, req)
	}
	return api.Reply{}, api.Errorf(api.CodeInvalid, "check that hactl and had have the same version: run `hactl version`", "this agent does not support the request %T", req)
}

// Join implements api.Backend. It admits a new node, or forwards the request to the leader.
func (b *Backend) Join(ctx context.Context, j api.JoinRequest) (api.JoinResponse, error) {
	out, forwarded, err := forwardToLeader(ctx, b, func(ctx context.Context, c *api.Client) (api.JoinResponse, error) {
		return c.PostJoin(ctx, j)
	})
	if forwarded {
		return out, err
	}
	if err := b.checkIsLeader(); err != nil {
		return api.JoinResponse{}, err
	}
	return b.Registrar.Join(ctx, j)
}

// authorizeWrite refuses writes that come from a witness, so that a compromised witness cannot change what
// the members run. It returns the request to execute.
//
// The one exception is a witness that requests a rejoin token for itself. That request is rewritten to name
// the witness role explicitly, because the leader may have removed the node already and no longer know its
// role.
func (b *Backend) authorizeWrite(ctx context.Context, req api.Request) (api.Request, error) {
	from := b.Node
	if peer, ok := transport.PeerFromContext(ctx); ok {
		from = peer.Name
	}
	if !b.Directory.IsWitness(from) {
		return req, nil
	}
	if token, ok := req.(api.TokenRequest); ok && token.Rejoin == from {
		return api.TokenRequest{Rejoin: from, Role: cluster.RoleWitness, TTL: api.WitnessTokenTTL}, nil
	}
	return nil, api.Errorf(api.CodeRefused, "run the command on a member node",
		"node %s is a witness and has read-only access to the cluster", from)
}

// checkNamesExist returns an error if a request names a node, group or resource that does not exist.
func checkNamesExist(st cluster.State, given api.Names) error {
	if _, ok := st.Nodes[given.Node]; !ok && given.Node != "" {
		return api.UnknownNameError("node", given.Node, slices.Sorted(maps.Keys(st.Nodes)))
	}
	g, ok := st.Policy.Group(given.Group)
	if !ok && given.Group != "" {
		return api.UnknownNameError("group", given.Group, slices.Sorted(maps.Keys(st.Groups)))
	}
	if _, ok := g.Resource(given.Resource); !ok && given.Resource != "" {
		var names []string
		for _, r := range g.Resources {
			names = append(names, r.Name)
		}
		return api.UnknownNameError("resource", given.Resource, names)
	}
	return nil
}

// checkIsLeader returns an error unless this node can execute requests as the leader. The first leader of a
// new cluster must also have committed the cluster's identity, which it needs to issue certificates, and its own
// node, which a joining node needs as its first peer.
func (b *Backend) checkIsLeader() error {
	switch {
	case b.Raft.DiskError() != nil: // The usual advice to force the quorum would be harmful here.
		why := catalog.New(catalog.QuorumDiskFailing, "node", b.Node)
		return api.RetryableErrorf(api.HintFor(why), "%s", why)
	case !b.Raft.IsLeader():
		return controller.NoLeader()
	case len(b.Raft.State().Nodes) == 0:
		return api.RetryableErrorf("try again in a few seconds", "the cluster is still being initialized")
	}
	return nil
}
