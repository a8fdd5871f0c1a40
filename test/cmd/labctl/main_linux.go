// Command labctl gives scripts and developers access to the lab:
//
//	labctl sweep [--all]               remove crashed labs (--all: also detached labs)
//	labctl base [--services|--containers]           build the image for systemd nodes if needed, and print its path
//	labctl inside PROGRAM [ARGUMENTS]  run a program in a systemd node
//	labctl nodes --dir DIR NAME...     run systemd nodes for manual testing
//	labctl windows --dir DIR           run a wine machine for Windows programs
//	labctl stalls                      print a line for each pause of the host, until interrupted
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"hacluster/test/lab"
)

const usage = "usage: labctl sweep [--all] | base [--services] | inside PROGRAM [ARGUMENTS] |\n" +
	"       labctl nodes --dir DIR NAME... | windows --dir DIR | stalls"

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	commands := map[string]func(context.Context, []string, io.Writer) error{
		"sweep":   runSweep,
		"base":    runBase,
		"inside":  runInside,
		"nodes":   runNodes,
		"windows": runWindows,
		"stalls":  runStalls,
	}
	if len(args) == 0 || commands[args[0]] == nil {
		fmt.Fprintln(stderr, usage)
		return 2
	}
	err := commands[args[0]](ctx, args[1:], stdout)
	if errors.Is(err, flag.ErrHelp) {
		return 2
	}
	if err != nil {
		fmt.Fprintln(stderr, "labctl:", err)
		return 1
	}
	return 0
}

func runSweep(_ context.Context, args []string, stdout io.Writer) error {
	fs := flag.NewFlagSet("sweep", flag.ContinueOnError)
	all := fs.Bool("all", false, "also remove detached labs")
	if err := fs.Parse(args); err != nil {
		return err
	}
	sweep := lab.SweepStale
	if *all {
		sweep = lab.SweepAll
	}
	swept, err := sweep()
	for _, s := range swept {
		fmt.Fprintln(stdout, "removed", s)
	}
	return err
}

func runBase(ctx context.Context, args []string, stdout io.Writer) error {
	fs := flag.NewFlagSet("base", flag.ContinueOnError)
	services := fs.Bool("services", false, "include Tomcat, Java, Apache and mod_jk")
	automation := fs.Bool("automation", false, "include Apache, Python, cloud-init, firewalld and NetworkManager")
	containers := fs.Bool("containers", false, "include Tomcat, Java, Docker, Docker Compose and Podman")
	if err := fs.Parse(args); err != nil {
		return err
	}
	var o lab.BaseOptions
	if *services {
		o.Packages = lab.ServicePackages
	}
	if *automation {
		o.Packages = lab.AutomationPackages
	}
	if *containers {
		o.Packages = lab.ContainerPackages
	}
	dir, err := lab.SystemdBase(ctx, o)
	if err == nil {
		fmt.Fprintln(stdout, dir)
	}
	return err
}

func runStalls(ctx context.Context, args []string, stdout io.Writer) error {
	if len(args) > 0 {
		return errors.New("stalls: unexpected arguments")
	}
	return lab.ReportStalls(ctx, stdout)
}
