package vip

import (
	"errors"
	"fmt"
	"strings"

	rtnetlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// describeRoutes lists this node's routes. It omits the local table, which only mirrors the addresses.
func describeRoutes(m *Manager, link func(int) string) (string, error) {
	var all []rtnetlink.Route
	err := m.ns.Do(func() (err error) {
		every := &rtnetlink.Route{Table: unix.RT_TABLE_UNSPEC}
		all, err = rtnetlink.RouteListFiltered(rtnetlink.FAMILY_ALL, every, rtnetlink.RT_FILTER_TABLE)
		return err
	})
	if errors.Is(err, rtnetlink.ErrDumpInterrupted) {
		err = nil
	}
	var b strings.Builder
	n := 0
	for _, r := range all {
		if r.Table == unix.RT_TABLE_LOCAL {
			continue
		}
		if n++; n > maxDescribed {
			fmt.Fprintln(&b, "and more")
			break
		}
		fmt.Fprintln(&b, describeRoute(r, link))
	}
	return b.String(), err
}

func describeRoute(r rtnetlink.Route, link func(int) string) string {
	text := r.Dst.String()
	if r.Type != unix.RTN_UNICAST {
		text += fmt.Sprintf(" type %d", r.Type)
	}
	if r.Gw != nil {
		text += " via " + r.Gw.String()
	}
	if r.LinkIndex != 0 {
		text += " on " + link(r.LinkIndex)
	}
	if r.Priority != 0 {
		text += fmt.Sprintf(" metric %d", r.Priority)
	}
	if r.Table != unix.RT_TABLE_MAIN {
		text += fmt.Sprintf(" table %d", r.Table)
	}
	return text
}
