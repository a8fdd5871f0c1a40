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

	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

// These tests inject common faults under the configurations in testdata/cases, which mostly use default
// settings. A healthy node must not stay idle while the service is down (L1), so each test limits the outage.

// databaseDownPath returns the path of the file that makes the health pages of all nodes fail. They hang if it contains
// "hang", and return status 500 otherwise.
func (f *fixture) databaseDownPath() string { return filepath.Join(f.Lab.Dir(), "database-away") }

// loadCaseConfig writes the start script of the service and returns a configuration from testdata/cases that
// uses it.
func (f *fixture) loadCaseConfig(name string) string {
	text, err := os.ReadFile(filepath.Join("testdata", "cases", name))
	f.must(err)
	service := filepath.Join(f.Lab.Dir(), "service")
	script := fmt.Sprintf("#!/bin/sh\nexec %s -database-away %s\n", filepath.Join(f.Bin, "testservice"), f.databaseDownPath())
	f.must(os.WriteFile(service, []byte(script), 0o755))
	return strings.ReplaceAll(string(text), "SERVICE", service)
}

// newCaseFixture marks the test as parallel and starts a cluster with a configuration from testdata/cases.
func newCaseFixture(t *testing.T, name string) *fixture {
	t.Helper()
	t.Parallel()
	f := newFixture(t, Options{Name: "case", NoApply: true})
	f.must(f.Apply(f.ctx, f.loadCaseConfig(name)))
	f.mustBeReady()
	f.must(f.StartInstruments())
	f.must(f.waitSteady(f.ctx, time.Now()))
	return f
}

// defaultFailoverTime is the time within which the default timing replaces a dead owner.
const defaultFailoverTime = 13 * time.Second

const caseServiceCommand = "/testservice -database-away"

// Three crashes within a minute exceed the failure thresholds. The service must still recover each time.
func TestHotServiceKilledThreeTimes(t *testing.T) {
	f := newCaseFixture(t, "hot.toml")
	for i := range 3 {
		f.expectOutageWithin(fmt.Sprint("kill ", i+1), 2*time.Second, func() { f.killProcesses(f.owner(), caseServiceCommand) })
	}
	f.mustBeReady()
}

// The service on a hot standby must be restarted however often it crashes.
func TestCrashedStandbyServiceIsRestarted(t *testing.T) {
	f := newCaseFixture(t, "hot.toml")
	owner := f.owner()
	for range 3 {
		f.eventually("the standby runs", func() (bool, string) {
			return len(f.findProcesses(OtherMember(owner), caseServiceCommand)) == 1, f.describeGroup(f.ctx)
		})
		f.killProcesses(OtherMember(owner), caseServiceCommand)
		f.eventually("it is dead", func() (bool, string) { return len(f.findProcesses(OtherMember(owner), caseServiceCommand)) == 0, "" })
	}
	f.expectOutageWithin("the owner's service killed", 2*time.Second, func() { f.killProcesses(owner, caseServiceCommand) })
	f.mustBeReady()
}

// The health pages of all nodes fail because their database is down. The group must stay, although the nodes
// detect the failure at different times, and the cluster must recover without intervention.
func TestSharedDependencyFailureCausesNoFailover(t *testing.T) {
	f := newCaseFixture(t, "hot.toml")
	first := f.owner()
	f.expectOutageWithin("health pages answer 500", time.Second, func() {
		f.must(os.WriteFile(f.databaseDownPath(), nil, 0o644))
		f.eventually("the status says so", func() (bool, string) {
			st, err := f.Status(f.ctx)
			return err == nil && st.Health == api.HealthDown && strings.Contains(fmt.Sprint(st.Incidents), "500"),
				fmt.Sprint(st.Health, MainGroup(st), err)
		})
		time.Sleep(10 * time.Second) // Any resulting restart or move starts within this time.
	})
	f.expectOutageWithin("the pages are well", time.Second, func() { f.must(os.Remove(f.databaseDownPath())) })
	f.mustBeReady()
	if now := f.owner(); now != first {
		t.Errorf("the group went from %s to %s", first, now)
	}
}

// The health pages of all nodes block on their database for longer than hung_timeout, while other pages
// respond.
func TestSharedDependencyHangKillsNoService(t *testing.T) {
	f := newCaseFixture(t, "two-pages.toml")
	first := f.owner()
	running := func() []int {
		return append(f.findProcesses("tomcat1", caseServiceCommand), f.findProcesses("tomcat2", caseServiceCommand)...)
	}
	before := running()
	f.expectOutageWithin("health pages hang", time.Second, func() {
		f.must(os.WriteFile(f.databaseDownPath(), []byte("hang"), 0o644))
		time.Sleep(40 * time.Second) // The default hung_timeout is 30 s.
		st, err := f.Status(f.ctx)
		f.must(err)
		if st.Health != api.HealthDown { // Both pages belong to one application, which is failing.
			t.Errorf("the cluster is %s", st.Health)
		}
	})
	f.expectOutageWithin("the pages are well", time.Second, func() { f.must(os.Remove(f.databaseDownPath())) })
	f.mustBeReady()
	if now := running(); !slices.Equal(now, before) {
		t.Errorf("processes %v, were %v", now, before)
	}
	if now := f.owner(); now != first {
		t.Errorf("the group went from %s to %s", first, now)
	}
}

// A service crashes twice on one node and fails over. That node must still take the group back after a
// switchover, a drain or a power cut, because it is the only candidate.
func TestColdGroupReturnsToPreviouslyFailedNode(t *testing.T) {
	f := newCaseFixture(t, "cold.toml")
	first := f.owner()
	for _, end := range []string{"group move", "node drain", "power cut"} {
		for i := 0; i < 2 && f.owner() == first; i++ {
			f.expectOutageWithin(fmt.Sprint("kill ", i+1), 3*time.Second, func() { f.killProcesses(first, caseServiceCommand) })
		}
		second := f.owner()
		if second == first {
			t.Fatalf("%s: the group is still on %s", end, first)
		}
		limit := 5 * time.Second
		if end == "power cut" {
			limit = defaultFailoverTime + 4*time.Second
		}
		f.expectOutageWithin(end, limit, func() {
			switch end {
			case "group move":
				_, err := f.Hactl(f.ctx, "witness", "group", "move", Group, "--wait", "--timeout", "10s")
				f.must(err)
			case "node drain":
				_, err := f.Hactl(f.ctx, "witness", "node", "drain", second, "--wait", "--timeout", "10s")
				f.must(err)
				_, err = f.Hactl(f.ctx, "witness", "node", "resume", second)
				f.must(err)
			default:
				f.must(f.Lab.Node(second).PowerCut())
			}
		})
		if now := f.owner(); now != first {
			t.Errorf("%s: the group is on %s", end, now)
		}
	}
}

// A noncritical resource has failed permanently. The main service of its group must still recover from a
// crash.
func TestFailedSideResourceDoesNotBlockRecovery(t *testing.T) {
	f := newCaseFixture(t, "side.toml")
	owner := f.owner()
	f.expectOutageWithin("the side resource killed", time.Second, func() {
		f.killProcesses(owner, "/bin/sleep 1000000")
		f.eventually("its failure is seen, and is no outage", func() (bool, string) {
			st, err := f.Status(f.ctx)
			return err == nil && MainGroup(st).State == "partial-online" && st.Health == api.HealthDegraded,
				fmt.Sprint(MainGroup(st).State, st.Health, err)
		})
	})
	f.expectOutageWithin("the service killed", 2*time.Second, func() { f.killProcesses(owner, caseServiceCommand) })
}

// The VIP was added manually on the standby. The status must warn about it, and a failover must still work.
func TestLeftoverVIPOnStandby(t *testing.T) {
	f := newCaseFixture(t, "hot.toml")
	owner := f.owner()
	f.must(f.Lab.Node(OtherMember(owner)).AddAddr(netip.PrefixFrom(f.VIP.Addr(), 24)))
	f.eventually("the status warns", func() (bool, string) {
		st, err := f.Status(f.ctx)
		in, _ := st.FindIncident(catalog.VIPAddedManually)
		return strings.Contains(in.Summary, f.VIP.Addr().String()), fmt.Sprint(st.Incidents, err)
	})
	f.expectOutageWithin("power cut", defaultFailoverTime+2*time.Second, func() { f.must(f.Lab.Node(owner).PowerCut()) })
}

// The members reach each other only through the witness, with a round trip of 40 ms. The status must name the
// broken link, and a crashed service must fail over as usual, even if the owner is the leader.
func TestWitnessRelaysBetweenPartitionedMembers(t *testing.T) {
	f := newCaseFixture(t, "hot.toml")
	f.must(f.Lab.DisturbNode("witness", lab.Disturbance{Delay: 20 * time.Millisecond}))
	owner := f.owner()
	f.expectOutageWithin("the link between the members breaks", time.Second, func() {
		f.must(f.Lab.Partition(owner, OtherMember(owner)))
		f.eventually("status names the link", func() (bool, string) {
			out, _ := f.Hactl(f.ctx, OtherMember(owner), "status")
			output := unwrapLines(out)
			return strings.Contains(output, string(catalog.NodesDisconnected)), out
		})
	})
	for range 2 { // The owner is the leader in at least one round.
		f.eventually("the standby is ready", func() (bool, string) {
			st, err := f.Status(f.ctx)
			return err == nil && MainGroup(st).State == "online" && slices.ContainsFunc(MainGroup(st).Standbys,
				func(s api.StandbyStatus) bool { return s.Ready }), f.describeGroup(f.ctx)
		})
		from := f.owner()
		f.expectOutageWithin("the service there dies", 2*time.Second, func() {
			for _, pid := range f.findProcesses(from, caseServiceCommand) {
				f.must(f.Lab.Node(from).Kill9(pid))
			}
			f.eventually("the other member serves", func() (bool, string) {
				st, err := f.Status(f.ctx)
				return err == nil && MainGroup(st).Owner == OtherMember(from), f.describeGroup(f.ctx)
			})
		})
	}
	f.must(f.Lab.Heal())
	f.mustBeReady()
}

// The round trip to the witness takes 60 ms. Nodes must reconnect after a link failure, so that a later
// failover has quorum.
func TestHighLatencyWitness(t *testing.T) {
	f := newCaseFixture(t, "hot.toml")
	f.must(f.Lab.DisturbNode("witness", lab.Disturbance{Delay: 30 * time.Millisecond}))
	owner := f.owner()
	for _, node := range []string{"witness", OtherMember(owner)} {
		f.expectOutageWithin("the cable of "+node+" is out for a while", time.Second, func() {
			f.must(f.Lab.Node(node).CableOut())
			f.eventually(node+" is lost", func() (bool, string) {
				out, _ := f.Hactl(f.ctx, owner, "events", "--node", node, "--code", string(catalog.NodeDown))
				return strings.Contains(out, "Node "+node+" is down"), out
			})
			f.must(f.Lab.Node(node).CableIn())
			f.mustBeReady()
		})
	}
	f.expectOutageWithin("the owner is lost", defaultFailoverTime+outageMargin, func() { f.must(f.Lab.Node(owner).PowerCut()) })
}
