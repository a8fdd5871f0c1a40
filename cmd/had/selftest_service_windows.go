package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
	"unsafe"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/eventlog"
	"golang.org/x/sys/windows/svc/mgr"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/localsock"
	"hacluster/internal/core/catalog"
)

// testServiceName names the temporary service and event source of `had selftest`.
const testServiceName = "had-selftest"

// crashControl makes the test service exit without reporting a status.
const crashControl svc.Cmd = 128

// testService is a service that only waits to be stopped or crashed.
type testService struct{}

// Execute implements svc.Handler.
func (testService) Execute(_ []string, requests <-chan svc.ChangeRequest, status chan<- svc.Status) (bool, uint32) {
	status <- svc.Status{State: svc.Running, Accepts: svc.AcceptStop}
	for r := range requests {
		switch r.Cmd {
		case svc.Interrogate:
			status <- r.CurrentStatus
		case crashControl:
			os.Exit(exitFailed)
		case svc.Stop:
			return false, 0
		}
	}
	return false, 0
}

func testServiceCommand() *cli.Command {
	return &cli.Command{Name: "try", Usage: "Run the temporary service that \"had selftest\" creates",
		Action: func(*cli.Context) error { return svc.Run(testServiceName, testService{}) }}
}

// checkServices tests the features that `had install` relies on, using a temporary service with the same
// settings.
func (cmd *selftest) checkServices(ctx context.Context) {
	var warnings strings.Builder
	var s *mgr.Service
	started := cmd.check(ctx, selftestCheck{"service-starts", "a service starts"}, func() finding {
		return finding{seen: "running", err: withServiceManager(func(m *mgr.Mgr) error {
			bin, err := os.Executable()
			if err != nil {
				return err
			}
			s, err = m.CreateService(testServiceName, bin, mgr.Config{StartType: mgr.StartManual,
				DisplayName: testServiceName}, "service", "try")
			if err != nil {
				return err
			}
			return errors.Join(configureService(s, &warnings), startService(s))
		})}
	})
	if s != nil {
		defer s.Close()
		defer s.Delete()
		defer s.Control(svc.Stop) // An interruption skips the check that stops the service.
	}
	check := func(id, name string, run func() (string, error)) {
		cmd.check(ctx, selftestCheck{id, name}, func() (f finding) {
			if started != outcomePassed {
				return finding{err: skipReason("the test service did not start")}
			}
			f.seen, f.err = run()
			return f
		})
	}
	check("service-settings", "the service settings are stored", func() (string, error) {
		if text := strings.TrimSpace(warnings.String()); text != "" {
			return "", errors.New(text)
		}
		return "yes", nil
	})
	check("service-restarts", "a crashed service is restarted",
		func() (string, error) { return checkRestartAfterCrash(s) })
	check("preshutdown-timeout", "the preshutdown timeout is stored",
		func() (string, error) { return checkShutdownTimeout(s) })
	check("service-stops", "a service stops", func() (string, error) { return "stopped", stopService(s, svc.Stop) })
	cmd.check(ctx, selftestCheck{"event-log", "events are in the event log"}, func() (f finding) {
		f.seen, f.err = checkEventLog()
		return f
	})
}

// checkRestartAfterCrash crashes the service and returns how long Windows took to restart it.
func checkRestartAfterCrash(s *mgr.Service) (string, error) {
	was, err := s.Query()
	if err != nil {
		return "", err
	}
	began := time.Now()
	_, _ = s.Control(crashControl) // The process may exit before it responds.
	for ; time.Since(began) < 10*time.Second; time.Sleep(10 * time.Millisecond) {
		if now, err := s.Query(); err == nil && now.State == svc.Running && now.ProcessId != was.ProcessId {
			return fmt.Sprintf("after %v", time.Since(began).Round(time.Millisecond)), nil
		}
	}
	return "", errors.New("timed out after 10 s")
}

// checkShutdownTimeout reads back the service's SERVICE_PRESHUTDOWN_INFO.
func checkShutdownTimeout(s *mgr.Service) (string, error) {
	var ms, n uint32
	err := windows.QueryServiceConfig2(s.Handle, windows.SERVICE_CONFIG_PRESHUTDOWN_INFO, (*byte)(unsafe.Pointer(&ms)), 4,
		&n)
	if limit := time.Duration(ms) * time.Millisecond; err == nil && limit != stopTimeout {
		err = fmt.Errorf("expected %[2]v, but found %[1]v", limit, stopTimeout)
	}
	return stopTimeout.String(), err
}

// checkEventLog writes an event and reads it back with wevtutil. It uses the ID of an incident, because wevtutil
// shows the text only if the registered message file defines that ID.
func checkEventLog() (seen string, err error) {
	if err := registerEventSource(testServiceName); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, eventlog.Remove(testServiceName)) }()
	log, err := eventlog.Open(testServiceName)
	if err != nil {
		return "", err
	}
	defer log.Close()
	text := fmt.Sprintf("had selftest %d", time.Now().UnixNano())
	if err := log.Info(catalog.ResolvedEventIDOffset+1000, text); err != nil {
		return "", err
	}
	out, err := exec.Command("wevtutil", "qe", "Application", "/c:1", "/rd:true", "/f:text",
		"/q:*[System[Provider[@Name='"+testServiceName+"']]]").CombinedOutput()
	if err == nil && !strings.Contains(string(out), text) {
		err = errors.New("the test event is missing from the event log")
	}
	return "written and found", err
}

// checkPermissions tests that only administrators can access had's directories and control pipe.
func (cmd *selftest) checkPermissions(ctx context.Context) {
	dir, err := os.MkdirTemp("", testServiceName)
	if err == nil {
		defer os.Remove(dir)
		err = checkDirPermissions(dir)
	}
	cmd.check(ctx, selftestCheck{"directory-permissions", "only administrators can access had's directories"},
		func() finding { return finding{seen: "yes", err: err} })
	cmd.check(ctx, selftestCheck{"pipe-permissions", "only administrators can access the control pipe"},
		func() finding { return finding{seen: "yes", err: checkPipePermissions(filepath.Join(dir, "sock"))} })
}

// checkDirPermissions restricts dir as had does, and reads the permissions back.
func checkDirPermissions(dir string) error {
	if err := fsutil.MakePrivateDir(dir); err != nil {
		return err
	}
	sd, err := windows.GetNamedSecurityInfo(dir, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		return err
	}
	return checkAdminsOnly(sd)
}

// checkPipePermissions creates a control pipe, and reads its permissions through a client connection.
func checkPipePermissions(path string) error {
	l, err := localsock.Listen(path)
	if err != nil {
		return err
	}
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			c.Close()
		}
	}()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	c, err := localsock.Dial(ctx, path)
	if err != nil {
		return err
	}
	defer c.Close()
	sd, err := windows.GetSecurityInfo(windows.Handle(c.(interface{ Fd() uintptr }).Fd()), windows.SE_KERNEL_OBJECT,
		windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		return err
	}
	return checkAdminsOnly(sd)
}

// checkAdminsOnly returns an error if sd has an entry for any account other than SYSTEM and Administrators.
func checkAdminsOnly(sd *windows.SECURITY_DESCRIPTOR) error {
	text := sd.String()
	_, aces, _ := strings.Cut(text, "(")
	for ace := range strings.SplitSeq(aces, "(") {
		if who := strings.TrimRight(ace, ")"); !strings.HasSuffix(who, ";SY") && !strings.HasSuffix(who, ";BA") {
			return fmt.Errorf("other accounts also have access: %s", text)
		}
	}
	return nil
}
