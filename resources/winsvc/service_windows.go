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

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/text"
	"hacluster/resources"
)

// pollInterval is how often a service is queried while it changes its state.
const pollInterval = 20 * time.Millisecond

// driver implements resources.Driver for a Windows service.
type driver struct {
	spec resources.Spec
	log  *slog.Logger
}

// New returns the driver for s. It does not check that the service exists.
func New(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	return &driver{spec: s, log: log.With("service", s.Unit)}, nil
}

// invalidHandleTimeout is how long a call is retried after ERROR_INVALID_HANDLE. That error occurs while
// Windows cleans up after a process that has just exited.
const invalidHandleTimeout = time.Second

// withService opens a service and calls do. It repeats both after ERROR_INVALID_HANDLE.
func withService(name string, do func(*mgr.Service) error) error {
	deadline := time.Now().Add(invalidHandleTimeout)
	for retried := false; ; retried = true { // Retry at least once, because the first attempt may have been slow.
		err := withServiceOnce(name, do)
		timedOut := retried && time.Now().After(deadline)
		if !errors.Is(err, windows.ERROR_INVALID_HANDLE) || timedOut {
			return err
		}
		time.Sleep(pollInterval)
	}
}

// connect opens the service control manager. Tests replace it.
var connect = mgr.Connect

func withServiceOnce(name string, do func(*mgr.Service) error) error {
	m, err := connect()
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

// queryStatus is like mgr.Service.Query, but also returns the service type.
func queryStatus(s *mgr.Service) (st windows.SERVICE_STATUS_PROCESS, err error) {
	var n uint32
	err = windows.QueryServiceStatusEx(s.Handle, windows.SC_STATUS_PROCESS_INFO, (*byte)(unsafe.Pointer(&st)),
		uint32(unsafe.Sizeof(st)), &n)
	if err != nil {
		return st, fmt.Errorf("querying the state of service %s: %w", s.Name, err)
	}
	if st.CurrentState == windows.SERVICE_STOP_PENDING && hasOwnProcess(st) {
		// Wine keeps reporting this state after the process has exited, which would block a failover forever.
		if isProcessGone(st.ProcessId) {
			st.CurrentState, st.ProcessId = windows.SERVICE_STOPPED, 0
		}
	}
	return st, nil
}

// isProcessGone reports whether a process is known to have exited.
func isProcessGone(pid uint32) bool {
	p, err := proc.Identify(int(pid))
	if err != nil {
		return errors.Is(err, syscall.ESRCH)
	}
	alive, err := p.Alive()
	return err == nil && !alive
}

// waitForState waits until the service is in the wanted state or has stopped.
func waitForState(ctx context.Context, s *mgr.Service, want uint32) (windows.SERVICE_STATUS_PROCESS, error) {
	return waitForStatus(ctx, s, func(st windows.SERVICE_STATUS_PROCESS) bool { return st.CurrentState == want })
}

// waitForStatus waits until isWanted accepts the status of the service, or the service has stopped.
func waitForStatus(ctx context.Context, s *mgr.Service,
	isWanted func(windows.SERVICE_STATUS_PROCESS) bool) (windows.SERVICE_STATUS_PROCESS, error) {
	for {
		st, err := queryStatus(s)
		if err != nil || isWanted(st) || st.CurrentState == windows.SERVICE_STOPPED {
			return st, err
		}
		if !clock.Sleep(ctx, pollInterval) {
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

// exitCode returns the exit code of a stopped service, or 0 if it was never started.
func exitCode(st windows.SERVICE_STATUS_PROCESS) uint32 {
	switch windows.Errno(st.Win32ExitCode) {
	case windows.ERROR_SERVICE_SPECIFIC_ERROR:
		return st.ServiceSpecificExitCode
	case windows.ERROR_SERVICE_NEVER_STARTED:
		return 0
	}
	return st.Win32ExitCode
}

// Start starts the service with its parameters and waits until it reports that it is running. Windows starts
// its dependencies first.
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
	if err := disableAutoStart(s, d.spec.EveryNode); err != nil {
		return err
	}
	st, err := queryStatus(s)
	if err == nil && st.CurrentState == windows.SERVICE_STOP_PENDING {
		st, err = waitForState(ctx, s, windows.SERVICE_STOPPED)
	}
	if err == nil && st.CurrentState == windows.SERVICE_STOPPED {
		err = killLeftovers(ctx, s.Name)
	}
	if err != nil {
		return err
	}
	if err := s.Start(d.spec.Start...); err != nil && !errors.Is(err, windows.ERROR_SERVICE_ALREADY_RUNNING) {
		return explainTimeout(err)
	}
	if st, err = queryStatus(s); err == nil {
		if err := trackProcesses(s.Name, st); err != nil { // Do this before the service has many children.
			d.log.Warn("failed to track the processes of the service; a crash may leave child processes running",
				"err", err)
		}
		st, err = waitForState(ctx, s, windows.SERVICE_RUNNING)
	}
	if err == nil && st.CurrentState != windows.SERVICE_RUNNING {
		err = fmt.Errorf("the service exited with code %d (see: Get-WinEvent -LogName System)", exitCode(st))
	}
	return err
}

// Stop stops the services that depend on this one, and then the service itself.
func (d *driver) Stop(ctx context.Context, _ uint64) error {
	ctx, cancel := context.WithTimeout(ctx, d.spec.PendingTimeout)
	defer cancel()
	err := withService(d.spec.Unit, func(s *mgr.Service) error {
		dependents, err := s.ListDependentServices(svc.Active) // Windows lists them in stop order.
		if err != nil {
			return fmt.Errorf("listing dependent services: %w", err)
		}
		for _, name := range dependents {
			if err := withService(name, func(s *mgr.Service) error { return stopService(ctx, s) }); err != nil {
				return err
			}
		}
		return stopService(ctx, s)
	})
	if err != nil {
		return fmt.Errorf("stopping the service %s: %w", d.spec.Unit, err)
	}
	return nil
}

// stopService stops one service and kills its leftover processes. It also waits for the main process to exit,
// which may hold files and ports after the service has reported its stop.
func stopService(ctx context.Context, s *mgr.Service) error {
	st, err := queryStatus(s)
	if err != nil {
		return err
	}
	var tree processTree
	if hasOwnProcess(st) {
		if tree, err = openProcessTree(st.ProcessId); err != nil {
			return err
		}
		defer tree.close()
	}
	for st.CurrentState != windows.SERVICE_STOPPED {
		if st.CurrentState != windows.SERVICE_STOP_PENDING {
			_, err := s.Control(svc.Stop)
			// A service that is running and rejects the request will never accept it, so waiting would be useless.
			isChangingState := IsControlRejected(err) && st.CurrentState != windows.SERVICE_RUNNING
			isStopping := errors.Is(err, windows.ERROR_SERVICE_CANNOT_ACCEPT_CTRL) ||
				errors.Is(err, windows.ERROR_SERVICE_NOT_ACTIVE)
			if err != nil && !isChangingState && !isStopping {
				return explainTimeout(err)
			}
		}
		if !clock.Sleep(ctx, pollInterval) {
			return fmt.Errorf("the service is still %s: %w", stateNames[st.CurrentState], ctx.Err())
		}
		if st, err = queryStatus(s); err != nil {
			return err
		}
	}
	// Wait for the main process, then kill its descendants and wait for those.
	return errors.Join(tree.wait(ctx), tree.kill(), tree.wait(ctx), killLeftovers(ctx, s.Name))
}

// IsControlRejected reports whether a service does not accept a control code in its current state. A service that is
// starting, such as Tomcat, rejects a stop request with ERROR_INVALID_SERVICE_CONTROL (see ControlService).
func IsControlRejected(err error) bool {
	return errors.Is(err, windows.ERROR_INVALID_SERVICE_CONTROL) || errors.Is(err, windows.ERROR_SERVICE_CANNOT_ACCEPT_CTRL)
}

// explainTimeout adds a possible cause to a timeout of StartService or ControlService. The text of Windows blames the
// service, but both calls also wait for up to 30 seconds while any other service handles a control code.
func explainTimeout(err error) error {
	if !errors.Is(err, windows.ERROR_SERVICE_REQUEST_TIMEOUT) {
		return err
	}
	return fmt.Errorf("%w (another service that hangs can also cause this; see: Get-WinEvent -LogName System)", err)
}

// hasOwnProcess reports whether the service runs in a process that hosts no other services.
func hasOwnProcess(st windows.SERVICE_STATUS_PROCESS) bool {
	return st.ProcessId != 0 && st.ServiceType&windows.SERVICE_WIN32_OWN_PROCESS != 0
}

// Kill terminates the process of the service and its descendants. A service that shares its process with
// other services is stopped instead.
func (d *driver) Kill(ctx context.Context) error {
	ctx, cancel := d.spec.KillContext(ctx)
	defer cancel()
	err := withService(d.spec.Unit, func(s *mgr.Service) error { return killService(ctx, s) })
	switch {
	case errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST):
		err = killLeftovers(ctx, d.spec.Unit)
	case errors.Is(err, windows.ERROR_SHUTDOWN_IN_PROGRESS):
		// Windows waits for the agent before it stops other services, so the handover cannot wait for Windows.
		err = killTracked(ctx, d.spec.Unit, err)
	}
	if err != nil {
		return fmt.Errorf("killing the service %s: %w", d.spec.Unit, err)
	}
	return nil
}

// killService kills each process that Windows reports for the service, until the service has stopped. One attempt is
// not enough, because the PID of a starting service may not be valid yet (see QueryServiceStatusEx). For the same reason,
// a PID without a process does not prove that a starting service has stopped.
func killService(ctx context.Context, s *mgr.Service) error {
	st, err := queryStatus(s)
	if err != nil {
		return err
	}
	for {
		pid := st.ProcessId
		if pid != 0 && !hasOwnProcess(st) {
			return stopService(ctx, s)
		}
		tree, err := openProcessTree(pid)
		if err != nil {
			return err
		}
		defer tree.close() // Until then, Windows cannot reuse the PID.
		if err := errors.Join(tree.kill(), tree.wait(ctx), killLeftovers(ctx, s.Name)); err != nil {
			return err
		}
		st, err = waitForStatus(ctx, s, func(st windows.SERVICE_STATUS_PROCESS) bool { return st.ProcessId != pid })
		if err != nil || st.CurrentState == windows.SERVICE_STOPPED {
			return err
		}
	}
}

// Status returns the state from the service control manager. A running service is not necessarily responsive.
func (d *driver) Status(context.Context) (out resources.Status, err error) {
	err = withService(d.spec.Unit, func(s *mgr.Service) error {
		st, err := queryStatus(s)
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
			out.Running = true
			out.Since = startTime(st.ProcessId)
		case windows.SERVICE_STOPPED:
			if code := exitCode(st); code != 0 {
				out.Failed = true
				out.Detail += fmt.Sprintf(", exit code %d", code)
			}
			if out.Leftovers, err = hasLeftovers(s.Name); err != nil {
				return err
			}
			if out.Leftovers {
				out.Failed = true
				out.Detail += "; leftover child processes will be killed"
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
		out.Leftovers, err = hasLeftovers(d.spec.Unit)
	}
	return out, err
}

// startTime returns when a process was started, or zero if that is unknown.
func startTime(pid uint32) time.Time {
	id, err := proc.Identify(int(pid))
	if err != nil {
		return time.Time{}
	}
	return id.StartTime()
}

// ListProcesses returns the program names of the processes of a service by PID. The result is empty if the service is
// stopped or shares its process with other services.
func ListProcesses(name string) (programs map[int]string, err error) {
	err = withService(name, func(s *mgr.Service) error {
		st, err := queryStatus(s)
		if err == nil && hasOwnProcess(st) {
			programs, err = proc.ListTree(int(st.ProcessId))
		}
		return err
	})
	return programs, err
}

// IsServiceMissing reports whether a service is not installed. If so, it also returns the installed services.
func IsServiceMissing(name string) (missing bool, installed []string, err error) {
	err = withService(name, func(*mgr.Service) error { return nil })
	if !errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return false, nil, err
	}
	m, err := mgr.Connect()
	if err != nil {
		return true, nil, nil
	}
	defer m.Disconnect()
	installed, _ = m.ListServices()
	return true, installed, nil
}

// ServiceActivity reports whether a service is running (including starting) or stopping. Both are false if
// the query fails.
func ServiceActivity(name string) (running, stopping bool) {
	var st windows.SERVICE_STATUS_PROCESS
	err := withService(name, func(s *mgr.Service) (err error) {
		st, err = queryStatus(s)
		return err
	})
	if err != nil {
		return false, false
	}
	stopping = st.CurrentState == windows.SERVICE_STOP_PENDING
	return st.CurrentState != windows.SERVICE_STOPPED && !stopping, stopping
}
