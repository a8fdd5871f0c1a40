package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"hacluster/test/lab"
)

// These templates become scripts that run a command in a node or in the client's namespace. The node script
// reads systemd's PID from a file, because it changes with each boot.
const (
	enterNodeScript = "#!/bin/sh\np=$(cat %s) && exec nsenter -t \"$p\" -m -u -i -n -p -C --root=\"/proc/$p/root\" " +
		"--wd=\"/proc/$p/root/root\" env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root " +
		"\"TERM=${TERM:-dumb}\" \"$@\"\n"
	enterClientScript = "#!/bin/sh\nexec nsenter --net=%s \"$@\"\n"
)

// A playground is a set of systemd nodes for manual testing.
type playground struct {
	dir     string
	base    string
	lab     *lab.Lab
	systems map[string]*lab.System
}

// runNodes runs a playground until it is interrupted or standard input is closed. Each input line injects or
// removes a fault.
func runNodes(ctx context.Context, args []string, stdout io.Writer) (err error) {
	fs := flag.NewFlagSet("nodes", flag.ContinueOnError)
	dir := fs.String("dir", "", "`directory` for the scripts that run commands in the nodes")
	networks := fs.Int("networks", 1, "number of networks, 1 or 2; the client is only on the first")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if *dir == "" || fs.NArg() == 0 {
		return errors.New("nodes: --dir and at least one node name are required")
	}
	p := playground{dir: *dir, systems: map[string]*lab.System{}}
	if p.base, err = lab.SystemdBase(ctx, lab.BaseOptions{Packages: lab.ServicePackages}); err != nil {
		return err
	}
	p.lab, err = lab.New(ctx, lab.Options{Name: "nodes", Nodes: fs.Args(), Client: true, Networks: *networks})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.lab.Close()) }()
	if err := p.boot(ctx, stdout); err != nil {
		return err
	}
	return p.handleInput(ctx, stdout)
}

// handleInput applies the faults from standard input and keeps the PID files current, until the input ends or ctx
// is done.
func (p *playground) handleInput(ctx context.Context, stdout io.Writer) error {
	lines := make(chan string)
	go func() {
		defer close(lines)
		for in := bufio.NewScanner(os.Stdin); in.Scan(); {
			lines <- strings.TrimSpace(in.Text())
		}
	}()
	tick := time.NewTicker(time.Second / 2)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			if err := p.writePIDFiles(); err != nil {
				return err
			}
		case line, more := <-lines:
			if !more || line == "end" {
				return nil
			}
			if err := p.applyFault(ctx, line); err != nil {
				fmt.Fprintf(stdout, "%s: %v\n", line, err)
			} else {
				fmt.Fprintf(stdout, "%s: done\n", line)
			}
		}
	}
}

// boot boots the nodes, writes their scripts and prints instructions.
func (p *playground) boot(ctx context.Context, stdout io.Writer) error {
	if err := os.MkdirAll(p.dir, 0o755); err != nil {
		return err
	}
	for _, n := range p.lab.Nodes() {
		s, err := n.BootSystemd(ctx, p.base)
		if err != nil {
			return err
		}
		p.systems[n.Name] = s
		script := filepath.Join(p.dir, n.Name)
		if err := os.WriteFile(script, fmt.Appendf(nil, enterNodeScript, script+".pid"), 0o755); err != nil {
			return err
		}
		fmt.Fprintf(stdout, "%s COMMAND runs on %s, address %s\n", script, n.Name, n.Addr(0))
	}
	client := filepath.Join(p.dir, "client")
	if err := os.WriteFile(client, fmt.Appendf(nil, enterClientScript, p.lab.Client().NetNS()), 0o755); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "%s COMMAND runs on a client of the same network\nfirst free virtual IP: %s\n",
		client, p.lab.VIP(0))
	fmt.Fprintln(stdout, "input: cut NAME, on NAME (power); out NAME, in NAME (cable); far NAME, near NAME (40 ms);\n"+
		"       pause NAME, resume NAME (whole machine); silence NAME, unsilence NAME (switch port); end")
	return p.writePIDFiles()
}

// writePIDFiles records the current PID of each node's systemd. It replaces the files atomically, because a
// script may read them at any time.
func (p *playground) writePIDFiles() error {
	for name, s := range p.systems {
		file := filepath.Join(p.dir, name+".pid")
		if err := os.WriteFile(file+".new", fmt.Appendln(nil, s.PID()), 0o644); err != nil {
			return err
		}
		if err := os.Rename(file+".new", file); err != nil {
			return err
		}
	}
	return nil
}

// applyFault executes an input line of the form "VERB NODE".
func (p *playground) applyFault(ctx context.Context, line string) error {
	verb, name, _ := strings.Cut(line, " ")
	if p.systems[name] == nil {
		return fmt.Errorf("unknown node %q", name)
	}
	n := p.lab.Node(name)
	switch verb {
	case "cut":
		return n.PowerCut()
	case "pause":
		return n.Pause()
	case "resume":
		return n.Resume()
	case "silence":
		return n.Silence()
	case "unsilence":
		return n.Unsilence()
	case "on":
		if err := n.PowerOn(); err != nil {
			return err
		}
		s, err := n.BootSystemd(ctx, p.base)
		if err != nil {
			return err
		}
		p.systems[name] = s
		return p.writePIDFiles()
	case "out":
		return n.CableOut()
	case "in":
		return n.CableIn()
	case "far":
		return p.lab.DisturbNode(name, lab.Disturbance{Delay: 20 * time.Millisecond})
	case "near":
		return p.lab.DisturbNode(name, lab.Disturbance{})
	}
	return fmt.Errorf("unknown fault %q", verb)
}
