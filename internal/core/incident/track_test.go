package incident

import (
	"reflect"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

var start = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)

func at(second int) time.Time { return start.Add(time.Duration(second) * time.Second) }

func outage(periods ...Period) Finding {
	return Finding{Condition: Condition{Code: catalog.GroupDown, Subject: Subject{Group: "web"}, Since: periods[0].From},
		Periods: periods}
}

// track applies one call of Track to the log.
func track(log *Log, now time.Time, findings ...Finding) (changes []Change, wake time.Time) {
	changes, wake = Track(*log, Input{Findings: findings, PauseTolerance: 10 * time.Second, Now: now})
	if len(changes) > 0 {
		*log = log.Apply(changes)
	}
	return changes, wake
}

// The leader sleeps between decisions, so Track must name the time of each step.
func TestTrackRequestsEachStep(t *testing.T) {
	var log Log
	now := start
	for _, want := range []struct {
		second     int
		down       bool
		transition Transition
	}{{1, true, Opened}, {11, true, Alerted}} {
		_, now = track(&log, now, outage(Period{From: start}))
		changes, _ := track(&log, now, outage(Period{From: start}))
		if !now.Equal(at(want.second)) || len(changes) != 1 || changes[0].Transition != want.transition {
			t.Fatalf("at %v: got %+v, want %s after %d s", now, changes, want.transition, want.second)
		}
	}
	_, now = track(&log, at(20))
	changes, wake := track(&log, now)
	if !now.Equal(at(30)) || changes[0].Transition != Resolved || !changes[0].Notify || !wake.IsZero() {
		t.Errorf("at %v: got %+v", now, changes)
	}
}

func TestIntermittentOutageIsOneIncident(t *testing.T) {
	var log Log
	for i := range 100 {
		track(&log, at(6*i+1), outage(Period{From: at(6 * i)}))
		track(&log, at(6*i+2))
	}
	track(&log, at(1000))
	if len(log.Recent) != 1 || log.Recent[0].Downtime.Total(at(1000)) != 200*time.Second || !log.Recent[0].Notified {
		t.Errorf("got %+v", log)
	}
}

func TestClockThatIsSetBackDelaysNothing(t *testing.T) {
	var log Log
	track(&log, at(1), outage(Period{From: start}))
	track(&log, at(2))
	track(&log, start.AddDate(-1, 0, 0))
	if len(log.Open) > 0 {
		t.Errorf("still open: %+v", log.Open)
	}
}

func TestEqualFindingsAreOneIncident(t *testing.T) {
	var log Log
	f := Finding{Condition: New("from-a-later-version", Subject{Node: "n1"})}
	track(&log, start, f, f)
	if len(log.Open) != 1 || log.Open[0].Describe(start, nil).Severity != catalog.Warning {
		t.Errorf("got %+v", log.Open)
	}
}

func TestChangingDetailsAreRateLimited(t *testing.T) {
	var log Log
	for second := range 60 {
		f := Finding{Condition: New(catalog.GroupOffline, Subject{Group: "web"})}
		f.Cause = catalog.New(catalog.CauseResourceSlow).With(catalog.Quote(at(second).String()))
		track(&log, at(second), f)
	}
	if log.Revision != 6 {
		t.Errorf("%d updates in a minute", log.Revision)
	}
}

func TestApplyLeavesEarlierRevisionsUnchanged(t *testing.T) {
	var log Log
	for i := range MaxRecent + 10 {
		before, recent := log, append([]Incident(nil), log.Recent...)
		f := Finding{Condition: New(catalog.GroupOffline, Subject{Group: "web"}), End: at(i)}
		track(&log, at(i), f)
		f.Subject.Group = "other"
		track(&before, at(i), f) // A deposed leader derives another successor.
		if n := len(log.Recent); log.Recent[n-1].Subject.Group != "web" || i > 0 && i < MaxRecent && !reflect.DeepEqual(log.Recent[:n-1], recent) {
			t.Fatalf("revision %d was modified", i)
		}
	}
	if len(log.Recent) != MaxRecent {
		t.Errorf("%d resolved incidents are kept", len(log.Recent))
	}
}

// The leader derives the start of an outage from its boot-time clock, which drifts against the wall clock.
func TestDriftingStartCausesNoUpdates(t *testing.T) {
	var log Log
	for i := range 100 {
		track(&log, at(2), outage(Period{From: start.Add(-time.Duration(i) * time.Microsecond)}))
	}
	if log.Revision != 1 {
		t.Errorf("%d updates", log.Revision)
	}
}
