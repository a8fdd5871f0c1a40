package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// neighborLimitFile holds the size limit of the ARP table, which all network namespaces share (arp(7)).
const neighborLimitFile = "/proc/sys/net/ipv4/neigh/default/gc_thresh3"

// checkNeighborLimit returns an error if the ARP table is too small for every node to reach every other node.
// Above the limit the kernel drops packets to new neighbors, and the cluster fails to form for no visible
// reason.
func checkNeighborLimit(nodes int, file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil // The file exists only in the host's network namespace.
	}
	limit, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return fmt.Errorf("reading %s: %w", file, err)
	}
	if need := nodes * (nodes + 1); need > limit {
		return fmt.Errorf("this kernel keeps %d neighbours for all namespaces together, this may take %d: sysctl -w "+
			"net.ipv4.neigh.default.gc_thresh3=%d", limit, need, 2*need)
	}
	return nil
}
