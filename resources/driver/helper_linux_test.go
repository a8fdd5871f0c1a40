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

// helperVar makes the test binary play a program under test instead of running tests.
const helperVar = "HAD_TEST_HELPER"

func TestMain(m *testing.M) {
	if mode := os.Getenv(helperVar); mode != "" {
		time.AfterFunc(2*time.Minute, func() { os.Exit(99) }) // a stray never stays
		helper(mode)
		return
	}
	os.Exit(drivertest.Run(m, systemd.Close))
}

func helper(mode string) {
	args := os.Args[1:]
	switch mode {
	case "wait":
	case "env":
		fmt.Println(strings.Join(os.Environ(), "\n"))
		fmt.Println("uid", os.Getuid())
	case "chatter":
		fmt.Println(strings.Repeat("x", 1000))
	case "polite":
		ch := make(chan os.Signal, 1)
		signal.Notify(ch, syscall.SIGTERM, syscall.SIGUSR1)
		fmt.Println("ready")
		fmt.Println("got", <-ch)
		os.Exit(0)
	case "deaf":
		signal.Ignore(syscall.SIGTERM)
		fmt.Println("ready")
	case "exit3":
		os.Exit(3)
	case "family", "orphans": // a child in a session of its own, which has one in its own again
		spawn("child")
		if mode == "orphans" {
			os.Exit(0)
		}
	case "child":
		signal.Ignore(syscall.SIGTERM)
		spawn("deaf")
		os.Exit(0) // so that the grandchild belongs to nobody
	case "status": // what an agent with less rights sees
		d, err := New(resources.Spec{Name: args[0], Group: "g", Kind: resources.KindProcess, Command: []string{os.Args[0]},
			StateDir: args[1]}, nil)
		if err != nil {
			os.Exit(1)
		}
		st, err := d.Status(context.Background())
		fmt.Printf("%+v %v\n", st, err)
		os.Exit(0)
	case "agent", "agent-service": // starts a resource and ends, as an agent does that is upgraded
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
	for { // not select{}: the runtime would call it a deadlock
		time.Sleep(time.Hour)
	}
}

// spawn starts this binary in another mode, detached, and prints its pid for the test.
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

func self(t *testing.T) string {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return exe
}

// opened is a driver as what it is.
func opened[D resources.Driver](t *testing.T) func(resources.Driver, error) D {
	return func(d resources.Driver, err error) D {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return d.(D)
	}
}
