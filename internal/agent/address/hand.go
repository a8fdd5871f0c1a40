package address

import (
	"fmt"

	"hacluster/internal/text"
	"hacluster/resources"
	"hacluster/vip"
)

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
	return resources.Status{Detail: fmt.Sprintf("set by hand on %s, and not held", foreign.Interface)}, nil
}

// Warnings returns the problems with the VIP that an administrator must fix.
func (a *Address) Warnings() (out []string) {
	if foreign := a.foreign.Load(); foreign != nil {
		out = append(out, a.foreignWarning(*foreign))
	}
	if warning := a.eligibility.mismatchWarning(); warning != "" {
		out = append(out, warning)
	}
	if warning := a.announcer.conflictWarning(); warning != "" && a.announcer.isRunning() {
		out = append(out, warning)
	}
	return out
}

// foreignWarning explains what to do about a VIP that was configured externally.
func (a *Address) foreignWarning(foreign vip.Held) string {
	if a.cfg.IsNodeAddress {
		return fmt.Sprintf("the floating address %s of group %s is the address of this node: give the group another one",
			a.cfg.Spec.Address.Addr(), a.cfg.Spec.Group)
	}
	return fmt.Sprintf("the floating address %s of group %s is set by hand on %s; the cluster sets it where the group "+
		"is: run %s, and take it out of the network configuration",
		a.cfg.Spec.Address.Addr(), a.cfg.Spec.Group, foreign.Interface, text.RemoveAddressCommand(foreign.Address, foreign.Interface))
}
