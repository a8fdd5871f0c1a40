package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/test/e2e"
	"hacluster/test/lab"
)

// members are the nodes that can own the VIP. The third node only votes, in the systems that use a quorum.
var members = e2e.Nodes[:2]

// System is a high-availability setup to benchmark. It is not safe for concurrent use.
type System interface {
	// Start sets up the system in a new lab.
	Start(ctx context.Context) (*Testbed, error)
	// WaitReady waits until a failover could succeed: all daemons and services run, and one node owns the
	// VIP.
	WaitReady(ctx context.Context) error
	Owner(ctx context.Context) (string, error)
	// MaxReactionTime returns how long after a fault the system may still react to it.
	MaxReactionTime() time.Duration
	// Inject causes the fault of a scenario. It does not wait for the system to react.
	Inject(ctx context.Context, scenario, owner string) error
	// Repair undoes the fault, so that the system can become ready again.
	Repair(ctx context.Context, scenario, owner string) error
	Close() error
}

// Testbed is the lab of one system and its instruments. The client measures downtime, and the prober detects
// split brain.
type Testbed struct {
	Lab    *lab.Lab
	Client *lab.Client
	Prober *lab.Prober
	VIP    netip.Prefix
}

// injectLabFault causes the network, power and pause faults, which are the same for all systems.
func (bed *Testbed) injectLabFault(scenario, owner string) error {
	if p, ok := pauses[scenario]; ok {
		return bed.pauseNodes(p, owner)
	}
	n := bed.Lab.Node(owner)
	switch scenario {
	case LossyNetwork:
		return bed.Lab.LossBetweenNodes(lossPercent)
	case NoFault:
		return nil
	case PowerCut:
		return n.PowerCut()
	case CablePulled:
		return n.CableOut()
	case SilentPort:
		return n.Silence()
	case CutFromPeers:
		return bed.Lab.IsolateFromPeers(owner)
	case OutgoingCut:
		return bed.Lab.IsolateOutgoing(owner)
	case IncomingCut:
		return bed.Lab.IsolateIncoming(owner)
	}
	return errors.New("no such fault: " + scenario)
}

// pauseNodes suspends the nodes and returns after resuming them.
func (bed *Testbed) pauseNodes(p pause, owner string) (err error) {
	nodes := []string{e2e.OtherMember(owner), e2e.Nodes[2]}
	if p.ofOwner {
		nodes = []string{owner}
	}
	end := time.Now().Add(p.length)
	for _, name := range nodes {
		err = errors.Join(err, bed.Lab.Node(name).Pause())
	}
	time.Sleep(time.Until(end))
	for _, name := range nodes {
		err = errors.Join(err, bed.Lab.Node(name).Resume())
	}
	return err
}

// userCount is the number of sessions that are open during a run.
const userCount = 10

func (bed *Testbed) startUsers() *lab.Users {
	return lab.StartUsers(lab.UserOptions{From: bed.Lab.Node(lab.ClientName), Count: userCount,
		URL:   fmt.Sprintf("http://%s/session", netip.AddrPortFrom(bed.VIP.Addr(), e2e.Port)),
		Pause: 500 * time.Millisecond, Timeout: time.Second})
}

// waitForUsers waits until every user has a recent response. Only a response shows whether a session still exists.
func waitForUsers(ctx context.Context, users *lab.Users) error {
	if err := poll(ctx, recoveryTimeout, func() bool { return users.Answered(steadyPeriod) }); err != nil {
		return fmt.Errorf("waiting for a response to every user: %s: %w", users.Report(), err)
	}
	return nil
}

// repairNetwork undoes all network faults. It does not restore power, because each system boots a node
// differently.
func (bed *Testbed) repairNetwork(owner string) error {
	return errors.Join(bed.Lab.Node(owner).CableIn(), bed.Lab.Heal())
}

// startInstruments starts the client and the prober.
func (bed *Testbed) startInstruments() (err error) {
	if bed.Prober, err = bed.Lab.Probe(lab.ProbeOptions{Addrs: []netip.Addr{bed.VIP.Addr()}}); err != nil {
		return err
	}
	bed.Client, err = bed.Lab.StartClient(lab.ClientOptions{Target: netip.AddrPortFrom(bed.VIP.Addr(), e2e.Port)})
	return err
}

// steadyPeriod is how long the client must get responses without interruption before and after a fault.
const steadyPeriod = time.Second

var errNotServed = errors.New("the client is not served steadily")

// waitSteady waits until the client has had responses for steadyPeriod. Its error wraps errNotServed.
func (bed *Testbed) waitSteady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := bed.Client.WaitSteady(ctx, time.Now(), steadyPeriod); err != nil {
		return fmt.Errorf("%w: %w", errNotServed, err)
	}
	return nil
}

// lastResponder returns the node that sent the latest response, or "" if there was no recent response.
func (bed *Testbed) lastResponder() string {
	rs := bed.Client.Requests(time.Now().Add(-steadyPeriod))
	for i := len(rs) - 1; i >= 0; i-- {
		if rs[i].Err == "" {
			return rs[i].Node
		}
	}
	return ""
}

// poll waits until ok returns true, the limit expires or ctx is canceled.
func poll(ctx context.Context, limit time.Duration, ok func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !ok() {
		if !clock.Sleep(ctx, 10*time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

// baseSystem is the partial System that all systems except had extend: a lab with the test service on both
// members.
type baseSystem struct {
	bin     string
	testbed *Testbed
}

// createLab creates the lab and a copy of the test service for each member.
func (s *baseSystem) createLab(ctx context.Context) (err error) {
	s.testbed = &Testbed{}
	if s.testbed.Lab, err = lab.New(ctx, lab.Options{Name: "bench", Nodes: e2e.Nodes, Client: true}); err != nil {
		return err
	}
	s.testbed.VIP = s.testbed.Lab.VIP(0)
	text, err := os.ReadFile(filepath.Join(s.bin, "testservice"))
	for _, node := range members {
		err = errors.Join(err, os.WriteFile(s.servicePath(node), text, 0o755))
	}
	return err
}

// logTails returns the last lines of all logs, for use in error messages.
func (s *baseSystem) logTails() string {
	var b strings.Builder
	files, _ := filepath.Glob(filepath.Join(s.testbed.Lab.Dir(), "*", "log", "*.log"))
	for _, f := range files {
		if text, err := os.ReadFile(f); err == nil {
			lines := strings.Split(strings.TrimSpace(string(text)), "\n")
			fmt.Fprintf(&b, "\n--- %s\n%s", strings.TrimPrefix(f, s.testbed.Lab.Dir()),
				strings.Join(lines[max(0, len(lines)-12):], "\n"))
		}
	}
	return b.String()
}

// Close removes the lab and stops its processes.
func (s *baseSystem) Close() error {
	if s.testbed == nil || s.testbed.Lab == nil {
		return nil
	}
	err := s.testbed.Lab.Close()
	s.testbed = nil
	return err
}

// servicePath returns the path of a node's copy of the test service. The name must be short and unique on the
// host, because keepalived tracks processes in all namespaces by the first 15 characters of their name.
func (s *baseSystem) servicePath(node string) string {
	return filepath.Join(s.testbed.Lab.Dir(), s.testbed.Lab.Prefix()+"-"+node[len(node)-1:])
}

// startService starts the test service on a member unless it is already running.
func (s *baseSystem) startService(node string) error {
	if len(s.findProcesses(node, s.servicePath(node))) > 0 {
		return nil
	}
	_, err := s.testbed.Lab.Node(node).Start(lab.ProcOptions{Name: "service",
		Args: []string{s.servicePath(node), "-name", node, "-listen", fmt.Sprintf(":%d", e2e.Port)}})
	return err
}

// injectCommonFault causes the faults that do not involve the cluster software.
func (s *baseSystem) injectCommonFault(scenario, owner string) error {
	service := s.findProcesses(owner, s.servicePath(owner))
	switch scenario {
	case ServiceKilled:
		return s.signalAll(owner, service, (*lab.Node).Kill9)
	case ServiceFrozen:
		return s.signalAll(owner, service, (*lab.Node).Freeze)
	}
	return s.testbed.injectLabFault(scenario, owner)
}

// findProcesses returns the PIDs on a node that run one of the programs, each given as a full path or a base
// name.
func (s *baseSystem) findProcesses(node string, programs ...string) (pids []int) {
	for _, pid := range s.testbed.Lab.Node(node).PIDs() {
		exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
		if err != nil {
			continue
		}
		for _, p := range programs {
			if exe == p || filepath.Base(exe) == p {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// signalAll calls send for each process, in order. An empty list is an error.
func (s *baseSystem) signalAll(node string, pids []int, send func(*lab.Node, int) error) error {
	if len(pids) == 0 {
		return fmt.Errorf("no such process on %s", node)
	}
	var errs []error
	for _, pid := range pids {
		errs = append(errs, send(s.testbed.Lab.Node(node), pid))
	}
	return errors.Join(errs...)
}

// Owner returns the member that has the VIP. It fails unless there is exactly one.
func (s *baseSystem) Owner(context.Context) (string, error) {
	owner := ""
	for _, node := range members {
		list, err := s.testbed.Lab.Node(node).Addrs()
		if err != nil {
			return "", err
		}
		for _, p := range list {
			if p.Addr() == s.testbed.VIP.Addr() {
				if owner != "" {
					return "", errors.New("two nodes have the address")
				}
				owner = node
			}
		}
	}
	if owner == "" {
		return "", errors.New("nobody has the address")
	}
	return owner, nil
}
