package tomcat

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/resources"
)

// restarted is a unit whose first question finds no systemd.
type restarted struct {
	Unit
	asked int
}

func (*restarted) Start(context.Context, uint64) error { return nil }

func (u *restarted) Status(context.Context) (resources.Status, error) {
	if u.asked++; u.asked == 1 {
		return resources.Status{}, errors.New("connection closed")
	}
	return resources.Status{Running: true}, nil
}

func TestAStartOutlivesARestartOfTheBus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := (&driver{Unit: &restarted{}, pending: time.Minute}).Start(t.Context(), 1); err != nil {
			t.Error(err)
		}
	})
}

// unending is a unit that starts for ever.
type unending struct{ Unit }

func (unending) Start(context.Context, uint64) error { return nil }

func (unending) Status(context.Context) (resources.Status, error) {
	return resources.Status{Pending: true}, nil
}

// A new version may change its database for minutes, without a line in the logs.
func TestASilentStartGetsMoreTimeWhenItIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &driver{Unit: unending{}, pending: time.Second}
		for _, want := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
			begun := time.Now()
			if err := d.Start(t.Context(), 1); err == nil || time.Since(begun) != want {
				t.Errorf("after %v, want %v: %v", time.Since(begun), want, err)
			}
		}
		d, begun := &driver{Unit: unending{}, pending: time.Second}, time.Now()
		d.logs.begun = true // by hand
		if err := d.Start(t.Context(), 1); time.Since(begun) != 2*time.Second {
			t.Errorf("after a start by hand that did not end: %v: %v", time.Since(begun), err)
		}
	})
}

type stopped struct{ Unit }

func (stopped) Status(context.Context) (resources.Status, error) { return resources.Status{}, nil }

func (stopped) Warnings(context.Context) []string { return nil }

// A cold standby is not started again after the WAR was corrected.
func TestAStoppedTomcatWarnsOfNoApplication(t *testing.T) {
	d := &driver{Unit: stopped{}}
	d.logs.fail("idm")
	if _, err := d.Status(t.Context()); err != nil || len(d.Warnings(t.Context())) > 0 {
		t.Error(d.Warnings(t.Context()), err)
	}
}
