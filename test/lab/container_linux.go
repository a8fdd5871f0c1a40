package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// StartOutside is like Start, but leaves the process in the host's network namespace. keepalived needs this:
// it receives process events only in the host's namespace, and then enters the node's namespace itself. From
// then on, faults affect it like any other process of the node.
func (n *Node) StartOutside(o ProcOptions) (*Proc, error) {
	return n.start(o, func(ctx context.Context) *exec.Cmd {
		cmd := exec.CommandContext(ctx, o.Args[0], o.Args[1:]...)
		n.placeInCgroup(cmd)
		return cmd
	})
}

// A Container is a group of processes in a node with their own mount, PID, IPC and UTS namespaces. It runs
// daemons that assume that they are the only instance on a machine.
type Container struct {
	Proc    *Proc // unshare(1), the parent of the container's PID 1
	node    *Node
	initPID int // the container's PID 1 as the host sees it
}

// StartContainer starts a program as PID 1 of a new container with a fresh /proc. The program must mount over
// any other host directories that it wants to hide. When it exits, the kernel kills the other processes of
// the container. StartContainer requires real root.
func (n *Node) StartContainer(ctx context.Context, o ProcOptions) (*Container, error) {
	o.Args = append([]string{"unshare", "--mount", "--uts", "--ipc", "--pid", "--fork", "--mount-proc", "--kill-child",
		"--"}, o.Args...)
	p, err := n.Start(o)
	if err != nil {
		return nil, err
	}
	c := &Container{Proc: p, node: n}
	for {
		// The only child of unshare is PID 1. It may not have executed the requested program yet.
		if b, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", p.PID(), p.PID())); err == nil {
			if f := strings.Fields(string(b)); len(f) > 0 {
				c.initPID, err = strconv.Atoi(f[0])
				return c, err
			}
		}
		select {
		case <-p.Done():
			end, _ := p.State()
			return nil, fmt.Errorf("starting %s on node %s: the process exited (%s); see %s", o.Name, n.Name, end, p.Log)
		case <-ctx.Done():
			return nil, fmt.Errorf("starting %s on node %s: %w", o.Name, n.Name, ctx.Err())
		case <-time.After(time.Millisecond):
		}
	}
}

// Command prepares a command that runs inside the container.
func (c *Container) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	enter := []string{"--target", strconv.Itoa(c.initPID), "--mount", "--uts", "--ipc", "--pid", "--", name}
	return c.node.Command(ctx, "nsenter", append(enter, args...)...)
}
