package driver

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"hacluster/internal/proc"
	"hacluster/resources"
)

// found is what is still running of a start.
type found struct {
	rec     *Record   // nil: nothing was started, or all of it was stopped
	main    proc.ID   // PID 0 when there was none
	alive   bool      // main runs
	members []proc.ID // all processes of the start, main included
}

// look asks the kernel for all processes that belong to the record. With an error the members may be incomplete.
func (d *process) look() (found, error) {
	r, err := d.pid.Read()
	if err != nil || r == nil {
		return found{}, err
	}
	f := found{rec: r, main: proc.ID{PID: r.PID, Start: r.Start}}
	if r.PID > 0 {
		if f.alive, err = f.main.Alive(); err != nil {
			return found{}, err
		}
		if !f.alive {
			d.reapChild(f.main)
		}
	}
	if f.members, err = r.Family().Members(); err != nil {
		return f, err
	}
	if r.PID == 0 && len(f.members) > 0 { // the agent ended between fork and write: the oldest process is main
		f.main, f.alive = oldest(f.members), true
	}
	return f, nil
}

// oldest returns the process that was started first. members must not be empty.
func oldest(members []proc.ID) proc.ID {
	return slices.MinFunc(members, func(a, b proc.ID) int { return cmp.Or(cmp.Compare(a.Start, b.Start), a.PID-b.PID) })
}

// reapWait is far longer than a waiter needs to read the exit status of a child that has ended.
const reapWait = 100 * time.Millisecond

// reapChild makes sure that a child that has ended is reaped. The object that started it here waits for it, and
// stores how it ended. A child of an earlier program image of this same process has no other waiter.
func (d *process) reapChild(p proc.ID) {
	d.mu.Lock()
	own, reaped := d.child == p, d.reaped
	d.mu.Unlock()
	if own {
		select {
		case <-reaped:
		case <-time.After(reapWait):
		}
		return
	}
	p.Reap()
}

// Status reads the pid file and asks the kernel about exactly that process.
func (d *process) Status(context.Context) (resources.Status, error) {
	st, err := d.status()
	st.Ineligible = CheckPrograms(d.spec.Command[0])
	if d.spec.Exclusive && (st.Running || st.Failed) {
		st.Boundary = d.boundary()
	}
	return st, err
}

func (d *process) status() (resources.Status, error) {
	r, err := d.pid.Read()
	if err != nil {
		return resources.Status{Detail: err.Error()}, err
	}
	if r == nil {
		return resources.Status{Detail: "not started"}, nil
	}
	main := proc.ID{PID: r.PID, Start: r.Start}
	if r.PID > 0 {
		alive, err := main.Alive()
		if err != nil {
			return resources.Status{Detail: err.Error()}, fmt.Errorf("asking for process %d: %w", r.PID, err)
		}
		if alive {
			freeze, err := freezeState(*r)
			return resources.Status{Running: true, PID: r.PID, Since: main.StartTime(), Freeze: freeze,
				Detail: fmt.Sprintf("process %d runs", r.PID)}, err
		}
	}
	f, err := d.look()
	switch {
	case f.rec == nil && err == nil:
		return resources.Status{Detail: "not started"}, nil
	case f.main.PID == 0 && err != nil:
		return resources.Status{Detail: err.Error()}, err
	case f.alive:
		return resources.Status{Running: true, PID: f.main.PID, Since: f.main.StartTime(),
			Detail: fmt.Sprintf("process %d runs", f.main.PID)}, nil
	}
	none, err := f.rec.Family().IsEmpty() // main has ended, whatever is visible of the other processes
	return resources.Status{Failed: true, Leftovers: !none, Detail: d.ending(f, err)}, nil
}

// ending describes how a start ended, and what is left of it.
func (d *process) ending(f found, unseen error) string {
	if f.main.PID == 0 {
		return "the start was interrupted"
	}
	detail := fmt.Sprintf("process %d has ended", f.main.PID)
	d.mu.Lock()
	if how := d.exits[f.main]; how != "" {
		detail += ": " + how
	}
	d.mu.Unlock()
	if unseen != nil {
		detail += "; whether anything of it is left is not known: " + unseen.Error()
	}
	if n := len(f.members); n > 0 {
		detail += fmt.Sprintf(", %d of the processes it started are left and will be killed "+
			"(a program must stay in the foreground, and a shell must start it with exec)", n)
	}
	return detail
}

// boundary describes the cgroup of the current start. It is zero if the start has no cgroup.
func (d *process) boundary() resources.Boundary {
	r, _ := d.pid.Read() // Status has reported an error already.
	if r == nil || r.Cgroup == "" || r.PID == 0 {
		return resources.Boundary{}
	}
	return resources.Boundary{Cgroup: path.Base(r.Cgroup), Began: r.Family().Main.StartTime(), Mark: r.Mark(), Launcher: r.PID}
}
