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

	"hacluster/internal/clock"
	"hacluster/test/e2e"
	"hacluster/test/lab"
)

// members may own the address. The third of drill.Nodes only votes, where the system has votes.
var members = e2e.Nodes[:2]

// System is a way to keep an address served. Methods are for one goroutine.
type System interface {
	// Form sets it up in a lab of its own, ready for a fault.
	Form(ctx context.Context) (*Arena, error)
	// Ready waits until a failover could succeed: everything runs everywhere, one node owns.
	Ready(ctx context.Context) error
	Owner(ctx context.Context) (string, error)
	// Patience is how long after a fault the system may still react to it.
	Patience() time.Duration
	// Fault does what the scenario says; it returns when it is done, not when the system has reacted.
	Fault(ctx context.Context, scenario, owner string) error
	// Repair undoes it, so that Ready will be true again.
	Repair(ctx context.Context, scenario, owner string) error
	Close() error
}

// Arena is the lab of a system with its instruments.
type Arena struct {
	Lab    *lab.Lab
	Client *lab.Client
	Prober *lab.Prober
	VIP    netip.Prefix
}

// network does the faults that are the same for all systems.
func (a *Arena) network(scenario, owner string) error {
	if p, ok := pauses[scenario]; ok {
		return a.pauseNodes(p, owner)
	}
	n := a.Lab.Node(owner)
	switch scenario {
	case LossyNetwork:
		return a.Lab.LossBetweenNodes(lossPercent)
	case NoFault:
		return nil
	case PowerCut:
		return n.PowerCut()
	case CablePulled:
		return n.CableOut()
	case SilentPort:
		return n.Silence()
	case CutFromPeers:
		return a.Lab.IsolateFromPeers(owner)
	case OutgoingCut:
		return a.Lab.IsolateOutgoing(owner)
	case IncomingCut:
		return a.Lab.IsolateIncoming(owner)
	}
	return errors.New("no such fault: " + scenario)
}

// pauseNodes returns when the pause is over.
func (a *Arena) pauseNodes(p pause, owner string) (err error) {
	nodes := []string{e2e.OtherMember(owner), e2e.Nodes[2]}
	if p.ofOwner {
		nodes = []string{owner}
	}
	end := time.Now().Add(p.length)
	for _, name := range nodes {
		err = errors.Join(err, a.Lab.Node(name).Pause())
	}
	time.Sleep(time.Until(end))
	for _, name := range nodes {
		err = errors.Join(err, a.Lab.Node(name).Resume())
	}
	return err
}

// userCount is the number of sessions that are open during a run.
const userCount = 10

func (a *Arena) startUsers() *lab.Users {
	return lab.StartUsers(lab.UserOptions{From: a.Lab.Node(lab.ClientName), Count: userCount,
		URL:   fmt.Sprintf("http://%s/session", netip.AddrPortFrom(a.VIP.Addr(), e2e.Port)),
		Pause: 500 * time.Millisecond, Timeout: time.Second})
}

// waitForUsers waits until every user has a recent response. Only a response shows whether a session still exists.
func waitForUsers(ctx context.Context, users *lab.Users) error {
	if err := poll(ctx, serveLimit, func() bool { return users.Answered(quiet) }); err != nil {
		return fmt.Errorf("waiting for a response to every user: %s: %w", users.Report(), err)
	}
	return nil
}

// repairNetwork undoes network, but for the power: what is to be started then is the system's affair.
func (a *Arena) repairNetwork(owner string) error {
	return errors.Join(a.Lab.Node(owner).CableIn(), a.Lab.Heal())
}

// instruments starts the client and the judge.
func (a *Arena) instruments() (err error) {
	if a.Prober, err = a.Lab.Probe(lab.ProbeOptions{Addrs: []netip.Addr{a.VIP.Addr()}}); err != nil {
		return err
	}
	a.Client, err = a.Lab.StartClient(lab.ClientOptions{Target: netip.AddrPortFrom(a.VIP.Addr(), e2e.Port)})
	return err
}

// quiet is how long the client must have been answered without interruption before and after a fault.
const quiet = time.Second

var errNotServed = errors.New("the client is not served steadily")

// steady waits until the client has been answered without interruption.
func (a *Arena) steady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, serveLimit)
	defer cancel()
	if err := a.Client.WaitSteady(ctx, time.Now(), quiet); err != nil {
		return fmt.Errorf("%w: %w", errNotServed, err)
	}
	return nil
}

// answering is the node that gave the newest answer.
func (a *Arena) answering() string {
	rs := a.Client.Requests(time.Now().Add(-quiet))
	for i := len(rs) - 1; i >= 0; i-- {
		if rs[i].Err == "" {
			return rs[i].Node
		}
	}
	return ""
}

// poll waits for a condition.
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

// station is what the systems without had have in common: a lab in which the service runs on both members.
type station struct {
	bin string
	a   *Arena
}

// lay makes the lab, and the program of each member.
func (s *station) lay(ctx context.Context) (err error) {
	s.a = &Arena{}
	if s.a.Lab, err = lab.New(ctx, lab.Options{Name: "bench", Nodes: e2e.Nodes, Client: true}); err != nil {
		return err
	}
	s.a.VIP = s.a.Lab.VIP(0)
	text, err := os.ReadFile(filepath.Join(s.bin, "testservice"))
	for _, node := range members {
		err = errors.Join(err, os.WriteFile(s.program(node), text, 0o755))
	}
	return err
}

// tails are the ends of all logs, for the message of a failure.
func (s *station) tails() string {
	var b strings.Builder
	files, _ := filepath.Glob(filepath.Join(s.a.Lab.Dir(), "*", "log", "*.log"))
	for _, f := range files {
		if text, err := os.ReadFile(f); err == nil {
			lines := strings.Split(strings.TrimSpace(string(text)), "\n")
			fmt.Fprintf(&b, "\n--- %s\n%s", strings.TrimPrefix(f, s.a.Lab.Dir()),
				strings.Join(lines[max(0, len(lines)-12):], "\n"))
		}
	}
	return b.String()
}

// Close ends everything.
func (s *station) Close() error {
	if s.a == nil || s.a.Lab == nil {
		return nil
	}
	err := s.a.Lab.Close()
	s.a = nil
	return err
}

// program is the service of one node under a name that nothing else on the machine has: keepalived looks for
// processes by name, in all namespaces, and knows 15 characters of it.
func (s *station) program(node string) string {
	return filepath.Join(s.a.Lab.Dir(), s.a.Lab.Prefix()+"-"+node[len(node)-1:])
}

// startService starts the service on a member unless it runs.
func (s *station) startService(node string) error {
	if len(s.running(node, s.program(node))) > 0 {
		return nil
	}
	_, err := s.a.Lab.Node(node).Start(lab.ProcOptions{Name: "service",
		Args: []string{s.program(node), "-name", node, "-listen", fmt.Sprintf(":%d", e2e.Port)}})
	return err
}

// fault does what is the same for all of them.
func (s *station) fault(scenario, owner string) error {
	switch service := s.running(owner, s.program(owner)); scenario {
	case ServiceKilled:
		return s.signalAll(owner, service, (*lab.Node).Kill9)
	case ServiceFrozen:
		return s.signalAll(owner, service, (*lab.Node).Freeze)
	}
	return s.a.network(scenario, owner)
}

// running lists the living processes of a node that run one of these programs (whole path, or last part), oldest first.
func (s *station) running(node string, programs ...string) (pids []int) {
	for _, pid := range s.a.Lab.Node(node).PIDs() {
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

// signalAll does something to processes of a node, the first first.
func (s *station) signalAll(node string, pids []int, do func(*lab.Node, int) error) error {
	if len(pids) == 0 {
		return fmt.Errorf("no such process on %s", node)
	}
	var errs []error
	for _, pid := range pids {
		errs = append(errs, do(s.a.Lab.Node(node), pid))
	}
	return errors.Join(errs...)
}

// Owner is the one member that has the address.
func (s *station) Owner(context.Context) (string, error) {
	owner := ""
	for _, node := range members {
		list, err := s.a.Lab.Node(node).Addrs()
		if err != nil {
			return "", err
		}
		for _, p := range list {
			if p.Addr() == s.a.VIP.Addr() {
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
