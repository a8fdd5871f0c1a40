package health

import (
	"context"

	"hacluster/internal/schema"
)

// KindSystemd checks whether a unit is active.
const KindSystemd Kind = "systemd"

var systemdType = Type{Kind: KindSystemd, Keys: []string{"unit"}, Target: "settings",
	Level: LooksAlive, Fall: 1, Rise: 1, Source: FromSystem, Ask: newSystemd,
	Parse: func(t *schema.Table, s *Spec, unit string) { s.Unit = schema.Unit(t, "unit", unit) }}

// Units returns ActiveState, SubState and LoadState of a unit from systemd.
type Units func(ctx context.Context, unit string) (active, sub, load string, err error)

// newSystemd builds a probe that asks systemd for the state of a unit. "active" is the opinion of systemd and does
// not prove that the service responds: use it together with a probe that asks the service.
func newSystemd(s Spec, units Units) Asker {
	return func(ctx context.Context) Answer {
		active, sub, load, err := units(ctx, s.Unit)
		if err != nil {
			return say(Skip, "%v", err)
		}
		return judgeUnit(s.Unit, active, sub, load)
	}
}

// judgeUnit maps org.freedesktop.systemd1.Unit's states. "activating" is no pass, because it includes auto-restart.
// During a start the grace of the fold covers it.
func judgeUnit(unit, active, sub, load string) Answer {
	switch {
	case load == "not-found":
		return say(Fail, "unit %s is not installed", unit)
	case active == "active", active == "reloading", active == "refreshing":
		return say(Pass, "unit %s is %s (%s)", unit, active, sub)
	case active == "maintenance":
		return say(Warn, "unit %s is in maintenance (%s)", unit, sub)
	case active == "":
		return say(Skip, "systemd gave no state for %s", unit)
	}
	return say(Fail, "unit %s is %s (%s)", unit, active, sub)
}
