package driver

import (
	"hacluster/resources"
)

// freezeState reports that nothing is frozen: on Windows a program is killed when its lease expires.
func freezeState(pidRecord) (resources.FreezeState, error) { return resources.FreezeState{}, nil }
