package winsvc

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
)

// jobsKey is the registry key that stores, for each service, the boot ID and the mark of its job object. A
// job identifies the processes of a service even after the service has exited or the clock has been set. Its
// name is random and used only once, because a user who knew it could create the job first and impose limits
// on the service.
const jobsKey = `SOFTWARE\had\jobs`

// jobs holds the job objects of the services that this process has seen running, because Windows drops the
// name of a job with its last handle.
var jobs struct {
	sync.Mutex
	byService map[string]job
}

type job struct {
	main    proc.ID
	release func()
	handled map[proc.ID]bool // processes that have a handle to the job or could not be added to it
}

// trackProcesses adds the process of a service and its descendants to the service's job object. It is
// idempotent.
func trackProcesses(name string, st windows.SERVICE_STATUS_PROCESS) error {
	if !hasOwnProcess(st) {
		return nil
	}
	jobs.Lock()
	defer jobs.Unlock()
	main, err := proc.Identify(int(st.ProcessId))
	if err == nil {
		err = trackProcessesLocked(name, main)
	}
	if errors.Is(err, syscall.ESRCH) { // The process has exited.
		return nil
	}
	if err != nil {
		return fmt.Errorf("tracking the processes of service %s: %w", name, err)
	}
	return nil
}

// trackProcessesLocked is trackProcesses for a caller that has locked jobs. It creates a new job object if the previous
// one is empty.
func trackProcessesLocked(name string, main proc.ID) error {
	f, known, err := loadFamily(name)
	if err != nil {
		return err
	}
	var members []proc.ID
	if known {
		if members, err = f.Members(); err != nil {
			return err
		}
	}
	j := jobs.byService[name]
	if j.main != main || len(members) == 0 {
		if len(members) == 0 {
			f = proc.Family{Mark: "HAD_SERVICE=" + rand.Text()}
		}
		if j, err = holdJob(name, f, main); err != nil {
			return err
		}
	}
	maps.DeleteFunc(j.handled, func(p proc.ID, _ bool) bool {
		alive, err := p.Alive()
		return err == nil && !alive
	})
	joinErr := joinProcessTree(f, j, members)
	if members, err = f.Members(); err != nil {
		return err
	}
	for _, p := range members {
		if !j.handled[p] {
			if err := f.ShareHandle(p); err != nil && !errors.Is(err, syscall.ESRCH) {
				return err
			}
			j.handled[p] = true
		}
	}
	return joinErr
}

// holdJob replaces the handle that this process holds for a service. It saves the job in the registry before any
// process joins, so that no process can be in a job that the next agent does not know. The caller must lock jobs.
func holdJob(name string, f proc.Family, main proc.ID) (job, error) {
	release, err := f.Hold()
	if err != nil {
		return job{}, err
	}
	if previous, ok := jobs.byService[name]; ok {
		previous.release()
	}
	if jobs.byService == nil {
		jobs.byService = map[string]job{}
	}
	j := job{main: main, release: release, handled: map[proc.ID]bool{}}
	jobs.byService[name] = j
	return j, saveFamily(name, f)
}

// joinProcessTree adds the main process and its descendants to the job. A later call may find more, because a
// child that was being created when its parent joined is neither in the job nor listed yet. Windows refuses a
// process that the service has put into its own job object, so such a process can be found only while the
// service runs.
func joinProcessTree(f proc.Family, j job, members []proc.ID) (joinErr error) {
	all, err := openProcessTree(uint32(j.main.PID))
	if err != nil {
		return err
	}
	defer all.close()
	for next := all; len(next) > 0; {
		for pid := range next {
			p, err := proc.Identify(int(pid))
			if err == nil && !j.handled[p] && !slices.Contains(members, p) {
				if err = f.Join(p); err != nil {
					j.handled[p] = true // Report the error only once.
				}
			}
			if err != nil && !errors.Is(err, syscall.ESRCH) {
				joinErr = errors.Join(joinErr, err)
			}
		}
		if len(all) == 1 && joinErr != nil { // Adding children to the empty job would nest it inside their own job.
			return joinErr
		}
		if next, err = all.addChildren(); err != nil {
			return errors.Join(joinErr, err)
		}
	}
	return joinErr
}

// loadFamily reads the job object of a service from the registry. known is false if the current boot has
// none.
func loadFamily(name string) (f proc.Family, known bool, err error) {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, jobsKey, registry.QUERY_VALUE)
	var text, boot string
	if err == nil {
		defer k.Close()
		text, _, err = k.GetStringValue(name)
	}
	if errors.Is(err, registry.ErrNotExist) {
		return f, false, nil
	}
	if err != nil {
		return f, false, fmt.Errorf("reading the tracked processes of service %s from the registry: %w", name, err)
	}
	boot, f.Mark, _ = strings.Cut(text, " ")
	currentBoot, err := proc.BootID()
	return f, boot == currentBoot && f.Mark != "", err
}

// saveFamily writes the job object of a service to the registry. A zero Family means that no process is left.
func saveFamily(name string, f proc.Family) error {
	k, _, err := registry.CreateKey(registry.LOCAL_MACHINE, jobsKey, registry.SET_VALUE)
	if err != nil {
		return err
	}
	defer k.Close()
	boot, err := proc.BootID()
	return errors.Join(err, k.SetStringValue(name, boot+" "+f.Mark))
}

// hasLeftovers reports whether the job object of a stopped service still contains processes.
func hasLeftovers(name string) (bool, error) {
	f, known, err := loadFamily(name)
	if err != nil || !known {
		return false, err
	}
	gone, err := f.IsEmpty()
	return !gone, err
}

// killTracked kills a service without the service control manager, which has failed with refusal. It returns that error
// unless the tracked main process was still running, because the service may otherwise have a newer one (S2).
func killTracked(ctx context.Context, name string, refusal error) error {
	jobs.Lock()
	j, isTracked := jobs.byService[name]
	jobs.Unlock()

	tree, err := openProcessTree(uint32(j.main.PID)) // From here on, Windows cannot reuse the PID.
	if err != nil {
		return err
	}
	defer tree.close()
	if isAlive, _ := j.main.Alive(); !isTracked || !isAlive {
		return errors.Join(refusal, killLeftovers(ctx, name))
	}
	return errors.Join(tree.kill(), tree.wait(ctx), killLeftovers(ctx, name))
}

// killLeftovers terminates the job object of a service and waits until it is empty.
func killLeftovers(ctx context.Context, name string) error {
	f, known, err := loadFamily(name)
	if err != nil || !known {
		return err
	}
	for {
		f.Kill()
		if gone, err := f.IsEmpty(); err != nil {
			return err
		} else if gone {
			return saveFamily(name, proc.Family{})
		}
		if !clock.Sleep(ctx, pollInterval/4) {
			return fmt.Errorf("killing the child processes of the service: %w", proc.ErrStillRunning)
		}
	}
}
