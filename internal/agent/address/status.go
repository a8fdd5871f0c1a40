package address

import (
	"context"
	"errors"
	"fmt"

	"hacluster/resources"
	"hacluster/vip"
)

// Status asks the kernel. An address on a link without carrier serves nobody, and one behind a closed gate is not held.
func (a *Address) Status(context.Context) (resources.Status, error) {
	v, err := a.VIPs.Snapshot()
	if err != nil {
		a.setPeer("")
		return resources.Status{Detail: "not known"}, err
	}
	if p, err := v.Peer(a.Spec); err == nil && a.Drain != nil {
		a.setPeer(p.String())
	} else {
		a.setPeer("")
	}
	link, linkErr := v.Resolve(a.Spec)
	detail := ""
	here, err := v.HeldLink(a.Spec)
	if linkErr != nil && err == nil && here.InSubnet { // a second interface fits now, or this one has got another name
		detail, link, linkErr = "; if it leaves it cannot come back: "+linkErr.Error(), here, nil
	}
	lostCarrier := !a.eligibility.carrierDeadline().IsZero()
	unfit := a.eligibility.observeLink(link, linkErr, a.Clock())
	hand := a.observeForeign(v)
	present, err := v.Present(a.Spec)
	if errors.Is(err, vip.ErrForeign) {
		return a.foreignStatus(hand)
	}
	if err != nil || !present {
		a.orphaned.Store(err != nil && a.orphaned.Load())
		return resources.Status{Detail: "not on this node"}, err
	}
	passes, err := a.Filter.IsPassing(a.Spec.Address.Addr())
	if err != nil {
		return resources.Status{}, err
	}
	if a.isDraining() { // also without its gate: only Start lets it answer again
		a.orphaned.Store(false)
		return resources.Status{Detail: "here for open connections only: nobody else is answered"}, nil
	}
	if a.orphaned.Store(!passes); !passes {
		return resources.Status{Detail: "behind a closed gate: nobody is answered"}, nil
	}
	if why, _ := a.eligibility.ineligibleReason(a.Clock()); linkErr != nil && why == "" { // it may be for a moment only
		return resources.Status{}, linkErr
	}
	if a.Clock().Before(a.eligibility.carrierDeadline()) {
		return resources.Status{Running: true, Detail: unfit + "; waiting for the link to return"}, nil
	}
	if unfit != "" {
		a.eligibility.setFailed(true)
		return resources.Status{Running: true, Failed: true, Detail: unfit}, nil
	}
	if here.Index != link.Index { // the next start moves it; until then it must not count as gone
		a.orphaned.Store(true)
		return resources.Status{Detail: fmt.Sprintf("on %s, but its subnet is on %s", here.Name, link.Name)}, nil
	}
	a.eligibility.setOnline(a.Clock())
	a.announcer.observeLink(link, lostCarrier)
	detail = "on " + link.Name + detail
	if a.Filter.ResetUnsupported != nil {
		detail += "; " + a.Filter.ResetUnsupported.Error()
	}
	return resources.Status{Running: true, Detail: detail}, nil
}

// setPeer notes how others reach this node on the link of the address; empty: they cannot.
func (a *Address) setPeer(peer string) {
	if old := a.peer.Swap(&peer); old != nil && *old != peer {
		a.Wake()
	}
}

// Peer is how others reach this node on the link of the address, to forward packets of connections that finish here;
// empty: they cannot.
func (a *Address) Peer() string {
	if p := a.peer.Load(); p != nil {
		return *p
	}
	return ""
}
