package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
	"unsafe"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/eventlog"
	"golang.org/x/sys/windows/svc/mgr"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/resources/driver"
	"hacluster/resources/winsvc"
)

// serviceName is the name of the service and of its event log source.
const serviceName = "had"

// stopTimeout is how long Windows waits for had at shutdown. The default of 10 seconds is too short for a
// switchover. Like TimeoutStopSec= in the systemd unit, it covers leaveTimeout plus the wait to give up the
// vote.
const stopTimeout = 100 * time.Second

// exitTimeout is how long the process of a stopped service may take to exit.
const exitTimeout = 5 * time.Second

// restartDelay is how long Windows waits before it restarts the crashed service. It matches the systemd unit.
const restartDelay = 100 * time.Millisecond

// installCommand implements `had install`.
type installCommand struct {
	config string
	now    bool
}

func (cmd *installCommand) command() *cli.Command {
	return &cli.Command{Name: "install", Usage: "Install the Windows service and set it to start at boot",
		UsageText: "had install --now",
		Flags:     []cli.Flag{configFlag(&cmd.config), &cli.BoolFlag{Name: "now", Usage: "Also start the service", Destination: &cmd.now}},
		Action:    cmd.run}
}

func (cmd *installCommand) run(c *cli.Context) error {
	n, err := loadNodeForInstall(cmd.config)
	if err != nil {
		return configError{err}
	}
	bin, err := os.Executable()
	if err != nil {
		return err
	}
	return withServiceManager(func(m *mgr.Mgr) error {
		if err := openFirewall(bin, n); err != nil {
			fmt.Fprintln(c.App.Writer, "warning:", err)
		}
		return cmd.install(m, c.App.Writer)
	})
}

// install registers the service and its event source. With --now it also starts the service, or restarts it
// without a switchover.
func (cmd *installCommand) install(m *mgr.Mgr, out io.Writer) error {
	s, err := cmd.register(m)
	if errors.Is(err, windows.ERROR_SERVICE_MARKED_FOR_DELETE) {
		return configError{fmt.Errorf("the previous service %s has not been completely removed yet\n"+
			"  what to do: close the Services console and Task Manager, and try again", serviceName)}
	}
	if err != nil {
		return fmt.Errorf("registering the service %s: %w", serviceName, err)
	}
	defer s.Close()
	if err := configureService(s, out); err != nil {
		return err
	}
	if err := registerEventSource(serviceName); err != nil {
		return fmt.Errorf("registering %s as an event source: %w", serviceName, err)
	}
	if !cmd.now {
		fmt.Fprintln(out, "Registered had as a service. To start it, run:", text.StartCommand(serviceName))
		return nil
	}
	if err := stopService(s, keepControl); err != nil {
		return err
	}
	if err := startService(s); err != nil {
		return err
	}
	fmt.Fprintln(out, "Registered and started the service had. To check the cluster, run: hactl status")
	return nil
}

// register creates the service, or updates it if it exists.
func (cmd *installCommand) register(m *mgr.Mgr) (*mgr.Service, error) {
	bin, err := os.Executable()
	if err != nil {
		return nil, err
	}
	file, err := filepath.Abs(cmd.config) // A service starts in the system directory.
	if err != nil {
		return nil, err
	}
	args := []string{"service", "run", "--config", file}
	c := mgr.Config{StartType: mgr.StartAutomatic, ErrorControl: mgr.ErrorNormal,
		DisplayName: "had failover cluster agent"}
	s, err := m.CreateService(serviceName, bin, c, args...)
	if !errors.Is(err, windows.ERROR_SERVICE_EXISTS) {
		return s, err
	}
	if s, err = m.OpenService(serviceName); err != nil {
		return nil, err
	}
	// A path with spaces must be quoted, or Windows tries C:\Program.exe first.
	line, err := windows.UTF16PtrFromString(windows.ComposeCommandLine(append([]string{bin}, args...)))
	if err == nil {
		err = windows.ChangeServiceConfig(s.Handle, windows.SERVICE_NO_CHANGE, c.StartType, c.ErrorControl, line, nil, nil,
			nil, nil, nil, nil)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// configureService turns off the delayed start, and sets the recovery action and the shutdown timeout. If the
// system does not support a setting, it prints a warning and continues.
func configureService(s *mgr.Service, out io.Writer) error {
	// A delayed start would keep the node out of the cluster for about two minutes after each boot. If the address of the
	// node is not assigned yet, the agent exits and the supervisor starts it again.
	delayed := windows.SERVICE_DELAYED_AUTO_START_INFO{IsDelayedAutoStartUp: 0}
	atShutdown := uint32(stopTimeout.Milliseconds()) // SERVICE_PRESHUTDOWN_INFO
	for _, setting := range []struct {
		name string
		set  func() error
	}{
		{"the start delay", func() error {
			return windows.ChangeServiceConfig2(s.Handle, windows.SERVICE_CONFIG_DELAYED_AUTO_START_INFO,
				(*byte)(unsafe.Pointer(&delayed)))
		}},
		{"the restart after a crash", func() error {
			return s.SetRecoveryActions([]mgr.RecoveryAction{{Type: mgr.ServiceRestart, Delay: restartDelay}}, windows.INFINITE)
		}},
		{"the preshutdown timeout", func() error {
			return windows.ChangeServiceConfig2(s.Handle, windows.SERVICE_CONFIG_PRESHUTDOWN_INFO,
				(*byte)(unsafe.Pointer(&atShutdown)))
		}},
	} {
		switch err := setting.set(); {
		case errors.Is(err, windows.ERROR_INVALID_LEVEL):
			fmt.Fprintf(out, "warning: this system does not support %s of a service\n", setting.name)
		case err != nil:
			return fmt.Errorf("setting %s: %w", setting.name, err)
		}
	}
	return nil
}

// startService starts the service and waits until the agent is running.
func startService(s *mgr.Service) error {
	if err := s.Start(); err != nil {
		return fmt.Errorf("starting the service %s: %w", s.Name, err)
	}
	return waitForState(s, svc.Running)
}

// stopService stops the service if it is running. With svc.Stop the agent first hands over its groups, and
// with keepControl it does not. stopService waits for the process to exit, so that the executable can be
// replaced.
func stopService(s *mgr.Service, control svc.Cmd) error {
	before, err := s.Query()
	if err != nil {
		return fmt.Errorf("querying the state of the service %s: %w", s.Name, err)
	}
	process, err := windows.OpenProcess(windows.SYNCHRONIZE, false, before.ProcessId)
	if err == nil { // Otherwise the process has already exited.
		defer windows.CloseHandle(process)
	}
	if before.State != svc.StopPending {
		err := sendControl(s, control)
		if errors.Is(err, windows.ERROR_SERVICE_NOT_ACTIVE) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("stopping the service %s: %w", s.Name, err)
		}
	}
	if err := waitForState(s, svc.Stopped); err != nil {
		return err
	}
	if process == 0 {
		return nil
	}
	_, err = windows.WaitForSingleObject(process, uint32(exitTimeout.Milliseconds()))
	return err
}

// startTimeout is how long sendControl waits for a starting service.
const startTimeout = 5 * time.Second

// sendControl sends a control code to the service. A starting service accepts no code at first and then only
// svc.Stop, so sendControl retries for startTimeout and then sends svc.Stop instead.
func sendControl(s *mgr.Service, control svc.Cmd) error {
	for end := time.Now().Add(startTimeout); ; time.Sleep(100 * time.Millisecond) {
		_, err := s.Control(control)
		if !winsvc.IsControlRejected(err) {
			return err
		}
		if time.Now().After(end) {
			_, err = s.Control(svc.Stop)
			return err
		}
	}
}

// waitForState waits until the service has the wanted state. It fails if the service exits or stopTimeout
// passes first.
func waitForState(s *mgr.Service, want svc.State) error {
	for end := time.Now().Add(stopTimeout); ; time.Sleep(100 * time.Millisecond) {
		status, err := s.Query()
		switch {
		case err != nil:
			return fmt.Errorf("querying the state of the service %s: %w", s.Name, err)
		case status.State == want:
			return nil
		case status.State == svc.Stopped || status.ProcessId == 0: // A crashed service has no process ID.
			return fmt.Errorf("the service %s exited with code %d. "+
				"To see its log, run: %s", s.Name, status.ServiceSpecificExitCode,
				text.LogCommand(s.Name))
		case time.Now().After(end):
			return fmt.Errorf("the service %s has not changed its state for %v. To see its log, run: %s", s.Name, stopTimeout,
				text.LogCommand(s.Name))
		}
	}
}

// uninstallCommand implements `had uninstall`. It keeps the configuration and the data, which contain the
// node's identity.
type uninstallCommand struct{}

func (cmd *uninstallCommand) command() *cli.Command {
	return &cli.Command{Name: "uninstall", Usage: "Stop and remove the Windows service",
		Description: "The configuration and the data are kept.",
		UsageText:   "had uninstall",
		Action:      cmd.run}
}

func (cmd *uninstallCommand) run(c *cli.Context) error {
	if err := withOwnService(uninstall); err != nil {
		return err
	}
	fmt.Fprintf(c.App.Writer, "Removed the service %s.\n%s", serviceName, membershipReminder(config.NodeFile()))
	services, err := driver.UnmanageAll()
	for _, s := range services {
		fmt.Fprintf(c.App.Writer, "Restored the original startup settings of %s.\n", s)
	}
	return errors.Join(releaseVIPs(c.App.Writer), closeFirewall(), err)
}

// stopCommand returns `had service stop` for the MSI, whose own ServiceControl does not wait for the
// switchover.
func stopCommand() *cli.Command {
	return &cli.Command{Name: "stop", Usage: "Move the groups to other nodes, stop the agent and wait until it exits",
		Action: func(*cli.Context) error {
			return withOwnService(func(s *mgr.Service) error { return stopService(s, svc.Stop) })
		}}
}

// withOwnService calls do with had's service. It does nothing if the service is not installed.
func withOwnService(do func(*mgr.Service) error) error {
	return withServiceManager(func(m *mgr.Mgr) error {
		s, err := m.OpenService(serviceName)
		if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("opening the service %s: %w", serviceName, err)
		}
		defer s.Close()
		return do(s)
	})
}

// uninstall stops the service gracefully, and removes it and its event source.
func uninstall(s *mgr.Service) error {
	if err := stopService(s, svc.Stop); err != nil {
		return err
	}
	if err := s.Delete(); err != nil {
		return fmt.Errorf("removing the service %s: %w", serviceName, err)
	}
	if err := eventlog.Remove(serviceName); err != nil && !errors.Is(err, windows.ERROR_FILE_NOT_FOUND) {
		return fmt.Errorf("removing the event source %s: %w", serviceName, err)
	}
	return nil
}

// withServiceManager calls do with a connection to the service control manager.
func withServiceManager(do func(*mgr.Mgr) error) error {
	m, err := mgr.Connect()
	if errors.Is(err, windows.ERROR_ACCESS_DENIED) {
		return configError{fmt.Errorf("permission to change the services of this machine was denied\n"+
			"  what to do: start PowerShell with \"Run as %s\", and run the command again", text.AdminAccount)}
	}
	if err != nil {
		return fmt.Errorf("connecting to the service control manager: %w", err)
	}
	defer m.Disconnect()
	return do(m)
}
