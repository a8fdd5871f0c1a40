package systemd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/proc"
)

// State is one answer of systemd about a unit, for a driver that judges the unit itself.
type State struct{ props unitProps }

// State asks systemd about the unit. With an error it returns the zero State.
func (d *Driver) State(ctx context.Context) (State, error) {
	_, p, err := d.show(ctx)
	return State{p}, err
}

// Since returns when the run that s shows was started; zero: systemd does not say.
func (d *Driver) Since(s State) time.Time { return d.runs.since(s.props) }

// Starting reports that the unit was activating.
func (s State) Starting() bool { return s.props.Active == "activating" }

// Processes asks the kernel what is in the cgroup of the unit now.
func (s State) Processes() ([]proc.ID, error) {
	var left Remains
	err := left.find(s.props)
	return left.Procs, err
}

// Remains is what is left of a unit.
type Remains struct {
	state   string    // "" when systemd calls the unit inactive or failed
	Procs   []proc.ID // in its cgroup
	exiting bool      // the cgroup holds a process that is about to end
}

// None reports that systemd and the kernel both show nothing of the unit.
func (r Remains) None() bool { return r.state == "" && len(r.Procs) == 0 && !r.exiting }

// err describes what remains, for a caller that expected nothing.
func (r Remains) err() error {
	if r.None() {
		return nil
	}
	what := "unit is " + r.state
	if r.state == "" {
		what = "a process is about to end"
		if len(r.Procs) > 0 {
			what = fmt.Sprintf("unit has ended but left behind %d of its processes, %d for one (its KillMode= allows that)",
				len(r.Procs), r.Procs[0].PID)
		}
	}
	return fmt.Errorf("%s: %w", what, proc.ErrStillRunning)
}

// Left asks systemd for the state and the kernel for processes, because systemd forgets the cgroup of a unit that has
// ended even when processes are left in it (KillMode=process).
func (d *Driver) Left(ctx context.Context) (Remains, error) {
	_, p, err := d.show(ctx)
	if err != nil {
		return Remains{}, err
	}
	var r Remains
	if !p.settled() {
		r.state = p.status().Detail
	}
	return r, r.find(p)
}

// find looks for processes in the current or former cgroup of the unit.
func (r *Remains) find(p unitProps) error {
	for _, dir := range proc.ServiceDirs(p.Cgroup, p.Slice, p.ID) {
		procs, err := proc.CgroupProcesses(dir)
		if err != nil {
			return err
		}
		empty, err := proc.CgroupEmpty(dir)
		if err != nil {
			return err
		}
		for _, q := range procs { // each is in one directory per hierarchy
			if !slices.Contains(r.Procs, q) {
				r.Procs = append(r.Procs, q)
			}
		}
		r.exiting = r.exiting || !empty
	}
	return nil
}
