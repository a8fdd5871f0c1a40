package health

import (
	"context"

	"hacluster/internal/schema"
)

// KindSystemd checks whether a unit is active.
const KindSystemd Kind = "systemd"

var systemdType = Type{Kind: KindSystemd, Keys: []string{"unit"}, SettingsHint: "settings",
	Level: LooksAlive, Fall: 1, Rise: 1, Source: FromSystem, NewCheck: newSystemdCheck,
	Parse: func(t *schema.Table, s *Spec, unit string) { s.Unit = schema.Unit(t, "unit", unit) }}

// UnitStateFunc returns ActiveState, SubState and LoadState of a unit from systemd.
type UnitStateFunc func(ctx context.Context, unit string) (active, sub, load string, err error)

// newSystemdCheck builds a probe that asks systemd for the state of a unit. "active" is the opinion of systemd and does
// not prove that the service responds: use it together with a probe that asks the service.
func newSystemdCheck(s Spec, units UnitStateFunc) CheckFunc {
	return func(ctx context.Context) Observation {
		active, sub, load, err := units(ctx, s.Unit)
		if err != nil {
			return observef(Skip, "%v", err)
		}
		return classifyUnitState(s.Unit, active, sub, load)
	}
}

// classifyUnitState maps org.freedesktop.systemd1.Unit's states. "activating" is no pass, because it includes auto-restart.
// During a start the grace of the fold covers it.
func classifyUnitState(unit, active, sub, load string) Observation {
	switch {
	case load == "not-found":
		return observef(Fail, "unit %s is not installed", unit)
	case active == "active", active == "reloading", active == "refreshing":
		return observef(Pass, "unit %s is %s (%s)", unit, active, sub)
	case active == "maintenance":
		return observef(Warn, "unit %s is in maintenance (%s)", unit, sub)
	case active == "":
		return observef(Skip, "systemd gave no state for %s", unit)
	}
	return observef(Fail, "unit %s is %s (%s)", unit, active, sub)
}
