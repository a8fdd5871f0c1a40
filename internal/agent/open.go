package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/agent/admin"
	"hacluster/internal/agent/apply"
	"hacluster/internal/agent/controller"
	"hacluster/internal/agent/diagnostics"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/members"
	"hacluster/internal/agent/runner"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/lease"
	"hacluster/internal/pki"
	"hacluster/internal/supervisor"
	"hacluster/internal/transport"
	"hacluster/raft"
	"hacluster/raft/votes"
	"hacluster/vip/filter"
	"hacluster/vip/stack"
)

// Open starts everything but the loops. The error says what to do.
func Open(o Options) (_ *Node, err error) {
	begun := clock.Now()
	if o.clock == nil {
		o.clock = clock.Now
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.openStack == nil {
		o.openStack = stack.Open
	}
	n := &Node{Options: o}
	n.ctx, n.cancel = context.WithCancelCause(context.Background())
	defer func() {
		if err != nil {
			n.close()
		}
	}()
	if n.id, err = identity.Open(n.Config.DataDir, n.Config.Name, n.Config.TLS.Cert); err != nil {
		return nil, err
	}
	times, err := heartbeat.OpenTimingStore(n.Config.DataDir, n.Log)
	if err != nil {
		return nil, err
	}
	if n.waker, err = newWaker(n.ctx, n.Log); err != nil {
		return nil, err
	}
	ring, err := members.OpenKeyStore(n.Config, n.id.Role)
	if err != nil {
		return nil, err
	}
	if err := n.openNetwork(ring.Credentials, times); err != nil {
		return nil, err
	}
	if n.stack, err = o.openStack(n.Log); err != nil {
		return nil, fmt.Errorf("opening the kernel's address table: %w", err)
	}
	devices := &controller.Devices{Ctx: n.ctx, Name: n.id.Name, Log: n.Log, Tasks: &n.loops, OnChange: n.waker.Wake}
	leaderless := &controller.LeaderMonitor{File: filepath.Join(n.Config.DataDir, controller.LeaderSeenFile), StartedAt: begun,
		Clock: n.clock, Log: n.Log, Timing: times, OnChange: n.waker.Wake}
	if err := n.openActor(begun, times, devices, leaderless, ring.Warnings); err != nil {
		return nil, err
	}
	if err := n.openRaft(times.Current(), ring.Seals); err != nil {
		return nil, err
	}
	times.OnChange = func(t lease.Timing) { n.logError("failed to change the Raft timers", n.raft.SetTiming(t)) }
	leaderless.Raft = n.raft
	n.background = append(n.background, leaderless.Run, func(ctx context.Context) { times.Run(ctx, n.leases) })
	n.reconciler.checkpoint, n.reconciler.runners.SavedOutdated = openCheckpointStore(n.Config.DataDir, n.id.ClusterID, n.raft.State(), n.Log)
	n.openBackend(ring, devices, leaderless)
	n.buildMetrics()
	n.background = append(n.background, (&bootGuard{n: n, authority: ring.CAFingerprint}).run)
	return n, n.directory.StartGossip(n.Version, ring.GossipKey(), n.controller.Kick)
}

// openNetwork opens the cluster port for the nodes of the cluster.
func (n *Node) openNetwork(own *pki.Credentials, times *heartbeat.TimingStore) (err error) {
	n.directory = members.OpenDirectory(n.Config, n.id, n.Log)
	door := &members.Authorizer{Membership: n.directory}
	n.directory.Guests = door
	n.network, err = members.OpenNetwork(members.Config{Ctx: n.ctx, Directory: n.directory, Credentials: own,
		Authorizer: door, Timing: times.Current, Log: n.Log, OnChange: n.waker.Wake, WrapDial: n.wrapDial})
	return err
}

// openActor makes this node's lease, its controller, and the actor that uses both.
func (n *Node) openActor(begun time.Time, times *heartbeat.TimingStore, devices *controller.Devices,
	leaderless *controller.LeaderMonitor, keys func() []string) error {
	name, net, steps := n.id.Name, n.network, newStepQueue(n.waker.Wake)
	recorder := diagnostics.Open(n.Config.DataDir, n.Log)
	n.background = append(n.background, recorder.Loop)
	n.leases = heartbeat.New(heartbeat.Config{Ctx: n.ctx, Name: name, StartedAt: begun, Clock: n.clock,
		Suspend: clock.NewSuspendDetector(n.suspendedTime), Log: n.Log, Timing: times.Local, LongestPromise: times.Promised,
		LeaseFile: supervisor.LeaseFilePath(n.Config.Socket), Links: net.Links, Alternates: net.Alternates, Router: net,
		NeedsBootGuard: func(st cluster.State) bool { return votes.Partner(st, name) != "" },
		Pauses:         recorder, Waker: n.waker})
	n.buildBalancers()
	n.controller = controller.New(controller.Config{Ctx: n.ctx, Name: name, Clock: n.clock, Log: n.Log,
		Timing: times, Leases: n.leases, Devices: devices, Directory: n.directory, Network: net, Balancers: n.balancers})
	n.buildNotifier()
	n.drift = newDriftChecker(n.id, n.directory, net, n.waker.Wake)
	tickles := address.NewOfTickle(address.ConfigOfTickle{Node: name, Boot: n.leases.Process, State: n.directory.State, Conns: n.stack.Conns,
		Clock: n.clock, Log: n.Log, Links: &transport.Client{Dial: net.Links.Dial, DialReverse: net.Links.DialReverse}})
	links := members.NewLinkMonitor(net, members.LinkConfig{Process: n.leases.Process, DownAddresses: n.stack.VIPs.Unplugged,
		Clock: n.clock, Record: steps.add})
	answerPeers(n, tickles)
	doors := address.NewOfGate(address.ConfigOfGate{Timing: times.Local,
		Unsupported: filter.Supported(), VIPs: n.stack.VIPs, Gate: n.stack.Filter,
		Conns: n.stack.Conns, Clock: n.clock, Required: times.Local().Layer == lease.Filter,
		Log: n.Log, Down: n.stack.Forwarder.TakeDown})
	addresses := NewAddresses(AddressConfig{Timing: times.Current,
		nodeName: name, IPs: n.directory.IPs, clock: n.clock, log: n.Log,
		State: n.directory.State, stack: n.stack, filter: doors, leases: n.leases, tickles: tickles, Record: steps.add,
		Wake: n.waker.Wake, Go: n.loops.Go})
	runners := n.newRunners(steps, addresses)
	room := &diskMonitor{dir: n.Config.DataDir, requiredFile: raft.StoreFile, onChange: n.waker.Wake}
	clients := &reachabilityMonitor{nodeName: name, State: n.directory.State, onChange: n.waker.Wake,
		Own: func() (cluster.Report, bool) { return n.leases.Reports.Get(name).Content(), n.leases.Remaining() > 0 }}
	n.reconciler = New(Config{nodeName: name, bootID: clock.StartID(),
		clock: n.clock, log: n.Log, State: n.directory.State, waker: n.waker,
		leases: n.leases, timing: times, runners: runners, vips: addresses, steps: steps, Fail: n.fail,
		deadline:   newSupervisorDeadline(n.Supervisor, doors, clock.NewSuspendDetector(n.suspendedTime)),
		Configured: func(st cluster.State, c *config.Cluster) { configure(n, devices, clients, st, c) },
		Report: func(r *cluster.Report) {
			r.Version, r.Layers, r.DiskFailing = n.Version, n.describeEnforcement(times), room.hasFailed()
			r.Warnings = slices.Concat(r.Warnings, devices.Warnings(), room.Warnings(), keys(), net.Redundancy.Warnings(),
				n.notifier.Warnings(), n.drift.Warnings(), n.balancers.Warnings(), n.listenErrors.Warnings())
			if n.Warnings != nil {
				r.Warnings = append(r.Warnings, n.Warnings()...)
			}
			if n.id.Role == cluster.RoleMember && times.IsLifetimeUnmeasured() {
				r.Warnings = append(r.Warnings, heartbeat.UnmeasuredWarning)
			}
			r.UnreachableNodes, r.UnreachableVIPs, r.Leaderless = net.Ports.Unreachable(), clients.unreachableEndpoints(), leaderless.RecentGap()
			r.Pauses = recorder.Pauses()
			n.controller.Moves.AddLeaderDurations(*r, name)
			if n.id.Role == cluster.RoleWitness {
				*r = dropMemberOnlyFields(*r)
			}
		}})
	n.background = append(n.background, n.leases.Run, n.controller.Run, tickles.Run, links.Run, net.Ports.Run,
		net.Redundancy.Run, room.run, n.drift.Loop, clients.run,
		func(ctx context.Context) { addresses.watchKernel(ctx, links.Check) })
	return os.MkdirAll(runners.StateDir, 0o750)
}

// configure passes a new configuration to the parts beside the actor. c is nil if this agent cannot read it.
func configure(n *Node, devices *controller.Devices, clients *reachabilityMonitor, st cluster.State, c *config.Cluster) {
	if c == nil { // this node may lead all the same, and then no other one sends messages
		n.notifier.Configure(config.AppliedReceivers(st))
		return
	}
	if n.id.Role != cluster.RoleWitness { // a witness never leads
		devices.Configure(c.Fences)
		n.told.follow(*c)
	}
	n.notifier.Configure(c.Receivers) // on a witness, too: it may be the last node
	n.drift.configure(*c)
	clients.configure(*c)
}

// answerPeers has the questions of other agents answered.
func answerPeers(n *Node, tickles *address.Teller) {
	net := n.network
	registerLintHandlers(&net.Server, n.directory.IsWitness)
	n.diagnostics = &diagnostics.Memory{Node: n.id.Name, Data: n.Config.DataDir, State: n.directory.State, Links: net.Slow}
	n.diagnostics.Serve(&net.Server, n.directory.IsWitness)
	transport.Handle(&net.Server, heartbeat.RPC, withWitnessSanitizing(n.directory.IsWitness, n.leases.HandleHeartbeat))
	transport.Handle(&net.Server, mayStopRPC, func(_ context.Context, from, process string) (bool, error) {
		return n.controller.Members.MayStop(from, process)
	})
	transport.Handle(&net.Server, address.Ask, func(_ context.Context, from string, l address.List) (struct{}, error) {
		return struct{}{}, tickles.Hear(from, l)
	})
}

// newRunners makes what starts, stops and probes the resources of this node.
func (n *Node) newRunners(steps *stepQueue, addresses *vipSet) *runner.Set {
	runners := runner.NewSet(runner.SetConfig{Node: n.id.Name, Host: n.Config.Addresses[0],
		StateDir: filepath.Join(n.Config.DataDir, "resources"),
		RunDir:   filepath.Join(filepath.Dir(n.Config.Socket), "resources"), Log: n.Log, Clock: n.clock, Wake: n.waker.Wake,
		LeaseEnd: n.leases.Expiry, Record: steps.add, Parse: config.ParseApplied, NewAddressDriver: addresses.newDriver})
	runners.ProbeObservers = []runner.ProbeObserver{n.diagnostics.Note}
	runners.Examiner = diagnostics.New(n.Config.DataDir, isDiskAlmostFull, n.Log)
	return runners
}

const startedFile = "started"

func (n *Node) openRaft(timing lease.Timing, seals func() [][]byte) error {
	dir := n.Config.DataDir
	_, founder, err := identity.LoadBootstrap(dir)
	if err != nil {
		return err
	}
	_, err = os.Stat(filepath.Join(dir, startedFile))
	fresh := errors.Is(err, fs.ErrNotExist)
	rc := raft.Config{Name: n.id.Name, DataDir: dir, Fresh: fresh, Dialer: n.network.Dialer,
		Listener: n.network.Mux.Listener(transport.ALPNRaft), Timing: timing, Incarnation: n.id.Incarnation, Log: n.Log,
		Changed: n.onStateChange, Witness: n.directory.IsWitness, Knew: n.leases.Reports.MaxApplied, Seals: seals,
		Admitted: n.directory.SavedIndex()}
	if founder && fresh {
		if err := raft.Bootstrap(dir, n.id.Name); err != nil && !errors.Is(err, raft.ErrExists) {
			return err
		}
	}
	if n.raft, err = raft.Open(rc); err != nil {
		return err
	}
	n.directory.SetRaft(n.raft)
	n.controller.Open(n.raft)
	n.notifier.Open(n.raft, n.raft)
	n.balancers.Open(n.raft, n.raft)
	n.leases.Open(n.raft, n.controller)
	if st := n.raft.State(); st.Index > 0 && st.Incarnation != n.id.Incarnation {
		return identity.ErrIncarnation
	}
	if fresh {
		return pki.WriteFile(filepath.Join(dir, startedFile), []byte(time.Now().Format(time.RFC3339)+"\n"))
	}
	return nil
}

// openBackend makes the API for administrators.
func (n *Node) openBackend(ring *members.KeyStore, devices *controller.Devices, leaderless *controller.LeaderMonitor) {
	name, times := n.id.Name, n.reconciler.timing
	member := &apply.Member{Node: name, Host: n.Config.Addresses[0], Log: n.Log, VIPs: n.stack.VIPs, ARP: n.stack.ARP,
		Watchdog: n.Watchdog != nil}
	rotation := &members.Rotation{Node: name, Keys: ring, Links: n.network.Links, Raft: n.raft,
		Committer: n.controller, Gossip: n.directory, Log: n.Log}
	n.backend = &admin.Backend{Node: name, Clock: n.clock, Timing: times.Current, Raft: n.raft, Dialer: n.network.Dialer,
		Witness: n.directory.IsWitness, Controller: n.controller, Devices: devices, Rotation: rotation, Post: n.notifier,
		Stored: n.raft.Stored,
		Drift:  n.drift.differences, Balancers: admin.Balancers{Keeper: n.balancers, Raft: n.raft,
			Controller: n.controller},
		Joins: &members.Registrar{Keys: ring, Raft: n.raft, Controller: n.controller, Timing: times.Current},
		Leader: &apply.Leader{Self: member, Links: n.network.Slow, Clock: n.clock, Raft: n.raft, Controller: n.controller,
			Timing: times.Current, Spec: n.reconciler.runners.Spec},
		Reader: &admin.Reader{Node: name, Cluster: n.id.Cluster, Port: n.Config.Port, IPs: n.directory.IPs,
			Layers: n.describeEnforcement(times), Clock: n.clock,
			Timing: times.Current, Known: func() cluster.State { return n.reconciler.checkpoint.latestState(n.raft.State()) },
			Raft: n.raft, Controller: n.controller, Leases: n.leases, Gossip: n.directory.GossipMembers, Starting: leaderless.IsStarting,
			Alone: leaderless.LeaderlessFor}}
	rotation.RegisterHandlers(&n.network.Server)
	member.Answer(&n.network.Server, n.raft.Leader)
	n.background = append(n.background, n.reconciler.run, n.reconciler.checkpoint.runWriter, n.directory.PersistPeers, rotation.Run,
		n.balancers.Loop)
}
