// Command bench measures the downtime that clients see with had, keepalived, Pacemaker, a manually moved
// virtual IP and a single server. All systems get the same faults, the same kind of lab, the same client and
// the same split-brain detector. They take turns within each round, so that noise on the host affects all of
// them. Run it with scripts/bench.
//
// The benchmark does not check that had is correct; test/e2e does. The configuration of each system is
// documented with the code that starts it.
package main
