// Package health checks whether a service works. It contains probes for several protocols, and a pure function (Fold)
// that combines their results into a verdict. A probe always ends by its timeout, whatever the peer does.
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

	"hacluster/internal/schema"
)

// Kind names a Type of probe.
type Kind string

// Level is how thorough a probe is (WSFC LooksAlive, IsAlive).
type Level string

const (
	LooksAlive Level = "looks-alive" // cheap
	IsAlive    Level = "is-alive"    // deep
)

// Spec is one configured probe. Which fields apply depends on Kind; config validates that. The tags are those of
// strict.Properties.
type Spec struct {
	Name     string
	Kind     Kind          `key:"type"`
	Level    Level         `key:"level"`
	Interval time.Duration `key:"interval"`
	Timeout  time.Duration `key:"timeout"`
	// tcp, http, ajp: a check waits between this and Timeout, depending on recent answers; 0: always Timeout
	TimeoutMin time.Duration     `key:"timeout_min"`
	Fall       int               `key:"fall"` // consecutive failures that condemn the probe
	Rise       int               `key:"rise"` // consecutive successes that end that
	Host       string            `key:"host"` // tcp, ajp, ping
	Port       int               `key:"port"` // tcp, ajp
	URL        string            `key:"url,secret"`
	Status     []int             `key:"status"`        // http: accepted codes; empty: 200-399
	Body       string            `key:"body"`          // http: regular expression the first 64 KiB must match
	Header     map[string]string `key:"header,secret"` // http: request headers
	WantHeader map[string]string `key:"want_header"`   // http: response headers, regular expressions
	MaxLatency time.Duration     `key:"max_latency"`   // http, ajp: slower counts as degraded; 0: no limit
	CAFile     string            `key:"ca_file"`       // https: trust only this CA; empty: system roots
	ServerName string            `key:"server_name"`   // https: name to verify; empty: host of the URL
	Command    []string          `key:"command,command"`
	Nagios     bool              `key:"nagios"` // script: it has the exit codes of Nagios plugins
	Unit       string            `key:"unit"`
	PIDFile    string            `key:"pid_file"` // process
	Process    string            `key:"process"`  // process: name as in /proc/PID/comm

	// FailureDelay is how long failures that a pause can cause must last before the probe fails, in addition to Fall.
	// It comes from the timing profile, and is zero for a probe with its own interval or fall.
	FailureDelay time.Duration

	UsesOwnAddress bool // On has put the address of this node into Host or URL
}

// Source returns who answers the probe; empty for an unknown kind.
func (s Spec) Source() Source { return s.Kind.Type().Source }

// DetectsHang reports that the probe detects a service that runs and does not answer.
func (s Spec) DetectsHang() bool { return s.Source() == FromService || s.Source() == FromCommand }

// OwnAddress stands in a host or URL for the address by which the other nodes reach the one that probes. A service that
// listens there, and not on 127.0.0.1, has the same configuration for every node.
const OwnAddress = "{address}"

// ownAddressURLPattern matches a URL up to that host, which no parser takes for one. A login may stand before it.
var ownAddressURLPattern = regexp.MustCompile(`^([^/]*//(?:[^/?#]*@)?)` + regexp.QuoteMeta(OwnAddress))

// ForNode returns the probe as it runs on the node with that address.
func (s Spec) ForNode(address string) Spec {
	s.UsesOwnAddress = s.TargetHost() == OwnAddress
	if s.Host == OwnAddress {
		s.Host = address
	}
	if strings.Contains(address, ":") { // RFC 3986 section 3.2.2
		address = "[" + address + "]"
	}
	if m := ownAddressURLPattern.FindStringSubmatch(s.URL); m != nil {
		s.URL = m[1] + address + s.URL[len(m[0]):]
	}
	return s
}

// parseHost reads the machine to ask.
func parseHost(t *schema.Table, def string) string {
	if t.Value("host") == OwnAddress {
		return OwnAddress
	}
	return schema.Host(t, "host", def)
}

// TargetHost returns the machine that the probe asks, which may be OwnAddress; empty: none, or the node itself.
func (s Spec) TargetHost() string {
	if ownAddressURLPattern.MatchString(s.URL) {
		return OwnAddress
	}
	if u, err := url.Parse(s.URL); err == nil && s.URL != "" {
		return u.Hostname()
	}
	return s.Host
}

// TargetsLocalNode reports whether the probe surely asks the node on which it runs. Any other host may be that one, too.
func (s Spec) TargetsLocalNode() bool {
	host := s.TargetHost()
	at, err := netip.ParseAddr(host)
	return host == OwnAddress || host == "localhost" || err == nil && at.IsLoopback()
}

// TargetPort returns the port that the probe asks; 0: none.
func (s Spec) TargetPort() int {
	u, err := url.Parse(s.ForNode("127.0.0.1").URL)
	if err != nil || s.URL == "" {
		return s.Port
	}
	if port, err := strconv.Atoi(u.Port()); err == nil {
		return port
	}
	return map[string]int{"http": 80, "https": 443}[u.Scheme]
}

// Fingerprint identifies what the probe asks and which answer it expects. Its name, interval and limits do not count. Nodes of
// different versions compare it, so it leaves out the keys that are not set: one of them may not know them.
func (s Spec) Fingerprint() string {
	s.Name, s.Level, s.Interval, s.Timeout, s.TimeoutMin, s.Fall, s.Rise, s.MaxLatency = "", "", 0, 0, 0, 0, 0, 0
	h, unset := fnv.New64a(), schema.Properties(Spec{})
	for i, p := range schema.Properties(s) {
		if p.Value != unset[i].Value {
			fmt.Fprintf(h, "%s=%q ", p.Name, p.Value)
		}
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

// Outcome is the result of one check.
type Outcome string

// Passed reports that the check speaks for the service, if only with a warning.
func (o Outcome) Passed() bool { return o == Pass || o == Warn }

// isResponse reports that the service has responded in time, as wanted or not.
func (o Outcome) isResponse() bool { return o.Passed() || o == Wrong }

// Failed reports that the check speaks against the service.
func (o Outcome) Failed() bool { return o == Wrong || o == Fail || o == Timeout }

const (
	Pass    Outcome = "pass"
	Warn    Outcome = "warn"    // serves, but slow or Nagios WARNING
	Wrong   Outcome = "wrong"   // answered, but not as wanted: the service runs and has a fault
	Fail    Outcome = "fail"    // connection refused, or process gone
	Timeout Outcome = "timeout" // no answer in time: the sign of a hang
	Late    Outcome = "late"    // an answer after the timeout: slow, and no hang
	Skip    Outcome = "skip"    // could not be asked (Nagios UNKNOWN, invalid probe): never condemns
)

// Result is one check.
type Result struct {
	Probe   string
	Outcome Outcome
	Latency time.Duration
	Detail  string // the observation, on one line
	Broken  bool   // the check itself cannot run, until an administrator has fixed it
	Remote  bool   // it has connected, or tried to, to another machine
	At      time.Time
}

// Status is the combined result of the probes.
type Status string

const (
	Unknown   Status = "unknown"
	Starting  Status = "starting" // not passed since the start, and still within its grace
	Healthy   Status = "healthy"
	Degraded  Status = "degraded" // passes with warnings
	Failing   Status = "failing"  // the newest check failed, and fall has not been reached
	Unhealthy Status = "unwell"   // it answers, but not as wanted
	Hung      Status = "hung"     // it runs and does not answer
	Dead      Status = "dead"     // it refuses connections, or its process is gone
)
