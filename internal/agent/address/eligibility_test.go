package address

import (
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/vip"
)

func TestNeedsConflictProbe(t *testing.T) {
	now := clock.Now()
	for name, c := range map[string]struct {
		handedOver bool
		born       uint64
		tried      bool
		held       time.Duration // how long ago the VIP was online; 0 means never
		given      bool          // the VIP has been released since
		want       bool
	}{
		"handed over by its last owner":                     {handedOver: true},
		"its first owner":                                   {want: true},
		"it came with a change of the file, to the owner":   {handedOver: true, born: 5, want: true},
		"the second try in an epoch":                        {handedOver: true, tried: true, want: true},
		"held here a moment ago":                            {tried: true, held: time.Second},
		"held here a moment ago, and given up":              {held: time.Second, given: true, want: true},
		"given up and taken again in the same epoch":        {tried: true, held: time.Second, given: true, want: true},
		"given up and handed back":                          {handedOver: true, held: time.Second, given: true},
		"held here an hour ago, and nobody handed it over":  {tried: true, held: time.Hour, want: true},
		"held here an hour ago, and handed back since then": {handedOver: true, held: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			a := New(Config{Leases: fakeLeases{heldByLastOwner: c.handedOver}, Spec: vip.Spec{Group: "web"},
				Clock: func() time.Time { return now }, AddedAtEpoch: c.born})
			if c.held > 0 {
				a.eligibility.setOnline(now.Add(-c.held))
			}
			if c.given {
				a.eligibility.setReleased()
			}
			if got := a.eligibility.needsConflictProbe(5, !c.tried); got != c.want {
				t.Errorf("asks: %v, want %v", got, c.want)
			}
		})
	}
}

// After a restart or a configuration change, a standby without an interface must not briefly appear ready,
// because that would resolve its alert.
func TestMissingInterfaceIsToleratedOnlyIfSeenBefore(t *testing.T) {
	var f eligibility
	now := time.Unix(1, 0)
	f.observeLink(vip.Link{}, vip.ErrNoInterface, now)
	if why, _ := f.ineligibleReason(now); why == "" {
		t.Error("it never had an interface, and is fit")
	}
	f.observeLink(vip.Link{Name: "eth0", Up: true, Carrier: true}, nil, now)
	f.observeLink(vip.Link{}, vip.ErrNoInterface, now)
	if why, _ := f.ineligibleReason(now); why != "" {
		t.Errorf("it has just lost its interface: %s", why)
	}
}
