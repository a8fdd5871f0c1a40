package vip

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// maxDescribed limits the interfaces and the routes in a description. A router can have a million routes.
const maxDescribed = 500

// Describe returns a human-readable list of this node's interfaces, addresses and routes. On error it also
// returns the part that it could read.
func (m *Manager) Describe() (string, error) {
	snap, err := m.Snapshot()
	if err != nil {
		return "", err
	}
	routes, err := m.describeRoutes(snap.linkName)
	if err != nil {
		err = fmt.Errorf("listing routes: %w", err)
	}
	return snap.describe() + "\n" + routes, err
}

func (snap Snapshot) describe() string {
	var b strings.Builder
	for n, index := range slices.Sorted(maps.Keys(snap.links)) {
		if n == maxDescribed {
			fmt.Fprintf(&b, "and %d more\n", len(snap.links)-n)
			break
		}
		l := snap.links[index]
		state := "down"
		if l.isUp() && l.hasCarrier() {
			state = "up"
		} else if l.isUp() {
			state = "no carrier"
		}
		fmt.Fprintln(&b, strings.TrimSpace(fmt.Sprintf("%s  %s  %s", l.name, state, l.mac)))
		for _, a := range snap.addrs.all {
			switch {
			case a.index != index:
			case a.isManaged():
				fmt.Fprintf(&b, "  %s  managed by had, expires in %v\n",
					a.prefix, time.Duration(a.validSeconds)*time.Second)
			default:
				fmt.Fprintf(&b, "  %s\n", a.prefix)
			}
		}
	}
	return b.String()
}
