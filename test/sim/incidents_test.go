package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// One event causes one alert, and the recorded downtime is what clients have lost.
func TestOneEventCausesOneAlert(t *testing.T) {
	powerFailure := func(m *machine) {
		m.powerOff()
		m.world.after(time.Minute, nil, m.powerOn)
	}
	for name, c := range map[string]struct {
		standby cluster.Standby
		stage   func(p *pair)
		want    []catalog.Code // one of these
	}{
		"the owner of a hot group loses power": {cluster.StandbyHot, func(p *pair) { powerFailure(p.owner()) },
			[]catalog.Code{catalog.GroupFailedOver}},
		"the owner of a cold group loses power": {cluster.StandbyCold, func(p *pair) { powerFailure(p.owner()) },
			[]catalog.Code{catalog.GroupDown, catalog.GroupFailedOver}},
		"the standby loses power": {cluster.StandbyHot, func(p *pair) { powerFailure(p.standby()) },
			[]catalog.Code{catalog.NodeDown}},
		"the owner is paused for 20 s": {cluster.StandbyHot, func(p *pair) { p.owner().freeze(20 * time.Second) },
			[]catalog.Code{catalog.GroupFailedOver}},
		"a hot service crashes": {cluster.StandbyHot, func(p *pair) { p.killService(p.owner()) },
			[]catalog.Code{catalog.GroupFailedOver}},
		"a cold service crashes": {cluster.StandbyCold, func(p *pair) { p.killService(p.owner()) },
			[]catalog.Code{catalog.GroupDown, catalog.ResourceRestarted}},
		"the database is down for two minutes": {cluster.StandbyHot, func(p *pair) {
			service := p.world.resourceIndex("g1", "service")
			p.world.setDependencyFailure(service, health.Wrong)
			p.world.after(2*time.Minute, nil, func() { p.world.setDependencyFailure(service, "") })
		}, []catalog.Code{catalog.GroupDown}},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(4) {
				p := defaultPair(t, seed, c.standby)
				w := p.world
				c.stage(p)
				p.run(6 * time.Minute)
				log := w.latestState().Incidents
				if len(w.alerts) != 1 || !strings.Contains(fmt.Sprint(c.want), string(w.alerts[0].Code)) || len(log.Open) > 0 {
					t.Fatalf("seed %d: alerts %+v, open %+v (%v)\n%s", seed, w.alerts, log.Open, w.violation, w.Trace())
				}
				outage, _ := log.Latest(incident.Key{Code: catalog.GroupDown, Subject: incident.Subject{Group: "g1"}})
				recorded, lost := outage.Downtime.Total(time.Time{}), p.meter.reset().total
				// The wall clocks of two simulated machines differ by up to 4 s.
				if (recorded - lost).Abs() > 5*time.Second {
					t.Errorf("seed %d: %v of downtime are recorded, but clients lost %v", seed, recorded, lost)
				}
			}
		})
	}
}

// The standby's service may be ready first. The group then moves, but nothing has failed.
func TestFirstStartIsNoOutage(t *testing.T) {
	for seed := range uint64(40) {
		p := defaultPair(t, seed/2, []cluster.Standby{cluster.StandbyHot, cluster.StandbyCold}[seed%2])
		log := p.world.latestState().Incidents
		for _, in := range slices.Concat(log.Recent, log.Open) {
			p.require(in.Code == catalog.NoStandby && !in.Notified, "incident %s: %s", in.Code, in.Cause)
		}
	}
}

func TestIncidentCheckDetectsDifferences(t *testing.T) {
	p := defaultPair(t, 1, cluster.StandbyHot)
	w, standby := p.world, p.standby()
	for _, change := range []func(){standby.powerOff, standby.powerOn} {
		change()
		if w.describeIncidentDifference() == "" {
			t.Error("the check does not notice an incident that is out of date")
		}
		w.awaitIncidents()
	}
	if w.violation != nil {
		t.Error(w.violation)
	}
}

func TestAlertMentionsTheLocksOfAFrozenService(t *testing.T) {
	for name, c := range map[string]struct {
		options Options
		want    bool
	}{
		"exclusive service": {Options{Pair: cluster.StandbyCold}, true},
		"hot standby":       {Options{Pair: cluster.StandbyHot}, false},
		"fenced owner":      {Options{Pair: cluster.StandbyCold, Fencing: true}, false},
	} {
		for seed := range uint64(4) {
			c.options.Seed = seed
			p := defaultPairWith(t, c.options)
			p.world.alerts = nil
			p.owner().pauseNetwork(time.Hour)
			p.run(time.Minute)

			p.require(len(p.world.alerts) > 0, "%s: no alert", name)
			args := p.world.alerts[0].Args
			p.require((args["frozen_on"] != "") == c.want, "%s: the arguments are %v", name, args)
		}
	}
}
