package systemd

import (
	"context"
	"fmt"
)

// UnitState asks systemd for ActiveState, SubState and LoadState of a unit. The error wraps ErrNoSystemd where there is
// none.
func UnitState(ctx context.Context, unit string) (active, sub, load string, err error) {
	conn, err := Connect(ctx)
	if err != nil {
		return "", "", "", err
	}
	var state [3]string
	for i, name := range [...]string{"ActiveState", "SubState", "LoadState"} {
		err := Insist(ctx, func() error {
			p, err := conn.GetUnitPropertyContext(ctx, unit, name)
			if err == nil {
				state[i], _ = p.Value.Value().(string)
			}
			return err
		})
		if err != nil {
			return "", "", "", fmt.Errorf("asking systemd for %s of %s: %w", name, unit, err)
		}
	}
	return state[0], state[1], state[2], nil
}
