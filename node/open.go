package node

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

	"hacluster/config"
	"hacluster/internal/boottime"
	"hacluster/internal/identity"
	"hacluster/internal/pki"
	"hacluster/internal/wire"
	"hacluster/lease"
	"hacluster/node/actor"
	"hacluster/node/admin"
	"hacluster/node/admission"
	"hacluster/node/apply"
	"hacluster/node/controller"
	"hacluster/node/disk"
	"hacluster/node/evidence"
	"hacluster/node/floatingip/tickle"
	"hacluster/node/gate"
	"hacluster/node/leases"
	"hacluster/node/network"
	"hacluster/node/outside"
	"hacluster/node/pauses"
	"hacluster/node/peer"
	"hacluster/node/recall"
	"hacluster/node/runner"
	"hacluster/node/status"
	"hacluster/placement"
	"hacluster/raft"
	"hacluster/raft/votes"
	"hacluster/supervisor"
	"hacluster/vip/nftgate"
	"hacluster/vip/stack"
)

// Open starts everything but the loops. The error says what to do.
func Open(o Options) (_ *Node, err error) {
	begun := boottime.Now()
	if o.clock == nil {
		o.clock = boottime.Now
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.stack == nil {
		o.stack = stack.Open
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
	times, err := leases.OpenTimes(n.Config.DataDir, n.Log)
	if err != nil {
		return nil, err
	}
	if n.bell, err = actor.NewBell(n.ctx, n.Log); err != nil {
		return nil, err
	}
	ring, err := admission.OpenRing(n.Config, n.id.Role)
	if err != nil {
		return nil, err
	}
	if err := n.openNetwork(ring.Credentials, times); err != nil {
		return nil, err
	}
	if n.stack, err = o.stack(n.Log); err != nil {
		return nil, fmt.Errorf("opening the kernel's address table: %w", err)
	}
	devices := &controller.Devices{Ctx: n.ctx, Name: n.id.Name, Log: n.Log, Go: n.loops.Go, News: n.bell.Ring}
	leaderless := &controller.Leaderless{File: filepath.Join(n.Config.DataDir, controller.LeaderSeenFile), Began: begun,
		Clock: n.clock, Log: n.Log, Long: func() time.Duration { return times.InForce().Patient }, News: n.bell.Ring}
	if err := n.openActor(begun, times, devices, leaderless, ring.Warnings); err != nil {
		return nil, err
	}
	if err := n.openRaft(times.InForce(), ring.Seals); err != nil {
		return nil, err
	}
	times.OnChange = func(t lease.Timing) { n.logError("failed to change the Raft timers", n.raft.SetTiming(t)) }
	leaderless.Raft = n.raft
	n.background = append(n.background, leaderless.Loop, func(ctx context.Context) { times.Keep(ctx, n.leases) })
	n.actor.Memory, n.actor.Runners.Kept = actor.OpenMemory(n.Config.DataDir, n.id.ClusterID, n.raft.State(), n.Log)
	n.openBackend(ring, devices, leaderless)
	n.openMetrics()
	n.background = append(n.background, (&bootGuard{n: n, authority: ring.Authority}).loop)
	return n, n.directory.Gossip(n.Version, ring.Gossip(), n.controller.Kick)
}

// openNetwork opens the cluster port for the nodes of the cluster.
func (n *Node) openNetwork(own *pki.Credentials, times *leases.Times) (err error) {
	n.directory = network.OpenDirectory(n.Config, n.id, n.Log)
	door := &admission.Door{Known: n.directory.Known}
	n.directory.Guest = door.Guest
	n.network, err = network.Open(network.Config{Ctx: n.ctx, Directory: n.directory, Credentials: own,
		Allow: door.Allow, AllowUser: door.AllowUser, Timing: times.InForce, Log: n.Log, News: n.bell.Ring, Through: n.dial})
	return err
}

// openActor makes this node's lease, its controller, and the actor that uses both.
func (n *Node) openActor(begun time.Time, times *leases.Times, devices *controller.Devices,
	leaderless *controller.Leaderless, keys func() []string) error {
	name, net, steps := n.id.Name, n.network, actor.NewEscalation(n.bell.Ring)
	recorder := pauses.Open(n.Config.DataDir, n.Log)
	n.background = append(n.background, recorder.Loop)
	n.leases = leases.New(leases.Config{Ctx: n.ctx, Name: name, Began: begun, Clock: n.clock,
		Suspend: boottime.NewSuspend(n.asleep), Log: n.Log, Timing: times.Own, Longest: times.Promised,
		File: supervisor.LeaseFilePath(n.Config.Socket), Links: net.Links, Sides: net.Sides, Ways: net.Ways,
		Guarded: func(st placement.State) bool { return votes.Partner(st, name) != "" },
		Pauses:  recorder, Renewed: n.bell.Renewed, Wake: n.bell.Ring})
	n.openBalancers()
	n.controller = controller.New(controller.Config{Ctx: n.ctx, Name: name, Clock: n.clock, Log: n.Log,
		Timing: times.InForce, Leases: n.leases, Devices: devices, Gossip: n.directory.Members,
		Witness: n.directory.Witness, Dial: net.Callable, Greet: net.Greet, Addresses: net.Addresses, Balancers: n.balancers})
	n.openPost()
	n.files = openFiles(n.id, n.directory, net, n.bell.Ring)
	tickles := tickle.New(tickle.Config{Node: name, Boot: n.leases.Process, State: n.directory.State, Conns: n.stack.Conns,
		Clock: n.clock, Log: n.Log, Links: &peer.Links{Dial: net.Links.Dial, Back: net.Links.Back}})
	links := network.NewLinkState(network.LinkConfig{Net: net, Process: n.leases.Process, Out: n.stack.VIPs.Unplugged,
		Clock: n.clock, Record: steps.Note})
	answerPeers(n, tickles)
	doors := gate.New(gate.Config{Timing: times.Own,
		Unsupported: nftgate.Supported(), VIPs: n.stack.VIPs, Gate: n.stack.Gate,
		Conns: n.stack.Conns, Clock: n.clock, Required: times.Own().Layer == lease.Gate,
		Log: n.Log, Down: n.stack.Forwards.TakeDown})
	addresses := actor.NewAddresses(actor.AddressConfig{Timing: times.InForce,
		Node: name, IPs: n.directory.IPs, Clock: n.clock, Log: n.Log,
		State: n.directory.State, Stack: n.stack, Gate: doors, Leases: n.leases, Tickles: tickles, Record: steps.Note,
		Wake: n.bell.Ring, Go: n.loops.Go})
	runners := n.newRunners(steps, addresses)
	room := &disk.Disk{Dir: n.Config.DataDir, Needed: raft.StoreFile, News: n.bell.Ring}
	clients := &outside.Outside{Node: name, State: n.directory.State, News: n.bell.Ring,
		Own: func() (placement.Report, bool) { return n.leases.Reports.Get(name).Content(), n.leases.Remaining() > 0 }}
	n.actor = actor.New(actor.Config{Node: name, Boot: boottime.Start(),
		Clock: n.clock, Log: n.Log, State: n.directory.State, Bell: n.bell,
		Leases: n.leases, Times: times, Runners: runners, Addresses: addresses, Escalation: steps, Fail: n.fail,
		Deadline:   actor.NewDeadline(n.Supervisor, doors, boottime.NewSuspend(n.asleep)),
		Configured: func(st placement.State, c *config.Cluster) { configure(n, devices, clients, st, c) },
		Report: func(r *placement.Report) {
			r.Version, r.Layers, r.DiskOut = n.Version, n.layers(times), room.Out()
			r.Warnings = slices.Concat(r.Warnings, devices.Warnings(), room.Warnings(), keys(), net.Spares.Warnings(),
				n.post.Warnings(), n.files.Warnings(), n.balancers.Warnings(), n.shut.Warnings())
			if n.Warnings != nil {
				r.Warnings = append(r.Warnings, n.Warnings()...)
			}
			if n.id.Role == placement.RoleMember && times.Unmeasured() {
				r.Warnings = append(r.Warnings, leases.UnmeasuredWarning)
			}
			r.Unreached, r.KeptOut, r.Leaderless = net.Ports.Unreached(), clients.KeptOut(), leaderless.Newest()
			r.Pauses = recorder.Pauses()
			n.controller.Moves.Lend(*r, name)
			if n.id.Role == placement.RoleWitness {
				*r = modest(*r)
			}
		}})
	n.background = append(n.background, n.leases.Loop, n.controller.Loop, tickles.Run, links.Loop, net.Ports.Loop,
		net.Spares.Loop, room.Loop, n.files.Loop, clients.Loop,
		func(ctx context.Context) { addresses.Watch(ctx, links.Follow) })
	return os.MkdirAll(runners.StateDir, 0o750)
}

// configure passes a new configuration to the parts beside the actor. c is nil if this agent cannot read it.
func configure(n *Node, devices *controller.Devices, clients *outside.Outside, st placement.State, c *config.Cluster) {
	if c == nil { // this node may lead all the same, and then no other one sends messages
		n.post.Configure(config.Receivers(st))
		return
	}
	if n.id.Role != placement.RoleWitness { // a witness never leads
		devices.Configure(c.Fences)
		n.told.follow(*c)
	}
	n.post.Configure(c.Receivers) // on a witness, too: it may be the last node
	n.files.follow(*c)
	clients.Configure(*c)
}

// answerPeers has the questions of other agents answered.
func answerPeers(n *Node, tickles *tickle.Teller) {
	net := n.network
	answerTraps(&net.Server, n.directory.Witness)
	n.memory = &recall.Memory{Node: n.id.Name, Data: n.Config.DataDir, State: n.directory.State, Links: net.Slow}
	n.memory.Serve(&net.Server, n.directory.Witness)
	peer.Handle(&net.Server, leases.Ask, believed(n.directory.Witness, n.leases.Answer))
	peer.Handle(&net.Server, askToStop, func(_ context.Context, from, process string) (bool, error) {
		return n.controller.Members.MayStop(from, process)
	})
	peer.Handle(&net.Server, tickle.Ask, func(_ context.Context, from string, l tickle.List) (struct{}, error) {
		return struct{}{}, tickles.Hear(from, l)
	})
}

// newRunners makes what starts, stops and probes the resources of this node.
func (n *Node) newRunners(steps *actor.Escalation, addresses *actor.Addresses) *runner.Set {
	runners := runner.NewSet(runner.SetConfig{Node: n.id.Name, Host: n.Config.Addresses[0],
		StateDir: filepath.Join(n.Config.DataDir, "resources"),
		RunDir:   filepath.Join(filepath.Dir(n.Config.Socket), "resources"), Log: n.Log, Clock: n.clock, Wake: n.bell.Ring,
		Until: n.leases.Until, Record: steps.Note, Parse: config.Applied, Address: addresses.Driver})
	runners.Probed = []runner.Probed{n.memory.Note}
	runners.Examiner = evidence.New(n.Config.DataDir, disk.Full, n.Log)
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
		Listener: n.network.Mux.Listener(wire.ALPNRaft), Timing: timing, Incarnation: n.id.Incarnation, Log: n.Log,
		Changed: n.changed, Witness: n.directory.Witness, Knew: n.leases.Reports.Knew, Seals: seals,
		Admitted: n.directory.Since()}
	if founder && fresh {
		if err := raft.Bootstrap(dir, n.id.Name); err != nil && !errors.Is(err, raft.ErrExists) {
			return err
		}
	}
	if n.raft, err = raft.Open(rc); err != nil {
		return err
	}
	n.directory.Follow(n.raft)
	n.controller.Open(n.raft)
	n.post.Open(n.raft, n.raft)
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
func (n *Node) openBackend(ring *admission.Ring, devices *controller.Devices, leaderless *controller.Leaderless) {
	name, times := n.id.Name, n.actor.Times
	member := &apply.Member{Node: name, Host: n.Config.Addresses[0], Log: n.Log, VIPs: n.stack.VIPs, ARP: n.stack.ARP,
		Watchdog: n.Watchdog != nil}
	rotation := &admission.Rotation{Node: name, Ring: ring, Links: n.network.Links, Raft: n.raft,
		Commit: n.controller.Orders.Commit, Rekey: n.directory.Rekey, Log: n.Log}
	n.backend = &admin.Backend{Node: name, Clock: n.clock, Timing: times.InForce, Raft: n.raft, Dialer: n.network.Dialer,
		Witness: n.directory.Witness, Controller: n.controller, Devices: devices, Rotation: rotation, Post: n.post,
		Stored: n.raft.Stored,
		Drift:  n.files.differences, Balancers: admin.Balancers{Keeper: n.balancers, Raft: n.raft,
			Orders: &n.controller.Orders},
		Joins: &admission.Joins{Ring: ring, Raft: n.raft, Controller: n.controller, Timing: times.InForce},
		Leader: &apply.Leader{Self: member, Links: n.network.Slow, Clock: n.clock, Raft: n.raft, Controller: n.controller,
			Timing: times.InForce, Spec: n.actor.Runners.Spec},
		Reader: &status.Reader{Node: name, Cluster: n.id.Cluster, Port: n.Config.Port, IPs: n.directory.IPs,
			Layers: n.layers(times), Clock: n.clock,
			Timing: times.InForce, Known: func() placement.State { return n.actor.Memory.Known(n.raft.State()) },
			Raft: n.raft, Controller: n.controller, Leases: n.leases, Gossip: n.directory.Members, Starting: leaderless.Begins,
			Alone: leaderless.For}}
	rotation.Answer(&n.network.Server)
	member.Answer(&n.network.Server, n.raft.Leader)
	n.background = append(n.background, n.actor.Loop, n.actor.Memory.Keep, n.directory.Keep, rotation.Follow,
		n.balancers.Loop)
}
