package driver

import (
	"hacluster/resources"
	"hacluster/resources/driver/pidfile"
)

// freezeState reports that nothing is frozen: on Windows a program is killed when its lease expires.
func freezeState(pidfile.Record) (resources.FreezeState, error) { return resources.FreezeState{}, nil }
