package health

import (
	"context"

	"hacluster/internal/base/schema"
)

// KindSystemd checks whether a systemd unit is active.
const KindSystemd Kind = "systemd"

var systemdType = Type{
	Kind:   KindSystemd,
	Source: FromSystem,
	Keys: []schema.Key{
		{Name: "unit", Type: schema.NonEmptyString, DefaultDoc: "the unit of the resource", Example: `"tomcat10.service"`,
			Doc: "Name of the systemd unit that must be active."},
	},
	SettingsHint: "settings",
	Level:        LooksAlive,
	Fall:         1,
	Rise:         1,
	Parse:        parseSystemd,
	NewCheck:     newSystemdCheck,
}

func parseSystemd(t *schema.Table, s *Spec, unit string) {
	s.Unit = t.Unit("unit", unit)
}

// UnitStateFunc returns the ActiveState, SubState and LoadState of a systemd unit. The caller supplies it,
// because the systemd driver owns the D-Bus connection.
type UnitStateFunc func(ctx context.Context, unit string) (active, sub, load string, err error)

// newSystemdCheck returns a check that queries the state of s.Unit. An active unit can still be hung, so this
// probe should be combined with one that sends requests to the service.
func newSystemdCheck(s Spec, units UnitStateFunc) CheckFunc {
	return func(ctx context.Context) Observation {
		active, sub, load, err := units(ctx, s.Unit)
		if err != nil {
			return observef(Skip, "%v", err)
		}
		return classifyUnitState(s.Unit, active, sub, load)
	}
}

// classifyUnitState maps the states of org.freedesktop.systemd1.Unit to an outcome. "activating" fails,
// because it includes the automatic restart after a crash. During a normal start, the grace period covers
// that failure.
func classifyUnitState(unit, active, sub, load string) Observation {
	switch {
	case load == "not-found":
		return observef(Fail, "unit %s is not installed", unit)
	case active == "active", active == "reloading", active == "refreshing":
		return observef(Pass, "unit %s is %s (%s)", unit, active, sub)
	case active == "maintenance":
		return observef(Warn, "unit %s is in maintenance (%s)", unit, sub)
	case active == "":
		return observef(Skip, "systemd reported no state for unit %s", unit)
	}
	return observef(Fail, "unit %s is %s (%s)", unit, active, sub)
}
