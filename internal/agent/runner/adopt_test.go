package runner

import (
	"context"
	"sync/atomic"
	"testing"

	"hacluster/internal/config"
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
