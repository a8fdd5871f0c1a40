package transport

import (
	"maps"
	"slices"
	"sync"

	"hacluster/internal/clock"
)

// HostCache has the last known IP of each address with a host name, so that no node needs a name server to open its port
// or to find another one. Addresses are host:port. A nil Hosts knows none. It is safe for concurrent use.
type HostCache struct {
	changed chan struct{}
	mu      sync.Mutex
	ips     map[string]string
}

// NewHostCache returns a Hosts that knows these IPs, by address.
func NewHostCache(ips map[string]string) *HostCache {
	h := &HostCache{changed: make(chan struct{}, 1), ips: map[string]string{}}
	maps.Copy(h.ips, ips)
	return h
}

// IP returns the address with its last known IP in place of the host name; empty: none is known.
func (h *HostCache) IP(addr string) string {
	if h == nil {
		return ""
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ips[addr]
}

// withCachedIPs returns the addresses, and then the last known IPs of them.
func (h *HostCache) withCachedIPs(addrs []string) []string {
	all := slices.Clone(addrs)
	for _, a := range addrs {
		if ip := h.IP(a); ip != "" {
			all = append(all, ip)
		}
	}
	return all
}

// Changed delivers when IP has another answer than before.
func (h *HostCache) Changed() <-chan struct{} { return h.changed }

// record records where an address has led.
func (h *HostCache) record(addr, ip string) {
	if h == nil || ip == addr {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ips[addr] != ip {
		h.ips[addr] = ip
		clock.Wake(h.changed)
	}
}
