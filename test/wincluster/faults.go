package wincluster

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"testing"
	"time"
)

// These patterns match the command lines of the processes on a node. Windows may quote the program.
var (
	serviceProcess    = regexp.MustCompile(`testservice\.exe`)
	agentProcess      = regexp.MustCompile(`had\.exe"? +run`)
	supervisorProcess = regexp.MustCompile(`had\.exe"? +service`)
)

// survivalTime is longer than a lease. A service that still responds this long after a fault has survived it.
const survivalTime = 20 * time.Second

// A fault is injected on the owner of the group.
type fault struct {
	name     string
	inject   func(*Node) error
	repair   func(*Node) error // optional: what an administrator does afterward
	mustMove bool              // the service must move to the other member
}

// faults returns the scenarios that run both under wine and on real Windows.
func (c *Cluster) faults() []fault {
	frozenPID := 0
	return []fault{
		{name: "service killed", inject: func(n *Node) error { return WithProcess(n, serviceProcess, n.Kill) }},
		{name: "switchover", mustMove: true, inject: func(n *Node) error {
			_, err := c.hactl(n, "switchover", "web")
			return err
		}},
		{name: "had upgraded", inject: func(n *Node) error {
			_, err := c.had(n, "install", "--now")
			return err
		}},
		{name: "agent killed", inject: func(n *Node) error { return WithProcess(n, agentProcess, n.Kill) }},
		// The supervisor replaces a hung agent before the lease expires, so the service may stay.
		{name: "agent frozen", inject: func(n *Node) error {
			return WithProcess(n, agentProcess, func(pid int) error {
				frozenPID = pid
				return n.Freeze(pid)
			})
		}, repair: func(n *Node) error {
			// The supervisor has terminated the agent, but wine may leave it frozen with its ports open.
			processes, err := n.Processes()
			for _, p := range processes {
				if p.PID == frozenPID && agentProcess.MatchString(p.CommandLine) {
					return n.Kill(p.PID)
				}
			}
			return err
		}},
		{name: "supervisor killed", mustMove: !c.HasRecoveryActions, inject: func(n *Node) error {
			return WithProcess(n, supervisorProcess, n.Kill)
		}, repair: func(n *Node) error {
			if c.HasRecoveryActions {
				return nil
			}
			_, err := n.Run("sc", "start", "had")
			return err
		}},
		{name: "power cut", mustMove: true, inject: (*Node).PowerCut, repair: (*Node).Boot},
	}
}

// WithProcess calls do with the PID of the latest process whose command line matches pattern.
func WithProcess(n *Node, pattern *regexp.Regexp, do func(pid int) error) error {
	processes, err := n.Processes()
	if err != nil {
		return err
	}
	for _, p := range slices.Backward(processes) {
		if pattern.MatchString(p.CommandLine) {
			return do(p.PID)
		}
	}
	return fmt.Errorf("no process on %s matches %q", n.Name, pattern)
}

// RunFaults injects each fault in a subtest, and writes the downtime that clients of the VIP saw to table. The
// service must become available again after each fault, and must never run twice (S2). The caller checks that
// the VIP is never on two nodes (S1), because the way to observe that depends on the host.
func (c *Cluster) RunFaults(t *testing.T, table io.Writer) {
	defer func() {
		events, _ := c.hactl(c.Witness, "events", "--since", "0", "--long")
		t.Logf("events:\n%s", events)
	}()
	c.WaitReady(t)
	for _, f := range c.faults() {
		t.Run(f.name, func(t *testing.T) { c.runFault(t, f, table) })
	}
	c.WaitReady(t)
	c.CheckSingleService(t)
}

// CheckSingleService checks that the service has never responded on two nodes at the same time (S2).
func (c *Cluster) CheckSingleService(t *testing.T) {
	runs := c.serviceRuns()
	for i, run := range runs {
		t.Logf("%s ran from %s to %s", run.node.Name, run.began.Format(time.StampMilli), run.ended.Format(time.StampMilli))
		for _, earlier := range runs[:i] {
			if run.began.Before(earlier.ended) {
				t.Errorf("S2: the service also ran on %s", earlier.node.Name)
			}
		}
	}
}

func (c *Cluster) runFault(t *testing.T, f fault, table io.Writer) {
	owner := c.WaitReady(t)
	if f.repair != nil { // Repair even after a failure, because the next fault needs a healthy cluster.
		defer func() {
			if err := f.repair(owner); err != nil {
				t.Error(err)
			}
		}()
	}
	began := time.Now()
	if err := f.inject(owner); err != nil {
		t.Fatal(err)
	}
	run := c.waitForService(t, began, !f.mustMove)
	fmt.Fprintf(table, "%6.1f s  %s on %s, then %s responds\n", LongestGap(c.Client.Responses(), began).Seconds(),
		f.name, owner.Name, run.node.Name)
	if f.mustMove && run.node == owner {
		t.Error("the service did not move to the other member")
	}
}

// waitForService waits until a run of the service that began after since responds at the VIP. With
// allowSameRun, it also accepts an earlier run that has survived.
func (c *Cluster) waitForService(t *testing.T, since time.Time, allowSameRun bool) serviceRun {
	t.Helper()
	for end := time.Now().Add(90 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		runs, responses := c.serviceRuns(), c.Client.Responses()
		if len(runs) == 0 || len(responses) == 0 {
			continue
		}
		run, response := runs[len(runs)-1], responses[len(responses)-1]
		survived := allowSameRun && response.Start.After(since.Add(survivalTime))
		if response.Instance == run.instance && (run.began.After(since) || survived) {
			return run
		}
	}
	t.Fatal("the service does not respond at the VIP")
	return serviceRun{}
}

// LongestGap returns the longest time without a response after since.
func LongestGap(responses []Response, since time.Time) (longest time.Duration) {
	previous := since
	for _, r := range responses {
		if r.End.After(previous) {
			longest = max(longest, r.End.Sub(previous))
			previous = r.End
		}
	}
	return longest
}
