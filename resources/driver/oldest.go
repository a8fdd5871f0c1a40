package driver

import (
	"context"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// A StartedProcess is a process of a resource, with its start by the wall clock.
type StartedProcess struct {
	PID       int
	StartedAt time.Time
}

// ProcessesByAge returns the processes of a resource, the oldest first.
func ProcessesByAge(ctx context.Context, s resources.Spec) (all []StartedProcess, err error) {
	pids, err := Processes(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("finding the processes of resource %s: %w", s.Name, err)
	}

	wall, now := time.Now(), clock.Now()
	for _, pid := range pids {
		process, err := proc.Identify(pid)
		if err != nil {
			continue // The process has just exited.
		}
		all = append(all, StartedProcess{PID: pid, StartedAt: wall.Add(process.StartTime().Sub(now))})
	}
	slices.SortStableFunc(all, func(a, b StartedProcess) int { return a.StartedAt.Compare(b.StartedAt) })
	return all, nil
}

// OldestProcess returns the first process of a resource and its start by the wall clock, or zeros if the resource is stopped.
func OldestProcess(ctx context.Context, s resources.Spec) (pid int, startedAt time.Time, err error) {
	all, err := ProcessesByAge(ctx, s)
	if len(all) == 0 {
		return 0, time.Time{}, err
	}
	return all[0].PID, all[0].StartedAt, nil
}
