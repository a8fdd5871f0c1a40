package runner

import (
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

const ms = time.Millisecond

// fakeAnnouncer is a driver that reports when its address was reachable and announced.
type fakeAnnouncer struct {
	resources.Driver
	at, announced time.Time
}

func (o *fakeAnnouncer) StartTimes() (epoch uint64, opened, announced time.Time, tickled int) {
	return 0, o.at, o.announced, 0
}

// newPhaseFixture returns the PhaseTimer of a node that owns one group with an address and a service. The
// returned function passes a report through the timer.
func newPhaseFixture(now *time.Time) (*PhaseTimer, *fakeAnnouncer, *Runner, func(cluster.GroupReport) cluster.NodeDurations,
	cluster.State) {
	clock := func() time.Time { return *now }
	a := &fakeAnnouncer{}
	service := &Runner{cfg: Config{Group: "web", Clock: clock}}
	service.cfg.Resource.Name = "app"
	service.machine = reconcile.NewMachine(reconcile.MachineConfig{})
	all := []*Runner{{cfg: Config{Group: "web", Driver: a}}, service}
	p := &PhaseTimer{Node: "n2", Clock: clock}
	st := cluster.State{Policy: cluster.Policy{Groups: []cluster.GroupPolicy{
		{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "vip", Address: true}, {Name: "app"}}}}},
		Groups: map[string]cluster.GroupState{"web": {Owner: "n2", Epoch: 5, Phase: cluster.PhaseOwned}}}
	return p, a, service, func(r cluster.GroupReport) cluster.NodeDurations {
		report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": r}}
		p.AddToReport(report, st, all, func(string) time.Time { return time.Time{} })
		return report.Groups["web"].Phases
	}, st
}

func webReport(vip cluster.ResourceState) cluster.GroupReport {
	return cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"vip": {State: vip},
		"app": {State: cluster.StateOnline}}}
}

// A duration is reported only after its phase has finished, and does not change afterwards.
func TestAcquireAndReleaseDurations(t *testing.T) {
	now := time.Unix(1000, 0)
	p, a, _, report, st := newPhaseFixture(&now)
	taken := cluster.Event{Kind: string(cluster.CmdTakeover), Group: "web", From: "n1", To: "n2", Epoch: 5}
	p.startMeasurement(taken) // This event is replayed from the log.
	p.Enable()
	if got := report(webReport(cluster.StateOnline)); got != (cluster.NodeDurations{}) {
		t.Fatalf("what this process did not do was measured: %+v", got)
	}
	p.startMeasurement(taken)
	now = now.Add(3 * ms)
	if got := report(webReport(cluster.StateOnlinePending)); got.Acquired != 0 {
		t.Fatalf("before it had ended: %+v", got)
	}
	a.at, a.announced = now, now.Add(2*ms)
	now = now.Add(6 * ms)
	want := cluster.NodeDurations{Epoch: 5, MoveDurations: cluster.MoveDurations{Acquired: 3 * ms, Announced: 2 * ms, Online: 4 * ms}}
	for range 2 {
		if got := report(webReport(cluster.StateOnline)); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		now = now.Add(time.Hour)
	}
	st.Groups["web"] = cluster.GroupState{Owner: "n2", Epoch: 5, Phase: cluster.PhaseReleasing}
	p.startMeasurement(cluster.Event{Kind: string(cluster.CmdRelease), Group: "web", From: "n2", To: "n1", Epoch: 5})
	now = now.Add(7 * ms)
	for range 2 {
		if got := report(cluster.GroupReport{Released: 5}); got != (cluster.NodeDurations{Epoch: 5,
			MoveDurations: cluster.MoveDurations{Released: 7 * ms}}) {
			t.Errorf("released in %+v", got)
		}
		now = now.Add(time.Hour)
	}
}

// Only the owner knows how long the group was down before it moved, because the leader may have changed.
func TestOwnerReportsDowntimeBeforeRelease(t *testing.T) {
	now := time.Unix(1005, 0)
	p, _, _, report, st := newPhaseFixture(&now)
	p.Enable()
	for want, downSince := range map[time.Duration]time.Time{5 * time.Second: time.Unix(1000, 0), 0: {}} {
		before := cluster.Report{Groups: map[string]cluster.GroupReport{"web": webReport(cluster.StateOffline)}}
		p.AddToReport(before, st, nil, func(string) time.Time { return downSince })
		p.startMeasurement(cluster.Event{Kind: string(cluster.CmdRelease), Group: "web", From: "n2", To: "n1", Epoch: 5})
		if got := report(cluster.GroupReport{Released: 5}).Downtime; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
