// Package health checks whether a service works.
//
// A Probe runs one kind of check and enforces its timeout. A Runner schedules the probes of a resource, and a
// Tracker combines their results into an Assessment. DESIGN.md describes the rules and how to add a probe type.
package health

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/schema"
)

// Kind is the name of a probe Type, as written in cluster.toml.
type Kind string

// Level says how thorough a probe is. The terms come from Windows Server Failover Clustering.
type Level string

const (
	LooksAlive Level = "looks-alive" // a cheap, frequent check
	IsAlive    Level = "is-alive"    // a thorough check that makes the service do work
)

// Spec is the configuration of one probe. Which fields apply depends on Kind. See schema.Properties for the
// tags.
type Spec struct {
	Name       string
	Kind       Kind              `key:"type"`
	Level      Level             `key:"level"`
	Interval   time.Duration     `key:"interval"`
	Timeout    time.Duration     `key:"timeout"`
	Fall       int               `key:"fall"` // consecutive failures after which the probe is down
	Rise       int               `key:"rise"` // consecutive successes after which it is up again
	Host       string            `key:"host"`
	Port       int               `key:"port"`
	URL        string            `key:"url,secret"`
	Status     []int             `key:"status"`        // accepted HTTP status codes; empty means 200 to 399
	Body       string            `key:"body"`          // regular expression that the first 64 KiB must match
	Header     map[string]string `key:"header,secret"` // request headers
	WantHeader map[string]string `key:"expect_header"` // regular expressions that response headers must match
	MaxLatency time.Duration     `key:"max_latency"`   // slower responses impair the service; 0 means 5 s
	CAFile     string            `key:"ca_file"`       // the only CAs to trust; empty means the system roots
	ServerName string            `key:"server_name"`   // TLS name to verify; empty means VirtualHost or the host of URL
	Command    []string          `key:"command,command"`
	Nagios     bool              `key:"nagios"` // Command uses the exit codes of Nagios plugins
	Unit       string            `key:"unit"`
	PIDFile    string            `key:"pid_file"`
	Process    string            `key:"process"` // process name as in /proc/PID/comm

	FollowRedirects bool   `key:"follow_redirects"`
	SkipVerify      bool   `key:"verify_certificate,negated"` // accept any server certificate
	CertFile        string `key:"cert_file"`                  // the client certificate
	KeyFile         string `key:"key_file"`                   // its key; empty means that CertFile contains it

	Application string `key:"application"` // empty means that it is derived from the probe
	AlertOnly   bool   `key:"alert_only"`

	// Options holds, by key name, the values of type-specific keys that have no field above. It lets a new Type define
	// keys in its own file. The values are displayed, so they must not be secrets.
	Options map[string]string `key:",inline"`

	// FailureDelay is how long failures that a pause can cause must last before the probe fails, in addition to Fall.
	// It comes from the timing profile, and is zero for a probe with its own interval or fall.
	FailureDelay time.Duration

	UsesOwnAddress bool // ForNode has replaced OwnAddress in Host or URL
}

// Source returns what responds to the probe, or "" if its kind is unknown.
func (s Spec) Source() Source { return s.Kind.Type().Source }

// DetectsHang reports whether the probe can detect a service that is running but not responding.
func (s Spec) DetectsHang() bool { return s.Source() == FromService || s.Source() == FromCommand }

// PendingPeriod returns how long a quick check may take. A Runner reports a longer one as Pending at this period.
func (s Spec) PendingPeriod() time.Duration { return min(time.Second, s.Interval) }

// DefaultTimeout returns the longest timeout that detects a hang as soon as Fall quick checks would: one check waits in
// place of all but the last of them. tolerated is the pause that the probe must outlast anyway, or 0.
func (s Spec) DefaultTimeout(tolerated time.Duration) time.Duration {
	if !s.DetectsHang() || s.Fall < 3 {
		return s.PendingPeriod()
	}
	return max(time.Duration(s.Fall-1)*s.Interval, tolerated)
}

// timeoutWeight returns how many failures a timeout counts as: one for each interval that it lasts. A single request
// that gets lost never reaches a Fall above 1.
func (s Spec) timeoutWeight() int {
	return max(1, min(int(s.Timeout/max(s.Interval, 1)), s.Fall-1))
}

// HangDetectionTime returns the time from the beginning of the first check that hangs until the probe is down.
func (s Spec) HangDetectionTime() time.Duration {
	step := max(s.Interval, s.Timeout)
	took := time.Duration(s.Fall-1)*step + s.Timeout
	if weight := s.timeoutWeight(); weight > 1 {
		timeouts := (s.Fall - 2 + weight) / weight
		step = s.PendingPeriod()
		took = time.Duration(timeouts)*s.Timeout + step
	}
	for took < s.FailureDelay {
		took += step
	}
	return took
}

// OwnAddress is a placeholder in a host or URL for the cluster address of the node that runs the probe. It
// lets all nodes share one configuration for a service that does not listen on 127.0.0.1.
const OwnAddress = "{address}"

// ownAddressURLPattern matches a URL up to the host OwnAddress, which url.Parse would reject. The first group
// is the scheme and the optional credentials.
var ownAddressURLPattern = regexp.MustCompile(`^([^/]*//(?:[^/?#]*@)?)` + regexp.QuoteMeta(OwnAddress))

// ForNode returns s with OwnAddress replaced by address.
func (s Spec) ForNode(address string) Spec {
	s.UsesOwnAddress = s.TargetHost() == OwnAddress
	if s.Host == OwnAddress {
		s.Host = address
	}
	if strings.Contains(address, ":") { // URLs enclose IPv6 addresses in brackets (RFC 3986, section 3.2.2).
		address = "[" + address + "]"
	}
	if m := ownAddressURLPattern.FindStringSubmatch(s.URL); m != nil {
		s.URL = m[1] + address + s.URL[len(m[0]):]
	}
	return s
}

// TargetHost returns the host that the probe connects to, which may be OwnAddress. It returns "" if the probe
// does not use the network.
func (s Spec) TargetHost() string {
	if ownAddressURLPattern.MatchString(s.URL) {
		return OwnAddress
	}
	if u, err := url.Parse(s.URL); err == nil && s.URL != "" {
		return u.Hostname()
	}
	return s.Host
}

// VirtualHost returns the name in the probe's Host header without its port, or "" if there is no such header.
func (s Spec) VirtualHost() string {
	for name, value := range s.Header {
		if strings.EqualFold(name, "Host") {
			return (&url.URL{Host: value}).Hostname()
		}
	}
	return ""
}

// TargetsLocalNode reports whether the probe is certain to connect to the node that runs it. It does not
// resolve names, so false does not mean that the target is remote.
func (s Spec) TargetsLocalNode() bool {
	host := s.TargetHost()
	if host == OwnAddress || host == "localhost" {
		return true
	}
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.IsLoopback()
}

// TargetPort returns the port that the probe connects to, or 0 if there is none.
func (s Spec) TargetPort() int {
	u, err := url.Parse(s.ForNode("127.0.0.1").URL)
	if err != nil || s.URL == "" {
		return s.Port
	}
	if port, err := strconv.Atoi(u.Port()); err == nil {
		return port
	}
	return defaultPorts[u.Scheme]
}

// defaultPorts maps URL schemes to their default ports.
var defaultPorts = map[string]int{"http": 80, "https": 443}

// Fingerprint identifies what the probe requests and which response it expects, ignoring its name, timing and
// thresholds. Nodes that run different versions compare fingerprints, so unset keys are left out: the older
// version may not know them.
func (s Spec) Fingerprint() string {
	s.Level, s.Application, s.AlertOnly = "", "", false
	s.Interval, s.Timeout, s.MaxLatency = 0, 0, 0
	s.Fall, s.Rise = 0, 0

	unset := schema.Properties(Spec{})
	hash := fnv.New64a()
	for _, p := range schema.Properties(s) {
		if p.Value != schema.FindProperty(unset, p.Name).Value {
			fmt.Fprintf(hash, "%s=%q ", p.Name, p.Value)
		}
	}
	return fmt.Sprintf("%016x", hash.Sum64())
}
