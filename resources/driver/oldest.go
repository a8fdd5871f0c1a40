package driver

import (
	"context"
	"fmt"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// OldestProcess returns the first process of a resource and its start by the wall clock, or zeros if the resource is stopped.
func OldestProcess(ctx context.Context, s resources.Spec) (pid int, startedAt time.Time, err error) {
	pids, err := Processes(ctx, s)
	if err != nil {
		return 0, time.Time{}, fmt.Errorf("finding the processes of resource %s: %w", s.Name, err)
	}

	wall, now := time.Now(), clock.Now()
	for _, candidate := range pids {
		process, err := proc.Identify(candidate)
		if err != nil {
			continue // The process has just exited.
		}
		if at := wall.Add(process.StartTime().Sub(now)); pid == 0 || at.Before(startedAt) {
			pid, startedAt = candidate, at
		}
	}
	return pid, startedAt, nil
}
