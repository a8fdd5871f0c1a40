package health

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/schema"
	"hacluster/internal/timefmt"
)

// Type is the definition of one type of probe. Each has a file of its own.
type Type struct {
	Kind         Kind
	Keys         []string // keys of [[group.resource.probe]] for this type; those of other types are refused
	SettingsHint string   // what to check first when a probe has never passed
	// Defaults. A check that costs the service nothing is looks-alive; one that makes it work is is-alive. The operating
	// system does not report a missing process by accident, but a network loses packets.
	Level      Level
	Fall, Rise int
	Source     Source // who answers: it decides what a result proves
	// Parse reads the keys. unit is that of the resource; empty: it has none.
	Parse    func(t *schema.Table, s *Spec, unit string)
	NewCheck func(s Spec, units UnitStateFunc) CheckFunc // s is as Parse has made it
}

// Source is who answers a probe.
type Source string

const (
	// the service itself: an answer shows that it does not hang
	FromService Source = "service"
	// the kernel, for the service: it accepts connections also when the service is frozen
	FromKernel Source = "kernel"
	// the operating system: it knows whether the service has ended, and not whether it works
	FromSystem Source = "system"
	// a command of the administrator: it may fail for other reasons than the service
	FromCommand Source = "command"
	// another host
	FromOtherHost Source = "elsewhere"
)

// Types lists them in the order of docs/configuration.md.
var Types = []Type{tcpType, httpType, ajpType, processType, scriptType, systemdType, pingType, balancerType}

// Kinds are their names.
func Kinds() (all []Kind) {
	for _, t := range Types {
		all = append(all, t.Kind)
	}
	return all
}

// Type returns the definition of a kind; the zero value for an unknown one.
func (k Kind) Type() Type {
	if i := slices.IndexFunc(Types, func(t Type) bool { return t.Kind == k }); i >= 0 {
		return Types[i]
	}
	return Type{}
}

// CheckFunc runs one check. It should return when ctx ends, but need not.
type CheckFunc func(ctx context.Context) Observation

// Observation is the result of one check, without its times.
type Observation struct {
	Outcome Outcome
	Detail  string // the observation
	Broken  bool   // the check itself cannot run; with Warn: the service lives, and no more could be seen
}

// parseMaxLatency reads the latency from which on a service counts as slow.
func parseMaxLatency(t *schema.Table, timeout time.Duration) time.Duration {
	d := t.Duration("max_latency", 0, schema.Positive)
	if d > timeout {
		t.Errorf("max_latency", "a slow answer must still arrive in time: shorten max_latency or lengthen timeout",
			"max_latency %s is longer than the timeout %s", timefmt.Setting(d), timefmt.Setting(timeout))
	}
	return d
}
