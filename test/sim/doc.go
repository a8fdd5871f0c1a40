// Package sim simulates whole clusters deterministically. A seed determines every message delay, clock,
// crash, pause and administrator command, so a seed that violates a guarantee does so on every run.
//
// # Real and simulated parts
//
// All decisions come from production code: scheduler.Leader, reconcile.Reconciler, reconcile.Machine,
// cluster.State, lease.Machine, votes.WitnessVote, address.Filter and package deadline. The simulator models their
// environment:
//   - the event loop (world.go), machines (machine.go) and a lossy network (network.go)
//   - Raft, as a small but complete implementation (raft.go)
//   - the agent's loops (agent.go, lease.go, runner.go, controller.go)
//   - drivers, whose calls take time, fail or are canceled (driver.go, freezer.go)
//   - the supervisor, its executor and the init system (supervisor.go)
//   - address lifetimes and the nftables filter (kernel.go, filter.go)
//   - connection draining: the agent (drain.go), packet forwarding (forward.go) and clients (clients.go)
//
// It does not model a forced quorum, a restore from a backup, the ARP protocol, IPv6, packet loss between clients and
// nodes, or the buffering of new connections during a switchover.
//
// # Phases of a run
//
// A run builds a random cluster (setup.go) and injects faults (faults.go). The guarantees of docs/project/guarantees.md
// are checked as follows (check.go): S1, S2 and S3 whenever a resource becomes active, the state invariants
// after every command, and S4 at every election and at the end. After the last fault, the cluster must
// recover without manual repair (L1) and tolerate a pause (L4, noharm.go). A final disturbance, called the
// epilogue, checks L2 or L3.
//
// A virtual IP (VIP) is active only while the filter lets its packets pass. An exclusive service is active
// unless its freeze is confirmed. If a resource is active on two nodes in a situation that docs/reference/limitations.md
// documents, the overlap is "excused": it is counted, but it is not a violation.
//
// # Special runs
//   - A liveness run injects rare faults and checks L1 continuously (liveness.go, service_faults.go).
//   - A drain run consists of switchovers with open connections (switchover.go).
//   - Some runs change the settings of services, which the agents then replace (replace.go).
//   - Some runs have two members and dynamic quorum (quorum.go), or a witness store (witness_vote.go) that has
//     faults of its own (witness_store.go). In all others the voters never change.
//   - The scenarios of recovery_test.go inject firewalls, lost routes, database outages and broken installations
//     (client_faults.go). The nodes check each other over the network (outside.go), and E2 is checked (honesty.go).
//   - A run with Options.Mirror has a mirrored directory (mirror.go) with faults of its own (mirror_faults.go), and checks
//     M1, M2 and M3 (mirror_check.go).
//   - Package longrun simulates hours of faults of the application, and checks L5.
//
// Restart and failover limits are always the configuration defaults. Probes run more often than by default.
// Options.Weak disables a safeguard, to prove that the checks can fail.
//
// # Conventions
//
// A time.Duration that denotes an instant counts from the start of the simulation. A time.Time is a reading
// of one machine's clock. A parameter named i is a resource, as an index into World.specs, and g is the index
// of a group.
//
// Adding, removing or reordering a random draw changes the meaning of every seed. Compare Stats.Fingerprint
// before and after a refactoring.
package sim
