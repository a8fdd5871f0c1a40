package winsvc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/mgr"

	"hacluster/internal/clock"
	"hacluster/internal/proc"
	"hacluster/internal/text"
	"hacluster/resources"
)

// stateWait is the time between two looks at a service that is changing its state.
const stateWait = 20 * time.Millisecond

// driver runs a resource that is a service of Windows.
type driver struct {
	spec resources.Spec
	log  *slog.Logger
}

// New returns the driver for s. It does not ask Windows.
func New(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	return &driver{spec: s, log: log.With("service", s.Unit)}, nil
}

// handleWait is how long a call is tried again that ends with ERROR_INVALID_HANDLE. That happens while Windows clears
// up after a process that has just died, which takes longer on a busy machine.
const handleWait = time.Second

// withService opens a service for the time of one call.
func withService(name string, do func(*mgr.Service) error) error {
	end := time.Now().Add(handleWait)
	for again := false; ; again = true { // at least once more: what came before a start may have taken long
		err := once(name, do)
		if !errors.Is(err, windows.ERROR_INVALID_HANDLE) || again && time.Now().After(end) {
			return err
		}
		time.Sleep(stateWait)
	}
}

func once(name string, do func(*mgr.Service) error) error {
	m, err := mgr.Connect()
	if err != nil {
		return fmt.Errorf("connecting to the service control manager: %w", err)
	}
	defer m.Disconnect()
	s, err := m.OpenService(name)
	if err != nil {
		return fmt.Errorf("opening the service %s: %w", name, err)
	}
	defer s.Close()
	return do(s)
}

// ask is mgr.Service.Query with the type of the service.
func ask(s *mgr.Service) (st windows.SERVICE_STATUS_PROCESS, err error) {
	var n uint32
	err = windows.QueryServiceStatusEx(s.Handle, windows.SC_STATUS_PROCESS_INFO, (*byte)(unsafe.Pointer(&st)),
		uint32(unsafe.Sizeof(st)), &n)
	if err != nil {
		return st, fmt.Errorf("asking for the state of the service %s: %w", s.Name, err)
	}
	if st.CurrentState == windows.SERVICE_STOP_PENDING && ownProcess(st) {
		// wine goes on to say so when the process has ended, and would never let another node start the service
		p, err := proc.Identify(int(st.ProcessId))
		alive, err2 := p.Alive()
		if errors.Is(err, syscall.ESRCH) || err == nil && err2 == nil && !alive {
			st.CurrentState, st.ProcessId = windows.SERVICE_STOPPED, 0
		}
	}
	return st, nil
}

// reach waits until the service has a state, or is stopped.
func reach(ctx context.Context, s *mgr.Service, want uint32) (windows.SERVICE_STATUS_PROCESS, error) {
	for {
		st, err := ask(s)
		if err != nil || st.CurrentState == want || st.CurrentState == windows.SERVICE_STOPPED {
			return st, err
		}
		if !clock.Sleep(ctx, stateWait) {
			return st, fmt.Errorf("the service %s is still %s: %w", s.Name, stateNames[st.CurrentState], ctx.Err())
		}
	}
}

var stateNames = map[uint32]string{
	windows.SERVICE_STOPPED: "stopped", windows.SERVICE_START_PENDING: "starting",
	windows.SERVICE_STOP_PENDING: "stopping", windows.SERVICE_RUNNING: "running",
	windows.SERVICE_CONTINUE_PENDING: "continuing", windows.SERVICE_PAUSE_PENDING: "pausing",
	windows.SERVICE_PAUSED: "paused",
}

// exitCode is that of a stopped service; 0 also for one that was never started.
func exitCode(st windows.SERVICE_STATUS_PROCESS) uint32 {
	switch windows.Errno(st.Win32ExitCode) {
	case windows.ERROR_SERVICE_SPECIFIC_ERROR:
		return st.ServiceSpecificExitCode
	case windows.ERROR_SERVICE_NEVER_STARTED:
		return 0
	}
	return st.Win32ExitCode
}

// Start starts the service with its parameters, after those that it depends on, and waits until it reports that it
// runs.
func (d *driver) Start(ctx context.Context, _ uint64) error {
	ctx, cancel := context.WithTimeout(ctx, d.spec.PendingTimeout)
	defer cancel()
	err := withService(d.spec.Unit, func(s *mgr.Service) error { return d.start(ctx, s) })
	if err != nil {
		return fmt.Errorf("starting the service %s: %w", d.spec.Unit, err)
	}
	return nil
}

func (d *driver) start(ctx context.Context, s *mgr.Service) error {
	if err := take(s, d.spec.EveryNode); err != nil {
		return err
	}
	st, err := ask(s)
	if err == nil && st.CurrentState == windows.SERVICE_STOP_PENDING {
		st, err = reach(ctx, s, windows.SERVICE_STOPPED)
	}
	if err == nil && st.CurrentState == windows.SERVICE_STOPPED {
		err = killLeft(ctx, s.Name)
	}
	if err != nil {
		return err
	}
	if err := s.Start(d.spec.Start...); err != nil && !errors.Is(err, windows.ERROR_SERVICE_ALREADY_RUNNING) {
		return err
	}
	if st, err = ask(s); err == nil {
		if err := gather(s.Name, st); err != nil { // early, before it has started much
			d.log.Warn("a crash of the service may leave something behind", "err", err)
		}
		st, err = reach(ctx, s, windows.SERVICE_RUNNING)
	}
	if err == nil && st.CurrentState != windows.SERVICE_RUNNING {
		err = fmt.Errorf("it has ended with exit code %d (see: Get-WinEvent -LogName System)", exitCode(st))
	}
	return err
}

// Stop stops the services that depend on this one, and then the service itself.
func (d *driver) Stop(ctx context.Context, _ uint64) error {
	ctx, cancel := context.WithTimeout(ctx, d.spec.PendingTimeout)
	defer cancel()
	err := withService(d.spec.Unit, func(s *mgr.Service) error {
		dependents, err := s.ListDependentServices(svc.Active) // in the order in which they can be stopped
		if err != nil {
			return fmt.Errorf("listing the services that depend on it: %w", err)
		}
		for _, name := range dependents {
			if err := withService(name, func(s *mgr.Service) error { return halt(ctx, s) }); err != nil {
				return err
			}
		}
		return halt(ctx, s)
	})
	if err != nil {
		return fmt.Errorf("stopping the service %s: %w", d.spec.Unit, err)
	}
	return nil
}

// halt stops one service, and waits for the end of its process: that may hold files and ports for longer than the
// service says that it runs. What it has started and left behind is killed.
func halt(ctx context.Context, s *mgr.Service) error {
	st, err := ask(s)
	if err != nil {
		return err
	}
	var p family
	if ownProcess(st) {
		if p, err = open(st.ProcessId); err != nil {
			return err
		}
		defer p.close()
	}
	for st.CurrentState != windows.SERVICE_STOPPED {
		if st.CurrentState != windows.SERVICE_STOP_PENDING {
			_, err := s.Control(svc.Stop)
			// A service that is starting takes no orders yet.
			if err != nil && !errors.Is(err, windows.ERROR_SERVICE_CANNOT_ACCEPT_CTRL) &&
				!errors.Is(err, windows.ERROR_SERVICE_NOT_ACTIVE) {
				return err
			}
		}
		if !clock.Sleep(ctx, stateWait) {
			return fmt.Errorf("it is still %s: %w", stateNames[st.CurrentState], ctx.Err())
		}
		if st, err = ask(s); err != nil {
			return err
		}
	}
	return errors.Join(p.wait(ctx), p.kill(), p.wait(ctx), killLeft(ctx, s.Name))
}

// ownProcess reports that the service runs in a process without other services.
func ownProcess(st windows.SERVICE_STATUS_PROCESS) bool {
	return st.ProcessId != 0 && st.ServiceType&windows.SERVICE_WIN32_OWN_PROCESS != 0
}

// Kill ends the process of the service with all that it has started. A service that shares its process with others is
// stopped instead.
func (d *driver) Kill(ctx context.Context) error {
	ctx, cancel := d.spec.KillContext(ctx)
	defer cancel()
	err := withService(d.spec.Unit, func(s *mgr.Service) error {
		st, err := ask(s)
		if err != nil {
			return err
		}
		if st.ProcessId != 0 && !ownProcess(st) {
			return halt(ctx, s)
		}
		p, err := open(st.ProcessId)
		if err != nil {
			return err
		}
		defer p.close()
		if err := errors.Join(p.kill(), p.wait(ctx), killLeft(ctx, s.Name)); err != nil {
			return err
		}
		_, err = reach(ctx, s, windows.SERVICE_STOPPED)
		return err
	})
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		err = killLeft(ctx, d.spec.Unit)
	}
	if err != nil {
		return fmt.Errorf("killing the service %s: %w", d.spec.Unit, err)
	}
	return nil
}

// Status reports what the service control manager knows. That a service runs does not prove that it responds.
func (d *driver) Status(context.Context) (out resources.Status, err error) {
	err = withService(d.spec.Unit, func(s *mgr.Service) error {
		st, err := ask(s)
		if err != nil {
			return err
		}
		start, err := startTypeOf(s)
		if err != nil {
			return err
		}
		out = resources.Status{PID: int(st.ProcessId), Detail: stateNames[st.CurrentState]}
		switch st.CurrentState {
		case windows.SERVICE_RUNNING, windows.SERVICE_PAUSED:
			out.Running, out.Since = true, since(st.ProcessId)
		case windows.SERVICE_STOPPED:
			if code := exitCode(st); code != 0 {
				out.Failed = true
				out.Detail += fmt.Sprintf(", exit code %d", code)
			}
			if out.Leftovers, err = left(s.Name); err != nil {
				return err
			}
			if out.Leftovers {
				out.Failed = true
				out.Detail += "; processes that it has started are left and will be killed"
			}
		default:
			out.Pending = true
		}
		if start == windows.SERVICE_DISABLED {
			out.Ineligible = fmt.Sprintf("the service %s is disabled; run: %s", d.spec.Unit, text.ManualStartupCommand(d.spec.Unit))
		}
		return nil
	})
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		out = resources.Status{Detail: "not installed", Ineligible: fmt.Sprintf("the service %s is not installed", d.spec.Unit)}
		out.Leftovers, err = left(d.spec.Unit)
	}
	return out, err
}

// since returns when the process was started; zero when that is not known.
func since(pid uint32) time.Time {
	id, err := proc.Identify(int(pid))
	if err != nil {
		return time.Time{}
	}
	return id.StartTime()
}

// IsServiceMissing reports whether Windows has no such service. If so, it names those that it has.
func IsServiceMissing(name string) (absent bool, others []string, err error) {
	err = withService(name, func(*mgr.Service) error { return nil })
	if !errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return false, nil, err
	}
	m, err := mgr.Connect()
	if err != nil {
		return true, nil, nil
	}
	defer m.Disconnect()
	others, _ = m.ListServices()
	return true, others, nil
}

// ServiceActivity reports that a service is running or starting, or that it is stopping; neither if Windows does not respond.
func ServiceActivity(name string) (runs, stops bool) {
	var st windows.SERVICE_STATUS_PROCESS
	err := withService(name, func(s *mgr.Service) (err error) {
		st, err = ask(s)
		return err
	})
	stops = err == nil && st.CurrentState == windows.SERVICE_STOP_PENDING
	return err == nil && st.CurrentState != windows.SERVICE_STOPPED && !stops, stops
}
