package main

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"hacluster/test/e2e"
)

// had is a cluster of test/e2e: three agents, a hot group with the address and the service.
type had struct {
	timing, bin string
	*e2e.Cluster
	a        *Arena
	patience time.Duration

	longestLease time.Duration
	agentStarted time.Time // the latest start of any agent
}

func newHad(timing string) func(string) System {
	return func(bin string) System { return &had{timing: timing, bin: bin} }
}

// beforeDir is the folder, below that of the programs, with those of another version.
const beforeDir = "before"

func isBefore(system string) bool { return system == BeforeFast || system == BeforeLan }

func newBefore(timing string) func(string) System {
	return func(bin string) System { return &had{timing: timing, bin: filepath.Join(bin, beforeDir)} }
}

// drillOf names the drill that is a scenario, where it has another name.
var drillOf = map[string]string{PlannedMove: "planned move", DaemonsKilled: "both killed", DaemonsFrozen: "both frozen",
	OutgoingCut: "outgoing cut from peers", IncomingCut: "incoming cut from peers"}

func (h *had) Form(ctx context.Context) (_ *Arena, err error) {
	if h.Cluster, err = e2e.StartCluster(ctx, e2e.Options{Timing: h.timing, Bin: h.bin, DefaultProbe: true}); err != nil {
		return nil, err
	}
	h.a = &Arena{Lab: h.Lab, Client: h.Client, Prober: h.Prober, VIP: h.VIP}
	st, err := h.Status(ctx)
	h.patience = st.Timing.TakeoverWait(0) + time.Second
	h.longestLease, h.agentStarted = st.Timing.Longest, time.Now()
	return h.a, err
}

// Ready also waits until every agent has run for the longest lease. Before that an agent confirms no takeover
// (internal/lease/DESIGN.md, rule 7), so the previous scenario would add to the result of the next one.
func (h *had) Ready(ctx context.Context) error {
	if err := wait(ctx, h.longestLease-time.Since(h.agentStarted)); err != nil {
		return err
	}
	return h.WaitReady(ctx)
}

func (h *had) Patience() time.Duration { return h.patience }

func (h *had) Fault(ctx context.Context, scenario, owner string) error {
	if d, ok := e2e.FindScenario(cmp.Or(drillOf[scenario], scenario)); ok {
		return d.Inject(ctx, h.Cluster, owner)
	}
	return h.a.network(scenario, owner)
}

func (h *had) Repair(ctx context.Context, scenario, owner string) error {
	if scenario == PowerCut || scenario == DaemonsKilled {
		h.agentStarted = time.Now()
	}
	if d, ok := e2e.FindScenario(cmp.Or(drillOf[scenario], scenario)); ok && d.Repair != nil {
		return d.Repair(ctx, h.Cluster, owner)
	}
	return h.a.repairNetwork(owner)
}

func (h *had) Close() error {
	c := h.Cluster
	if h.Cluster = nil; c == nil {
		return nil
	}
	return c.Close()
}
