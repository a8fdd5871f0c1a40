package containment

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/base/proc"
	"hacluster/internal/core/catalog"
	"hacluster/resources"
	"hacluster/resources/drivertest"
	"hacluster/resources/systemd"
)

// TestMain also makes the test binary a service: "listen ADDRESS DELAY" opens a port after the delay.
func TestMain(m *testing.M) {
	if len(os.Args) != 4 || os.Args[1] != "listen" {
		os.Exit(drivertest.Run(m, systemd.Close))
	}
	delay, _ := time.ParseDuration(os.Args[3])
	time.Sleep(delay)
	l, err := net.Listen("tcp", os.Args[2])
	for err == nil {
		_, err = l.Accept()
	}
	os.Exit(1)
}

// emptyUnit is a driver whose cgroup never contains a process.
type emptyUnit struct{ running bool }

func (u *emptyUnit) Start(context.Context, uint64) error { u.running = true; return nil }
func (u *emptyUnit) Stop(context.Context, uint64) error  { u.running = false; return nil }
func (u *emptyUnit) Kill(context.Context) error          { u.running = false; return nil }
func (u *emptyUnit) Status(context.Context) (resources.Status, error) {
	return resources.Status{Running: u.running, Boundary: resources.Boundary{Cgroup: "empty.service"}}, nil
}

// startListener starts a process that holds a listening socket on a free port.
func startListener(t *testing.T, host string) (cmd *exec.Cmd, port int) {
	t.Helper()
	return startListenerAs(t, host, "sleep")
}

// startListenerAs also sets the name of the process and the first word of its command line.
func startListenerAs(t *testing.T, host, command string) (cmd *exec.Cmd, port int) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(host)})
	must(t, err)
	defer l.Close()
	socket, err := l.File()
	must(t, err)
	defer socket.Close()
	sleep, err := exec.LookPath("sleep")
	must(t, err)
	program := filepath.Join(t.TempDir(), command)
	must(t, os.Symlink(sleep, program))
	cmd = exec.Command(program, "600")
	cmd.Args[0], cmd.ExtraFiles = command, []*os.File{socket}
	must(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	return cmd, l.Addr().(*net.TCPAddr).Port
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func tcpProbe(host string, port int) health.Spec {
	return health.Spec{Kind: health.KindTCP, Host: host, Port: port, Timeout: 5 * time.Second}
}

func service(probes ...health.Spec) Service {
	return Service{Spec: resources.Spec{Name: "app", Unit: "app.service", KillTimeout: 200 * time.Millisecond},
		Probes: probes, Neighbors: func() Neighbors { return Neighbors{} }}
}

func TestUnprovenListenerBlocksAndSurvives(t *testing.T) {
	listener, port := startListener(t, "127.0.0.1")
	g := NewGuard(&emptyUnit{}, service(tcpProbe("127.0.0.1", port)), func() bool { return false })
	drivertest.MustStart(t, g)
	drivertest.WantStatus(t, g, false, true)
	if err := g.Kill(t.Context()); !errors.Is(err, proc.ErrStillRunning) {
		t.Errorf("Kill returned %v while the service responds", err)
	}
	if !drivertest.Alive(listener.Process.Pid) {
		t.Fatal("killed a process that the service did not start")
	}
	must(t, listener.Process.Kill())
	must(t, g.Kill(drivertest.Context(t, time.Minute)))
	drivertest.WantStatus(t, g, false, false)
}

func TestUnmanagedListenerMayBeAProxy(t *testing.T) {
	_, port := startListener(t, "127.0.0.1")
	v := Inspect(t.Context(), service(tcpProbe("127.0.0.1", port)), resources.Status{})
	if v == nil {
		t.Fatal("the listener was not found")
	}
	drivertest.WantError(t, v, nil, "make the proxy a resource")
}

func TestUnmanagedInstance(t *testing.T) {
	listener, port := startListener(t, "127.0.0.1")
	local := tcpProbe("127.0.0.1", port)
	pidFile := func(age time.Duration) health.Spec {
		path, written := filepath.Join(t.TempDir(), "pid"), time.Now().Add(-age)
		must(t, os.WriteFile(path, fmt.Appendln(nil, listener.Process.Pid), 0o644))
		must(t, os.Chtimes(path, written, written))
		return health.Spec{Kind: health.KindProcess, PIDFile: path}
	}
	shared := service(local)
	shared.Neighbors = func() Neighbors { return Neighbors{Ports: []int{port}} }
	for name, c := range map[string]struct {
		service Service
		want    bool
	}{
		"listener":                 {service(local), true},
		"listener on localhost":    {service(tcpProbe("localhost", port)), true},
		"PID file":                 {service(pidFile(0)), true},
		"stale PID file":           {service(pidFile(time.Hour)), false},
		"other local address":      {service(tcpProbe("127.0.0.2", port)), false},
		"remote probe":             {service(tcpProbe("198.18.0.9", port)), false},
		"only a dependency is up":  {service(local, tcpProbe("127.0.0.2", port)), false},
		"port of another resource": {shared, false},
	} {
		if v := Inspect(t.Context(), c.service, resources.Status{}); (v != nil) != c.want {
			t.Errorf("%s: got %v, want a violation: %v", name, v, c.want)
		}
	}
}

func TestAnotherProgramIsNotMistakenForTheService(t *testing.T) {
	for name, c := range map[string]struct {
		kind          resources.Kind
		unit, command string
		isService     bool
	}{
		"a Tomcat under jsvc":           {resources.KindTomcat, "tomcat10", tomcatMainClass, true},
		"an executable jar":             {resources.KindTomcat, "shop", "java", true},
		"a program on Tomcat's port":    {resources.KindTomcat, "tomcat10", "sleep", false},
		"an Apache without its Tomcat":  {resources.KindSystemd, "apache2", "apache2", true},
		"a program on Apache's port":    {resources.KindSystemd, "apache2", "sleep", false},
		"the program of any other unit": {resources.KindSystemd, "shop", "sleep", true},
	} {
		// The listener never responds, so the probe would fail.
		listener, port := startListenerAs(t, "127.0.0.1", c.command)
		s := service(health.Spec{Kind: health.KindAJP, Host: "127.0.0.1", Port: port, Timeout: 200 * time.Millisecond})
		s.Spec.Kind, s.Spec.Unit = c.kind, c.unit
		listeners(0) // A standby would use a list that is some seconds old.

		st, err := NewGuard(&emptyUnit{}, s, func() bool { return false }).Status(t.Context())
		must(t, err)
		want := catalog.New(catalog.CheckPortTaken, "program", "sleep", "pid", listener.Process.Pid, "port", port)
		if (st.Unmanaged != "") != c.isService || st.PortTaken.Equal(want) == c.isService {
			t.Errorf("%s: unmanaged is %q, and the port is taken by %q", name, st.Unmanaged, st.PortTaken)
		}
	}
}
