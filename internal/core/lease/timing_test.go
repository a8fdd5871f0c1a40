package lease

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files anew")

// TestProfiles pins the derived values of each profile on each layer, because they are documented.
func TestProfiles(t *testing.T) {
	var out strings.Builder
	for _, p := range Profiles {
		for _, l := range Layers {
			timing, err := Derive(p, l, Overrides{})
			if err != nil {
				t.Fatal(err)
			}
			describe(&out, timing)
		}
	}
	for _, late := range []time.Duration{100 * time.Millisecond, AssumedRemovalDelay} {
		timing, err := Derive(Fast, Filter, Overrides{})
		if err == nil {
			timing, err = timing.WithoutFilter(late)
		}
		if err = errors.Join(err, timing.Validate()); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&out, "A node without the filter, whose kernel is up to %s late: ", late)
		describe(&out, timing)
	}
	const file = "testdata/profiles.txt"
	if *rewrite {
		if err := os.WriteFile(file, []byte(out.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if out.String() != string(want) {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}

func describe(out *strings.Builder, t Timing) {
	fmt.Fprintf(out, "%s, kernel lease %s\n", t.Profile, t.Layer)
	for _, v := range []struct {
		name string
		d    time.Duration
	}{{"heartbeat", t.Heartbeat}, {"lease", t.Lease},
		{"extended_lease", t.ExtendedLease}, {"max_lease", t.Longest}, {"suspect_after", t.Suspect},
		{"raft_heartbeat", t.RaftHeartbeat}, {"raft_election", t.RaftElection}, {"raft_leader_lease", t.RaftLease},
		{"tolerated pause", t.PauseTolerance()},
		{"without a leader, at most", t.Election()}, {"a silent node is replaced after", t.TakeoverWait(0)},
		{"one with an exclusive service that is killed within 1s", t.TakeoverWait(time.Second)}} {
		fmt.Fprintf(out, "    %s %s\n", v.name, v.d)
	}
}

func TestDerive(t *testing.T) {
	if _, err := Derive(LAN, "clock", Overrides{}); err == nil || !strings.Contains(err.Error(), "address or gate") {
		t.Errorf("unknown layer: %v", err)
	}
	if d, err := Derive(LAN, "", Overrides{}); err != nil || d.Layer != Address {
		t.Errorf("no layer: %+v, %v", d, err)
	}
	if d, err := Derive("", "", Overrides{}); err != nil || d.Profile != Standard {
		t.Errorf("no profile: %+v, %v", d, err)
	}
	if _, err := Derive("slow", Address, Overrides{}); err == nil || !strings.Contains(err.Error(), "fast, lan or standard") {
		t.Errorf("unknown profile: %v", err)
	}
	d, err := Derive(LAN, Filter, Overrides{Heartbeat: 200 * time.Millisecond, Lease: 3 * time.Second})
	if err != nil || d.Suspect != 600*time.Millisecond || d.ExtendedLease != 3*time.Second || d.Longest != 3*time.Second {
		t.Errorf("what is not overridden follows what is: %+v, %v", d, err)
	}
}

func TestInconsistentTimingIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		l    Layer
		o    Overrides
		want string
	}{
		"a lease of one second": {Address, Overrides{Lease: time.Second},
			"must be longer than 1.25s"},
		"two lost heartbeats end it": {Filter, Overrides{Heartbeat: 27 * time.Millisecond},
			"(125ms minus a margin of 45ms)"},
		"the same with whole seconds": {Address, Overrides{Heartbeat: 500 * time.Millisecond},
			"(1.6s minus a margin of 250ms)"},
		"leaders overlap": {Filter, Overrides{RaftLease: time.Second}, "must not exceed raft_heartbeat"},
		"one lost heartbeat disqualifies": {Filter, Overrides{Suspect: 30 * time.Millisecond},
			"at least twice heartbeat"},
		"patience that is shorter": {Filter, Overrides{ExtendedLease: 100 * time.Millisecond},
			"must not exceed extended_lease (100ms)"},
		"a longest that is shorter": {Filter, Overrides{Longest: 500 * time.Millisecond},
			"must not exceed max_lease (500ms)"},
		"more than anybody can count": {Filter, Overrides{Heartbeat: time.Millisecond}, "must be at least 5ms"},
		"negative":                    {Filter, Overrides{Lease: -1}, "lease is -1ns, but must be greater than 0"},
		"all faults are told, not one": {Filter, Overrides{Heartbeat: time.Second, RaftLease: time.Second},
			"two lost heartbeats"},
		"all faults are told, the other": {Filter, Overrides{Heartbeat: time.Second, RaftLease: time.Second},
			"must not exceed raft_heartbeat"},
	} {
		if _, err := Derive(Fast, c.l, c.o); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want something about %q", name, err, c.want)
		}
	}
}

// On a node without the filter, every lease must allow an address lifetime of at least one second.
func TestTimingWithoutFilter(t *testing.T) {
	for _, p := range Profiles {
		for _, l := range Layers {
			cluster, err := Derive(p, l, Overrides{})
			if err != nil {
				t.Fatal(err)
			}
			for _, late := range []time.Duration{0, LinuxRemovalDelay, LinuxRemovalDelay + time.Millisecond, AssumedRemovalDelay} {
				own, err := cluster.WithoutFilter(late)
				if err != nil || own.Usable(own.Lease) < time.Second+3*own.Heartbeat || own.Lease > own.ExtendedLease ||
					own.Usable(own.Lease) > own.Lease-late || own.Longest != cluster.Longest || own.Lease < cluster.Lease {
					t.Errorf("%s, %s, %v late: %+v, %v", p, l, late, own, err)
				}
			}
		}
	}
	short, err := Derive(Fast, Filter, Overrides{Longest: 2 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := short.WithoutFilter(AssumedRemovalDelay); err == nil || !strings.Contains(err.Error(), "max_lease is 2s") {
		t.Errorf("voters that promise too little: %v", err)
	}
}

func TestKernelLifetime(t *testing.T) {
	now := time.Unix(1000, 0)
	for left, want := range map[time.Duration]time.Duration{-time.Second: 0, 0: 0, 999 * time.Millisecond: 0,
		time.Second: time.Second, 1999 * time.Millisecond: time.Second, 2 * time.Second: 2 * time.Second} {
		if got := KernelLifetime(now, now.Add(left)); got != want {
			t.Errorf("%s left: %s, want %s", left, got, want)
		}
	}
}
