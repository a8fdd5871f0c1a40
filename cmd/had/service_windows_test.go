package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/mgr"
)

// TestMain acts as the service that the tests install. The name of the configuration file selects its
// behavior.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != "service" {
		os.Exit(m.Run())
	}
	file := os.Args[len(os.Args)-1]
	log, err := os.OpenFile(file+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		panic(err)
	}
	os.Exit(reportError(serve(&service{log: log, crashed: make(chan int), run: func(out io.Writer, stop chan os.Signal) error {
		io.WriteString(out, "begins\n")
		behaviour := strings.TrimSuffix(filepath.Base(file), ".toml")
		if behaviour == "faulty" {
			return configError{errors.New("the file is faulty")}
		}
		if behaviour != "starting" {
			reportReady()
		}
		if behaviour == "broken" {
			for ; !exists(file + ".break"); time.Sleep(10 * time.Millisecond) {
			}
			return errors.New("the disk is broken")
		}
		if sig := <-stop; sig == keepSignal {
			io.WriteString(out, "keeps\n")
			return nil
		}
		if behaviour == "stubborn" {
			return errors.New("nobody takes its groups")
		}
		io.WriteString(out, "hands over\n")
		return nil
	}}), log))
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// installFakeService installs this test binary as the service, and also returns the output of `had install`.
func installFakeService(t *testing.T, behaviour string) (s *mgr.Service, file, said string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "a folder")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	file = filepath.Join(dir, behaviour+".toml")
	m, err := mgr.Connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(withOwnService(uninstall), m.Disconnect()); err != nil {
			t.Error(err)
		}
	})
	var out bytes.Buffer
	if err := (&installCommand{config: file}).install(m, &out); err != nil {
		t.Fatal(err)
	}
	if s, err = m.OpenService(serviceName); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s, file, out.String()
}

func TestTheServiceHandsOverWhenItIsStopped(t *testing.T) {
	s, file, _ := installFakeService(t, "sound")
	if err := startService(s); err != nil {
		t.Fatal(err)
	}
	if now, err := s.Query(); err != nil || now.Accepts&svc.AcceptPreShutdown == 0 {
		t.Errorf("the running service is %+v, %v", now, err)
	}
	if err := stopService(s, svc.Stop); err != nil {
		t.Fatal(err)
	}
	if log, err := os.ReadFile(file + ".log"); string(log) != "begins\nhands over\n" {
		t.Errorf("the service did %q, %v", log, err)
	}
	if err := stopService(s, svc.Stop); err != nil {
		t.Errorf("stopping a stopped service: %v", err)
	}
	if err := errors.Join(startService(s), stopService(s, keepControl)); err != nil {
		t.Fatal(err)
	}
	if log, err := os.ReadFile(file + ".log"); !strings.HasSuffix(string(log), "begins\nkeeps\n") {
		t.Errorf("at an upgrade the service did %q, %v", log, err)
	}
}

// Windows restarts a service that exits without reporting a status. That must not happen after a
// configuration error.
func TestOnlyConfigErrorPreventsServiceRestart(t *testing.T) {
	t.Run("faulty", func(t *testing.T) {
		s, _, _ := installFakeService(t, "faulty")
		if err := startService(s); err == nil || !strings.Contains(err.Error(), "exited with code 78") {
			t.Errorf("the start said: %v", err)
		}
	})
	t.Run("broken", func(t *testing.T) {
		s, file, _ := installFakeService(t, "broken")
		if err := startService(s); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file+".break", nil, 0o644); err != nil {
			t.Fatal(err)
		}
		_ = waitForState(s, svc.Stopped) // An exit without a status is expected to cause an error.
		if now, err := s.Query(); err != nil || now.ServiceSpecificExitCode != 0 {
			t.Errorf("the service has reported an exit code: %+v, %v", now, err)
		}
		if log, _ := os.ReadFile(file + ".log"); !strings.Contains(string(log), "the disk is broken") {
			t.Errorf("the log is %q", log)
		}
	})
}

// Otherwise Windows would restart a service that the administrator has just stopped.
func TestFailureDuringStopDoesNotRestartService(t *testing.T) {
	s, _, _ := installFakeService(t, "stubborn")
	if err := errors.Join(startService(s), stopService(s, svc.Stop)); err != nil {
		t.Fatal(err)
	}
	if now, err := s.Query(); err != nil || now.ServiceSpecificExitCode != exitFailed {
		t.Errorf("the service ended with %+v, %v", now, err)
	}
}

// The supervisor keeps restarting an agent that cannot start, for example because its port is in use.
// Meanwhile Windows shows the service as starting and rejects every control code except stop.
func TestAServiceWhoseAgentCannotStartIsStopped(t *testing.T) {
	s, file, _ := installFakeService(t, "starting")
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(20 * time.Second); !exists(file + ".log"); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("it was not started")
		}
	}
	if err := stopService(s, keepControl); err != nil {
		t.Fatal(err)
	}
	if log, err := os.ReadFile(file + ".log"); string(log) != "begins\nhands over\n" {
		t.Errorf("the service did %q, %v", log, err)
	}
}

func TestInstallCorrectsAnExistingService(t *testing.T) {
	s, file, said := installFakeService(t, "sound")
	if !strings.Contains(said, "run: Start-Service had") {
		t.Errorf("had install said %q", said)
	}
	first := commandLine(t, s)
	if !strings.HasSuffix(first, `service run --config "`+file+`"`) {
		t.Errorf("the service runs %s", first)
	}
	other := filepath.Join(t.TempDir(), "other.toml")
	if err := withServiceManager(func(m *mgr.Mgr) error {
		return (&installCommand{config: other}).install(m,
			io.Discard)
	}); err != nil {
		t.Fatal(err)
	}
	if now := commandLine(t, s); !strings.HasSuffix(now, other) {
		t.Errorf("after a second installation the service runs %s", now)
	}
}

func TestServiceStartsWithoutDelay(t *testing.T) {
	s, _, _ := installFakeService(t, "sound")
	const level = windows.SERVICE_CONFIG_DELAYED_AUTO_START_INFO
	info := windows.SERVICE_DELAYED_AUTO_START_INFO{IsDelayedAutoStartUp: 1}
	var n uint32
	read := func() error {
		return windows.QueryServiceConfig2(s.Handle, level, (*byte)(unsafe.Pointer(&info)), uint32(unsafe.Sizeof(info)), &n)
	}
	err := errors.Join(windows.ChangeServiceConfig2(s.Handle, level, (*byte)(unsafe.Pointer(&info))), read())
	if errors.Is(err, windows.ERROR_INVALID_LEVEL) {
		t.Skip("needs a system that supports the delayed start")
	}
	if err := errors.Join(err, configureService(s, io.Discard), read()); err != nil || info.IsDelayedAutoStartUp != 0 {
		t.Errorf("the setting is %+v, %v", info, err)
	}
}

func commandLine(t *testing.T, s *mgr.Service) string {
	t.Helper()
	b := make([]byte, 8192) // the maximum size for QueryServiceConfig
	c := (*windows.QUERY_SERVICE_CONFIG)(unsafe.Pointer(&b[0]))
	var n uint32
	if err := windows.QueryServiceConfig(s.Handle, c, uint32(len(b)), &n); err != nil {
		t.Fatal(err)
	}
	return windows.UTF16PtrToString(c.BinaryPathName)
}

func TestACrashIsOneEvent(t *testing.T) {
	all := make(chan string, 10)
	g := &batchWriter{to: writerFunc(func(b []byte) { all <- string(b) })}
	for _, part := range []string{"panic: ", "a reason", "\n\ngoroutine 1"} {
		if n, err := g.Write([]byte(part)); n != len(part) || err != nil {
			t.Error(n, err)
		}
	}
	if got := <-all; got != "panic: a reason\n\ngoroutine 1" {
		t.Errorf("the first event is %q", got)
	}
}

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}
