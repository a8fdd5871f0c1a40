package main

import (
	"context"
	"time"

	"hacluster/test/e2e"
)

// manual moves the VIP as an administrator's script would: it removes the VIP, adds it on the other node and
// announces it once. It has nothing to detect or agree on, so it gives the lower bound for a switchover.
type manual struct{ baseSystem }

func newManual(bin string) System { return &manual{baseSystem{bin: bin}} }

func (h *manual) Start(ctx context.Context) (*Testbed, error) {
	if err := h.createLab(ctx); err != nil {
		return nil, err
	}
	for _, node := range members {
		if err := h.startService(node); err != nil {
			return nil, err
		}
	}
	n := h.testbed.Lab.Node(members[0])
	if err := n.AddAddr(h.testbed.VIP); err != nil {
		return nil, err
	}
	if err := h.testbed.startInstruments(); err != nil {
		return nil, err
	}
	return h.testbed, n.Announce(h.testbed.VIP.Addr())
}

func (h *manual) WaitReady(context.Context) error { return nil }

func (h *manual) MaxReactionTime() time.Duration { return time.Second }

func (h *manual) Inject(_ context.Context, scenario, owner string) error {
	if scenario == Switchover {
		return h.testbed.Lab.MoveVIP(h.testbed.VIP, owner, e2e.OtherMember(owner))
	}
	return nil
}

func (h *manual) Repair(context.Context, string, string) error { return nil }

// singleServer is the control: one server has the address permanently, and no cluster software runs.
type singleServer struct{ manual }

func newSingleServer(bin string) System { return &singleServer{manual{baseSystem{bin: bin}}} }

func (s *singleServer) Inject(_ context.Context, scenario, owner string) error {
	return s.testbed.injectLabFault(scenario, owner)
}

func (s *singleServer) Repair(_ context.Context, _, owner string) error {
	return s.testbed.repairNetwork(owner)
}
