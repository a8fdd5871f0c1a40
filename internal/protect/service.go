// Package protect inspects a service that runs on this machine, and proposes a group of cluster.toml for it. It
// implements the decisions of `hactl protect`.
package protect

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/tomcatlint"
)

// Inspect returns these errors if the unit is not in a state in which it can be inspected.
var (
	ErrNotInstalled = errors.New("the unit is not installed")
	ErrNotRunning   = errors.New("the unit is not running")
	ErrNotListening = errors.New("none of Tomcat's connectors is listening")
)

// Service describes a running systemd service.
type Service struct {
	Unit      string             // The canonical name of the unit.
	Listeners []netip.AddrPort   // The TCP sockets on which the unit's processes listen, sorted by port.
	Tomcat    *tomcatlint.Tomcat // It is nil if the service is not a Tomcat.
	WARs      string             // A pattern that matches the Tomcat's WAR files, or "" if it has none.
}

// Probe is a proposed probe.
type Probe struct {
	Name    string
	Kind    health.Kind
	Host    string // An IP address, or health.OwnAddress.
	Port    int
	Path    string // Only for health.KindHTTP.
	Status  []int  // The accepted HTTP status codes, or nil for the default.
	Comment string
}

// URL returns the URL of an HTTP probe.
func (p Probe) URL() string {
	return "http://" + net.JoinHostPort(p.Host, strconv.Itoa(p.Port)) + p.Path
}

// A Fetcher sends a GET request and returns the status of the response, or 0 if there was no HTTP response.
type Fetcher func(ctx context.Context, url string) (status int)

// fetchTimeout is generous, because the first request to an application may have to compile its pages.
const fetchTimeout = 10 * time.Second

// Fetch is the Fetcher for real services. Like an HTTP probe, it uses no proxy and does not follow redirects.
func Fetch(ctx context.Context, url string) (status int) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return 0
	}
	resp.Body.Close()
	return resp.StatusCode
}

// endpoint is a listening port of the service.
type endpoint struct {
	addr netip.AddrPort // The address to which this machine connects.
	host string         // The host for a probe. It must be valid on every node.
}

// findEndpoint returns how the probes of every node can reach a port. That is impossible if the service listens only on
// an address that other nodes do not have. nodeAddr is the address of this node in the cluster.
func (s Service) findEndpoint(port int, nodeAddr netip.Addr) (endpoint, bool) {
	listensOn := func(match func(netip.Addr) bool) (netip.AddrPort, bool) {
		i := slices.IndexFunc(s.Listeners, func(l netip.AddrPort) bool { return int(l.Port()) == port && match(l.Addr()) })
		if i < 0 {
			return netip.AddrPort{}, false
		}
		return s.Listeners[i], true
	}
	if l, ok := listensOn(netip.Addr.IsUnspecified); ok {
		return endpoint{netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), l.Port()), "127.0.0.1"}, true
	}
	if l, ok := listensOn(netip.Addr.IsLoopback); ok {
		return endpoint{l, l.Addr().String()}, true
	}
	if l, ok := listensOn(func(a netip.Addr) bool { return a == nodeAddr }); ok {
		return endpoint{l, health.OwnAddress}, true
	}
	return endpoint{}, false
}

// AcceptsVIP reports whether clients could reach the service at a virtual IP, which requires a wildcard address.
func (s Service) AcceptsVIP() bool {
	return slices.ContainsFunc(s.Listeners, func(l netip.AddrPort) bool { return l.Addr().IsUnspecified() })
}

// IsListening reports whether the service listens on a port.
func (s Service) IsListening(port int) bool {
	return slices.ContainsFunc(s.Listeners, func(l netip.AddrPort) bool { return int(l.Port()) == port })
}

// Apps returns the context paths of a Tomcat's applications, without duplicates.
func (s Service) Apps() (paths []string) {
	if s.Tomcat == nil {
		return nil
	}
	for _, app := range s.Tomcat.Apps {
		paths = append(paths, app.Path)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// toName converts text into a valid name for a group, a resource or a probe. It returns fallback if nothing is left.
func toName(text, fallback string) string {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9')
	})
	const maxLength = 40 // This leaves room for a prefix.
	name := strings.Join(words, "-")
	name = strings.TrimRight(name[:min(len(name), maxLength)], "-")
	if name == "" {
		return fallback
	}
	return name
}

// DefaultGroupName returns the name of the group for a unit, such as "tomcat10".
func DefaultGroupName(unit string) string {
	return toName(strings.TrimSuffix(unit, ".service"), "service")
}
