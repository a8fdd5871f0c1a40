package winsvc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/mgr"

	"hacluster/internal/base/proc"
	"hacluster/internal/core/catalog"
	"hacluster/resources"
)

// TestMain also lets the test binary act as the installed service and as its child.
func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == "service" {
		if err := svc.Run("", testService(os.Args[2])); err != nil {
			os.Exit(1)
		}
		os.Exit(0)
	}
	if len(os.Args) > 1 && os.Args[1] == "child" {
		time.Sleep(time.Hour)
	}
	os.Exit(m.Run())
}

// testService writes its parameters to the named file, and starts a child that it leaves behind.
type testService string

func (file testService) Execute(args []string, requests <-chan svc.ChangeRequest, status chan<- svc.Status) (bool, uint32) {
	status <- svc.Status{State: svc.StartPending}
	if len(args) > 1 && args[1] == "fail" {
		return true, 7
	}
	if len(args) > 1 && args[1] == "slow" { // Like Tomcat, the service accepts no control code while it starts.
		for _, err := os.Stat(string(file) + ".go"); err != nil; _, err = os.Stat(string(file) + ".go") {
			time.Sleep(pollInterval)
		}
	}
	child := exec.Command(os.Args[0], "child")
	if len(args) > 1 && args[1] == "outside" {
		child.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_BREAKAWAY_FROM_JOB}
	}
	if err := child.Start(); err != nil {
		return true, 8
	}
	if err := os.WriteFile(string(file), fmt.Appendln(nil, child.Process.Pid, args[1:]), 0o644); err != nil {
		return true, 9
	}
	status <- svc.Status{State: svc.Running, Accepts: svc.AcceptStop}
	for r := range requests {
		if r.Cmd == svc.Stop && len(args) > 1 && args[1] == "hangs" {
			status <- svc.Status{State: svc.StopPending}
			continue
		}
		if r.Cmd == svc.Stop {
			break
		}
		status <- r.CurrentStatus
	}
	return false, 0
}

// installService installs a testService with automatic start. The service writes file when it has started.
func installService(t *testing.T, name string, start ...string) (d *driver, file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "started")
	m, err := mgr.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer m.Disconnect()
	s, err := m.CreateService(name, os.Args[0], mgr.Config{StartType: mgr.StartAutomatic}, "service", file)
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
	drv, err := New(resources.Spec{Group: "g", Name: "s", Kind: resources.KindWindowsService, Unit: name, Start: start,
		PendingTimeout: 30 * time.Second, KillTimeout: 10 * time.Second}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	d = drv.(*driver)
	t.Cleanup(func() {
		if err := errors.Join(d.Kill(context.Background()), d.Disown(context.Background())); err != nil {
			t.Error(err)
		}
		err := withService(name, (*mgr.Service).Delete)
		if err != nil && !errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) { // The test may have deleted it.
			t.Error(err)
		}
	})
	return d, file
}

func wantStatus(t *testing.T, d *driver, want resources.Status) resources.Status {
	t.Helper()
	st, err := d.Status(t.Context())
	if err != nil || st.Running != want.Running || st.Failed != want.Failed || st.Detail != want.Detail {
		t.Fatalf("the status is %+v, %v; want %+v", st, err, want)
	}
	return st
}

func TestServiceLifecycle(t *testing.T) {
	ctx := t.Context()
	d, file := installService(t, "had-test", "one", "two words")
	wantStatus(t, d, resources.Status{Detail: "stopped"})
	if err := d.Start(ctx, 1); err != nil {
		t.Fatal(err)
	}
	st := wantStatus(t, d, resources.Status{Running: true, Detail: "running"})
	if again := wantStatus(t, d, resources.Status{Running: true, Detail: "running"}); st.Since.IsZero() ||
		st.Since != again.Since {
		t.Errorf("it runs since %v, and then since %v", st.Since, again.Since)
	}
	if b, err := os.ReadFile(file); err != nil || !strings.HasSuffix(string(b), " [one two words]\n") {
		t.Errorf("it was started with %q, %v", b, err)
	}
	if err := errors.Join(d.Start(ctx, 1), d.Stop(ctx, 1), d.Stop(ctx, 1), d.Kill(ctx)); err != nil {
		t.Fatal(err)
	}
	wantNoChild(t, file)
	wantStatus(t, d, resources.Status{Detail: "stopped"})

	for range 3 { // Each start immediately follows a kill.
		if err := d.Start(ctx, 2); err != nil {
			t.Fatal(err)
		}
		if err := d.Kill(ctx); err != nil {
			t.Fatal(err)
		}
		wantNoChild(t, file)
	}
}

// wantNoChild fails the test if the child of the service is still running.
func wantNoChild(t *testing.T, file string) {
	t.Helper()
	var child uint32
	b, err := os.ReadFile(file)
	if _, e := fmt.Sscan(string(b), &child); err != nil || e != nil {
		t.Fatal(err, e)
	}
	h, err := windows.OpenProcess(windows.SYNCHRONIZE, false, child)
	if err != nil {
		return
	}
	defer windows.CloseHandle(h)
	if !proc.HasExited(h) {
		t.Errorf("process %d is left", child)
	}
}

// S2 and L1: a service that hangs while stopping is killed, so that another node may start it.
func TestServiceHangingInStopIsKilled(t *testing.T) {
	d, _ := installService(t, "had-test-hangs", "hangs")
	if err := d.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := d.Stop(ctx, 1); err == nil {
		t.Error("it has stopped")
	}
	if err := d.Kill(t.Context()); err != nil {
		t.Error(err)
	}
	if st, err := d.Status(t.Context()); err != nil || st.Running || st.Pending || st.PID != 0 {
		t.Errorf("the status is %+v, %v", st, err)
	}
}

// If Stop failed, the service would be killed in the middle of its start.
func TestStopWaitsForStartingService(t *testing.T) {
	d, file := installService(t, "had-test-slow")
	if err := withService(d.spec.Unit, func(s *mgr.Service) error { return s.Start("slow") }); err != nil {
		t.Fatal(err)
	}
	wantStatus(t, d, resources.Status{Detail: "starting"})
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := d.Stop(ctx, 1); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Stop did not wait: %v", err)
	}
	if err := errors.Join(os.WriteFile(file+".go", nil, 0o644), d.Stop(t.Context(), 1)); err != nil {
		t.Fatal(err)
	}
	wantStatus(t, d, resources.Status{Detail: "stopped"})
}

// S2: the lease may expire while Tomcat is starting.
func TestStartingServiceIsKilled(t *testing.T) {
	if windows.NewLazySystemDLL("ntdll.dll").NewProc("wine_get_version").Find() == nil {
		t.Skip("Wine does not notice that the process of a starting service has exited")
	}
	d, _ := installService(t, "had-test-killed")
	if err := withService(d.spec.Unit, func(s *mgr.Service) error { return s.Start("slow") }); err != nil {
		t.Fatal(err)
	}
	if err := d.Kill(t.Context()); err != nil {
		t.Error(err)
	}
	if st, err := d.Status(t.Context()); err != nil || st.Running || st.Pending || st.PID != 0 {
		t.Errorf("the status is %+v, %v", st, err)
	}
}

// Windows reuses PIDs, so the parent PID of a protected system process can equal the current PID of a service.
func TestOlderProcessIsNotChild(t *testing.T) {
	older, younger := exec.Command(os.Args[0], "child"), exec.Command(os.Args[0], "child")
	for _, cmd := range []*exec.Cmd{older, younger} {
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = errors.Join(cmd.Process.Kill(), cmd.Wait()) }()
		time.Sleep(50 * time.Millisecond)
	}
	f, err := openProcessTree(uint32(younger.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	defer f.close()
	self := uint32(os.Getpid())
	f[self] = f[uint32(younger.Process.Pid)]
	delete(f, uint32(younger.Process.Pid))
	protect(t, older.Process.Pid)
	if found, err := f.addChildren(); err != nil || found[uint32(older.Process.Pid)] != 0 {
		t.Errorf("found %v, %v", found, err)
	}
}

// protect lets every user query a process, and no user terminate it.
func protect(t *testing.T, pid int) {
	t.Helper()
	h, err := windows.OpenProcess(windows.WRITE_DAC, false, uint32(pid))
	if err != nil {
		t.Fatal(err)
	}
	defer windows.CloseHandle(h)
	sd, err := windows.SecurityDescriptorFromString("D:P(A;;0x1000;;;WD)")
	if err != nil {
		t.Fatal(err)
	}
	dacl, _, err := sd.DACL()
	if err != nil {
		t.Fatal(err)
	}
	if err := windows.SetSecurityInfo(h, windows.SE_KERNEL_OBJECT, windows.DACL_SECURITY_INFORMATION, nil, nil, dacl,
		nil); err != nil {
		t.Fatal(err)
	}
	if h, err := windows.OpenProcess(windows.PROCESS_TERMINATE, false, uint32(pid)); err == nil {
		windows.CloseHandle(h)
		t.Skip("needs a system that protects processes")
	}
}

func TestExitDuringStartIsFailure(t *testing.T) {
	d, _ := installService(t, "had-test-fails", "fail")
	if err := d.Start(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "exited with code 7") {
		t.Errorf("the start said: %v", err)
	}
	wantStatus(t, d, resources.Status{Failed: true, Detail: "stopped, exit code 7"})
}

func TestWatchDetectsStopAndKill(t *testing.T) {
	for name, end := range map[string]func(*driver) error{
		"killed": func(d *driver) error { return d.Kill(context.Background()) },
		"stopped": func(d *driver) error {
			return withService(d.spec.Unit, func(s *mgr.Service) error {
				_, err := s.Control(svc.Stop)
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			d, _ := installService(t, "had-test-"+name)
			if err := d.Start(t.Context(), 1); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			events, ended := make(chan struct{}, 100), make(chan error, 1)
			go func() { ended <- d.Watch(ctx, func() { events <- struct{}{} }) }()
			<-events
			began := time.Now()
			if err := end(d); err != nil {
				t.Fatal(err)
			}
			for {
				<-events
				if st, err := d.Status(ctx); err != nil {
					t.Fatal(err)
				} else if !st.Running {
					break
				}
			}
			if took := time.Since(began); took >= resyncInterval {
				t.Errorf("it was noticed after %v", took)
			} else {
				t.Logf("noticed after %v", took)
			}
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
	}
}

func TestStartTypeIsChangedAndRestored(t *testing.T) {
	d, _ := installService(t, "had-test-taken")
	startType := func() (c uint32) {
		err := withService(d.spec.Unit, func(s *mgr.Service) (err error) {
			c, err = startTypeOf(s)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	for range 2 {
		if err := d.Adopt(t.Context()); err != nil || startType() != windows.SERVICE_DEMAND_START {
			t.Fatalf("taken over: %+v, %v", startType(), err)
		}
	}
	if all, err := UnmanageAll(); err != nil || len(all) != 1 || startType() != windows.SERVICE_AUTO_START {
		t.Errorf("given back: %v, %v, %+v", all, err, startType())
	}
	if w := d.Conditions(t.Context()); len(w) > 0 {
		t.Errorf("there are conditions: %+v", w)
	}
}

func TestMissingServiceIsReported(t *testing.T) {
	d := &driver{spec: resources.Spec{Unit: "had-test-none"}}
	if w := d.Conditions(t.Context()); len(w) != 1 || w[0].Code != catalog.ServiceNotInstalled {
		t.Errorf("the conditions are %+v", w)
	}
	if missing, installed, err := IsServiceMissing("had-test-none"); !missing || len(installed) == 0 || err != nil {
		t.Errorf("absent: %v, others %v, %v", missing, installed, err)
	}
	if err := errors.Join(d.Adopt(t.Context()), d.Disown(t.Context()), d.Kill(t.Context())); err != nil {
		t.Error(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := d.Watch(ctx, func() {}); err != nil { // An error would be logged every 10 seconds.
		t.Error(err)
	}
}

// A Tomcat upgrade deletes and reinstalls its service, which fails while a handle to the old service is open.
func TestWatchedServiceCanBeReinstalled(t *testing.T) {
	d, _ := installService(t, "had-test-again")
	ctx, cancel := context.WithCancel(t.Context())
	seen, ended := make(chan struct{}, 100), make(chan error, 1)
	go func() { ended <- d.Watch(ctx, func() { seen <- struct{}{} }) }()
	<-seen
	if err := withService(d.spec.Unit, (*mgr.Service).Delete); err != nil {
		t.Fatal(err)
	}
	m, err := mgr.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer m.Disconnect()
	began := time.Now()
	for {
		s, err := m.CreateService(d.spec.Unit, os.Args[0], mgr.Config{})
		if err == nil {
			s.Close()
			break
		}
		if !errors.Is(err, windows.ERROR_SERVICE_MARKED_FOR_DELETE) || time.Since(began) > 2*resyncInterval {
			t.Fatal(err)
		}
		time.Sleep(pollInterval)
	}
	t.Logf("after %v", time.Since(began))
	cancel()
	<-ended
}

// beginShutdown makes the service control manager refuse every call until the test ends.
func beginShutdown(t *testing.T) {
	connect = func() (*mgr.Mgr, error) { return nil, windows.ERROR_SHUTDOWN_IN_PROGRESS }
	t.Cleanup(func() { connect = mgr.Connect })
}

// A node hands a cold service over only after it has confirmed a stop or a kill.
func TestKillDuringShutdown(t *testing.T) {
	d, file := installService(t, "had-test-shutdown")
	if err := d.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	pid := wantStatus(t, d, resources.Status{Running: true, Detail: "running"}).PID

	beginShutdown(t)
	if err := d.Stop(t.Context(), 1); !errors.Is(err, windows.ERROR_SHUTDOWN_IN_PROGRESS) {
		t.Errorf("the stop returned %v", err)
	}
	if err := d.Kill(t.Context()); err != nil {
		t.Error(err)
	}
	if !isProcessGone(uint32(pid)) {
		t.Error("the service is still running")
	}
	wantNoChild(t, file)
}

// S2: an administrator has just started the service again, so its process is unknown.
func TestKillOfUnknownRunIsUnconfirmedDuringShutdown(t *testing.T) {
	d, _ := installService(t, "had-test-unknown")
	startManually := func(s *mgr.Service) error {
		if err := s.Start(); err != nil {
			return err
		}
		_, err := waitForState(t.Context(), s, windows.SERVICE_RUNNING)
		return err
	}
	if err := errors.Join(d.Start(t.Context(), 1), d.Stop(t.Context(), 1), withService(d.spec.Unit, startManually)); err != nil {
		t.Fatal(err)
	}

	beginShutdown(t)
	if err := d.Kill(t.Context()); !errors.Is(err, windows.ERROR_SHUTDOWN_IN_PROGRESS) {
		t.Errorf("the kill returned %v", err)
	}
}
