package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"sync"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/eventlog"
	"golang.org/x/sys/windows/svc/mgr"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/guard/supervisor"
)

// keepSignal stops the agent but keeps its resources and VIPs. Windows cannot deliver this signal, so the
// service translates keepControl to it.
var keepSignal os.Signal = syscall.SIGHUP

// keepControl is the service control code for keepSignal, used during an upgrade. Codes from 128 are
// user-defined.
const keepControl svc.Cmd = 128

var stopSignals = []os.Signal{os.Interrupt}

// reportReady notifies the service control manager that the agent is running. service.Execute sets it, so it
// does nothing in a console.
var reportReady = func() {}

func notifyServiceManager(s serviceState) {
	if s == stateReady {
		reportReady()
	}
}

// handleWatchdogTimeout does nothing, because the service manager of Windows has no watchdog.
func handleWatchdogTimeout(context.Context, *supervisor.Supervisor, chan<- os.Signal) (stop func()) {
	return func() {}
}

// keepaliveInterval returns an arbitrary interval, because Windows has no watchdog for services.
func keepaliveInterval() time.Duration { return 5 * time.Second }

// eventLogVar is the environment variable that makes the service's child processes, which have no console,
// log to the event log.
const eventLogVar = "HAD_EVENTS"

// errorOutput returns the destination of this process's log.
func errorOutput() io.Writer {
	if os.Getenv(eventLogVar) != "" {
		if log, err := eventlog.Open(serviceName); err == nil {
			return eventLogWriter{log}
		}
	}
	return os.Stderr
}

// motdFile returns "", because Windows has no login message.
func motdFile() string { return "" }

// crashOutput returns the destination for the stack trace of a crashed agent. The event log receives the
// trace as one event.
func crashOutput() io.Writer {
	out := errorOutput()
	if _, ok := out.(eventLogWriter); ok {
		return &batchWriter{to: out}
	}
	return out
}

// batchWriter combines the writes that arrive within 100 ms into one.
type batchWriter struct {
	to io.Writer

	mu   sync.Mutex
	text []byte
}

func (w *batchWriter) Write(text []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.text) == 0 {
		time.AfterFunc(100*time.Millisecond, w.flush)
	}
	w.text = append(w.text, text...)
	return len(text), nil
}

func (w *batchWriter) flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, _ = w.to.Write(w.text)
	w.text = nil
}

// autostartRemedy returns the command that makes the service start automatically if it is known not to, and ""
// otherwise.
func autostartRemedy(context.Context) (command string) {
	_ = withServiceManager(func(m *mgr.Mgr) error {
		s, err := m.OpenService(serviceName)
		if err != nil {
			return err
		}
		defer s.Close()
		if c, err := s.Config(); err == nil && c.StartType != mgr.StartAutomatic {
			command = "Set-Service " + serviceName + " -StartupType Automatic"
		}
		return nil
	})
	return command
}

// describeService returns the state of the service, for diagnostics.
func describeService(context.Context) (text string) {
	err := withServiceManager(func(m *mgr.Mgr) error {
		s, err := m.OpenService(serviceName)
		if err != nil {
			return err
		}
		defer s.Close()
		now, err := s.Query()
		state := "running"
		if now.State != svc.Running {
			state = fmt.Sprintf("state %d of SERVICE_STATUS", now.State)
		}
		text = fmt.Sprintf("service %s: %s, process %d\n", s.Name, state, now.ProcessId)
		return err
	})
	if err != nil {
		return err.Error() + "\n"
	}
	return text
}

// findStopKind returns stopIndefinitely, because a Windows service cannot distinguish a restart or a reboot from a stop.
func findStopKind(context.Context) stopKind { return stopIndefinitely }

// systemCommands returns the commands that only the operating system calls.
func systemCommands() []*cli.Command {
	cmd := &runCommand{}
	runService := &cli.Command{
		Name:   "run",
		Usage:  "Run the supervisor as a service. Only Windows can call this command",
		Flags:  []cli.Flag{configFlag(&cmd.config)},
		Action: cmd.runAsService,
	}
	return []*cli.Command{{
		Name:        "service",
		Hidden:      true,
		Subcommands: []*cli.Command{testServiceCommand(), stopCommand(), runService},
	}}
}

// runAsService is `had run` under the service control manager, with the event log as output.
func (cmd *runCommand) runAsService(c *cli.Context) error {
	// The MSI does not register the source, and the registration of an earlier version lacks the IDs of incidents.
	sourceErr := registerEventSource(serviceName)
	log, err := eventlog.Open(serviceName)
	if err != nil {
		return fmt.Errorf("opening the event log: %w", err)
	}
	defer log.Close()
	if sourceErr != nil {
		_ = log.Warning(defaultEventID, fmt.Sprintf("failed to register had as an event source: %v. Windows may show its "+
			"events without their description. To correct this, run: had install", sourceErr))
	}
	if err := os.Setenv(eventLogVar, "1"); err != nil {
		return err
	}
	return serve(&service{
		log:     eventLogWriter{log},
		crashed: make(chan int),
		run: func(out io.Writer, stop chan os.Signal) error {
			go configureOwnService(out) // The start must not wait for the service control manager.
			return cmd.run(c.Context, out, stop)
		},
	})
}

// configureOwnService applies the service settings at each start. The MSI cannot set them: Windows Installer fails with
// error 1939 on a restart action in MsiServiceConfigFailureActions, and each upgrade creates the service again.
func configureOwnService(log io.Writer) {
	if err := withOwnService(func(s *mgr.Service) error { return configureService(s, log) }); err != nil {
		fmt.Fprintf(log, "failed to configure the service: %v. Windows may not restart had after a crash. "+
			"To correct this, run: had install\n", err)
	}
}

// service runs the supervisor under the service control manager.
type service struct {
	log     io.Writer
	run     func(to io.Writer, stop chan os.Signal) error
	crashed chan int // receives the exit code if Windows should restart the service
}

// serve runs the service until it stops. After an unexpected failure the process exits without reporting a
// status, so Windows treats it as a crash and restarts it. After a stop request or a configuration error the
// service reports that it has stopped, and is not restarted.
func serve(s *service) error {
	ended := make(chan error, 1)
	go func() { ended <- svc.Run(serviceName, s) }()
	select {
	case err := <-ended:
		if errors.Is(err, windows.ERROR_FAILED_SERVICE_CONTROLLER_CONNECT) {
			return configError{fmt.Errorf("only Windows itself can run `had service run`\n"+
				"  what to do: run `%s`, or run `had run` to see the log in this console", text.StartCommand(serviceName))}
		}
		return err
	case code := <-s.crashed:
		return silentExit(code)
	}
}

// Execute implements svc.Handler.
func (s *service) Execute(_ []string, requests <-chan svc.ChangeRequest,
	status chan<- svc.Status) (specific bool, code uint32) {
	// An agent that cannot start keeps the service in this state.
	status <- svc.Status{State: svc.StartPending, Accepts: svc.AcceptStop, WaitHint: uint32(stopTimeout.Milliseconds())}
	ready := make(chan struct{}, 1)
	ended := make(chan error, 1)
	reportReady = func() {
		clock.Wake(ready)
	}
	starting := ready
	stop := make(chan os.Signal, 4)
	stopRequested := false
	go func() { ended <- s.run(s.log, stop) }()
	for {
		select {
		case <-starting:
			status <- svc.Status{State: svc.Running, Accepts: svc.AcceptStop | svc.AcceptShutdown | svc.AcceptPreShutdown}
		case r := <-requests:
			switch r.Cmd {
			case svc.Interrogate:
				status <- r.CurrentStatus
			case svc.Stop, svc.Shutdown, svc.PreShutdown, keepControl:
				stopRequested = true
				starting = nil // Do not report Running after StopPending.
				status <- svc.Status{State: svc.StopPending, WaitHint: uint32(stopTimeout.Milliseconds())}
				sig := os.Interrupt
				if r.Cmd == keepControl {
					sig = keepSignal
				}
				stop <- sig
			}
		case err := <-ended:
			code := reportError(err, s.log)
			restartMayHelp := code != exitOK && code != exitConfig
			if restartMayHelp && !stopRequested {
				s.crashed <- code
				select {} // Returning would report a clean stop, so wait for the process to exit.
			}
			return true, uint32(code)
		}
	}
}

// eventLogWriter writes each log line as one event.
type eventLogWriter struct{ log *eventlog.Log }

var levelPattern = regexp.MustCompile(`\blevel"?[=:]"?([A-Z]+)`)

// maxEventSize keeps an event below the limit of ReportEvent. It is in bytes.
const maxEventSize = 30_000

// Write logs a line with the event type that matches its level. A line without a level is a fatal error or a
// stack trace, and is logged as an error.
func (e eventLogWriter) Write(line []byte) (int, error) {
	report := e.log.Error
	if m := levelPattern.FindSubmatch(line); m != nil {
		switch string(m[1]) {
		case "DEBUG", "INFO":
			report = e.log.Info
		case "WARN":
			report = e.log.Warning
		}
	}
	return len(line), report(eventID(line), string(line[:min(len(line), maxEventSize)]))
}
