//go:build release

package wine

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/test/lab"
	"hacluster/test/wincluster"
)

var downtimeFile = flag.String("cluster", "", "run the tests that need wine, and append the measured downtimes to `file`")

// A host is a lab node with a wine machine. It implements wincluster.Host.
type host struct {
	*lab.Node
	machine *Machine
}

func (h *host) dir() string { return h.Path("machine") }

// startMachine starts wine in the node's network namespace.
func (h *host) startMachine() error {
	if err := h.Do(shortenARPCache); err != nil {
		return err
	}
	return h.Do(func() (err error) {
		h.machine, err = Start(context.Background(), h.dir())
		return err
	})
}

// shortenARPCache makes the current network namespace notice within a second that an address has moved. Wine
// cannot announce a VIP, so the neighbors would otherwise use the previous owner for up to a minute.
func shortenARPCache() error {
	for name, value := range map[string]string{
		"base_reachable_time_ms": "200", "delay_first_probe_time": "0", "retrans_time_ms": "100",
	} {
		files, _ := filepath.Glob("/proc/sys/net/ipv4/neigh/*/" + name) // The pattern is valid.
		for _, file := range files {
			if err := os.WriteFile(file, []byte(value), 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// Run runs a Windows program on the host and returns its combined output.
func (h *host) Run(program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, filepath.Join(h.dir(), "run"),
		append([]string{program}, args...)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %s %s: %w\n%s", h.Name, filepath.Base(program), strings.Join(args, " "), err, out)
	}
	return string(out), err
}

func (h *host) Processes() (processes []wincluster.Process, _ error) {
	var stats []proc.Stat
	for _, pid := range h.PIDs() {
		if stat, err := proc.ReadStat(pid); err == nil {
			stats = append(stats, stat)
		}
	}
	// PIDs wrap around, so compare start times.
	slices.SortFunc(stats, func(a, b proc.Stat) int { return cmp.Compare(a.Start, b.Start) })
	for _, stat := range stats {
		line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", stat.PID)) // The process may have exited.
		processes = append(processes,
			wincluster.Process{PID: stat.PID, CommandLine: strings.ReplaceAll(string(line), "\x00", " ")})
	}
	return processes, nil
}

func (h *host) Kill(pid int) error { return h.Kill9(pid) }

func (h *host) Boot() error {
	if err := h.PowerOn(); err != nil {
		return err
	}
	if err := h.startMachine(); err != nil {
		return err
	}
	// Wine may already have started the service. If the service does not run, the cluster does not become ready.
	_, _ = h.Run("sc", "start", "had")
	return nil
}

// A client adapts the lab's client to wincluster.Client.
type client struct{ *lab.Client }

func (c client) Responses() (responses []wincluster.Response) {
	for _, r := range c.Requests(time.Time{}) {
		if r.Err == "" {
			responses = append(responses, wincluster.Response{Start: r.Start, End: r.End, Instance: r.Node})
		}
	}
	return responses
}

func startClient(t *testing.T, l *lab.Lab, addr netip.Addr) client {
	c, err := l.StartClient(lab.ClientOptions{
		Target: netip.AddrPortFrom(addr, wincluster.ServicePort), Interval: wincluster.PollInterval})
	if err != nil {
		t.Fatal(err)
	}
	return client{c}
}

// openDowntimeTable opens the file of the flag -cluster for appending. Without the flag, it skips the test.
func openDowntimeTable(t *testing.T) *os.File {
	if *downtimeFile == "" {
		t.Skip("needs -cluster; run ./scripts/test release wine")
	}
	table, err := os.OpenFile(*downtimeFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	must(t, err)
	t.Cleanup(func() { table.Close() })
	return table
}

// A labCluster is a cluster of wine machines in a lab.
type labCluster struct {
	*wincluster.Cluster
	lab      *lab.Lab
	observer *lab.Observer
}

func newCluster(t *testing.T) *labCluster {
	bin := t.TempDir()
	overlay, err := WriteOverlay(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "build", "-tags", "wine", "-overlay", overlay, "-o", bin+"/", "hacluster/cmd/had",
		"hacluster/cmd/hactl",
		lab.TestService)
	build.Env = append(os.Environ(), "GOOS=windows", "GOARCH=amd64", "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	l, err := lab.New(t.Context(), lab.Options{Nodes: []string{"n1", "n2", "witness"}, Client: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := l.Client().Do(shortenARPCache); err != nil {
		t.Fatal(err)
	}
	observer, err := l.Observe(lab.ObserveOptions{Addrs: []netip.Addr{l.VIP(0).Addr()}})
	if err != nil {
		t.Fatal(err)
	}
	var nodes []*wincluster.Node
	var starts sync.WaitGroup
	for _, n := range l.Nodes() {
		h := &host{Node: n}
		nodes = append(nodes, &wincluster.Node{Host: h, Name: n.Name, Addr: n.Addr(0), Client: startClient(t, l, n.Addr(0))})
		starts.Go(func() {
			if err := h.startMachine(); err != nil {
				t.Error(err)
			}
		})
		t.Cleanup(func() {
			if h.machine != nil {
				_ = h.machine.Close() // A fault may already have killed the machine.
			}
		})
	}
	starts.Wait()
	if t.Failed() {
		t.FailNow()
	}
	c := &wincluster.Cluster{Members: [2]*wincluster.Node(nodes), Witness: nodes[2], VIP: l.VIP(0),
		Client: startClient(t, l, l.VIP(0).Addr()), Dir: bin}
	return &labCluster{Cluster: c, lab: l, observer: observer}
}

// The cluster must keep its service available through each fault, without running it twice (S2) or having the
// VIP on two nodes (S1). The VIP is managed with Linux's ip(8), so the test verifies the order of had's
// actions but not the Windows network stack.
func TestWindowsClusterSurvivesFaults(t *testing.T) {
	table := openDowntimeTable(t)
	c := newCluster(t)
	c.Form(t)
	c.RunFaults(t, table)
	// Some self-test checks fail because wine lacks the features, but the self-test must run to completion.
	unused := netip.PrefixFrom(c.VIP.Addr().Next(), c.VIP.Bits())
	page, _ := c.Witness.Run(filepath.Join(c.Dir, "had.exe"), "selftest", unused.String())
	for _, want := range []string{"ok           an added address is usable", "another node takes over after",
		"not checked  a neighbor", "not checked  had follows no junction"} {
		if !strings.Contains(page, want) {
			t.Errorf("had selftest does not say %q:\n%s", want, page)
		}
	}
	c.checkSingleVIP(t)
}

// checkSingleVIP checks that the VIP has never been on two nodes (S1).
func (c *labCluster) checkSingleVIP(t *testing.T) {
	held, err := c.observer.Report(time.Time{})
	if err != nil {
		t.Error(err)
	}
	for _, o := range held.Overlaps {
		t.Errorf("S1: %s was on %v for %v", o.Addr, o.Nodes, o.To.Sub(o.From))
	}
}
