package admin

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"hacluster/internal/netutil"
)

// A node without a leader may be the one whose cable is out, while the others continue. Whoever reads its status must
// learn that before anything else: an order to continue alone would make a second cluster.

// localNetworkProblem says why no address of this node works: its interface has no carrier, or no interface has it. Empty: one
// works.
func localNetworkProblem(own []netip.Addr) string {
	links, err := net.Interfaces()
	if err != nil {
		return ""
	}
	down := ""
	for _, link := range links {
		addresses, _ := link.Addrs()
		for _, a := range addresses {
			p, err := netip.ParsePrefix(a.String())
			if err != nil || !slices.Contains(own, p.Addr().Unmap().WithZone("")) {
				continue
			}
			if link.Flags&net.FlagRunning != 0 {
				return ""
			}
			down = link.Name + " has no carrier"
		}
	}
	if lost := netutil.MissingAddresses(own); len(lost) > 0 {
		down = strings.TrimPrefix(down+", and no interface has "+lost[0].String(), ", and ")
	}
	return down
}

const maybeCutOff = "it may be cut off while they continue"

// describeIsolation returns why this node is, or may be, the one that lost its network; empty: nothing points to that. others
// reports for each other voter whether it is heard.
func describeIsolation(networkProblem string, others map[string]bool) string {
	switch {
	case networkProblem != "":
		return "this node is cut off: " + networkProblem + "; the others probably continue"
	case len(others) > 0 && !slices.Contains(slices.Collect(maps.Values(others)), true):
		return "this node hears no other node: " + maybeCutOff
	}
	return ""
}

// describeNoQuorum describes a missing majority, and first what points to this node's own network.
func describeNoQuorum(isolation, missing string) string {
	if strings.HasSuffix(isolation, maybeCutOff) {
		return "no quorum: " + isolation + "; otherwise " + missing
	}
	return "no quorum: " + cmp.Or(isolation, missing)
}
