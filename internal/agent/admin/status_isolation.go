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

// A node without a leader may itself be disconnected while the other nodes keep running. Its status must
// state that first, because forcing quorum on such a node would create a second cluster.

// localNetworkProblem explains why none of this node's own addresses is usable: its interface has no carrier,
// or no interface has the address. It returns "" if an address is usable.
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

// describeIsolation returns the signs that this node has lost its network, or "" if there are none.
// networkProblem comes from localNetworkProblem, and others maps each other voter to whether it is reachable.
func describeIsolation(networkProblem string, others map[string]bool) string {
	switch {
	case networkProblem != "":
		return "this node is cut off: " + networkProblem + "; the others probably continue"
	case len(others) > 0 && !slices.Contains(slices.Collect(maps.Values(others)), true):
		return "this node hears no other node: " + maybeCutOff
	}
	return ""
}

// describeNoQuorum describes a loss of quorum. Signs that this node is isolated take precedence over the
// missing voters.
func describeNoQuorum(isolation, missing string) string {
	if strings.HasSuffix(isolation, maybeCutOff) {
		return "no quorum: " + isolation + "; otherwise " + missing
	}
	return "no quorum: " + cmp.Or(isolation, missing)
}
