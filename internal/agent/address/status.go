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
		a.reachedBy("")
		return resources.Status{Detail: "not known"}, err
	}
	if p, err := v.Peer(a.Spec); err == nil && a.Drain != nil {
		a.reachedBy(p.String())
	} else {
		a.reachedBy("")
	}
	link, linkErr := v.Resolve(a.Spec)
	detail := ""
	here, err := v.HeldLink(a.Spec)
	if linkErr != nil && err == nil && here.InSubnet { // a second interface fits now, or this one has got another name
		detail, link, linkErr = "; if it leaves it cannot come back: "+linkErr.Error(), here, nil
	}
	lostCarrier := !a.fit.carrierDeadline().IsZero()
	unfit := a.fit.sees(link, linkErr, a.Clock())
	hand := a.byHand(v)
	present, err := v.Present(a.Spec)
	if errors.Is(err, vip.ErrForeign) {
		return a.stranger(hand)
	}
	if err != nil || !present {
		a.lingers.Store(err != nil && a.lingers.Load())
		return resources.Status{Detail: "not on this node"}, err
	}
	passes, err := a.Gate.Passes(a.Spec.Address.Addr())
	if err != nil {
		return resources.Status{}, err
	}
	if a.finishing() { // also without its gate: only Start lets it answer again
		a.lingers.Store(false)
		return resources.Status{Detail: "here for open connections only: nobody else is answered"}, nil
	}
	if a.lingers.Store(!passes); !passes {
		return resources.Status{Detail: "behind a closed gate: nobody is answered"}, nil
	}
	if why, _ := a.fit.unfit(a.Clock()); linkErr != nil && why == "" { // it may be for a moment only
		return resources.Status{}, linkErr
	}
	if a.Clock().Before(a.fit.carrierDeadline()) {
		return resources.Status{Running: true, Detail: unfit + "; waiting for the link to return"}, nil
	}
	if unfit != "" {
		a.fit.fail(true)
		return resources.Status{Running: true, Failed: true, Detail: unfit}, nil
	}
	if here.Index != link.Index { // the next start moves it; until then it must not count as gone
		a.lingers.Store(true)
		return resources.Status{Detail: fmt.Sprintf("on %s, but its subnet is on %s", here.Name, link.Name)}, nil
	}
	a.fit.serves(a.Clock())
	a.voice.sees(link, lostCarrier)
	detail = "on " + link.Name + detail
	if a.Gate.NoReset != nil {
		detail += "; " + a.Gate.NoReset.Error()
	}
	return resources.Status{Running: true, Detail: detail}, nil
}

// reachedBy notes how others reach this node on the link of the address; empty: they cannot.
func (a *Address) reachedBy(peer string) {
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
