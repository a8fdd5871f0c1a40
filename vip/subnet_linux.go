package vip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// An interface that was chosen by name need not have another address in the subnet of the VIP. Then the kernel does
// not know that the clients of that subnet are on this link: it would answer them by the default route, or not at
// all. So a route is added with the address, marked as ours, and removed with the last address that needs it. A route
// that is left by a killed process is removed by the next Remove; it diverts nobody's traffic.

// subnetRoute is the message about the route to the subnet of an address on an interface.
func subnetRoute(kind, flags uint16, subnet netip.Prefix, index int) request {
	b := []byte{familyOf(subnet.Addr()), byte(subnet.Bits()), 0, 0, unix.RT_TABLE_MAIN, protoHad, unix.RT_SCOPE_LINK,
		unix.RTN_UNICAST, 0, 0, 0, 0}
	b = nl.AppendAttr(b, unix.RTA_DST, subnet.Addr().AsSlice())
	b = nl.AppendAttr(b, unix.RTA_OIF, binary.NativeEndian.AppendUint32(nil, uint32(index)))
	if kind == unix.RTM_NEWROUTE {
		b = nl.AppendAttr(b, unix.RTA_PRIORITY, binary.NativeEndian.AppendUint32(nil, lastResort))
	}
	return request{kind, flags, b}
}

// lastResort is the metric of that route. Any other one to the subnet comes first, as when the node's own address is
// back: by ours the node would call others from the floating address.
const lastResort = 1 << 20

// reach makes the kernel send to the subnet of the address by the interface, and reports whether it did not before.
func (r *rtnetlinkClient) reach(s Spec, link Link) (added bool, err error) {
	if link.InSubnet || s.Address.IsSingleIP() {
		return false, nil
	}
	err = r.do(subnetRoute(unix.RTM_NEWROUTE, unix.NLM_F_CREATE|unix.NLM_F_EXCL, s.Address.Masked(), link.Index))[0]
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return false, fmt.Errorf("adding the route to %s on %s: %w", s.Address.Masked(), link.Name, err)
	}
	return err == nil, nil
}

// reachAgain restores the routes of held addresses. An interface that goes down loses its routes and keeps its IPv4
// addresses, and systemd-networkd removes at each start the routes that it does not know. It is tried with each
// renewal, so errors are for debugging only.
func reachAgain(m *Manager, specs []Spec) {
	named := func(s Spec) bool { return s.Interface != "" && !s.Address.IsSingleIP() }
	if !slices.ContainsFunc(specs, named) {
		return
	}
	v, err := m.Snapshot()
	if err != nil {
		m.log.Debug("looking for the routes of addresses", "err", err)
		return
	}
	type way struct {
		subnet netip.Prefix
		link   int
	}
	tried := map[way]bool{} // a thousand addresses may share one
	for _, s := range specs {
		if present, _ := v.Present(s); !present || !named(s) {
			continue
		}
		link, err := v.resolve(s)
		to := way{s.Address.Masked(), link.Index}
		if err != nil || !link.Up || tried[to] {
			continue
		}
		tried[to] = true
		added, err := m.rtnl.reach(s, link)
		if err != nil {
			m.log.Debug("clients of the subnet may not be answered", "vip", s.Address, "err", err)
		}
		if added {
			m.log.Warn("the route to the clients of an address was gone and is back", "vip", s.Address, "interface", link.Name,
				"usually", "systemd-networkd was restarted: set ManageForeignRoutes=no (networkd.conf(5))")
		}
	}
}

// removeSubnetRoute removes the route that was added with the address, unless another address of ours needs it.
func (m *Manager) removeSubnetRoute(s Spec) error {
	if s.Interface == "" || s.Address.IsSingleIP() {
		return nil
	}
	v, err := m.Snapshot()
	if err != nil {
		return err
	}
	link, err := v.resolve(s)
	if err != nil {
		return nil // the route was removed with its interface
	}
	for _, a := range v.addrs.all {
		if a.isManaged() && a.index == link.Index && s.Address.Contains(a.prefix.Addr()) {
			return nil
		}
	}
	err = m.rtnl.do(subnetRoute(unix.RTM_DELROUTE, 0, s.Address.Masked(), link.Index))[0]
	if err != nil && !errors.Is(err, unix.ESRCH) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("removing the route to %s on %s: %w", s.Address.Masked(), link.Name, err)
	}
	return nil
}
