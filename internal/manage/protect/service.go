// Package protect finds out how users reach a service that runs on this machine, and proposes a group of cluster.toml
// for it. It implements the decisions of `hactl protect`.
//
// Inspect queries the operating system. Propose sends requests to the service, and is the same on every system. The
// service may be compromised, so Propose connects only to this machine and to the URL that the administrator has given.
package protect

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"hacluster/internal/app/appdata"
	"hacluster/internal/app/installation"
	"hacluster/internal/app/tomcatlint"
	"hacluster/resources"
)

// These are the usual causes of a UnitError.
var (
	ErrNotInstalled = errors.New("the service is not installed")
	ErrNotRunning   = errors.New("the service is not running")
	ErrNotListening = errors.New("none of Tomcat's connectors is listening")
)

// UnitError is the reason why a unit cannot be protected.
type UnitError struct {
	Unit    string
	Err     error
	Tried   []string // The requests that were sent, each with its result.
	Similar string   // An installed service whose name resembles Unit, if Err is ErrNotInstalled.
}

func (e *UnitError) Error() string { return fmt.Sprintf("cannot protect %s: %v", e.Unit, e.Err) }
func (e *UnitError) Unwrap() error { return e.Err }

// Machine is what the operating system knows about the services.
type Machine struct {
	Services  []Service // The services that the administrator has named.
	Proxies   []Service // The other web servers that are running.
	PortRules []PortRule
	Networks  []netip.Prefix // The networks of its interfaces, without loopback. It is empty if they are unknown.

	// Connections lists the current TCP connections, including those that were closed a moment ago.
	Connections func() []Connection
	// SearchData is appdata.Search. It is nil on Windows.
	SearchData func(ctx context.Context, services []appdata.Service, declared []string) appdata.Result
	// ListSettings returns the files with settings at the top of a data directory, as far as a user can read them. It is nil on Windows.
	ListSettings func(dir, user string) []SettingsDir
}

// Service describes a running systemd unit or Windows service.
type Service struct {
	Unit        string // The canonical name.
	Group       string // The group that already has it, if any.
	Kind        resources.Kind
	Listeners   []netip.AddrPort  // The TCP sockets on which its processes listen, sorted by port.
	IsProxy     bool              // It runs Apache, nginx or HAProxy.
	Delegate    string            // The command with which the unit has another daemon run the service, such as "docker run".
	Processes   appdata.Service   // It is empty on Windows.
	JavaOptions []string          // The command lines of its JVMs.
	Tomcat      tomcatlint.Tomcat // It is empty unless the service is a Tomcat.

	Installation installation.Installation // What the unit starts. It may be zero for a Tomcat.
	SettingsDirs []SettingsDir             // It is empty on Windows.
}

// Connection is one end of a TCP connection.
type Connection struct {
	Local, Remote netip.AddrPort
	Unit          string // The inspected service that has the socket open, if any.
}

// PortRule is a firewall rule that forwards incoming connections to another port.
type PortRule struct {
	From, To   int
	IsRedirect bool // It replaces the destination with the node's own address, unlike DNAT.
}

// portRulePattern matches a rule in the output of iptables-save or nft.
var portRulePattern = regexp.MustCompile(
	`dport (\d{1,5}) .*?(?:(REDIRECT --to-ports |redirect to :)|(?:DNAT --to-destination|dnat (?:ip6? )?to) \S*:)(\d{1,5})\b`)

func parsePortRules(ruleset string) (rules []PortRule) {
	for _, m := range portRulePattern.FindAllStringSubmatch(ruleset, -1) {
		from, _ := strconv.Atoi(m[1])
		to, _ := strconv.Atoi(m[3])
		rules = append(rules, PortRule{From: from, To: to, IsRedirect: m[2] != ""})
	}
	return rules
}

// ports returns the ports on which the service listens.
func (s Service) ports() (ports []int) {
	for _, l := range s.Listeners {
		ports = append(ports, int(l.Port()))
	}
	return slices.Compact(ports)
}

func (s Service) listensOn(port int) bool { return slices.Contains(s.ports(), port) }

// findListener returns a matching address at which the service listens on a port.
func (s Service) findListener(port int, match func(netip.Addr) bool) (netip.Addr, bool) {
	for _, l := range s.Listeners {
		if int(l.Port()) == port && match(l.Addr()) {
			return l.Addr(), true
		}
	}
	return netip.Addr{}, false
}

// javaControlPorts are the defaults of RMI, Tomcat's replication, Hazelcast, JGroups, Tomcat's shutdown port and AJP.
var javaControlPorts = []int{1099, 4000, 4001, 5701, 5801, 7800, 8005, 8009}

// controlOptionPattern matches the JVM options that open a port for JMX or a debugger.
var controlOptionPattern = regexp.MustCompile(`(?:jmxremote\.(?:\w+\.)?port=|jdwp.*address=(?:[^,]*:)?)(\d+)`)

// firstEphemeralPort begins the range from which JMX and RMI get a different port at each start.
const firstEphemeralPort = 32768

// clientPorts returns the ports that may be meant for clients, other than AJP ports. A request to any other port could
// fill the log, or occupy a debugger.
func (s Service) clientPorts() []int {
	return slices.DeleteFunc(s.ports(), func(port int) bool {
		connectors := s.Tomcat.Connectors
		if i := slices.IndexFunc(connectors, func(c tomcatlint.Connector) bool { return c.Port == port }); i >= 0 {
			return connectors[i].AJP
		}
		if len(connectors) > 0 && !slices.Contains(s.Tomcat.Unknown, "port") {
			return true
		}

		for _, option := range s.JavaOptions {
			if m := controlOptionPattern.FindStringSubmatch(option); m != nil && m[1] == strconv.Itoa(port) {
				return true
			}
		}
		return len(s.JavaOptions) > 0 && (port >= firstEphemeralPort || slices.Contains(javaControlPorts, port))
	})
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
