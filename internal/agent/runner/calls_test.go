package runner

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"hacluster/resources"
)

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
