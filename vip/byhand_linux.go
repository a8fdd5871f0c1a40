package vip

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"hacluster/vip/internal/nl"
)

// RemoveForeign removes a copy, set by somebody else, of an address that this node holds. It would stay when the
// lifetime of ours ends.
func (m *Manager) RemoveForeign(s Spec) error {
	m.change.Lock()
	defer m.change.Unlock()
	there, err := m.find(s.Address.Addr())
	for _, a := range there {
		if !a.ours() {
			err = errors.Join(err, m.clear(a))
		}
	}
	if err != nil {
		return fmt.Errorf("removing what was set by hand of VIP %s: %w", s, err)
	}
	return nil
}

// clear removes an address of the cluster, ours or set by hand. When the first IPv4 address of a subnet is removed,
// the kernel removes the others of the subnet too, unless promote_secondaries is set. clear refuses that case: it
// concerns more than one floating address, and an administrator has to decide.
func (m *Manager) clear(a kernelAddr) error {
	if a.ours() {
		return m.remove(a)
	}
	all, err := m.route.addresses()
	if err != nil {
		return err
	}
	name := m.route.linkName(a.index)
	for _, o := range all.all {
		second := o.index == a.index && o.prefix.Masked() == a.prefix.Masked() && o.flags&ifaFSecondary != 0
		if second && a.prefix.Addr().Is4() && a.flags&ifaFSecondary == 0 && !promotes(m.ns, name) {
			return fmt.Errorf("%w: %s on %s, and the kernel would remove %s with it: "+
				"run sysctl net.ipv4.conf.%[3]s.promote_secondaries=1", ErrForeign, a.prefix, name, o.prefix)
		}
	}
	m.log.Warn("removing a floating address that was set by hand", "vip", a.prefix, "interface", name)
	return m.remove(a)
}

// promotes reports whether the other addresses of a subnet stay when the first one is removed.
func promotes(ns nl.Namespace, link string) (yes bool) {
	err := ns.Do(func() error {
		for _, of := range []string{"all", link} {
			b, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + of + "/promote_secondaries")
			if err != nil {
				return err
			}
			yes = yes || strings.TrimSpace(string(b)) == "1"
		}
		return nil
	})
	return yes && err == nil
}
