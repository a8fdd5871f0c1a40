package vip

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// maxDescribed bounds the interfaces, and the routes, of a description. A router has a million routes.
const maxDescribed = 500

// Describe lists the interfaces of this node with their addresses, and its routes, for people. With an error it returns
// what could be read.
func (m *Manager) Describe() (string, error) {
	v, err := m.Snapshot()
	if err != nil {
		return "", err
	}
	routes, err := describeRoutes(m, v.linkName)
	if err != nil {
		err = fmt.Errorf("listing routes: %w", err)
	}
	return v.describe() + "\n" + routes, err
}

func (v Snapshot) describe() string {
	var b strings.Builder
	for n, index := range slices.Sorted(maps.Keys(v.links)) {
		if n == maxDescribed {
			fmt.Fprintf(&b, "and %d more\n", len(v.links)-n)
			break
		}
		l := v.links[index]
		state := "down"
		if l.up() && l.carrier() {
			state = "up"
		} else if l.up() {
			state = "no carrier"
		}
		fmt.Fprintln(&b, strings.TrimSpace(fmt.Sprintf("%s  %s  %s", l.name, state, l.mac)))
		for _, a := range v.addrs.all {
			switch {
			case a.index != index:
			case a.ours():
				fmt.Fprintf(&b, "  %s  by had, for %v at most\n", a.prefix, time.Duration(a.valid)*time.Second)
			default:
				fmt.Fprintf(&b, "  %s\n", a.prefix)
			}
		}
	}
	return b.String()
}
