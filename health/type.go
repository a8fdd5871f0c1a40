package health

import (
	"context"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/timefmt"
)

// Types is the registry of probe types. Messages and the manual list them in this order.
var Types = []Type{tcpType, httpType, ajpType, processType, scriptType, systemdType, pingType, balancerType}

// Type defines a type of probe. Each type has its own file and one entry in Types.
type Type struct {
	Kind Kind
	// Source says what responds to the probe, and therefore what its results show.
	Source Source
	// Keys lists the type-specific keys of [[group.resource.probe]]. The keys of other types are rejected.
	// The JSON Schema and docs/reference/cluster-toml.md are generated from them. Each key needs an Example.
	Keys []schema.Key
	// SettingsHint completes the advice "check its ..." for a probe that has never passed.
	SettingsHint string

	// Level is the default level: LooksAlive if a check costs the service nothing, and IsAlive otherwise.
	Level Level
	// Fall and Rise are the default thresholds. They should be above 1 unless a single result is reliable.
	Fall, Rise int

	// Parse reads Keys from t into s and records errors in t. The common keys are already set in s. unit is the systemd
	// unit of the resource, or "".
	Parse func(t *schema.Table, s *Spec, unit string)
	// NewCheck returns the check for a Spec that Parse has accepted.
	NewCheck func(s Spec, units UnitStateFunc) CheckFunc
}

// These keys are shared by several types.
var (
	// hostKey is read by parseHost.
	hostKey = schema.Key{Name: "host", Type: schema.NonEmptyString, Default: "127.0.0.1", Example: `"{address}"`,
		Doc: "IP address or host name to connect to. `{address}` stands for the address of the node that runs the probe."}
	// maxLatencyKey is read by parseMaxLatency and applied by the Tracker.
	maxLatencyKey = schema.Key{Name: "max_latency", Type: schema.Duration, DefaultDoc: "5s", Example: `"500ms"`,
		Doc: "Response time above which the service is reported as slow. This only causes an alert."}
)

// Source says what responds to a probe.
type Source string

const (
	// FromService is the service itself. Any response shows that it is not hung.
	FromService Source = "service"
	// FromKernel is the TCP stack, which accepts connections even if the service is frozen.
	FromKernel Source = "kernel"
	// FromSystem is the operating system, which knows whether the service is running but not whether it works.
	FromSystem Source = "system"
	// FromCommand is a user-defined command, which can fail for reasons other than the service.
	FromCommand Source = "command"
	// FromOtherHost is another machine, such as the gateway or a database.
	FromOtherHost Source = "elsewhere"
)

// usesServicePort reports whether probes with this source connect to the service.
func (s Source) usesServicePort() bool { return s == FromService || s == FromKernel }

// Kinds returns the names of all Types.
func Kinds() (all []Kind) {
	for _, t := range Types {
		all = append(all, t.Kind)
	}
	return all
}

// Type returns the definition of k, or the zero value if k is unknown.
func (k Kind) Type() Type {
	if i := slices.IndexFunc(Types, func(t Type) bool { return t.Kind == k }); i >= 0 {
		return Types[i]
	}
	return Type{}
}

// CheckFunc runs one check. It should return when ctx ends, and is abandoned if it does not. It must be safe for
// concurrent use, because a follow-up request can overlap the next check.
type CheckFunc func(ctx context.Context) Observation

// Observation is what a CheckFunc found. Probe.Check adds the timing to make it a Result.
type Observation struct {
	Outcome Outcome
	Detail  string
	// Broken says that the check cannot work until an administrator fixes it. The outcome is then Skip, or Warn if the
	// check could at least see that the service is alive.
	Broken bool

	Page
	Err error // why an HTTP request got no response, if that is known
}

// observef returns an Observation with a formatted detail.
func observef(o Outcome, format string, args ...any) Observation {
	return Observation{Outcome: o, Detail: fmt.Sprintf(format, args...)}
}

// parseHost reads the key host, which may be an IP address, a host name or OwnAddress.
func parseHost(t *schema.Table, def string) string {
	if t.Value("host") == OwnAddress {
		return OwnAddress
	}
	return t.Host("host", def)
}

// parseMaxLatency reads the latency above which a successful check counts as slow.
func parseMaxLatency(t *schema.Table, timeout time.Duration) time.Duration {
	d := t.Duration("max_latency", 0, schema.Positive)
	if t.Has("timeout") && d > timeout {
		t.Errorf("max_latency", "decrease max_latency or increase timeout",
			"max_latency %s is longer than the timeout %s", timefmt.Setting(d), timefmt.Setting(timeout))
	}
	return d
}
