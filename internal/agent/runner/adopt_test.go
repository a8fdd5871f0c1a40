package runner

import (
	"context"
	"sync/atomic"
	"testing"

	"hacluster/internal/config"
	"hacluster/resources"
)

type owned struct {
	*machine
	disowned atomic.Int32
}

func (*owned) Adopt(context.Context) error { return nil }

func (o *owned) Disown(context.Context) error { o.disowned.Add(1); return nil }

// What guard took is given back with the last resource that drives the unit: not when one with other probes takes its
// place.
func TestAUnitIsGivenBackWhenNoResourceDrivesItAnyMore(t *testing.T) {
	unit := func(name string) config.Resource {
		return config.Resource{Spec: resources.Spec{Kind: resources.KindSystemd, Unit: name}}
	}
	for name, c := range map[string]struct {
		next string
		want int32
	}{"other probes": {"tomcat10.service", 0}, "another unit": {"tomcat11.service", 1}} {
		t.Run(name, func(t *testing.T) {
			drv := &owned{machine: newMachine()}
			old := observe(unit("tomcat10.service"), drv, discard(), func() {})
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
