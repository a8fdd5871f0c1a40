package driver

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/resources"
	"hacluster/resources/drivertest"
	"hacluster/resources/systemd"
)

// helperVar makes the test binary act as a service instead of running tests. Its value selects the behavior.
const helperVar = "HAD_TEST_HELPER"

func TestMain(m *testing.M) {
	if mode := os.Getenv(helperVar); mode != "" {
		time.AfterFunc(2*time.Minute, func() { os.Exit(99) }) // Never leave a stray process behind.
		runHelper(mode)
		return
	}
	os.Exit(drivertest.Run(m, systemd.Close))
}

func runHelper(mode string) {
	args := os.Args[1:]
	switch mode {
	case "wait":
	case "env":
		fmt.Println(strings.Join(os.Environ(), "\n"))
		fmt.Println("uid", os.Getuid())
	case "chatter":
		fmt.Println(strings.Repeat("x", 1000))
	case "graceful":
		ch := make(chan os.Signal, 1)
		signal.Notify(ch, syscall.SIGTERM, syscall.SIGUSR1)
		fmt.Println("ready")
		fmt.Println("got", <-ch)
		os.Exit(0)
	case "ignore-term":
		signal.Ignore(syscall.SIGTERM)
		fmt.Println("ready")
	case "exit3":
		os.Exit(3)
	case "family", "orphans": // The child and the grandchild each get their own session.
		spawn("child")
		if mode == "orphans" {
			os.Exit(0)
		}
	case "child":
		signal.Ignore(syscall.SIGTERM)
		spawn("ignore-term")
		os.Exit(0) // This orphans the grandchild.
	case "status": // Print the status that an agent with fewer privileges sees.
		d, err := New(resources.Spec{Name: args[0], Group: "g", Kind: resources.KindProcess, Command: []string{os.Args[0]},
			StateDir: args[1]}, nil)
		if err != nil {
			os.Exit(1)
		}
		st, err := d.Status(context.Background())
		fmt.Printf("%+v %v\n", st, err)
		os.Exit(0)
	case "agent", "agent-service": // Start a resource. In mode "agent", then exit as during an upgrade.
		d, err := New(resources.Spec{Name: args[0], Group: "g", Kind: resources.KindProcess, Command: []string{os.Args[0]},
			StateDir: args[1],
			Env:      map[string]string{helperVar: "wait"}}, nil)
		if err == nil {
			err = d.Start(context.Background(), 3)
		}
		if err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		if mode == "agent" {
			os.Exit(0)
		}
	}
	for { // The runtime would report select{} as a deadlock.
		time.Sleep(time.Hour)
	}
}

// spawn starts this binary in another mode and a new session, and prints its PID for the test.
func spawn(mode string) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), helperVar+"="+mode)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		os.Exit(98)
	}
	fmt.Println(mode, cmd.Process.Pid)
}

func testBinary(t *testing.T) string {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return exe
}

// newTestProcess returns a driver that runs this test binary in a helper mode. The program is killed after
// the test.
func newTestProcess(t *testing.T, mode string, change func(*resources.Spec)) *processDriver {
	t.Helper()
	s := resources.Spec{Group: "g", Name: "app", Kind: resources.KindProcess, Command: []string{testBinary(t)},
		StateDir: t.TempDir(),
		Env:      map[string]string{helperVar: mode}, KillTimeout: 30 * time.Second}
	if change != nil {
		change(&s)
	}
	d, err := New(s, drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Kill(context.Background()); err != nil {
			t.Errorf("cleaning up: %v", err)
		}
	})
	return d.(*processDriver)
}
