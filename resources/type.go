package resources

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/base/schema"
)

// Type describes one resource type of cluster.toml. Each type is defined in its own file and listed in Types.
// Package driver maps the types to their drivers.
type Type struct {
	Kind  Kind
	Keys  []schema.Key                   // keys of [[group.resource]] that this type accepts
	Parse func(t *schema.Table, s *Spec) // reads the keys into s and reports errors to t
	// ForeignKeyHint, if set, returns advice for a user who has set a key that belongs to another type.
	ForeignKeyHint func(t *schema.Table, key string) string

	UsesJournal   bool // the service's output is in the journal of Spec.Unit
	TrackedByName bool // a running instance is found by its resource name instead of a unit name
	Calls         CallPolicy
}

// These keys are shared by several types. Package config reads them, so a type only has to list them.
var (
	exclusiveKey = schema.Key{Name: "exclusive", Type: schema.Boolean,
		DefaultDoc: "true, or false for a service that runs on every node",
		Doc:        "Whether the service must never run on two nodes at the same time."}
	freezeTimeoutKey = schema.Key{Name: "freeze_timeout", Type: schema.Duration, Example: `"30s"`,
		DefaultDoc: `10m, or "0s" if a resource of the group may be storage`,
		Doc: "How long an exclusive service stays frozen after the lease of its node has expired. After this time the " +
			`service is killed. "0s" kills it immediately.`}
)

// CallPolicy describes how the agent calls the driver of a type. The zero value suits a driver whose status
// queries are cheap.
type CallPolicy struct {
	// TimesOutStart and TimesOutStop are set if the driver enforces its own timeout. The agent then allows
	// the call StartLimit.Total.
	TimesOutStart, TimesOutStop bool

	StatusTimeout time.Duration // limits one call of Status
	// RunningInterval and StoppedInterval are the times between calls of Status while the service is running
	// and stopped. Set both or neither.
	RunningInterval, StoppedInterval time.Duration
}

// Types lists all resource types in the order of docs/reference/cluster-toml.md.
var Types = []Type{addressType, systemdType, windowsServiceType, tomcatType, sharedType, monitorType, processType,
	scriptType, ocfType}

// Kinds returns the names of all resource types.
func Kinds() (all []Kind) {
	for _, t := range Types {
		all = append(all, t.Kind)
	}
	return all
}

// Type returns the definition of a kind, or the zero value if the kind is unknown.
func (k Kind) Type() Type {
	if i := slices.IndexFunc(Types, func(t Type) bool { return t.Kind == k }); i >= 0 {
		return Types[i]
	}
	return Type{}
}

// CheckRequired returns an error if the type is unknown or a required key is empty. It is meant for a Spec
// from another node. Package config reports the same errors with line numbers.
func (s Spec) CheckRequired() error {
	t := s.Kind.Type()
	if t.Kind == "" {
		return errors.New("unknown type")
	}
	var errs []error
	properties := schema.Properties(s)
	for _, key := range t.Keys {
		if key.Required && schema.FindProperty(properties, key.Name).Value == "" {
			errs = append(errs, fmt.Errorf("%s is missing", key.Name))
		}
	}
	return errors.Join(errs...)
}
