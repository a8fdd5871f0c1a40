//go:build release

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
	"hacluster/test/report"
)

// impact is what an event has cost.
type impact struct {
	downtime            time.Duration // Sum of all periods in which requests failed.
	sessionsLost        bool
	neededAdministrator bool          // The service stayed down until the test repaired the fault.
	vipTwice            time.Duration // Time in which both members answered for the virtual IP (S1).
	serviceTwice        time.Duration // Time in which the exclusive service executed on both members (S2).
	shutdown            time.Duration // Duration of the last member's shutdown, if the event includes it.
}

func (i impact) exceeds(limit impact) bool {
	return i.downtime > limit.downtime || i.shutdown > limit.shutdown ||
		i.vipTwice > limit.vipTwice || i.serviceTwice > limit.serviceTwice ||
		(i.sessionsLost && !limit.sessionsLost) || (i.neededAdministrator && !limit.neededAdministrator)
}

func (i impact) String() string {
	return fmt.Sprintf("down %.1f s, sessions lost %v, administrator %v, virtual IP twice %.2f s, service twice %.2f s, shutdown %.1f s",
		i.downtime.Seconds(), i.sessionsLost, i.neededAdministrator, i.vipTwice.Seconds(), i.serviceTwice.Seconds(), i.shutdown.Seconds())
}

// cellText describes the impact for the manual. It omits a downtime that only reflects how long the test has waited.
func (i impact) cellText() string {
	seconds := func(d time.Duration) string {
		if d < time.Second {
			return "under 1 s"
		}
		return fmt.Sprintf("%.0f s", d.Seconds())
	}
	switch {
	case i.neededAdministrator:
		return "**down until you act**"
	case i.shutdown > 0:
		return "shutdown takes " + seconds(i.shutdown)
	case i.sessionsLost:
		return seconds(i.downtime) + ", sessions lost"
	case i.downtime > 0:
		return seconds(i.downtime) + ", sessions kept"
	}
	return "no impact"
}

// topologyRun is the cluster of one cell of TestTopologies.
type topologyRun struct {
	*fixture
	topology topology
	// first and second are the members that were the owner and the standby at the start.
	first, second string
	impact        impact

	strip        *powerStrip // Set by addFenceDevice.
	beforeRevert memberState // Set by revertToSnapshot.
}

func runTopologyCell(t *testing.T, event topologyEvent, topology topology) {
	o, limit := event.options, event.limit
	o.WitnessStore = topology == withWitnessStore
	if topology == twoServersAlone {
		o.Members, limit = members, *cmp.Or(event.limitAlone, &limit)
	}
	r := &topologyRun{topology: topology}
	if *rewriteFlag {
		defer r.writeCell(t, event)
	}
	r.fixture, r.first, r.second = newQuorumFixture(t, o)

	// The figures also explain a cluster that never recovers, so they are collected even after a fatal error.
	measureSplitBrain := r.watchSplitBrain()
	defer func() {
		measureSplitBrain()
		t.Logf("FIGURE %s/%s: %s", event.name, topology.name, r.impact)
		if r.impact.exceeds(limit) {
			t.Errorf("the impact exceeds the limit: %s", limit)
		}
		if t.Failed() {
			r.logCommand(r.first, "hactl", "status")
			r.logCommand(r.second, "hactl", "status")
		}
	}()

	if event.prepare != nil {
		event.prepare(r)
	}
	r.measureClients(func() {
		event.run(r)
		r.waitSameState()
		r.mustBeReady()
	})

	// A healthy status does not prove that the other member can run the service.
	next := OtherMember(r.owner())
	r.runCommand(next, "hactl", "switchover", Group, "--to", next)
	requested := time.Now()
	r.eventually(next+" responds after a switchover", func() (bool, string) {
		return r.Client.AnsweredBy(next, requested), r.describeGroup(r.ctx)
	})
	r.must(r.waitSteady(r.ctx, time.Now()))

	// The durations of a move are added to its event later, so only the identity of an event is compared.
	after := r.waitSameState().events
	for _, before := range r.beforeRevert.events {
		isSame := func(e cluster.Event) bool {
			return e.Seq == before.Seq && e.Kind == before.Kind && e.Time.Equal(before.Time)
		}
		if !slices.ContainsFunc(after, isSame) {
			t.Errorf("the revert has erased a committed event (S4): %+v", before)
		}
	}
}

// administratorDelay is how long the service must stay down until the test concludes that it needs an administrator.
const administratorDelay = 45 * time.Second

// waitForServiceOrAdministrator returns when the service is back, or when an administrator has to repair the fault.
func (r *topologyRun) waitForServiceOrAdministrator() {
	ctx, cancel := context.WithTimeout(r.ctx, administratorDelay)
	defer cancel()
	r.impact.neededAdministrator = r.Client.WaitSteady(ctx, time.Now(), steadyPeriod) != nil
}

// measureClients records the downtime and the loss of sessions, from the start of the steps until the service is back.
func (r *topologyRun) measureClients(steps func()) {
	user := lab.StartUsers(lab.UserOptions{From: r.Lab.Client(), Count: 1, Pause: 200 * time.Millisecond, Timeout: time.Second,
		URL: fmt.Sprintf("http://%s:%d/session", r.VIP.Addr(), Port)})
	defer user.Close()
	waitForService := func() {
		responses := user.Report().OK
		r.must(r.waitSteady(r.ctx, time.Now()))
		r.eventually("the user gets a response", func() (bool, string) { return user.Report().OK > responses, user.Report().String() })
	}

	waitForService()
	since := time.Now()
	defer func() {
		r.impact.sessionsLost = user.Report().Lost > 0
		requests := requestsByStart(r.Client, since)
		for i := 1; i < len(requests); i++ {
			previous, request := requests[i-1], requests[i]
			if request.Err == "" {
				continue
			}
			r.impact.downtime += request.Start.Sub(previous.Start)
			if previous.Err == "" {
				r.t.Logf("requests began to fail at %s: %s", request.Start.Format(time.StampMilli), request.Err)
			}
		}
	}()

	steps()
	waitForService()
}

func requestsByStart(client *lab.Client, since time.Time) []lab.Request {
	return slices.SortedFunc(slices.Values(client.Requests(since)), func(a, b lab.Request) int { return a.Start.Compare(b.Start) })
}

// watchSplitBrain returns a function that records for how long both members have had the virtual IP or the service.
func (r *topologyRun) watchSplitBrain() (measure func()) {
	// A client inside each member reaches the service even while the member is isolated. A frozen service does not respond.
	since := time.Now()
	local := map[string]*lab.Client{}
	for _, node := range members {
		client, err := lab.StartClientIn(r.Lab.Node(node).NetNS(), lab.ClientOptions{
			Target: netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), Port), Interval: 50 * time.Millisecond})
		r.must(err)
		r.t.Cleanup(func() { client.Close() })
		local[node] = client
	}

	return func() {
		answers, err := r.Prober.Report(since)
		r.must(err)
		r.impact.vipTwice = answers.TotalOverlap

		// The service was running between two consecutive requests that both succeeded.
		var running []runInterval
		for node, client := range local {
			requests := requestsByStart(client, since)
			for i := 1; i < len(requests); i++ {
				a, b := requests[i-1], requests[i]
				if a.Err == "" && b.Err == "" && a.End.Before(b.Start) {
					running = append(running, runInterval{node: node, from: a.End.Sub(since), to: b.Start.Sub(since)})
				}
			}
			// Each member is the owner at some time in a complete run.
			wasSeen := client.AnsweredBy(node, since) && answers.Answers[node] > 0
			if !wasSeen && !r.t.Failed() {
				r.t.Errorf("the instruments got no response from %s, so they could not detect a split brain", node)
			}
		}
		r.impact.serviceTwice = totalOverlap(running)
	}
}

// memberState is the part of the replicated state that an agent returns from its own copy, without querying the leader.
type memberState struct {
	config api.Config
	events []cluster.Event
}

func (r *topologyRun) readState(node string) (memberState, error) {
	ctx, cancel := context.WithTimeout(r.ctx, 3*time.Second)
	defer cancel()
	client := api.NewSocketClient(r.socketPath(node))
	defer client.Close()
	config, configErr := client.Config(ctx)
	events, eventsErr := client.Events(ctx, 0)
	return memberState{config, events}, errors.Join(configErr, eventsErr)
}

// waitSameState waits until both members have the same state, and returns it.
func (r *topologyRun) waitSameState() (state memberState) {
	r.t.Helper()
	r.eventually("both members have the same state", func() (bool, string) {
		time.Sleep(200 * time.Millisecond) // Reading the whole state more often would slow the agents down.
		a, errA := r.readState(r.first)
		b, errB := r.readState(r.second)
		if err := errors.Join(errA, errB); err != nil {
			return false, err.Error()
		}
		state = a
		return len(a.events) > 0 && reflect.DeepEqual(a, b), fmt.Sprintf("configurations %d and %d, %d and %d events",
			a.config.Version, b.config.Version, len(a.events), len(b.events))
	})
	return state
}

// topologyPageMu serializes the cells' updates of the manual.
var topologyPageMu sync.Mutex

// writeCell updates one cell of the table in the manual. A failed run removes the previous figure.
func (r *topologyRun) writeCell(t *testing.T, event topologyEvent) {
	const section, notMeasured = "topologies", "not measured"
	if t.Skipped() {
		return
	}
	topologyPageMu.Lock()
	defer topologyPageMu.Unlock()

	page := filepath.Join(moduleRoot(), "docs", "project", "benchmarks.md")
	previous, err := report.ReadSection(page, section)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string][]string{}
	for _, e := range topologyEvents {
		rows[e.title] = slices.Repeat([]string{notMeasured}, len(topologies))
	}
	for line := range strings.Lines(previous) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		copy(rows[cells[0]], cells[1:])
	}

	text := r.impact.cellText()
	if t.Failed() {
		text = notMeasured
	}
	rows[event.title][slices.Index(topologies, r.topology)] = text

	table := "\n| Event |"
	for _, topology := range topologies {
		table += " " + topology.title + " |"
	}
	table += "\n|---|" + strings.Repeat("---|", len(topologies)) + "\n"
	for _, e := range topologyEvents {
		table += "| " + e.title + " | " + strings.Join(rows[e.title], " | ") + " |\n"
	}
	if err := report.ReplaceSection(page, section, table+"\n"); err != nil {
		t.Error(err)
	}
}
