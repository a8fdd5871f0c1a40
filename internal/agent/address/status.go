package address

import (
	"context"
	"errors"
	"fmt"

	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/resources"
	"hacluster/vip"
)

// Status queries the kernel. A VIP counts as running only if it is configured on the right interface and the
// filter lets packets reach it. It counts as failed if its interface is unusable.
func (a *Address) Status(context.Context) (resources.Status, error) {
	snapshot, err := a.cfg.VIPs.Snapshot()
	if err != nil {
		a.setPeer("")
		return resources.Status{Detail: "state is unknown"}, err
	}
	if p, err := snapshot.Peer(a.cfg.Spec); err == nil && a.cfg.Drain != nil {
		a.setPeer(p.String())
	} else {
		a.setPeer("")
	}

	link, linkErr := snapshot.Resolve(a.cfg.Spec)
	detail := ""
	currentLink, err := snapshot.HeldLink(a.cfg.Spec)
	if linkErr != nil && err == nil && currentLink.InSubnet {
		// A second interface matches now, or this one was renamed. The VIP still works where it is.
		detail = "; once released, the virtual IP cannot be added to this node again: " + linkErr.Error()
		link = currentLink
		linkErr = nil
	}
	wasWaitingForCarrier := !a.eligibility.carrierDeadline().IsZero()
	linkProblem := a.eligibility.observeLink(link, linkErr, a.cfg.Clock())
	if linkErr == nil && a.cfg.PossibleOwner && vip.IsDADDisabled(a.cfg.Spec, link) {
		a.noDADInterface.Store(&link.Name)
	} else {
		a.noDADInterface.Store(nil)
	}

	foreign := a.observeForeign(snapshot)
	present, err := snapshot.Present(a.cfg.Spec)
	if errors.Is(err, vip.ErrForeign) {
		return a.foreignStatus(foreign)
	}
	if err != nil {
		return resources.Status{Detail: "not assigned to this node"}, err
	}
	isDuplicate := !present && snapshot.IsDuplicate(a.cfg.Spec)
	a.isDuplicate.Store(isDuplicate)
	if isDuplicate { // Like any missing VIP, it is added again without counting as a failure.
		a.orphaned.Store(true)
		return resources.Status{Detail: "disabled by duplicate address detection"}, nil
	}
	if !present {
		a.orphaned.Store(false)
		return resources.Status{Detail: "not assigned to this node"}, nil
	}

	passes, err := a.cfg.Filter.IsPassing(a.cfg.Spec.Address.Addr())
	if err != nil {
		return resources.Status{}, err
	}
	if a.isDraining() { // Even if the filter was flushed, the VIP stays muted until the next start.
		a.orphaned.Store(false)
		return resources.Status{Detail: "draining: only existing connections are handled on this node"}, nil
	}
	a.orphaned.Store(!passes)
	if !passes {
		return resources.Status{Detail: "assigned, but blocked by the nftables filter"}, nil
	}

	if why, _ := a.eligibility.ineligibleReason(a.cfg.Clock()); linkErr != nil && why == "" {
		// The interface may be missing only briefly, so the status is unknown rather than failed.
		return resources.Status{}, linkErr
	}
	if a.cfg.Clock().Before(a.eligibility.carrierDeadline()) {
		return resources.Status{Running: true, Detail: linkProblem + "; waiting for the link to come up"}, nil
	}
	if linkProblem != "" {
		a.eligibility.setOfflineWithCause(true)
		return resources.Status{Running: true, Failed: true, Detail: linkProblem}, nil
	}
	if currentLink.Index != link.Index { // The next start moves the VIP. Until then it must not count as removed.
		a.orphaned.Store(true)
		return resources.Status{Detail: fmt.Sprintf("assigned to %s, but its subnet is on %s",
			currentLink.Name, link.Name)}, nil
	}

	a.eligibility.setOnline(a.cfg.Clock())
	a.announcer.observeLink(link, wasWaitingForCarrier)
	return resources.Status{Running: true, Detail: "on " + link.Name + detail}, nil
}

// setPeer stores the result of Peer, and triggers the reconcile loop if it has changed.
func (a *Address) setPeer(peer string) {
	if old := a.peer.Swap(&peer); old != nil && *old != peer {
		a.cfg.Wake()
	}
}

// Peer returns the address under which other nodes reach this node on the VIP's link, in the format of
// vip.Peer. They forward draining connections to it. It returns "" if this node cannot take part in a drain.
func (a *Address) Peer() string {
	if p := a.peer.Load(); p != nil {
		return *p
	}
	return ""
}

// observeForeign records and returns a copy of the VIP that was configured on this node outside the cluster,
// or nil.
func (a *Address) observeForeign(v vip.Snapshot) *vip.Held {
	var found *vip.Held
	if foreign, ok := v.FindForeign(a.cfg.Spec); ok {
		found = &foreign
	}
	a.foreign.Store(found)
	return found
}

// foreignStatus returns the status of a VIP that exists on this node only because it was configured
// externally. It counts as offline, and the next start replaces it. If the filter does not silence it,
// clients could reach two machines, so it is marked for removal unless this node can never own it.
func (a *Address) foreignStatus(foreign *vip.Held) (resources.Status, error) {
	passes, err := a.cfg.Filter.IsPassing(a.cfg.Spec.Address.Addr())
	if err != nil {
		return resources.Status{}, err
	}
	a.orphaned.Store(passes && a.cfg.PossibleOwner && !a.cfg.IsNodeAddress)
	return resources.Status{Detail: fmt.Sprintf("added to %s outside the cluster", foreign.Interface)}, nil
}

// Conditions returns the problems with the VIP that an administrator must fix.
func (a *Address) Conditions() (out []incident.Condition) {
	add := func(code catalog.Code, namesAndValues ...any) {
		out = append(out, incident.New(code, incident.Subject{Group: a.cfg.Spec.Group, Resource: a.cfg.Spec.Resource},
			append(namesAndValues, "address", a.cfg.Spec.Address.Addr())...))
	}
	switch foreign := a.foreign.Load(); {
	case foreign == nil:
	case a.cfg.IsNodeAddress:
		add(catalog.VIPIsNodeAddress)
	default:
		add(catalog.VIPAddedManually, "interface", foreign.Interface,
			"command", text.RemoveAddressCommand(foreign.Address, foreign.Interface))
	}
	if mismatch := a.eligibility.interfaceMismatch(); mismatch != "" {
		add(catalog.VIPInterfaceMismatch, "mismatch", mismatch)
	}
	if name := a.noDADInterface.Load(); name != nil {
		add(catalog.VIPDADDisabled, "interface", *name)
	}
	if a.duplicates.isRecent(a.cfg.Clock()) {
		add(catalog.VIPDuplicateDetected)
	}
	if holder, found := a.announcer.conflictingHolder(); found && a.announcer.isRunning() {
		add(catalog.VIPConflict, "mac", holder.MAC, "interface", holder.Interface)
	}
	return out
}
