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

// Cases are ordinary faults under the configurations in testdata/cases, as an administrator writes them: what is not
// in the file has its default. A healthy node must not idle beside a dead service (L1), so each says how long clients
// may be without an answer.

// trial is a cluster with one of those configurations.
type trial struct {
	*rescue
	away string // while this file exists, the health page answers 500 on every node
}

// file is a configuration of testdata/cases for this cluster.
func (r *trial) file(name string) string {
	text, err := os.ReadFile(filepath.Join("testdata", "cases", name))
	r.must(err)
	r.away = filepath.Join(r.Lab.Dir(), "database-away")
	service := filepath.Join(r.Lab.Dir(), "service")
	script := fmt.Sprintf("#!/bin/sh\nexec %s -database-away %s\n", filepath.Join(r.Bin, "testservice"), r.away)
	r.must(os.WriteFile(service, []byte(script), 0o755))
	return strings.ReplaceAll(string(text), "SERVICE", service)
}

// tried forms a cluster and puts a configuration in force; the group is online with a ready standby.
func tried(t *testing.T, name string) *trial {
	t.Helper()
	beside(t)
	r := &trial{rescue: rescued(t, Options{Name: "case", NoApply: true})}
	r.must(r.Apply(r.ctx, r.file(name)))
	r.must(r.WaitReady(r.ctx))
	r.must(r.Instruments())
	r.must(r.steady(r.ctx, time.Now()))
	return r
}

// patience is how long a trial waits for service beyond the bound before it gives up.
const patience = 10 * time.Second

// defaultFailover is the time within which the default timing replaces a dead owner.
const defaultFailover = 13 * time.Second

// served does something, and waits until clients are answered steadily again. They may go without an answer for as
// long as bound.
func (r *trial) served(what string, bound time.Duration, do func()) {
	r.t.Helper()
	since := r.Client.Mark()
	do()
	done := time.Now()
	for from := done; ; time.Sleep(20 * time.Millisecond) {
		now := time.Now()
		report, err := r.Client.Report(from)
		r.must(err)
		switch {
		case report.Failed > 0 || report.Gap > quiet/2:
			from = now
		case report.OK > 0 && now.Sub(from) > quiet:
			all, err := r.Client.Report(since)
			r.must(err)
			r.t.Logf("%s: outage %s, %d failed, %s", what, all.Gap.Round(time.Millisecond), all.Failed, r.describe(r.ctx))
			if all.Gap > bound {
				r.t.Errorf("%s: outage %s, more than %s", what, all.Gap.Round(time.Millisecond), bound)
			}
			return
		}
		if now.Sub(done) > bound+patience {
			out, _ := r.Hactl(r.ctx, "witness", "status")
			r.t.Fatalf("%s: no service for %s: %s\n%s", what, now.Sub(since).Round(time.Second), r.describe(r.ctx), out)
		}
	}
}

func (r *trial) owner() string {
	r.t.Helper()
	owner, err := r.Owner(r.ctx)
	r.must(err)
	return owner
}

// pids of the processes on a node whose command line holds a word.
func (r *trial) pids(node, word string) (out []int) {
	for _, pid := range r.Lab.Node(node).PIDs() {
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if err == nil && strings.Contains(strings.ReplaceAll(string(line), "\x00", " "), word) {
			out = append(out, pid)
		}
	}
	return out
}

// kill ends the processes on a node whose command line holds a word with signal 9. There must be one.
func (r *trial) kill(node, word string) {
	r.t.Helper()
	pids := r.pids(node, word)
	if len(pids) == 0 {
		r.t.Fatalf("%q does not run on %s", word, node)
	}
	for _, pid := range pids {
		r.must(r.Lab.Node(node).Kill9(pid))
	}
}

const testservice = "/testservice -database-away"

// TestHotServiceKilledThreeTimes in less than a minute: somebody always takes over, whatever was counted.
func TestHotServiceKilledThreeTimes(t *testing.T) {
	r := tried(t, "hot.toml")
	for i := range 3 {
		r.served(fmt.Sprint("kill ", i+1), 2*time.Second, func() { r.kill(r.owner(), testservice) })
	}
	r.ready()
}

// TestDeadStandbyIsStartedAgain for as long as its node is well: it is the insurance.
func TestDeadStandbyIsStartedAgain(t *testing.T) {
	r := tried(t, "hot.toml")
	owner := r.owner()
	for range 3 {
		r.until("the standby runs", func() (bool, string) {
			return len(r.pids(Other(owner), testservice)) == 1, r.describe(r.ctx)
		})
		r.kill(Other(owner), testservice)
		r.until("it is dead", func() (bool, string) { return len(r.pids(Other(owner), testservice)) == 0, "" })
	}
	r.served("the owner's service killed", 2*time.Second, func() { r.kill(owner, testservice) })
	r.ready()
}

// TestHealthPageNeedsWhatIsAway: the health pages of all nodes fail because of what they share. Clients are served as
// before, and nothing is left to be done when it is back. The group stays, though the nodes do not notice at the same
// moment.
func TestHealthPageNeedsWhatIsAway(t *testing.T) {
	r := tried(t, "hot.toml")
	first := r.owner()
	r.served("health pages answer 500", time.Second, func() {
		r.must(os.WriteFile(r.away, nil, 0o644))
		r.until("the status says so", func() (bool, string) {
			st, err := r.Status(r.ctx)
			return err == nil && st.Health == api.HealthDegraded && strings.Contains(fmt.Sprint(Web(st)), "500"),
				fmt.Sprint(st.Health, Web(st), err)
		})
		time.Sleep(10 * time.Second) // any restart or move that this leads to has begun by then
	})
	r.served("the pages are well", time.Second, func() { r.must(os.Remove(r.away)) })
	r.ready()
	if now := r.owner(); now != first {
		t.Errorf("the group went from %s to %s", first, now)
	}
}

// TestAHealthPageHangsForWhatIsAway: the health pages of all nodes wait for their database for longer than
// hung_timeout, while other pages are answered. No service is killed for it.
func TestAHealthPageHangsForWhatIsAway(t *testing.T) {
	r := tried(t, "two-pages.toml")
	first := r.owner()
	running := func() []int { return append(r.pids("tomcat1", testservice), r.pids("tomcat2", testservice)...) }
	before := running()
	r.served("health pages hang", time.Second, func() {
		r.must(os.WriteFile(r.away, []byte("hang"), 0o644))
		time.Sleep(40 * time.Second) // hung_timeout is 30 s
		st, err := r.Status(r.ctx)
		r.must(err)
		if st.Health != api.HealthDegraded {
			t.Errorf("the cluster is %s", st.Health)
		}
	})
	r.served("the pages are well", time.Second, func() { r.must(os.Remove(r.away)) })
	r.ready()
	if now := running(); !slices.Equal(now, before) {
		t.Errorf("processes %v, were %v", now, before)
	}
	if now := r.owner(); now != first {
		t.Errorf("the group went from %s to %s", first, now)
	}
}

// TestColdReturnsToWhereItFailed: a service died twice on one node and runs on the other one, which an administrator
// empties, or which loses its power. The first one takes it back: nobody else is there.
func TestColdReturnsToWhereItFailed(t *testing.T) {
	r := tried(t, "cold.toml")
	first := r.owner()
	for _, end := range []string{"group move", "node drain", "power cut"} {
		for i := 0; i < 2 && r.owner() == first; i++ {
			r.served(fmt.Sprint("kill ", i+1), 3*time.Second, func() { r.kill(first, testservice) })
		}
		second := r.owner()
		if second == first {
			t.Fatalf("%s: the group is still on %s", end, first)
		}
		bound := 5 * time.Second
		if end == "power cut" {
			bound = defaultFailover + 4*time.Second
		}
		r.served(end, bound, func() {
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

// TestOnlyTheSideResourceStaysFailed when the service of its group dies after it.
func TestOnlyTheSideResourceStaysFailed(t *testing.T) {
	r := tried(t, "side.toml")
	owner := r.owner()
	r.served("the side resource killed", time.Second, func() {
		r.kill(owner, "/bin/sleep 1000000")
		r.until("its failure is seen, and is no outage", func() (bool, string) {
			st, err := r.Status(r.ctx)
			return err == nil && Web(st).State == "partial-online" && st.Health == api.HealthDegraded,
				fmt.Sprint(Web(st).State, st.Health, err)
		})
	})
	r.served("the service killed", 2*time.Second, func() { r.kill(owner, testservice) })
}

// TestAddressLeftOnTheStandby by a manual set-up: somebody is told, and it is taken over when the owner is gone.
func TestAddressLeftOnTheStandby(t *testing.T) {
	r := tried(t, "hot.toml")
	owner := r.owner()
	r.must(r.Lab.Node(Other(owner)).AddAddr(netip.PrefixFrom(r.VIP.Addr(), 24)))
	r.until("the status warns", func() (bool, string) {
		st, err := r.Status(r.ctx)
		return slices.ContainsFunc(st.Warnings, func(w string) bool { return strings.Contains(w, r.VIP.Addr().String()) }),
			fmt.Sprint(st.Warnings, err)
	})
	r.served("power cut", defaultFailover+2*time.Second, func() { r.must(r.Lab.Node(owner).PowerCut()) })
}

// TestTheMembersDoNotReachEachOther, but both reach the witness, which carries their messages and is 40 ms away. status
// names the link, and a service that dies is failed over as ever, also when the owner leads.
func TestTheMembersDoNotReachEachOther(t *testing.T) {
	r := tried(t, "hot.toml")
	r.must(r.Lab.DisturbNode("witness", lab.Disturbance{Delay: 20 * time.Millisecond}))
	owner := r.owner()
	r.served("the link between the members breaks", time.Second, func() {
		r.must(r.Lab.Partition(owner, Other(owner)))
		r.until("status names the link", func() (bool, string) {
			out, _ := r.Hactl(r.ctx, Other(owner), "status")
			said := strings.Join(strings.Fields(out), " ") // lines are wrapped
			return strings.Contains(said, "do not reach each other"), out
		})
	})
	for range 2 { // the owner leads at least once
		r.until("the standby is ready", func() (bool, string) {
			st, err := r.Status(r.ctx)
			return err == nil && Web(st).State == "online" && slices.ContainsFunc(Web(st).Standbys,
				func(s api.StandbyStatus) bool { return s.Ready }), r.describe(r.ctx)
		})
		from := r.owner()
		r.served("the service there dies", 2*time.Second, func() {
			for _, pid := range r.pids(from, testservice) {
				r.must(r.Lab.Node(from).Kill9(pid))
			}
			r.until("the other member serves", func() (bool, string) {
				st, err := r.Status(r.ctx)
				return err == nil && Web(st).Owner == Other(from), r.describe(r.ctx)
			})
		})
	}
	r.must(r.Lab.Heal())
	r.ready()
}

// TestAWitnessAtAnotherSite is 60 ms away. Each node finds it again after a cable was out, so that its vote is there
// when the owner is lost.
func TestAWitnessAtAnotherSite(t *testing.T) {
	r := tried(t, "hot.toml")
	r.must(r.Lab.DisturbNode("witness", lab.Disturbance{Delay: 30 * time.Millisecond}))
	owner := r.owner()
	for _, node := range []string{"witness", Other(owner)} {
		r.served("the cable of "+node+" is out for a while", time.Second, func() {
			r.must(r.Lab.Node(node).CableOut())
			r.until(node+" is lost", func() (bool, string) {
				out, _ := r.Hactl(r.ctx, owner, "events")
				return strings.Contains(out, "node "+node+" is lost"), out
			})
			r.must(r.Lab.Node(node).CableIn())
			r.ready()
		})
	}
	r.served("the owner is lost", defaultFailover+slack, func() { r.must(r.Lab.Node(owner).PowerCut()) })
}
