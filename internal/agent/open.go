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
	times, err := heartbeat.OpenTimes(n.Config.DataDir, n.Log)
	if err != nil {
		return nil, err
	}
	if n.bell, err = NewBell(n.ctx, n.Log); err != nil {
		return nil, err
	}
	ring, err := members.OpenRing(n.Config, n.id.Role)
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
	n.actor.Memory, n.actor.Runners.Kept = OpenMemory(n.Config.DataDir, n.id.ClusterID, n.raft.State(), n.Log)
	n.openBackend(ring, devices, leaderless)
	n.openMetrics()
	n.background = append(n.background, (&bootGuard{n: n, authority: ring.Authority}).loop)
	return n, n.directory.Gossip(n.Version, ring.Gossip(), n.controller.Kick)
}

// openNetwork opens the cluster port for the nodes of the cluster.
func (n *Node) openNetwork(own *pki.Credentials, times *heartbeat.Times) (err error) {
	n.directory = members.OpenDirectory(n.Config, n.id, n.Log)
	door := &members.Door{Known: n.directory.Known}
	n.directory.Guest = door.Guest
	n.network, err = members.Open(members.Config{Ctx: n.ctx, Directory: n.directory, Credentials: own,
		Allow: door.Allow, AllowUser: door.AllowUser, Timing: times.InForce, Log: n.Log, News: n.bell.Ring, Through: n.dial})
	return err
}

// openActor makes this node's lease, its controller, and the actor that uses both.
func (n *Node) openActor(begun time.Time, times *heartbeat.Times, devices *controller.Devices,
	leaderless *controller.Leaderless, keys func() []string) error {
	name, net, steps := n.id.Name, n.network, NewEscalation(n.bell.Ring)
	recorder := diagnostics.Open(n.Config.DataDir, n.Log)
	n.background = append(n.background, recorder.Loop)
	n.leases = heartbeat.New(heartbeat.Config{Ctx: n.ctx, Name: name, Began: begun, Clock: n.clock,
		Suspend: clock.NewSuspendDetector(n.asleep), Log: n.Log, Timing: times.Own, Longest: times.Promised,
		File: supervisor.LeaseFilePath(n.Config.Socket), Links: net.Links, Sides: net.Sides, Ways: net.Ways,
		Guarded: func(st cluster.State) bool { return votes.Partner(st, name) != "" },
		Pauses:  recorder, Renewed: n.bell.Renewed, Wake: n.bell.Ring})
	n.openBalancers()
	n.controller = controller.New(controller.Config{Ctx: n.ctx, Name: name, Clock: n.clock, Log: n.Log,
		Timing: times.InForce, Leases: n.leases, Devices: devices, Gossip: n.directory.Members,
		Witness: n.directory.Witness, Dial: net.Callable, Greet: net.Greet, Addresses: net.Addresses, Balancers: n.balancers})
	n.openPost()
	n.files = openFiles(n.id, n.directory, net, n.bell.Ring)
	tickles := address.NewOfTickle(address.ConfigOfTickle{Node: name, Boot: n.leases.Process, State: n.directory.State, Conns: n.stack.Conns,
		Clock: n.clock, Log: n.Log, Links: &transport.Links{Dial: net.Links.Dial, Back: net.Links.Back}})
	links := members.NewLinkState(members.LinkConfig{Net: net, Process: n.leases.Process, Out: n.stack.VIPs.Unplugged,
		Clock: n.clock, Record: steps.Note})
	answerPeers(n, tickles)
	doors := address.NewOfGate(address.ConfigOfGate{Timing: times.Own,
		Unsupported: filter.Supported(), VIPs: n.stack.VIPs, Gate: n.stack.Gate,
		Conns: n.stack.Conns, Clock: n.clock, Required: times.Own().Layer == lease.Gate,
		Log: n.Log, Down: n.stack.Forwards.TakeDown})
	addresses := NewAddresses(AddressConfig{Timing: times.InForce,
		Node: name, IPs: n.directory.IPs, Clock: n.clock, Log: n.Log,
		State: n.directory.State, Stack: n.stack, Gate: doors, Leases: n.leases, Tickles: tickles, Record: steps.Note,
		Wake: n.bell.Ring, Go: n.loops.Go})
	runners := n.newRunners(steps, addresses)
	room := &Disk{Dir: n.Config.DataDir, Needed: raft.StoreFile, News: n.bell.Ring}
	clients := &Outside{Node: name, State: n.directory.State, News: n.bell.Ring,
		Own: func() (cluster.Report, bool) { return n.leases.Reports.Get(name).Content(), n.leases.Remaining() > 0 }}
	n.actor = New(Config{Node: name, Boot: clock.StartID(),
		Clock: n.clock, Log: n.Log, State: n.directory.State, Bell: n.bell,
		Leases: n.leases, Times: times, Runners: runners, Addresses: addresses, Escalation: steps, Fail: n.fail,
		Deadline:   NewDeadline(n.Supervisor, doors, clock.NewSuspendDetector(n.asleep)),
		Configured: func(st cluster.State, c *config.Cluster) { configure(n, devices, clients, st, c) },
		Report: func(r *cluster.Report) {
			r.Version, r.Layers, r.DiskOut = n.Version, n.layers(times), room.Out()
			r.Warnings = slices.Concat(r.Warnings, devices.Warnings(), room.Warnings(), keys(), net.Spares.Warnings(),
				n.post.Warnings(), n.files.Warnings(), n.balancers.Warnings(), n.shut.Warnings())
			if n.Warnings != nil {
				r.Warnings = append(r.Warnings, n.Warnings()...)
			}
			if n.id.Role == cluster.RoleMember && times.Unmeasured() {
				r.Warnings = append(r.Warnings, heartbeat.UnmeasuredWarning)
			}
			r.Unreached, r.KeptOut, r.Leaderless = net.Ports.Unreached(), clients.KeptOut(), leaderless.Newest()
			r.Pauses = recorder.Pauses()
			n.controller.Moves.Lend(*r, name)
			if n.id.Role == cluster.RoleWitness {
				*r = modest(*r)
			}
		}})
	n.background = append(n.background, n.leases.Loop, n.controller.Loop, tickles.Run, links.Loop, net.Ports.Loop,
		net.Spares.Loop, room.Loop, n.files.Loop, clients.Loop,
		func(ctx context.Context) { addresses.Watch(ctx, links.Follow) })
	return os.MkdirAll(runners.StateDir, 0o750)
}

// configure passes a new configuration to the parts beside the actor. c is nil if this agent cannot read it.
func configure(n *Node, devices *controller.Devices, clients *Outside, st cluster.State, c *config.Cluster) {
	if c == nil { // this node may lead all the same, and then no other one sends messages
		n.post.Configure(config.Receivers(st))
		return
	}
	if n.id.Role != cluster.RoleWitness { // a witness never leads
		devices.Configure(c.Fences)
		n.told.follow(*c)
	}
	n.post.Configure(c.Receivers) // on a witness, too: it may be the last node
	n.files.follow(*c)
	clients.Configure(*c)
}

// answerPeers has the questions of other agents answered.
func answerPeers(n *Node, tickles *address.Teller) {
	net := n.network
	answerTraps(&net.Server, n.directory.Witness)
	n.memory = &diagnostics.Memory{Node: n.id.Name, Data: n.Config.DataDir, State: n.directory.State, Links: net.Slow}
	n.memory.Serve(&net.Server, n.directory.Witness)
	transport.Handle(&net.Server, heartbeat.Ask, believed(n.directory.Witness, n.leases.Answer))
	transport.Handle(&net.Server, askToStop, func(_ context.Context, from, process string) (bool, error) {
		return n.controller.Members.MayStop(from, process)
	})
	transport.Handle(&net.Server, address.Ask, func(_ context.Context, from string, l address.List) (struct{}, error) {
		return struct{}{}, tickles.Hear(from, l)
	})
}

// newRunners makes what starts, stops and probes the resources of this node.
func (n *Node) newRunners(steps *Escalation, addresses *Addresses) *runner.Set {
	runners := runner.NewSet(runner.SetConfig{Node: n.id.Name, Host: n.Config.Addresses[0],
		StateDir: filepath.Join(n.Config.DataDir, "resources"),
		RunDir:   filepath.Join(filepath.Dir(n.Config.Socket), "resources"), Log: n.Log, Clock: n.clock, Wake: n.bell.Ring,
		Until: n.leases.Until, Record: steps.Note, Parse: config.Applied, Address: addresses.Driver})
	runners.Probed = []runner.Probed{n.memory.Note}
	runners.Examiner = diagnostics.New(n.Config.DataDir, Full, n.Log)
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
func (n *Node) openBackend(ring *members.Ring, devices *controller.Devices, leaderless *controller.Leaderless) {
	name, times := n.id.Name, n.actor.Times
	member := &apply.Member{Node: name, Host: n.Config.Addresses[0], Log: n.Log, VIPs: n.stack.VIPs, ARP: n.stack.ARP,
		Watchdog: n.Watchdog != nil}
	rotation := &members.Rotation{Node: name, Ring: ring, Links: n.network.Links, Raft: n.raft,
		Commit: n.controller.Orders.Commit, Rekey: n.directory.Rekey, Log: n.Log}
	n.backend = &admin.Backend{Node: name, Clock: n.clock, Timing: times.InForce, Raft: n.raft, Dialer: n.network.Dialer,
		Witness: n.directory.Witness, Controller: n.controller, Devices: devices, Rotation: rotation, Post: n.post,
		Stored: n.raft.Stored,
		Drift:  n.files.differences, Balancers: admin.Balancers{Keeper: n.balancers, Raft: n.raft,
			Orders: &n.controller.Orders},
		Joins: &members.Joins{Ring: ring, Raft: n.raft, Controller: n.controller, Timing: times.InForce},
		Leader: &apply.Leader{Self: member, Links: n.network.Slow, Clock: n.clock, Raft: n.raft, Controller: n.controller,
			Timing: times.InForce, Spec: n.actor.Runners.Spec},
		Reader: &admin.Reader{Node: name, Cluster: n.id.Cluster, Port: n.Config.Port, IPs: n.directory.IPs,
			Layers: n.layers(times), Clock: n.clock,
			Timing: times.InForce, Known: func() cluster.State { return n.actor.Memory.Known(n.raft.State()) },
			Raft: n.raft, Controller: n.controller, Leases: n.leases, Gossip: n.directory.Members, Starting: leaderless.Begins,
			Alone: leaderless.For}}
	rotation.Answer(&n.network.Server)
	member.Answer(&n.network.Server, n.raft.Leader)
	n.background = append(n.background, n.actor.Loop, n.actor.Memory.Keep, n.directory.Keep, rotation.Follow,
		n.balancers.Loop)
}
