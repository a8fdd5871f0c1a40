package address

import (
	"fmt"

	"hacluster/internal/text"
	"hacluster/resources"
	"hacluster/vip"
)

// observeForeign notes the settings of the address on this node that were made by hand; nil: none.
func (a *Address) observeForeign(v vip.Snapshot) *vip.Held {
	var found *vip.Held
	if set, ok := v.FindForeign(a.Spec); ok {
		found = &set
	}
	a.foreign.Store(found)
	return found
}

// foreignStatus is the status of an address that was set here only by hand. This node does not hold it, and takes it over
// with the next lease. Until then the gate silences it. Without a gate clients would reach two machines, so it is
// removed at once, unless this node can never own it.
func (a *Address) foreignStatus(set *vip.Held) (resources.Status, error) {
	passes, err := a.Filter.IsPassing(a.Spec.Address.Addr())
	if err != nil {
		return resources.Status{}, err
	}
	a.orphaned.Store(passes && a.PossibleOwner && !a.IsNodeAddress)
	return resources.Status{Detail: fmt.Sprintf("set by hand on %s, and not held", set.Interface)}, nil
}

// Warnings are what administrators must fix about the address, on the network and on this node.
func (a *Address) Warnings() (out []string) {
	if set := a.foreign.Load(); set != nil {
		out = append(out, a.foreignWarning(*set))
	}
	if text := a.eligibility.mismatchWarning(); text != "" {
		out = append(out, text)
	}
	if text := a.announcer.conflictWarning(); text != "" && a.announcer.isRunning() {
		out = append(out, text)
	}
	return out
}

// foreignWarning says what to do about an address that was set here by hand.
func (c *Config) foreignWarning(set vip.Held) string {
	if c.IsNodeAddress {
		return fmt.Sprintf("the floating address %s of group %s is the address of this node: give the group another one",
			c.Spec.Address.Addr(), c.Spec.Group)
	}
	return fmt.Sprintf("the floating address %s of group %s is set by hand on %s; the cluster sets it where the group "+
		"is: run %s, and take it out of the network configuration",
		c.Spec.Address.Addr(), c.Spec.Group, set.Interface, text.RemoveAddressCommand(set.Address, set.Interface))
}
