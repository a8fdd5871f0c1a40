package runner

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/resources"
)

// endlessStart is a driver whose start only ends with its context.
type endlessStart struct{ resources.Driver }

func (endlessStart) Start(ctx context.Context, _ uint64) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestOnlyDriverThatSeesProgressGetsTheTotalLimit(t *testing.T) {
	limit := resources.StartLimit{Idle: time.Minute, Total: time.Hour}
	for kind, want := range map[resources.Kind]time.Duration{
		resources.KindProcess: limit.Idle, resources.KindTomcat: limit.Total, resources.KindScript: limit.Total,
	} {
		synctest.Test(t, func(t *testing.T) {
			res := service()
			res.Spec.Kind = kind
			calls := newDriverCalls(&Config{Resource: res, Driver: endlessStart{}, Clock: time.Now,
				Leases: leasedIf(func() bool { return true })}, new(sync.WaitGroup))
			calls.limitStart(limit)
			began := time.Now()
			if err := calls.start(t.Context(), 1); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != want {
				t.Errorf("%s: after %s, want %s: %v", kind, time.Since(began), want, err)
			}
		})
	}
}

func TestStartRequiresLeaseAfterPreparation(t *testing.T) {
	driver, leased := newFakeDriver(), true
	calls := newDriverCalls(&Config{Resource: service(), Driver: driver, Clock: time.Now,
		Leases:      leasedIf(func() bool { return leased }),
		BeforeStart: func(context.Context, resources.Spec, uint64) { leased = false },
	}, new(sync.WaitGroup))
	if err := calls.start(t.Context(), 1); !errors.Is(err, resources.ErrNoLease) || driver.isRunning() {
		t.Errorf("got %v after the calls %q", err, driver.log())
	}
}
