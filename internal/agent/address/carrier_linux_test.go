//go:build integration

package address

import (
	"errors"
	"testing"
	"time"

	"hacluster/internal/testutil"
)

func TestOnlineVIPWaitsForCarrier(t *testing.T) {
	a, _, other := newAddress(t)
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	testutil.Run(t, "ip", "-n", other, "link", "set", "eth0", "down")
	testutil.EventuallySucceeds(t, "the carrier is lost", func() error {
		if link, err := a.cfg.VIPs.Resolve(a.cfg.Spec); err != nil || link.Carrier {
			return errors.Join(err, errors.New("not yet"))
		}
		return nil
	})
	for _, delay := range []time.Duration{time.Hour, 0} {
		a.cfg.Carrier = fixedCarrierDelay(delay)
		st, err := a.Status(t.Context())
		why, _ := a.eligibility.ineligibleReason(a.cfg.Clock())
		if want := delay == 0; err != nil || !st.Running || st.Failed != want || (why != "") != want {
			t.Errorf("with a delay of %v: %+v, unfit %q, %v", delay, st, why, err)
		}
	}
}

type fixedCarrierDelay time.Duration

func (d fixedCarrierDelay) CarrierDelay() time.Duration { return time.Duration(d) }
