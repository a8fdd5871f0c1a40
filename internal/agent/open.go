package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/agent/admin"
	"hacluster/internal/agent/announce"
	"hacluster/internal/agent/apply"
	"hacluster/internal/agent/controller"
	"hacluster/internal/agent/deployer"
	"hacluster/internal/agent/diagnostics"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/members"
	"hacluster/internal/agent/outside"
	"hacluster/internal/agent/runner"
	"hacluster/internal/agent/sessions"
	"hacluster/internal/agent/shares"
	"hacluster/internal/app/deploy"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/lease"
	"hacluster/internal/guard/supervisor"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/transport"
	"hacluster/raft"
	"hacluster/resources/driver"
	"hacluster/vip/filter"
)

// Open loads the node's files, opens the cluster port and the Raft store, and connects all components. Their loops
// start in Run, which also closes the Node. Errors are worded for administrators.
func Open(opts Options) (*Node, error) {
	startedAt := clock.Now()
	opts = opts.withDefaults()
	n := &Node{opts: opts, cfg: opts.Config, log: opts.Log, clock: opts.clock, startedAt: startedAt}
	n.listening = make(chan struct{})
	n.ctx, n.cancel = context.WithCancelCause(context.Background())
	if err := n.open(); err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

// open creates the components in the order of their dependencies.
func (n *Node) open() (err error) {
	if err := n.loadFiles(); err != nil {
		return err
	}
	if n.waker, err = newWaker(n.ctx, n.log); err != nil {
		return err
	}
	if err := n.openNetwork(); err != nil {
		return err
	}
	if err := n.directory.CheckCopyRecord(); err != nil {
		return err
	}
	if n.stack, err = n.opts.openStack(n.log); err != nil {
		return fmt.Errorf("opening the virtual IP manager: %w", err)
	}

	// Raft calls onStateChange as soon as it is open, so the components that follow the state must exist first.
	// They read the state through the directory, or get Raft later in openRaft.
	n.steps = newStepQueue(n.waker.Wake)
	n.buildLeases()
	n.buildBalancers()
	n.buildController()
	n.buildNotifier()
	n.buildMonitors()
	n.buildVIPs()
	if err := n.buildRunners(); err != nil {
		return err
	}
	n.buildMirrors()
	n.buildReconciler()
	if err := n.openRaft(); err != nil {
		return err
	}
	if err := n.openCopyDetector(); err != nil {
		return err
	}

	n.reconciler.loadCheckpoint(n.cfg.DataDir, n.id.ClusterID, n.raft.State())
	n.addLoops(n.reconciler.checkpoint.runWriter)
	n.drift.guard.LoadHistory(n.reconciler.checkpoint.initial)
	n.buildDeployer()
	n.buildBackend()
	n.buildMetrics()
	n.registerHandlers()
	n.addLoops((&bootGuard{n: n}).run, n.bootstrapCluster)
	if n.opts.MOTDFile != "" && n.cfg.MOTD {
		n.addLoops(n.maintainMOTD)
	}
	return n.directory.StartGossip(n.opts.Version, n.keys.GossipKey(), n.controller.TriggerRound)
}

// addLoops registers functions that Run starts, each in its own goroutine. They must return when their context is
// canceled.
func (n *Node) addLoops(loops ...func(context.Context)) {
	n.loops = append(n.loops, loops...)
}

// loadFiles reads the node's identity, the timing of its last run, and its keys.
func (n *Node) loadFiles() (err error) {
	if n.id, err = identity.Open(n.cfg.DataDir, n.cfg.Name, n.cfg.TLS.Cert); err != nil {
		return err
	}
	if n.timing, err = heartbeat.OpenTimingStore(n.cfg.DataDir, n.log); err != nil {
		return err
	}
	n.opts.OnTiming(n.timing.Current())
	n.keys, err = members.OpenKeyStore(n.cfg, n.id.Role)
	return err
}

// openNetwork opens the cluster port.
func (n *Node) openNetwork() (err error) {
	n.directory = members.OpenDirectory(n.cfg, n.id, n.log)
	authorizer := &members.Authorizer{Membership: n.directory}
	n.directory.Guests = authorizer
	n.network, err = members.OpenNetwork(members.Config{
		Ctx:         n.ctx,
		Directory:   n.directory,
		Credentials: n.keys.Credentials,
		Authorizer:  authorizer,
		Timing:      n.timing.Current,
		Log:         n.log,
		OnChange:    n.waker.Wake,
		WrapDial:    n.opts.wrapDial,
	})
	if err != nil {
		return err
	}
	n.addLoops(n.directory.PersistPeers, n.network.Ports.Run, n.network.Redundancy.Run)
	return nil
}

// buildLeases creates the component that sends and answers heartbeats.
func (n *Node) buildLeases() {
	n.pauses = diagnostics.OpenPauseRecorder(n.cfg.DataDir, n.log)
	n.leases = heartbeat.New(heartbeat.Config{
		Ctx:            n.ctx,
		Name:           n.id.Name,
		StartedAt:      n.startedAt,
		Clock:          n.clock,
		Suspend:        clock.NewSuspendDetector(n.opts.suspendedTime),
		Log:            n.log,
		Timing:         n.timing.Local,
		LongestPromise: n.timing.Promised,
		LeaseFile:      supervisor.LeaseFilePath(n.cfg.Socket),
		Links:          n.network.Links,
		Alternates:     n.network.Alternates,
		Router:         n.network,
		Pauses:         n.pauses,
		Machine:        n.directory.DescribeMachine(),
		Waker:          n.waker,
	})
	saveTiming := func(ctx context.Context) { n.timing.Run(ctx, n.leases) }
	n.witnessVote = &witnessVoter{n: n}
	n.addLoops(n.leases.Run, n.pauses.Run, saveTiming, n.witnessVote.run)
}

// buildController creates the component that makes the cluster's decisions while this node is the leader.
func (n *Node) buildController() {
	n.fenceDevices = &controller.Devices{
		Ctx:      n.ctx,
		Name:     n.id.Name,
		Log:      n.log,
		Tasks:    &n.goroutines,
		OnChange: n.waker.Wake,
	}
	n.controller = controller.New(controller.Config{
		Ctx:       n.ctx,
		Name:      n.id.Name,
		Clock:     n.clock,
		Log:       n.log,
		Timing:    n.timing,
		Leases:    n.leases,
		Devices:   n.fenceDevices,
		Directory: n.directory,
		Network:   n.network,
		Balancers: n.balancers,
	})
	n.addLoops(n.controller.Run)
}

// buildMonitors creates the components that observe this node and its surroundings.
func (n *Node) buildMonitors() {
	n.leaderless = &controller.LeaderMonitor{
		File:      filepath.Join(n.cfg.DataDir, controller.LeaderSeenFile),
		StartedAt: n.startedAt,
		Clock:     n.clock,
		Log:       n.log,
		Timing:    n.timing,
		OnChange:  n.waker.Wake,
	}
	n.links = members.NewLinkMonitor(n.network, members.LinkConfig{
		Node:          n.id.Name,
		Process:       n.leases.Process,
		DownAddresses: n.stack.VIPs.Unplugged,
		Clock:         n.clock,
		Record:        n.steps.add,
	})
	n.diagnostics = &diagnostics.Service{
		Node:    n.id.Name,
		DataDir: n.cfg.DataDir,
		State:   n.directory.State,
		IsDown:  n.isKnownDown,
		Client:  n.network.Slow,
		Saved:   diagnostics.NewExcerpts(n.clock, func() string { return n.state().ConfigText }),
		Specs:   n.services.all,
	}
	n.clientNet = &clientNetworkMonitor{nodeName: n.id.Name, state: n.state, prober: n.stack.ARP, onChange: n.waker.Wake}
	n.resolution = &resolutionMonitor{nodeName: n.id.Name, clock: n.clock, log: n.log, state: n.state,
		vips: n.clientNet.reachableVIPs, ownerMACs: n.queryOwnerMACs, lookup: n.stack.ARP.Lookup, onChange: n.waker.Wake}
	n.addLoops(n.clientNet.run, n.resolution.run)
	n.drift = newDriftChecker(n)
	n.buildDataSearch()
	n.disk = &diskMonitor{dir: n.cfg.DataDir, requiredFile: raft.StoreFile, onChange: n.waker.Wake}
	n.outside = &outside.Monitor{Node: n.id.Name, State: n.state, HasLease: n.hasLease,
		IsUnready: n.isPeerNotReady, ReportOf: n.latestReportOf, Connections: n.stack.Conns.Accepted,
		WatchClosed: n.stack.Conns.WatchClosed, OnChange: n.waker.Wake,
		LastHeld: func(vip netip.Addr) time.Time { return n.vips.lastHeld(vip) }}
	n.addLoops(n.leaderless.Run, n.links.Run, n.drift.guard.Loop, n.disk.run, n.outside.Run)
}

// buildVIPs creates what all virtual IPs share. Their drivers are created when a configuration is applied.
func (n *Node) buildVIPs() {
	tickles := address.NewConnReplicator(address.ReplicatorConfig{
		Node:    n.id.Name,
		Boot:    n.leases.Process,
		Cluster: n.directory,
		Conns:   n.stack.Conns,
		Clock:   n.clock,
		Log:     n.log,
		Links:   &transport.Client{Dial: n.network.Links.Dial, DialReverse: n.network.Links.DialReverse},
	})
	vipFilter := address.NewFilter(address.FilterConfig{
		Timing:      n.timing,
		Unsupported: filter.Supported(),
		VIPs:        n.stack.VIPs,
		Rules:       n.stack.Filter,
		Conns:       n.stack.Conns,
		Clock:       n.clock,
		Required:    n.timing.Local().Layer == lease.Filter,
		Log:         n.log,
		Forwarder:   n.stack.Forwarder,
	})
	n.vips = newVIPSet(n, vipFilter, tickles)
	watchKernel := func(ctx context.Context) { n.vips.watchKernel(ctx, n.links.Check) }
	n.addLoops(tickles.Run, watchKernel)
}

// buildRunners creates the component that starts, stops and probes this node's resources.
func (n *Node) buildRunners() error {
	n.sessions = sessions.NewMover(sessions.Config{
		Node:   n.id.Name,
		Dir:    filepath.Join(n.cfg.DataDir, "sessions"),
		Log:    n.log,
		State:  n.state,
		Find:   driver.TomcatSessions,
		Record: n.steps.add,
		Call: func(ctx context.Context, node string, r sessions.Request) (sessions.Chunk, error) {
			return transport.Call(ctx, n.network.Slow, node, sessions.RPC, r, sessions.CallTimeout)
		},
	})
	n.addLoops(n.sessions.Run)

	n.shares = shares.NewMonitor(shares.Config{
		Node:          n.id.Name,
		Log:           n.log,
		State:         n.state,
		OldestProcess: driver.OldestProcess,
		Installation:  driver.DescribeInstallation,
		Wake:          n.waker.Wake,
		Refresh:       func(group string) { n.runners.Refresh(group) },
		Call: func(ctx context.Context, node string, r shares.Request) (shares.Response, error) {
			return transport.Call(ctx, n.network.Slow, node, shares.RPC, r, shares.CallTimeout)
		},
	})
	n.addLoops(n.shares.Run)

	stateDir := filepath.Join(n.cfg.DataDir, "resources")
	n.runners = runner.NewSet(runner.SetConfig{
		Node:           n.id.Name,
		Host:           n.cfg.Addresses[0],
		StateDir:       stateDir,
		RunDir:         filepath.Join(filepath.Dir(n.cfg.Socket), "resources"),
		Log:            n.log,
		Clock:          n.clock,
		Wake:           n.waker.Wake,
		Leases:         n.leases,
		Record:         n.steps.add,
		VIPs:           n.vips,
		ProbeObservers: []runner.ProbeObserver{n.diagnostics.Latencies.Record},
		Examiner:       diagnostics.NewCollector(n.cfg.DataDir, n.diagnostics.Saved, isDiskAlmostFull, n.isDependencyUnreachable, n.log),
		BeforeStart:    n.sessions.BeforeStart,
		GuardShares:    n.shares.Guard,

		HasNewApplication: n.drift.guard.HasNewApplication,
	})
	n.vips.runners = n.runners
	return os.MkdirAll(stateDir, 0o750)
}

// buildReconciler creates the reconcile loop and its link to the supervisor.
func (n *Node) buildReconciler() {
	n.deadline = newSupervisorDeadline(n.opts.Supervisor, n.vips.filter, clock.NewSuspendDetector(n.opts.suspendedTime))
	n.announcer = announce.Open(announce.Config{
		Cluster:     n.id.Cluster,
		Node:        n.id.Name,
		NodeAddress: n.cfg.Addresses[0],
		File:        filepath.Join(filepath.Dir(n.cfg.Socket), "announced.json"),
		Log:         n.log,
		Tasks:       &n.goroutines,
		Wake:        n.waker.Wake,
	})
	n.reconciler = newReconciler(n)
	n.reconciler.absences.load()
	n.addLoops(n.reconciler.absences.runWriter)
	n.reconciler.abilities = n.testAbilities()
	n.addLoops(n.reconciler.run)
}

// startedFile marks a data directory in which Raft has been opened before. From then on, a missing store means data
// loss and not a new node.
const startedFile = "started"

// openRaft opens the Raft store and passes it to the components that were built before it.
func (n *Node) openRaft() error {
	dir := n.cfg.DataDir
	_, founder, err := identity.LoadBootstrap(dir)
	if err != nil {
		return err
	}
	_, err = os.Stat(filepath.Join(dir, startedFile))
	fresh := errors.Is(err, fs.ErrNotExist)
	rc := raft.Config{
		Name:           n.id.Name,
		DataDir:        dir,
		Fresh:          fresh,
		Dialer:         n.network.Dialer,
		Listener:       n.network.Mux.Listener(transport.ALPNRaft),
		Timing:         n.timing.Current(),
		Incarnation:    n.id.Incarnation,
		Log:            n.log,
		OnChange:       n.onStateChange,
		IsWitness:      n.directory.IsWitness,
		MaxApplied:     n.leases.Reports.MaxApplied,
		SealKeys:       n.keys.SealKeys,
		NeedsBootGuard: n.needsBootGuard,
		AdmittedIndex:  n.directory.SavedIndex(),
	}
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
	n.leaderless.Raft = n.raft
	n.disk.storeError = n.raft.DiskError
	n.timing.OnChange = func(t lease.Timing) {
		n.logError("failed to change the Raft timers", n.raft.SetTiming(t))
		n.opts.OnTiming(t)
	}

	if st := n.raft.State(); st.Index > 0 && st.Incarnation != n.id.Incarnation {
		return identity.ErrIncarnation
	}
	if fresh {
		return fsutil.WritePrivateFile(filepath.Join(dir, startedFile), []byte(time.Now().Format(time.RFC3339)+"\n"))
	}
	return nil
}

// openCopyDetector returns an error if this machine is a copy of a running node, and otherwise keeps checking that.
func (n *Node) openCopyDetector() error {
	n.copies = &members.CopyDetector{Network: n.network, Process: n.leases.Process, Clock: n.clock, OnCopy: func() {
		n.vips.announceAgain() // The copy may have announced them.
		n.waker.Wake()
	}}
	n.copies.RegisterHandlers(&n.network.Server)
	n.addLoops(func(ctx context.Context) {
		if err := n.copies.Watch(ctx); err != nil {
			n.log.Error("another machine is running as this node; stopping all groups")
			n.revokeGroups()
			n.failWhenStopped(err)
		}
	})

	// A restarted agent must not wait for the check, because the lease of the previous process is running out (L3).
	if !n.leases.InheritedExpiry().IsZero() {
		return nil
	}
	return n.copies.Check(n.ctx)
}

// buildDeployer creates the component that receives and installs the files of deployments.
func (n *Node) buildDeployer() {
	n.deployer = deployer.New(deployer.Config{
		Node:   n.id.Name,
		Store:  deploy.Store{Dir: filepath.Join(n.cfg.DataDir, "deployments")},
		RunDir: n.cfg.Socket + ".deploy",
		Log:    n.log,
		Dialer: n.network.Dialer,
		Links:  n.network.Slow,
		State:  n.raft.State,
		IsCurrent: func() bool {
			caughtUp, _ := n.leases.CaughtUp()
			return caughtUp && n.raft.Leader() != ""
		},
		IsWitness: n.directory.IsWitness,
		Spec:      n.services.find,
		Files:     n.drift.guard,
		Wake:      n.waker.Wake,
	})
	n.deployer.RegisterHandlers(&n.network.Server)
	n.addLoops(n.deployer.Run, n.deployer.Archives.Run)
}

// buildBackend creates the implementation of the API for administrators.
func (n *Node) buildBackend() {
	rotation := &members.Rotation{
		Node:      n.id.Name,
		Keys:      n.keys,
		Links:     n.network.Links,
		Raft:      n.raft,
		Committer: n.controller,
		Gossip:    n.directory,
		Log:       n.log,
	}
	rotation.RegisterHandlers(&n.network.Server)
	n.addLoops(rotation.Run)

	storeChecker := &admin.StoreChecker{Node: n.id.Name, Links: n.network.Slow}
	storeChecker.RegisterHandlers(&n.network.Server)

	registrar := &members.Registrar{Keys: n.keys, Raft: n.raft, Controller: n.controller, Timing: n.timing.Current}
	n.backend = &admin.Backend{
		Node:         n.id.Name,
		Clock:        n.clock,
		Timing:       n.timing.Current,
		Raft:         n.raft,
		Dialer:       n.network.Dialer,
		Directory:    n.directory,
		Controller:   n.controller,
		FenceDevices: n.fenceDevices,
		Rotation:     rotation,
		Notifier:     n.notifier,
		CompareFiles: n.drift.compareMembers,
		CheckPeer:    n.drift.guard.CheckPeer,
		SearchData:   n.searchOwnersData,
		Balancers:    n.balancers,
		Deployer:     n.deployer,
		Registrar:    registrar,
		Applier:      n.newConfigApplier(),
		StatusReader: n.newStatusReader(),
		StoreChecker: storeChecker,

		Patch:         &n.patch,
		RefreshReport: n.waker.Wake,
	}
}

// newConfigApplier creates the component that checks and commits a new configuration on the leader. It also registers
// the handlers with which this node takes part in the checks of another leader.
func (n *Node) newConfigApplier() *apply.Leader {
	member := &apply.Member{
		Node:        n.id.Name,
		Host:        n.cfg.Addresses[0],
		IP:          n.directory.FirstIP(),
		Log:         n.log,
		VIPs:        n.stack.VIPs,
		ARP:         n.stack.ARP,
		HasWatchdog: n.opts.Watchdog != nil,
	}
	member.RegisterHandlers(&n.network.Server, n.raft.Leader)
	return &apply.Leader{
		Self:       member,
		Client:     n.network.Slow,
		Clock:      n.clock,
		Raft:       n.raft,
		Controller: n.controller,
		Timing:     n.timing.Current,
		Spec:       n.runners.Spec,

		CheckDirectory: n.shares.Call,
		CheckMirror:    n.checkMirror,
	}
}

// newStatusReader creates the component that assembles the status of the cluster.
func (n *Node) newStatusReader() *admin.StatusReader {
	return &admin.StatusReader{
		Node:          n.id.Name,
		Cluster:       n.id.Cluster,
		Port:          n.cfg.Port,
		IPs:           n.directory.IPs,
		Enforcement:   n.describeEnforcement(),
		Clock:         n.clock,
		Timing:        n.timing.Current,
		LatestState:   n.stateForStatus,
		Raft:          n.raft,
		Controller:    n.controller,
		Leases:        n.leases,
		Directory:     n.directory,
		LeaderMonitor: n.leaderless,
	}
}

// registerHandlers registers the RPC handlers that their components do not register themselves. The server starts in
// Run.
func (n *Node) registerHandlers() {
	server := &n.network.Server
	transport.Handle(server, heartbeat.RPC, withWitnessSanitizing(n.directory.IsWitness, n.leases.HandleHeartbeat))
	transport.Handle(server, signOutRPC, n.handleSignOut)
	transport.Handle(server, mayStopRPC, n.handleMayStop)
	transport.Handle(server, sessions.RPC, n.sessions.Serve)
	transport.Handle(server, shares.RPC, n.shares.Serve)
	transport.Handle(server, ownerMACsRPC, n.handleOwnerMACs)
	transport.Handle(server, relayRPC, n.handleRelay)
	transport.Handle(server, quorumAlertRPC, n.handleQuorumAlertQuery)
	transport.Handle(server, address.ConnListMethod,
		func(_ context.Context, from string, l address.ConnList) (struct{}, error) {
			return struct{}{}, n.vips.tickles.Receive(from, l)
		})
	transport.Handle(server, dependenciesRPC, n.tryDependencies)
	transport.Handle(server, servicePortsRPC, n.tryServicePorts)
	registerLintHandlers(server, &n.services)
	n.diagnostics.RegisterHandlers(server)
}
