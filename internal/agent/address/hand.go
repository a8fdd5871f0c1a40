package address

import (
	"fmt"

	"hacluster/internal/text"
	"hacluster/resources"
	"hacluster/vip"
)

// byHand notes the settings of the address on this node that were made by hand; nil: none.
func (a *Address) byHand(v vip.Snapshot) *vip.Held {
	var found *vip.Held
	if set, ok := v.FindForeign(a.Spec); ok {
		found = &set
	}
	a.hand.Store(found)
	return found
}

// stranger is the status of an address that was set here only by hand. This node does not hold it, and takes it over
// with the next lease. Until then the gate silences it. Without a gate clients would reach two machines, so it is
// removed at once, unless this node can never own it.
func (a *Address) stranger(set *vip.Held) (resources.Status, error) {
	passes, err := a.Gate.Passes(a.Spec.Address.Addr())
	if err != nil {
		return resources.Status{}, err
	}
	a.lingers.Store(passes && a.Possible && !a.Own)
	return resources.Status{Detail: fmt.Sprintf("set by hand on %s, and not held", set.Interface)}, nil
}

// Warnings are what administrators must fix about the address, on the network and on this node.
func (a *Address) Warnings() (out []string) {
	if set := a.hand.Load(); set != nil {
		out = append(out, a.handWarning(*set))
	}
	if text := a.fit.astrayWarning(); text != "" {
		out = append(out, text)
	}
	if text := a.voice.rivalWarning(); text != "" && a.voice.speaks() {
		out = append(out, text)
	}
	return out
}

// handWarning says what to do about an address that was set here by hand.
func (c *Config) handWarning(set vip.Held) string {
	if c.Own {
		return fmt.Sprintf("the floating address %s of group %s is the address of this node: give the group another one",
			c.Spec.Address.Addr(), c.Spec.Group)
	}
	return fmt.Sprintf("the floating address %s of group %s is set by hand on %s; the cluster sets it where the group "+
		"is: run %s, and take it out of the network configuration",
		c.Spec.Address.Addr(), c.Spec.Group, set.Interface, text.RemoveAddressCommand(set.Address, set.Interface))
}
