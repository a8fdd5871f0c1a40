package tomcat

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/incident"
	"hacluster/resources"
)

// flakyUnit fails its first status query, as during a restart of the bus.
type flakyUnit struct {
	Unit
	queries int
}

func (*flakyUnit) Start(context.Context, uint64) error { return nil }

func (u *flakyUnit) Status(context.Context) (resources.Status, error) {
	if u.queries++; u.queries == 1 {
		return resources.Status{}, errors.New("connection closed")
	}
	return resources.Status{Running: true}, nil
}

func TestStartSurvivesBusRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := newLimitedDriver(&flakyUnit{}, time.Minute).Start(t.Context(), 1); err != nil {
			t.Error(err)
		}
	})
}

func newLimitedDriver(unit Unit, idle time.Duration) *driver {
	d := &driver{Unit: unit}
	d.LimitStart(resources.StartLimit{Idle: idle, Total: 10 * idle})
	return d
}

// pendingUnit never finishes starting.
type pendingUnit struct{ Unit }

func (pendingUnit) Start(context.Context, uint64) error { return nil }

func (pendingUnit) Status(context.Context) (resources.Status, error) {
	return resources.Status{Pending: true}, nil
}

// A new version of an application may migrate its database for minutes without logging.
func TestLimitMayGrowDuringAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, begun := newLimitedDriver(pendingUnit{}, time.Second), time.Now()
		time.AfterFunc(time.Second/2, func() { d.LimitStart(resources.StartLimit{Idle: 10 * time.Second, Total: 10 * time.Second}) })
		if err := d.Start(t.Context(), 1); !errors.Is(err, context.DeadlineExceeded) || time.Since(begun) != 10*time.Second {
			t.Errorf("after %v: %v", time.Since(begun), err)
		}
	})
}

func TestIdleTimeoutDoublesOnRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newLimitedDriver(pendingUnit{}, time.Second)
		for _, want := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
			begun := time.Now()
			if err := d.Start(t.Context(), 1); err == nil || time.Since(begun) != want {
				t.Errorf("after %v, want %v: %v", time.Since(begun), want, err)
			}
		}
		d, begun := newLimitedDriver(pendingUnit{}, time.Second), time.Now()
		d.logs.parser.sawStartup = true // This simulates a manual start.
		if err := d.Start(t.Context(), 1); time.Since(begun) != 2*time.Second {
			t.Errorf("after a start by hand that did not end: %v: %v", time.Since(begun), err)
		}
	})
}

type stoppedUnit struct{ Unit }

func (stoppedUnit) Status(context.Context) (resources.Status, error) { return resources.Status{}, nil }

func (stoppedUnit) Conditions(context.Context) []incident.Condition { return nil }

// A cold standby is not started after the WAR file has been fixed, so its warning would never clear.
func TestStoppedTomcatHasNoDeploymentWarnings(t *testing.T) {
	d := newLimitedDriver(stoppedUnit{}, time.Minute)
	d.logs.parser.recordFailure("idm")
	if _, err := d.Status(t.Context()); err != nil || len(d.Conditions(t.Context())) > 0 {
		t.Error(d.Conditions(t.Context()), err)
	}
}

func TestStatusListsFailedDeployments(t *testing.T) {
	d := newLimitedDriver(&flakyUnit{queries: 1}, time.Minute)
	*d.logs.parser.recordFailure("idm") = "java.sql.SQLException"
	want := resources.FailedDeployment{Application: "idm", Cause: "java.sql.SQLException"}
	if st, err := d.Status(t.Context()); err != nil || len(st.FailedDeployments) != 1 || st.FailedDeployments[0] != want {
		t.Errorf("%+v, %v", st, err)
	}
}
