package resources

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/schema"
)

// Type is a kind of resource as written in cluster.toml. Each has a file of its own, and its driver is in the package
// driver.
type Type struct {
	Kind     Kind
	Keys     []string                       // keys of [[group.resource]] for this type; those of other types are refused
	Required []string                       // the required ones
	Parse    func(t *schema.Table, s *Spec) // reads the keys
	// ForeignKeyHint advises where this type has a setting for which other types have a key; nil: nowhere.
	ForeignKeyHint func(t *schema.Table, key string) string

	UsesJournal   bool // what it writes is in the log of Spec.Unit
	TrackedByName bool // a node finds what runs of it by the name of the resource, not by a name that the system gives
	Calls         CallPolicy
}

// CallPolicy is how a node calls the driver of a type. Zero values fit a driver that asks the operating system.
type CallPolicy struct {
	// The driver ends a start, or a stop, that takes too long. So the call may take ProgressFactor times as long as
	// pending_timeout.
	TimesOutStart, TimesOutStop bool

	StatusTimeout time.Duration // of one call of Status
	// Between two calls of Status while the service runs, and while it does not. Both are set, or none.
	RunningInterval, StoppedInterval time.Duration
}

// Types lists them in the order of docs/configuration.md.
var Types = []Type{addressType, systemdType, serviceType, tomcatType, sharedType, processType, scriptType, ocfType}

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

// CheckRequired names what a Spec lacks for its type. Package config reports it with line numbers; this is for a Spec that
// came from another node.
func (s Spec) CheckRequired() error {
	t := s.Kind.Type()
	if t.Kind == "" {
		return errors.New("unknown type")
	}
	var errs []error
	for _, p := range schema.Properties(s) {
		if p.Value == "" && slices.Contains(t.Required, p.Name) {
			errs = append(errs, fmt.Errorf("%s is missing", p.Name))
		}
	}
	return errors.Join(errs...)
}
