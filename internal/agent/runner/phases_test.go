package runner

import (
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

const ms = time.Millisecond

// opened is a driver that tells when its resource came.
type opened struct {
	resources.Driver
	at, announced time.Time
}

func (o *opened) Moments() (epoch uint64, opened, announced time.Time, tickled int) {
	return 0, o.at, o.announced, 0
}

// lapped is a node with one group of an address and a service, by a clock of the test.
func lapped(now *time.Time) (*PhaseTimer, *opened, *Runner, func(cluster.GroupReport) cluster.NodeDurations,
	cluster.State) {
	clock := func() time.Time { return *now }
	a := &opened{}
	service := &Runner{Config: Config{Group: "web", Clock: clock}}
	service.Resource.Name = "app"
	service.machine = reconcile.NewMachine(reconcile.MachineConfig{})
	all := []*Runner{{Config: Config{Group: "web", Driver: a}}, service}
	p := &PhaseTimer{Node: "n2", Clock: clock}
	st := cluster.State{Policy: cluster.Policy{Groups: []cluster.GroupPolicy{
		{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "vip", Address: true}, {Name: "app"}}}}},
		Groups: map[string]cluster.GroupState{"web": {Owner: "n2", Epoch: 5, Phase: cluster.PhaseOwned}}}
	return p, a, service, func(r cluster.GroupReport) cluster.NodeDurations {
		report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": r}}
		p.AddToReport(report, st, all)
		return report.Groups["web"].Phases
	}, st
}

func webReport(vip cluster.ResourceState) cluster.GroupReport {
	return cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"vip": {State: vip},
		"app": {State: cluster.StateOnline}}}
}

// TestANodeMeasuresItsOwnPart, and reports it with what it reports anyway: nothing before it has ended, and no change
// after.
func TestANodeMeasuresItsOwnPart(t *testing.T) {
	now := time.Unix(1000, 0)
	p, a, _, tell, st := lapped(&now)
	taken := cluster.Event{Kind: string(cluster.CmdTakeover), Group: "web", From: "n1", To: "n2", Epoch: 5}
	p.seen(taken) // read again from the log of a former time
	p.Enable()
	if got := tell(webReport(cluster.StateOnline)); got != (cluster.NodeDurations{}) {
		t.Fatalf("what this process did not do was measured: %+v", got)
	}
	p.seen(taken)
	now = now.Add(3 * ms)
	if got := tell(webReport(cluster.StateOnlinePending)); got.Acquired != 0 {
		t.Fatalf("before it had ended: %+v", got)
	}
	a.at, a.announced = now, now.Add(2*ms)
	now = now.Add(6 * ms)
	want := cluster.NodeDurations{Epoch: 5, MoveDurations: cluster.MoveDurations{Acquired: 3 * ms, Announced: 2 * ms, Online: 4 * ms}}
	for range 2 {
		if got := tell(webReport(cluster.StateOnline)); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		now = now.Add(time.Hour)
	}
	st.Groups["web"] = cluster.GroupState{Owner: "n2", Epoch: 5, Phase: cluster.PhaseReleasing}
	p.seen(cluster.Event{Kind: string(cluster.CmdRelease), Group: "web", From: "n2", To: "n1", Epoch: 5})
	now = now.Add(7 * ms)
	for range 2 {
		if got := tell(cluster.GroupReport{Released: 5}); got != (cluster.NodeDurations{Epoch: 5,
			MoveDurations: cluster.MoveDurations{Released: 7 * ms}}) {
			t.Errorf("released in %+v", got)
		}
		now = now.Add(time.Hour)
	}
}

// TestAFailureIsMeasuredFromItsFirstSign: three bad probes are one detection.
func TestAFailureIsMeasuredFromItsFirstSign(t *testing.T) {
	now := time.Unix(1000, 0)
	p, _, service, tell, _ := lapped(&now)
	p.Enable()
	sees := func(st resources.Status) {
		service.machine.Step(reconcile.StatusReceived{Query: service.machine.NextQuery(), Status: st}, now, true)
	}
	service.machine.Step(reconcile.StatusChanged{}, now, true)
	now = now.Add(200 * ms)
	service.machine.Step(reconcile.StatusChanged{}, now, true)
	sees(resources.Status{Failed: true})
	now = now.Add(ms)
	want := cluster.NodeDurations{MoveDurations: cluster.MoveDurations{Detected: 201 * ms}}
	for range 2 {
		if got := tell(cluster.GroupReport{Fault: cluster.FaultGivenUp,
			Resource: "app"}); got != want {
			t.Errorf("%+v", got)
		}
		now = now.Add(time.Hour)
	}
	service.machine.Step(reconcile.ClusterView{NewRound: true}, now, true)
	sees(resources.Status{Running: true})
	if sign, _ := service.machine.FailureTimes(); !sign.IsZero() {
		t.Error("it is well, and the sign of a failure stays")
	}
}

// Only the owner knows for how long its group did not serve before it was moved: the leader may be a new one.
func TestAnOwnerSaysHowLongItHadNotServed(t *testing.T) {
	now := time.Unix(1000, 0)
	p, _, service, tell, _ := lapped(&now)
	p.Enable()
	service.machine.Step(reconcile.StatusReceived{Query: service.machine.NextQuery(), Status: resources.Status{Failed: true}},
		now, true)
	failed := webReport(cluster.StateOnline)
	failed.Resources["app"] = cluster.ResourceReport{State: cluster.StateFailed}
	release := cluster.Event{Kind: string(cluster.CmdRelease), Group: "web", From: "n2", To: "n1", Epoch: 5}
	for want, reports := range map[time.Duration][]cluster.GroupReport{
		5 * time.Second: {failed},
		0:               {failed, webReport(cluster.StateOnline)},
	} {
		now = time.Unix(1005, 0)
		for _, r := range reports {
			tell(r)
		}
		p.seen(release)
		if got := tell(cluster.GroupReport{Released: 5}).Downtime; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// A frozen or unwell service has not failed: its node moves the group without killing it. That is a detection, too.
func TestADetectionNeedsNoFailure(t *testing.T) {
	for _, outcome := range []health.Outcome{health.Timeout, health.Wrong} {
		now := time.Unix(1000, 0)
		p, _, service, tell, _ := lapped(&now)
		p.Enable()
		service.machine.Step(reconcile.ProbeCompleted{Result: health.Result{Probe: "web", Outcome: outcome, At: now,
			Latency: 100 * ms}}, now, true)
		now = now.Add(2 * time.Second)
		got := tell(cluster.GroupReport{Fault: cluster.FaultUnhealthy, Resource: "app"})
		if got.Detected != 2100*ms {
			t.Errorf("%s: %+v", outcome, got)
		}
	}
}

// All agents were started anew at once, and found a service that had served all the time: that is no outage. One that
// was started since there was a majority ended one.
func TestWhatWentOnHadNoOutage(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		begun time.Duration // ago
		since bool
	}{"it went on": {time.Hour, false}, "it was started": {10 * time.Second, true}} {
		app := &Runner{Config: Config{Group: "web", Clock: func() time.Time { return now }}}
		app.Resource.Name, app.machine = "app", reconcile.NewMachine(reconcile.MachineConfig{})
		app.machine.Step(reconcile.StatusReceived{Query: app.machine.NextQuery(),
			Status: resources.Status{Running: true, Since: now.Add(-c.begun)}}, now, true)
		dark := cluster.QuorumLoss{Since: now.Add(-time.Minute)}
		for told, f := range map[bool]*cluster.QuorumLoss{true: &dark, false: nil} {
			web := cluster.GroupReport{Resources: map[string]cluster.ResourceReport{
				"app": {State: cluster.StateOnline, Since: now}}}
			report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": web},
				Leaderless: cluster.Leaderless{Since: dark.Since, Until: now}}
			AddStartTimes(report, cluster.State{Groups: map[string]cluster.GroupState{"web": {QuorumLoss: f}}}, []*Runner{app})
			if got := report.Groups["web"].Resources["app"].Since; got.IsZero() == c.since {
				t.Errorf("%s, reported by the leader %v: online since %v", name, told, got)
			}
		}
	}
}

// The service gets new settings, or has just come back, when its group is moved. The address is still missing.
func TestAnOutageLastsUntilTheGroupIsOnline(t *testing.T) {
	now := time.Unix(1000, 0)
	p, _, service, tell, _ := lapped(&now)
	p.Enable()
	service.machine.Step(reconcile.StatusReceived{Query: service.machine.NextQuery(), Status: resources.Status{Failed: true}},
		now, true)
	tell(webReport(cluster.StateOffline))
	now, service.machine = now.Add(5*time.Second), reconcile.NewMachine(reconcile.MachineConfig{})
	tell(webReport(cluster.StateOffline))
	p.seen(cluster.Event{Kind: string(cluster.CmdRelease), Group: "web", From: "n2", To: "n1", Epoch: 5})
	if got := tell(cluster.GroupReport{Released: 5}).Downtime; got != 5*time.Second {
		t.Errorf("got %s, want 5s", got)
	}
}
