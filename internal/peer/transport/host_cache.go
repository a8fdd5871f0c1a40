package transport

import (
	"maps"
	"slices"
	"sync"

	"hacluster/internal/base/clock"
)

// HostCache maps addresses with a host name (host:port) to their last known IP:port, so that a node can
// listen and reach its peers while DNS is down. It is safe for concurrent use. A nil cache is always empty.
type HostCache struct {
	changed chan struct{}
	mu      sync.Mutex
	ips     map[string]string
}

// NewHostCache returns a cache that contains a copy of ips.
func NewHostCache(ips map[string]string) *HostCache {
	h := &HostCache{changed: make(chan struct{}, 1), ips: map[string]string{}}
	maps.Copy(h.ips, ips)
	return h
}

// IP returns the last known IP:port of addr, or "" if there is none.
func (h *HostCache) IP(addr string) string {
	if h == nil {
		return ""
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ips[addr]
}

// withCachedIPs returns addrs followed by their cached IPs.
func (h *HostCache) withCachedIPs(addrs []string) []string {
	all := slices.Clone(addrs)
	for _, a := range addrs {
		if ip := h.IP(a); ip != "" {
			all = append(all, ip)
		}
	}
	return all
}

// Changed returns a channel that receives a value after an entry has changed.
func (h *HostCache) Changed() <-chan struct{} { return h.changed }

// record stores the IP:port to which addr resolved.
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
