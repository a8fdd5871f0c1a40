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

	"hacluster/internal/clock"
	"hacluster/internal/proc"
)

// jobsKey has a value for each service: the boot, and the mark of the job object with its processes. A job tells what a
// service has started when the service itself has ended, and whoever has set the clock. Its name is random, and used
// once: any user who knew it could make the job first, with limits for the service.
const jobsKey = `SOFTWARE\had\jobs`

// jobs are those of the services that this process has seen running, by name. Windows forgets the name of a job with
// its last handle.
var jobs struct {
	sync.Mutex
	of map[string]job
}

type job struct {
	main    proc.ID
	release func()
	known   map[proc.ID]bool // what has a handle of the job, or was refused
}

// gather puts the process of a service, and what it has started, into a job object. It does nothing for those that are
// there.
func gather(name string, st windows.SERVICE_STATUS_PROCESS) error {
	if !ownProcess(st) {
		return nil
	}
	jobs.Lock()
	defer jobs.Unlock()
	main, err := proc.Identify(int(st.ProcessId))
	if err == nil {
		err = gatherMain(name, main)
	}
	if errors.Is(err, syscall.ESRCH) { // it has ended
		return nil
	}
	if err != nil {
		return fmt.Errorf("gathering the processes of the service %s: %w", name, err)
	}
	return nil
}

func gatherMain(name string, main proc.ID) error {
	f, known, err := processes(name)
	if err != nil {
		return err
	}
	var members []proc.ID
	if known {
		if members, err = f.Members(); err != nil {
			return err
		}
	}
	j := jobs.of[name]
	if j.main != main || len(members) == 0 {
		if len(members) == 0 {
			f = proc.Family{Mark: "HAD_SERVICE=" + rand.Text()}
		}
		release, err := f.Hold()
		if err != nil {
			return err
		}
		if j.release != nil {
			j.release()
		}
		if jobs.of == nil {
			jobs.of = map[string]job{}
		}
		j = job{main: main, release: release, known: map[proc.ID]bool{}}
		jobs.of[name] = j
		if err := record(name, f); err != nil { // before there is somebody to be found
			return err
		}
	}
	maps.DeleteFunc(j.known, func(p proc.ID, _ bool) bool {
		alive, err := p.Alive()
		return err == nil && !alive
	})
	refused := join(f, j, members)
	if members, err = f.Members(); err != nil {
		return err
	}
	for _, p := range members {
		if !j.known[p] {
			if err := f.ShareHandle(p); err != nil && !errors.Is(err, syscall.ESRCH) {
				return err
			}
			j.known[p] = true
		}
	}
	return refused
}

// join adds the main process, and then what it has started. Each look may find more: a process that was being started
// when its parent was added is not in the job, and is listed only later. Windows refuses one that the service has put
// into a job object of its own: that one is found only while the service runs.
func join(f proc.Family, j job, members []proc.ID) (refused error) {
	all, err := open(uint32(j.main.PID))
	if err != nil {
		return err
	}
	defer all.close()
	for next := all; len(next) > 0; {
		for pid := range next { // order-free
			p, err := proc.Identify(int(pid))
			if err == nil && !j.known[p] && !slices.Contains(members, p) {
				if err = f.Join(p); err != nil {
					j.known[p] = true // it is said once
				}
			}
			if err != nil && !errors.Is(err, syscall.ESRCH) {
				refused = errors.Join(refused, err)
			}
		}
		if len(all) == 1 && refused != nil { // into an empty job the others would bring that of their own
			return refused
		}
		if next, err = all.children(); err != nil {
			return errors.Join(refused, err)
		}
	}
	return refused
}

// processes are those of a service that were gathered; false: none ever were.
func processes(name string) (f proc.Family, known bool, err error) {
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
		return f, false, fmt.Errorf("reading from the registry what belongs to the service %s: %w", name, err)
	}
	boot, f.Mark, _ = strings.Cut(text, " ")
	now, err := proc.BootID()
	return f, boot == now && f.Mark != "", err
}

// record notes the family of a service; one without a mark has no process.
func record(name string, f proc.Family) error {
	k, _, err := registry.CreateKey(registry.LOCAL_MACHINE, jobsKey, registry.SET_VALUE)
	if err != nil {
		return err
	}
	defer k.Close()
	boot, err := proc.BootID()
	return errors.Join(err, k.SetStringValue(name, boot+" "+f.Mark))
}

// left reports whether something is left of a service that has ended.
func left(name string) (bool, error) {
	f, known, err := processes(name)
	if err != nil || !known {
		return false, err
	}
	gone, err := f.IsEmpty()
	return !gone, err
}

// killLeft ends what is left of a service that has ended.
func killLeft(ctx context.Context, name string) error {
	f, known, err := processes(name)
	if err != nil || !known {
		return err
	}
	for {
		f.Kill()
		if gone, err := f.IsEmpty(); err != nil {
			return err
		} else if gone {
			return record(name, proc.Family{})
		}
		if !clock.Sleep(ctx, stateWait/4) {
			return fmt.Errorf("what the service has started: %w", proc.ErrStillRunning)
		}
	}
}
