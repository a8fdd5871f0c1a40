//go:build release

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/api"
	"hacluster/test/lab"
)

// These tests inject common faults under the configurations in testdata/cases, which mostly use default
// settings. A healthy node must not stay idle while the service is down (L1), so each test limits the outage.

type trial struct {
	*fixture
	away string
}

// loadCaseConfig writes the start script of the service and returns a configuration from testdata/cases that
// uses it.
func (r *trial) loadCaseConfig(name string) string {
	text, err := os.ReadFile(filepath.Join("testdata", "cases", name))
	r.must(err)
	r.away = filepath.Join(r.Lab.Dir(), "database-away")
	service := filepath.Join(r.Lab.Dir(), "service")
	script := fmt.Sprintf("#!/bin/sh\nexec %s -database-away %s\n", filepath.Join(r.Bin, "testservice"), r.away)
	r.must(os.WriteFile(service, []byte(script), 0o755))
	return strings.ReplaceAll(string(text), "SERVICE", service)
}

// newCaseFixture marks the test as parallel and starts a cluster with a configuration from testdata/cases.
func newCaseFixture(t *testing.T, name string) *trial {
	t.Helper()
	beside(t)
	r := &trial{fixture: newFixture(t, Options{Name: "case", NoApply: true})}
	r.must(r.Apply(r.ctx, r.loadCaseConfig(name)))
	r.must(r.WaitReady(r.ctx))
	r.must(r.StartInstruments())
	r.must(r.waitSteady(r.ctx, time.Now()))
	return r
}

// recoveryTimeout is how long a test continues to wait for recovery after the outage has exceeded its limit.
const recoveryTimeout = 10 * time.Second

// defaultFailoverTime is the time within which the default timing replaces a dead owner.
const defaultFailoverTime = 13 * time.Second

// expectOutageWithin calls do, waits until client requests succeed steadily, and checks that the outage did
// not exceed limit.
func (r *trial) expectOutageWithin(what string, limit time.Duration, do func()) {
	r.t.Helper()
	since := r.Client.Mark()
	do()
	done := time.Now()
	for from := done; ; time.Sleep(20 * time.Millisecond) {
		now := time.Now()
		report, err := r.Client.Report(from)
		r.must(err)
		switch {
		case report.Failed > 0 || report.Gap > steadyPeriod/2:
			from = now
		case report.OK > 0 && now.Sub(from) > steadyPeriod:
			all, err := r.Client.Report(since)
			r.must(err)
			r.t.Logf("%s: outage %s, %d failed, %s", what, all.Gap.Round(time.Millisecond), all.Failed, r.describeGroup(r.ctx))
			if all.Gap > limit {
				r.t.Errorf("%s: outage %s, more than %s", what, all.Gap.Round(time.Millisecond), limit)
			}
			return
		}
		if now.Sub(done) > limit+recoveryTimeout {
			out, _ := r.Hactl(r.ctx, "witness", "status")
			r.t.Fatalf("%s: no service for %s: %s\n%s", what, now.Sub(since).Round(time.Second), r.describeGroup(r.ctx), out)
		}
	}
}

func (r *trial) owner() string {
	r.t.Helper()
	owner, err := r.Owner(r.ctx)
	r.must(err)
	return owner
}

func (r *trial) pids(node, word string) (out []int) {
	for _, pid := range r.Lab.Node(node).PIDs() {
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if err == nil && strings.Contains(strings.ReplaceAll(string(line), "\x00", " "), word) {
			out = append(out, pid)
		}
	}
	return out
}

// killProcesses sends SIGKILL to the processes on a node whose command line contains word. At least one must
// exist.
func (r *trial) killProcesses(node, word string) {
	r.t.Helper()
	pids := r.pids(node, word)
	if len(pids) == 0 {
		r.t.Fatalf("%q does not run on %s", word, node)
	}
	for _, pid := range pids {
		r.must(r.Lab.Node(node).Kill9(pid))
	}
}

const caseServiceCommand = "/testservice -database-away"

// Three crashes within a minute exceed the failure thresholds. The service must still recover each time.
func TestHotServiceKilledThreeTimes(t *testing.T) {
	r := newCaseFixture(t, "hot.toml")
	for i := range 3 {
		r.expectOutageWithin(fmt.Sprint("kill ", i+1), 2*time.Second, func() { r.killProcesses(r.owner(), caseServiceCommand) })
	}
	r.mustBeReady()
}

// The service on a hot standby must be restarted however often it crashes.
func TestCrashedStandbyServiceIsRestarted(t *testing.T) {
	r := newCaseFixture(t, "hot.toml")
	owner := r.owner()
	for range 3 {
		r.eventually("the standby runs", func() (bool, string) {
			return len(r.pids(OtherMember(owner), caseServiceCommand)) == 1, r.describeGroup(r.ctx)
		})
		r.killProcesses(OtherMember(owner), caseServiceCommand)
		r.eventually("it is dead", func() (bool, string) { return len(r.pids(OtherMember(owner), caseServiceCommand)) == 0, "" })
	}
	r.expectOutageWithin("the owner's service killed", 2*time.Second, func() { r.killProcesses(owner, caseServiceCommand) })
	r.mustBeReady()
}

// The health pages of all nodes fail because their database is down. The group must stay, although the nodes
// detect the failure at different times, and the cluster must recover without intervention.
func TestSharedDependencyFailureCausesNoFailover(t *testing.T) {
	r := newCaseFixture(t, "hot.toml")
	first := r.owner()
	r.expectOutageWithin("health pages answer 500", time.Second, func() {
		r.must(os.WriteFile(r.away, nil, 0o644))
		r.eventually("the status says so", func() (bool, string) {
			st, err := r.Status(r.ctx)
			return err == nil && st.Health == api.HealthDegraded && strings.Contains(fmt.Sprint(MainGroup(st)), "500"),
				fmt.Sprint(st.Health, MainGroup(st), err)
		})
		time.Sleep(10 * time.Second) // Any resulting restart or move starts within this time.
	})
	r.expectOutageWithin("the pages are well", time.Second, func() { r.must(os.Remove(r.away)) })
	r.mustBeReady()
	if now := r.owner(); now != first {
		t.Errorf("the group went from %s to %s", first, now)
	}
}

// The health pages of all nodes block on their database for longer than hung_timeout, while other pages
// respond.
func TestSharedDependencyHangKillsNoService(t *testing.T) {
	r := newCaseFixture(t, "two-pages.toml")
	first := r.owner()
	running := func() []int {
		return append(r.pids("tomcat1", caseServiceCommand), r.pids("tomcat2", caseServiceCommand)...)
	}
	before := running()
	r.expectOutageWithin("health pages hang", time.Second, func() {
		r.must(os.WriteFile(r.away, []byte("hang"), 0o644))
		time.Sleep(40 * time.Second) // The default hung_timeout is 30 s.
		st, err := r.Status(r.ctx)
		r.must(err)
		if st.Health != api.HealthDegraded {
			t.Errorf("the cluster is %s", st.Health)
		}
	})
	r.expectOutageWithin("the pages are well", time.Second, func() { r.must(os.Remove(r.away)) })
	r.mustBeReady()
	if now := running(); !slices.Equal(now, before) {
		t.Errorf("processes %v, were %v", now, before)
	}
	if now := r.owner(); now != first {
		t.Errorf("the group went from %s to %s", first, now)
	}
}

// A service crashes twice on one node and fails over. That node must still take the group back after a
// switchover, a drain or a power cut, because it is the only candidate.
func TestColdGroupReturnsToPreviouslyFailedNode(t *testing.T) {
	r := newCaseFixture(t, "cold.toml")
	first := r.owner()
	for _, end := range []string{"group move", "node drain", "power cut"} {
		for i := 0; i < 2 && r.owner() == first; i++ {
			r.expectOutageWithin(fmt.Sprint("kill ", i+1), 3*time.Second, func() { r.killProcesses(first, caseServiceCommand) })
		}
		second := r.owner()
		if second == first {
			t.Fatalf("%s: the group is still on %s", end, first)
		}
		limit := 5 * time.Second
		if end == "power cut" {
			limit = defaultFailoverTime + 4*time.Second
		}
		r.expectOutageWithin(end, limit, func() {
			switch end {
			case "group move":
				_, err := r.Hactl(r.ctx, "witness", "group", "move", Group, "--wait", "--timeout", "10s")
				r.must(err)
			case "node drain":
				_, err := r.Hactl(r.ctx, "witness", "node", "drain", second, "--wait", "--timeout", "10s")
				r.must(err)
				_, err = r.Hactl(r.ctx, "witness", "node", "resume", second)
				r.must(err)
			default:
				r.must(r.Lab.Node(second).PowerCut())
			}
		})
		if now := r.owner(); now != first {
			t.Errorf("%s: the group is on %s", end, now)
		}
	}
}

// A noncritical resource has failed permanently. The main service of its group must still recover from a
// crash.
func TestFailedSideResourceDoesNotBlockRecovery(t *testing.T) {
	r := newCaseFixture(t, "side.toml")
	owner := r.owner()
	r.expectOutageWithin("the side resource killed", time.Second, func() {
		r.killProcesses(owner, "/bin/sleep 1000000")
		r.eventually("its failure is seen, and is no outage", func() (bool, string) {
			st, err := r.Status(r.ctx)
			return err == nil && MainGroup(st).State == "partial-online" && st.Health == api.HealthDegraded,
				fmt.Sprint(MainGroup(st).State, st.Health, err)
		})
	})
	r.expectOutageWithin("the service killed", 2*time.Second, func() { r.killProcesses(owner, caseServiceCommand) })
}

// The VIP was added manually on the standby. The status must warn about it, and a failover must still work.
func TestLeftoverVIPOnStandby(t *testing.T) {
	r := newCaseFixture(t, "hot.toml")
	owner := r.owner()
	r.must(r.Lab.Node(OtherMember(owner)).AddAddr(netip.PrefixFrom(r.VIP.Addr(), 24)))
	r.eventually("the status warns", func() (bool, string) {
		st, err := r.Status(r.ctx)
		return slices.ContainsFunc(st.Warnings, func(w string) bool { return strings.Contains(w, r.VIP.Addr().String()) }),
			fmt.Sprint(st.Warnings, err)
	})
	r.expectOutageWithin("power cut", defaultFailoverTime+2*time.Second, func() { r.must(r.Lab.Node(owner).PowerCut()) })
}

// The members reach each other only through the witness, with a round trip of 40 ms. The status must name the
// broken link, and a crashed service must fail over as usual, even if the owner is the leader.
func TestWitnessRelaysBetweenPartitionedMembers(t *testing.T) {
	r := newCaseFixture(t, "hot.toml")
	r.must(r.Lab.DisturbNode("witness", lab.Disturbance{Delay: 20 * time.Millisecond}))
	owner := r.owner()
	r.expectOutageWithin("the link between the members breaks", time.Second, func() {
		r.must(r.Lab.Partition(owner, OtherMember(owner)))
		r.eventually("status names the link", func() (bool, string) {
			out, _ := r.Hactl(r.ctx, OtherMember(owner), "status")
			output := strings.Join(strings.Fields(out), " ")
			return strings.Contains(output, "do not reach each other"), out
		})
	})
	for range 2 { // The owner is the leader in at least one round.
		r.eventually("the standby is ready", func() (bool, string) {
			st, err := r.Status(r.ctx)
			return err == nil && MainGroup(st).State == "online" && slices.ContainsFunc(MainGroup(st).Standbys,
				func(s api.StandbyStatus) bool { return s.Ready }), r.describeGroup(r.ctx)
		})
		from := r.owner()
		r.expectOutageWithin("the service there dies", 2*time.Second, func() {
			for _, pid := range r.pids(from, caseServiceCommand) {
				r.must(r.Lab.Node(from).Kill9(pid))
			}
			r.eventually("the other member serves", func() (bool, string) {
				st, err := r.Status(r.ctx)
				return err == nil && MainGroup(st).Owner == OtherMember(from), r.describeGroup(r.ctx)
			})
		})
	}
	r.must(r.Lab.Heal())
	r.mustBeReady()
}

// The round trip to the witness takes 60 ms. Nodes must reconnect after a link failure, so that a later
// failover has quorum.
func TestHighLatencyWitness(t *testing.T) {
	r := newCaseFixture(t, "hot.toml")
	r.must(r.Lab.DisturbNode("witness", lab.Disturbance{Delay: 30 * time.Millisecond}))
	owner := r.owner()
	for _, node := range []string{"witness", OtherMember(owner)} {
		r.expectOutageWithin("the cable of "+node+" is out for a while", time.Second, func() {
			r.must(r.Lab.Node(node).CableOut())
			r.eventually(node+" is lost", func() (bool, string) {
				out, _ := r.Hactl(r.ctx, owner, "events")
				return strings.Contains(out, "node "+node+" is lost"), out
			})
			r.must(r.Lab.Node(node).CableIn())
			r.mustBeReady()
		})
	}
	r.expectOutageWithin("the owner is lost", defaultFailoverTime+outageMargin, func() { r.must(r.Lab.Node(owner).PowerCut()) })
}
