package vip

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

// RemoveForeign removes the copies of a VIP that had did not add. They have no lifetime and would outlive the
// lease.
func (m *Manager) RemoveForeign(s Spec) error {
	m.changeMu.Lock()
	defer m.changeMu.Unlock()
	copies, err := m.findCopies(s.Address.Addr())
	for _, a := range copies {
		if !a.isManaged() {
			err = errors.Join(err, m.removeCopy(a))
		}
	}
	if err != nil {
		return fmt.Errorf("removing the manually added copy of VIP %s: %w", s, err)
	}
	return nil
}

// removeCopy removes one copy of a VIP, managed or foreign.
//
// Unless promote_secondaries is set, removing the primary IPv4 address of a subnet also removes its
// secondaries, which may include the node's own address. In that case removeCopy changes nothing and returns
// ErrForeign.
func (m *Manager) removeCopy(a kernelAddr) error {
	if a.isManaged() {
		return m.remove(a)
	}
	table, err := m.rtnl.addresses()
	if err != nil {
		return err
	}
	name := m.rtnl.linkName(a.index)
	isPrimary := a.prefix.Addr().Is4() && a.flags&ifaFSecondary == 0
	for _, o := range table.all {
		sameSubnet := o.index == a.index && o.prefix.Masked() == a.prefix.Masked()
		dependsOnCopy := isPrimary && sameSubnet && o.flags&ifaFSecondary != 0
		if dependsOnCopy && !m.promotesSecondaries(name) {
			return fmt.Errorf("%w: %s on %s. Removing it would also remove %s. To prevent that, run: sysctl "+
				"net.ipv4.conf.%[3]s.promote_secondaries=1", ErrForeign, a.prefix, name, o.prefix)
		}
	}
	m.log.Warn("virtual IP was added outside the cluster; removing it", "vip", a.prefix, "interface", name)
	return m.remove(a)
}

// promotesSecondaries reports whether the interface keeps secondary addresses when their primary is removed.
// It returns false if the settings cannot be read.
func (m *Manager) promotesSecondaries(link string) (enabled bool) {
	err := m.ns.Do(func() error {
		for _, scope := range []string{"all", link} {
			b, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + scope + "/promote_secondaries")
			if err != nil {
				return err
			}
			enabled = enabled || strings.TrimSpace(string(b)) == "1"
		}
		return nil
	})
	return enabled && err == nil
}
