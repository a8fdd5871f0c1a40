package main

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"hacluster/test/e2e"
)

// had runs a cluster from test/e2e: three agents and one hot-standby group with the VIP and the test service.
type had struct {
	timing, bin  string
	cluster      *e2e.Cluster
	testbed      *Testbed
	reactionTime time.Duration

	longestLease time.Duration
	agentStarted time.Time // the latest start of any agent
}

func newHad(timing string) func(string) System {
	return func(bin string) System { return &had{timing: timing, bin: bin} }
}

// beforeDir is the subdirectory with the binaries of the revision that -before names.
const beforeDir = "before"

func isBefore(system string) bool { return system == BeforeFast || system == BeforeLan }

func newBefore(timing string) func(string) System {
	return func(bin string) System { return &had{timing: timing, bin: filepath.Join(bin, beforeDir)} }
}

// e2eScenarioNames maps scenarios to their names in test/e2e, where the names differ.
var e2eScenarioNames = map[string]string{Switchover: "planned move", DaemonsKilled: "both killed", DaemonsFrozen: "both frozen",
	OutgoingCut: "outgoing cut from peers", IncomingCut: "incoming cut from peers"}

func (h *had) Start(ctx context.Context) (_ *Testbed, err error) {
	if h.cluster, err = e2e.StartCluster(ctx, e2e.Options{Timing: h.timing, Bin: h.bin, DefaultProbe: true}); err != nil {
		return nil, err
	}
	h.testbed = &Testbed{Lab: h.cluster.Lab, Client: h.cluster.Client, Prober: h.cluster.Prober, VIP: h.cluster.VIP}
	st, err := h.cluster.Status(ctx)
	h.reactionTime = st.Timing.TakeoverWait(0) + time.Second
	h.longestLease, h.agentStarted = st.Timing.Longest, time.Now()
	return h.testbed, err
}

// WaitReady also waits until every agent has run for the longest lease. Until then an agent confirms no
// takeover (internal/core/lease/DESIGN.md, rule 7), so the previous scenario would distort the next one.
func (h *had) WaitReady(ctx context.Context) error {
	if err := sleep(ctx, h.longestLease-time.Since(h.agentStarted)); err != nil {
		return err
	}
	return h.cluster.WaitReady(ctx)
}

func (h *had) Owner(ctx context.Context) (string, error) { return h.cluster.Owner(ctx) }

func (h *had) MaxReactionTime() time.Duration { return h.reactionTime }

func (h *had) Inject(ctx context.Context, scenario, owner string) error {
	if d, ok := e2e.FindScenario(cmp.Or(e2eScenarioNames[scenario], scenario)); ok {
		return d.Inject(ctx, h.cluster, owner)
	}
	return h.testbed.injectLabFault(scenario, owner)
}

func (h *had) Repair(ctx context.Context, scenario, owner string) error {
	if scenario == PowerCut || scenario == DaemonsKilled {
		h.agentStarted = time.Now()
	}
	if d, ok := e2e.FindScenario(cmp.Or(e2eScenarioNames[scenario], scenario)); ok && d.Repair != nil {
		return d.Repair(ctx, h.cluster, owner)
	}
	return h.testbed.repairNetwork(owner)
}

func (h *had) Close() error {
	c := h.cluster
	h.cluster = nil
	if c == nil {
		return nil
	}
	return c.Close()
}
