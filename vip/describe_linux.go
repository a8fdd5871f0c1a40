package vip

import (
	"errors"
	"fmt"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// describeRoutes lists this node's routes. It omits the local table, which only mirrors the addresses.
func (m *Manager) describeRoutes(linkName func(int) string) (string, error) {
	var all []netlink.Route
	// The dump can be huge, so it uses a socket of its own and does not block renewals.
	err := m.ns.Do(func() (err error) {
		anyTable := &netlink.Route{Table: unix.RT_TABLE_UNSPEC}
		all, err = netlink.RouteListFiltered(netlink.FAMILY_ALL, anyTable, netlink.RT_FILTER_TABLE)
		return err
	})
	if errors.Is(err, netlink.ErrDumpInterrupted) {
		err = nil
	}
	var b strings.Builder
	n := 0
	for _, r := range all {
		if r.Table == unix.RT_TABLE_LOCAL {
			continue
		}
		n++
		if n > maxDescribed {
			fmt.Fprintln(&b, "(more routes omitted)")
			break
		}
		fmt.Fprintln(&b, describeRoute(r, linkName))
	}
	return b.String(), err
}

func describeRoute(r netlink.Route, linkName func(int) string) string {
	text := r.Dst.String()
	if r.Type != unix.RTN_UNICAST {
		text += fmt.Sprintf(" type %d", r.Type)
	}
	if r.Gw != nil {
		text += " via " + r.Gw.String()
	}
	if r.LinkIndex != 0 {
		text += " on " + linkName(r.LinkIndex)
	}
	if r.Priority != 0 {
		text += fmt.Sprintf(" metric %d", r.Priority)
	}
	if r.Table != unix.RT_TABLE_MAIN {
		text += fmt.Sprintf(" table %d", r.Table)
	}
	return text
}
