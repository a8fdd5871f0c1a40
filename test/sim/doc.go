// Package sim runs whole clusters in simulated time, from a seed: every message, clock, crash, freeze and
// administrator is drawn from one random source, so that a seed that breaks a guarantee breaks it again.
//
// The decisions are production's own: leader.Leader, reconcile.Reconciler, placement.State.Apply, lease.Machine,
// lease.Derive, resource.Machine, gate.Keeper and package internal/supervisor/deadline are called as packages node and
// supervisor call them. Their surroundings are modelled: Raft by a small complete implementation over lossy links
// (raft.go), the agent's loops by events (agent.go, runner.go, lead.go), the calls of drivers, which take time, fail or
// are cancelled (act.go), the operating system, which answers late or not at all (runner.go), the processes of the
// supervisor and its executor, and the init that starts them again (supervisor.go), the rules of nf_tables as the agent
// sees them (gate.go), lifetimes of addresses and timeouts of the gate, which stop in suspend (kernel.go), machines
// whose processes outlive the agent (machine.go).
//
// Planned moves let open connections finish where they began, where production does (moves.go): the old owner's agent
// (drain.go), the rules of both kernels by which a packet is answered, forwarded or dropped (forward.go), and clients
// with connections across the move (clients.go). Not modelled: openings that are held between the two gates
// (forward.HoldOpenings), loss between a client and a node, IPv6.
//
// After every change of what is served anywhere the guarantees S1, S2 and S3 are checked (check.go), after every
// applied command the invariants of the state, at every election and at the end S4; when the faults have ended L1,
// then L4 by a tolerated pause (noharm.go), and L2 and L3 by an epilogue.
// To hold an address means to answer for it: one that is present behind a closed
// gate is not held. If no layer could have prevented two instances, and docs/limits.md says so, the case is counted
// and is no fault (World.excused).
//
// An exclusive service counts for S2 until its freeze is confirmed, and again from its thaw (freezer.go). A thaw in a
// later epoch is a violation, and so is a freeze that outlasts freeze_timeout.
//
// In a planned move the old owner is excused for connections that it accepted as the owner, and only for those. If
// nothing fails (World.gentle) each connection is checked: it is neither reset nor abandoned before the end of its
// drain.
//
// In some runs the settings of services change, and the agents replace the services (replace.go).
//
// Some runs have two members and dynamic quorum (quorum.go). In all other runs the voters never change.
//
// Not modelled: a forced quorum, announcements.
//
// The limits on restarts and failovers are the defaults of the configuration (life.go), and no run has others. Probes
// are faster than the defaults (probes.go). L1 is checked in every run when the faults have ended, without any repair
// by an administrator.
//
// One run in eight is a life: occasional faults of services, their dependencies, the network, clocks and power. In a
// life L1 is checked all the time (alive.go): while a majority runs and some node could serve a group, it is served
// within the worst case of `hactl timing`; and the last instance that responds is never ended for being slow or unwell.
// A year of an ordinary pair is in year.go.
//
// Options.Weak breaks the code on purpose: a simulator that finds nothing then proves nothing.
package sim
