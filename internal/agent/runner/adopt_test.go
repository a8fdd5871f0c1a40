package runner

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/resources"
)

type fakeAdopter struct {
	*fakeDriver
	disowned atomic.Int32
}

func (*fakeAdopter) Adopt(context.Context) error { return nil }

func (o *fakeAdopter) Disown(context.Context) error { o.disowned.Add(1); return nil }

func TestUnitIsDisownedOnlyWithItsLastResource(t *testing.T) {
	unit := func(name string) config.Resource {
		return config.Resource{Spec: resources.Spec{Kind: resources.KindSystemd, Unit: name}}
	}
	for name, c := range map[string]struct {
		next string
		want int32
	}{"other probes": {"tomcat10.service", 0}, "another unit": {"tomcat11.service", 1}} {
		t.Run(name, func(t *testing.T) {
			drv := &fakeAdopter{fakeDriver: newFakeDriver()}
			old := newTestRunner(unit("tomcat10.service"), drv, discard(), func() {})
			s := newSet(t)
			configure(s, unit(c.next))
			s.closeRunner(old)
			s.closing.Wait()
			if got := drv.disowned.Load(); got != c.want {
				t.Errorf("given back %d times, want %d", got, c.want)
			}
		})
	}
}

// enabledUnit is a fake driver for a systemd unit that is enabled and has Restart= set. Each setting causes a warning.
type enabledUnit struct{ *fakeDriver }

func (enabledUnit) Conditions(context.Context) []incident.Condition {
	subject := incident.Subject{Name: "tomcat10.service"}
	return []incident.Condition{incident.New(catalog.ServiceStartsAtBoot, subject), incident.New(catalog.UnitRestartsItself, subject)}
}

// `hactl protect` disables the systemd unit just after it has added the resource. A warning in between would be false.
func TestStartAtBootIsReportedFromTheSecondCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unit := config.Resource{Spec: resources.Spec{Kind: resources.KindSystemd, Unit: "tomcat10.service"}}
		r := newTestRunner(unit, enabledUnit{newFakeDriver()}, discard(), func() {})
		defer r.Close()

		synctest.Wait()
		if got := r.conditions(); len(got) != 1 || got[0].Code != catalog.UnitRestartsItself {
			t.Errorf("after the first check: %v, want only %s", got, catalog.UnitRestartsItself)
		}
		time.Sleep(adoptInterval)
		synctest.Wait()
		if got := r.conditions(); len(got) != 2 {
			t.Errorf("after the second check: %v, want both conditions", got)
		}
	})
}
