package api_test

import (
	"testing"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/lease"
)

func TestOutageEstimatesCoverLease(t *testing.T) {
	for _, c := range []struct {
		p lease.Profile
		l lease.Layer
	}{{lease.Fast, lease.Address}, {lease.Fast, lease.Filter}, {lease.LAN, lease.Address}, {lease.LAN, lease.Filter},
		{lease.Standard, lease.Address}, {lease.Standard, lease.Filter}} {
		p := string(c.p) + ", " + string(c.l)
		timing, err := lease.Derive(c.p, c.l, lease.Overrides{})
		if err != nil {
			t.Fatal(err)
		}
		hot := api.Outages(timing, api.Workload{})
		cold := api.Outages(timing, api.Workload{Start: 4 * time.Second, KillTimeout: time.Second})
		for i, o := range hot {
			if o.Best > o.Typical || o.Typical > o.Worst || o.Best < 0 || o.Explanation == "" {
				t.Errorf("%s: %+v is not ordered", p, o)
			}
			if cold[i].Worst < o.Worst+4*time.Second {
				t.Errorf("%s: a cold %s is no slower: %+v", p, o.Scenario, cold[i])
			}
		}
		min := timing.TakeoverWait(0) - timing.Heartbeat
		if hot[0].Scenario != "node-loss" || hot[0].Best < min ||
			cold[0].Best < timing.TakeoverWait(time.Second)-timing.Heartbeat {
			t.Errorf("%s: %+v, %+v promise less than the lease, %v", p, hot[0], cold[0], min)
		}
		if worst := timing.TakeoverWait(0) + timing.Election(); hot[0].Worst < worst ||
			hot[1].Worst < hot[0].Worst-timing.MinHoldTime() {
			t.Errorf("%s: %+v, %+v say less than what a new leader waits, %v", p, hot[0], hot[1], worst)
		}
	}
	// The typical downtime must stay within what each profile advertises.
	for _, c := range []struct {
		p    lease.Profile
		l    lease.Layer
		loss time.Duration
	}{{lease.LAN, lease.Address, 2600 * time.Millisecond}, {lease.LAN, lease.Filter, 2600 * time.Millisecond},
		{lease.Standard, lease.Address, 13 * time.Second}, {lease.Standard, lease.Filter, 13 * time.Second},
		{lease.Fast, lease.Filter, 160 * time.Millisecond}} {
		timing, _ := lease.Derive(c.p, c.l, lease.Overrides{})
		for i, limit := range map[int]time.Duration{0: c.loss, 2: 150 * time.Millisecond, 4: 100 * time.Millisecond} {
			if o := api.Outages(timing, api.Workload{})[i]; o.Typical > limit {
				t.Errorf("%s, %s: %+v exceeds %v", c.p, c.l, o, limit)
			}
		}
	}
}
