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

	"hacluster/internal/config"
	"hacluster/internal/text"
	"hacluster/resources/driver"
)

// serviceName is the name of the service, and the source of its events.
const serviceName = "had"

// stopTimeout is how long Windows waits for had at a shutdown. Its default is 10 seconds, which is too short to hand
// over. It is longer than leaveTimeout plus votes.ShutdownWait, like TimeoutStopSec= of the systemd unit.
const stopTimeout = 100 * time.Second

// exitTimeout is how long the process of a stopped service may take to end.
const exitTimeout = 5 * time.Second

// restartDelay is the pause before Windows starts a crashed agent again, as in the systemd unit.
const restartDelay = 100 * time.Millisecond

// installCommand is `had install`.
type installCommand struct {
	config string
	now    bool
}

func (v *installCommand) command() *cli.Command {
	return &cli.Command{Name: "install", Usage: "register the agent as a service that starts with Windows",
		Flags: []cli.Flag{configFlag(&v.config), &cli.BoolFlag{Name: "now", Usage: "start it too", Destination: &v.now}},
		Action: func(c *cli.Context) error {
			n, err := loadNodeForInstall(v.config)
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
				return v.install(m, c.App.Writer)
			})
		}}
}

func (v *installCommand) install(m *mgr.Mgr, to io.Writer) error {
	s, err := v.register(m)
	if errors.Is(err, windows.ERROR_SERVICE_MARKED_FOR_DELETE) {
		return configError{fmt.Errorf("the former service %s is not removed yet\n  what to do: close the windows that show "+
			"services, and try again", serviceName)}
	}
	if err != nil {
		return fmt.Errorf("registering the service %s: %w", serviceName, err)
	}
	defer s.Close()
	if err := configureService(s, to); err != nil {
		return err
	}
	_ = eventlog.Remove(serviceName) // an existing source is an error
	if err := eventlog.InstallAsEventCreate(serviceName, eventlog.Error|eventlog.Warning|eventlog.Info); err != nil {
		return fmt.Errorf("registering %s as a source of events: %w", serviceName, err)
	}
	if !v.now {
		fmt.Fprintln(to, "had is registered as a service; next:", text.StartCommand(serviceName))
		return nil
	}
	if err := stopService(s, keepControl); err != nil {
		return err
	}
	if err := startService(s); err != nil {
		return err
	}
	fmt.Fprintln(to, "had is registered as a service and started; next: hactl status")
	return nil
}

// register creates the service, or corrects an existing one.
func (v *installCommand) register(m *mgr.Mgr) (*mgr.Service, error) {
	bin, err := os.Executable()
	if err != nil {
		return nil, err
	}
	file, err := filepath.Abs(v.config) // a service starts in the folder of Windows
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
	// The path has quotes where it has spaces. Without them Windows tries C:\Program.exe first.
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

// configureService sets what a service has besides its command line. What this version of Windows does not know is named and
// left out: had works without it.
func configureService(s *mgr.Service, to io.Writer) error {
	delayed := windows.SERVICE_DELAYED_AUTO_START_INFO{IsDelayedAutoStartUp: 1}
	atShutdown := uint32(stopTimeout.Milliseconds()) // SERVICE_PRESHUTDOWN_INFO
	for _, setting := range []struct {
		name string
		set  func() error
	}{
		{"the delayed start", func() error {
			return windows.ChangeServiceConfig2(s.Handle, windows.SERVICE_CONFIG_DELAYED_AUTO_START_INFO,
				(*byte)(unsafe.Pointer(&delayed)))
		}},
		{"the restart after a crash", func() error {
			return s.SetRecoveryActions([]mgr.RecoveryAction{{Type: mgr.ServiceRestart, Delay: restartDelay}}, windows.INFINITE)
		}},
		{"the time to hand over at a shutdown", func() error {
			return windows.ChangeServiceConfig2(s.Handle, windows.SERVICE_CONFIG_PRESHUTDOWN_INFO,
				(*byte)(unsafe.Pointer(&atShutdown)))
		}},
	} {
		switch err := setting.set(); {
		case errors.Is(err, windows.ERROR_INVALID_LEVEL):
			fmt.Fprintf(to, "warning: this system does not support %s of a service\n", setting.name)
		case err != nil:
			return fmt.Errorf("setting %s: %w", setting.name, err)
		}
	}
	return nil
}

// startService starts the service and waits until the agent runs.
func startService(s *mgr.Service) error {
	if err := s.Start(); err != nil {
		return fmt.Errorf("starting the service %s: %w", s.Name, err)
	}
	return waitForState(s, svc.Running)
}

// stopService ends the service if it runs: with svc.Stop the agent hands over first, with keepControl it does not. It also
// waits for the end of the process, so that its program can be replaced.
func stopService(s *mgr.Service, control svc.Cmd) error {
	before, err := s.Query()
	if err != nil {
		return fmt.Errorf("asking for the state of the service %s: %w", s.Name, err)
	}
	process, err := windows.OpenProcess(windows.SYNCHRONIZE, false, before.ProcessId)
	if err == nil { // otherwise it has ended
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
	if err := waitForState(s, svc.Stopped); err != nil || process == 0 {
		return err
	}
	_, err = windows.WaitForSingleObject(process, uint32(exitTimeout.Milliseconds()))
	return err
}

// startTimeout is how long a starting agent may take before it counts as one that cannot start.
const startTimeout = 5 * time.Second

// sendControl sends a request to the service. One that is starting takes no other request than to stop.
func sendControl(s *mgr.Service, control svc.Cmd) error {
	for end := time.Now().Add(startTimeout); ; time.Sleep(100 * time.Millisecond) {
		_, err := s.Control(control)
		if !errors.Is(err, windows.ERROR_SERVICE_CANNOT_ACCEPT_CTRL) {
			return err
		}
		if time.Now().After(end) {
			_, err = s.Control(svc.Stop)
			return err
		}
	}
}

// waitForState waits for a state of the service.
func waitForState(s *mgr.Service, want svc.State) error {
	for end := time.Now().Add(stopTimeout); ; time.Sleep(100 * time.Millisecond) {
		status, err := s.Query()
		switch {
		case err != nil:
			return fmt.Errorf("asking for the state of the service %s: %w", s.Name, err)
		case status.State == want:
			return nil
		case status.State == svc.Stopped || status.ProcessId == 0: // the latter is an end without a report
			return fmt.Errorf("the service %s has ended with exit code %d: see %s", s.Name, status.ServiceSpecificExitCode,
				text.LogCommand(s.Name))
		case time.Now().After(end):
			return fmt.Errorf("the service %s has not changed its state for %v: see %s", s.Name, stopTimeout,
				text.LogCommand(s.Name))
		}
	}
}

// uninstallCommand is `had uninstall`. Configuration and data stay, because they contain the node's identity.
type uninstallCommand struct{}

func (v *uninstallCommand) command() *cli.Command {
	return &cli.Command{Name: "uninstall", Usage: "stop the agent and remove its service; configuration and data stay",
		Action: func(c *cli.Context) error {
			if err := withOwnService(uninstall); err != nil {
				return err
			}
			fmt.Fprintf(c.App.Writer, "removed the service %s\n%s", serviceName, membershipReminder(config.NodeFile()))
			services, err := driver.UnmanageAll()
			for _, s := range services {
				fmt.Fprintf(c.App.Writer, "%s is started by Windows again, as it was before\n", s)
			}
			return errors.Join(releaseVIPs(c.App.Writer), closeFirewall(), err)
		}}
}

// stopCommand is for the installer: ServiceControl of Windows Installer does not wait until the agent has handed over.
func stopCommand() *cli.Command {
	return &cli.Command{Name: "stop", Usage: "hand over and end the agent, and wait for that",
		Action: func(*cli.Context) error {
			return withOwnService(func(s *mgr.Service) error { return stopService(s, svc.Stop) })
		}}
}

// withOwnService does something with the service of the agent, and nothing where it is not installed.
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

func uninstall(s *mgr.Service) error {
	if err := stopService(s, svc.Stop); err != nil {
		return err
	}
	if err := s.Delete(); err != nil {
		return fmt.Errorf("removing the service %s: %w", serviceName, err)
	}
	if err := eventlog.Remove(serviceName); err != nil && !errors.Is(err, windows.ERROR_FILE_NOT_FOUND) {
		return fmt.Errorf("removing %s as a source of events: %w", serviceName, err)
	}
	return nil
}

func withServiceManager(do func(*mgr.Mgr) error) error {
	m, err := mgr.Connect()
	if errors.Is(err, windows.ERROR_ACCESS_DENIED) {
		return configError{fmt.Errorf("had may not change the services of this machine\n"+
			"  what to do: run it in a PowerShell that was started with \"Run as %s\"", text.AdminAccount)}
	}
	if err != nil {
		return fmt.Errorf("connecting to the service control manager: %w", err)
	}
	defer m.Disconnect()
	return do(m)
}
