//go:build release

package lab

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
)

// canPing reports whether a single ping is answered within 200 ms.
func canPing(t *testing.T, from *Node, to netip.Addr) bool {
	t.Helper()
	return from.Ping(to, 200*time.Millisecond) == nil
}

// waitReachable waits until a ping is answered.
func waitReachable(t *testing.T, from *Node, to netip.Addr) {
	t.Helper()
	testutil.Eventually(t, from.Name+" reaches "+to.String(), func() bool { return canPing(t, from, to) })
}

func TestNewBuildsTopologyAndCloseRemovesIt(t *testing.T) {
	l := newLab(t, Options{Client: true, IPv6: true, Networks: 2})
	for _, from := range append(l.Nodes(), l.Client()) {
		for _, to := range append(l.Nodes(), l.Client()) {
			waitReachable(t, from, to.Addr(0))
			waitReachable(t, from, to.Addr6(0))
		}
		waitReachable(t, from, hostAddr(0, 1))
	}
	waitReachable(t, l.Node("n1"), l.Node("n3").Addr(1))
	if canPing(t, l.Client(), l.Node("n1").Addr(1)) {
		t.Error("the client reaches the second network")
	}
	if out, err := l.Node("n2").Command(t.Context(), "ip", "-br", "addr", "show", "dev", "eth0").Output(); err != nil ||
		!strings.Contains(string(out), "198.18.0.12/24") {
		t.Errorf("eth0 of n2: %s %v", out, err)
	}
	dir := l.Dir()
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Errorf("directory %s is left", dir)
	}
}

func TestFreezeStopAndKillProcesses(t *testing.T) {
	l := newLab(t, Options{Nodes: []string{"n1", "n2"}})
	n := l.Node("n1")
	p := startService(t, n, "-ignore-term")
	url := "http://" + n.Addr(0).String() + ":8080/"
	ask := func() error {
		return l.Node("n2").Command(t.Context(), "curl", "-sf", "--max-time", "0.2", url).Run()
	}
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("needs curl: ", err)
	}
	up := func() bool { return ask() == nil }
	testutil.Eventually(t, "service answers", up)
	for name, f := range map[string]struct{ inject, undo func() error }{
		"process": {p.Freeze, p.Thaw},
		"pid":     {func() error { return n.Freeze(p.PID()) }, func() error { return n.Thaw(p.PID()) }},
		"all":     {n.FreezeAll, n.ThawAll},
		"hang":    {func() error { return p.Signal(unix.SIGUSR1) }, func() error { return p.Signal(unix.SIGUSR2) }},
	} {
		if err := f.inject(); err != nil {
			t.Fatalf("freezing %s: %v", name, err)
		}
		testutil.Eventually(t, name+" is frozen", func() bool { return !up() })
		if err := f.undo(); err != nil {
			t.Fatalf("thawing %s: %v", name, err)
		}
		testutil.Eventually(t, name+" is thawed", up)
	}
	if err := l.Node("n2").Kill9(p.PID()); err == nil {
		t.Error("a node killed a process of another node")
	}
	if err := p.Stop(50 * time.Millisecond); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Errorf("stopping a service that ignores SIGTERM: %v", err)
	}
	if s, at := p.State(); s != "signal: killed" || time.Since(at) > time.Minute {
		t.Errorf("state %q at %s", s, at)
	}
	if b, err := os.ReadFile(p.Log); err != nil || !strings.Contains(string(b), "serving node=n1") {
		t.Errorf("log %q %v", b, err)
	}
}

func TestNetworkFaults(t *testing.T) {
	l := newLab(t, Options{Client: true, Networks: 2})
	n1, n2, n3, c := l.Node("n1"), l.Node("n2"), l.Node("n3"), l.Client()
	type reach struct {
		from, to *Node
		want     bool
	}
	check := func(what string, rs ...reach) {
		t.Helper()
		for _, r := range rs {
			if r.want { // The kernel retries a failed neighbor only once per second.
				waitReachable(t, r.from, r.to.Addr(0))
			} else if canPing(t, r.from, r.to.Addr(0)) {
				t.Errorf("%s: %s reaches %s", what, r.from.Name, r.to.Name)
			}
		}
	}
	check("at first", reach{n1, n2, true})
	must(t, l.Partition("n1", "n2"))
	check("partition", reach{n1, n2, false}, reach{n1, n3, true}, reach{n1, c, true})
	if canPing(t, n1, n2.Addr(1)) {
		t.Error("partition: the second network is open")
	}
	must(t, l.Heal())
	must(t, l.Partition("n1", "n2", 0))
	waitReachable(t, n1, n2.Addr(1))
	must(t, l.Heal())
	must(t, l.IsolateFromPeers("n1"))
	check("isolated", reach{n1, n2, false}, reach{n3, n1, false}, reach{n2, n3, true}, reach{c, n1, true})
	must(t, l.Heal())
	check("healed", reach{n1, n2, true}, reach{n3, n1, true})

	must(t, l.PartitionOneWay("n1", "n2"))
	before := receivedFrameCount(t, n1)
	canPing(t, n2, n1.Addr(0))
	if receivedFrameCount(t, n1) == before {
		t.Error("one way: nothing of n2 arrives at n1")
	}
	check("one way", reach{n1, n2, false})
	must(t, l.Heal())
	for what, f := range map[string]func(string, ...int) error{"out": l.IsolateOutgoing, "in": l.IsolateIncoming} {
		must(t, f("n1"))
		check(what, reach{n1, n2, false}, reach{n3, n1, false}, reach{n2, n3, true}, reach{c, n1, true})
		// The counters include unrelated multicast traffic such as neighbor discovery. A blocked path is
		// quiet in at least one of several attempts, and an open path in none.
		wantOut, wantIn := what != "out", what != "in"
		var gotOut, gotIn bool
		for range 4 {
			before1, before2 := receivedFrameCount(t, n1), receivedFrameCount(t, n2)
			canPing(t, n2, n1.Addr(0))
			canPing(t, n1, n2.Addr(0))
			gotOut = receivedFrameCount(t, n2) > before2
			gotIn = receivedFrameCount(t, n1) > before1
			if gotOut == wantOut && gotIn == wantIn {
				break
			}
		}
		if gotOut != wantOut || gotIn != wantIn {
			t.Errorf("isolated %s: frames from n1 reach n2: %v, from n2 reach n1: %v", what, gotOut, gotIn)
		}
		must(t, l.Partition("n2", "n3"))
		must(t, l.Reconnect("n1"))
		check("n1 reconnected", reach{n1, n2, true}, reach{n2, n3, false})
		must(t, l.Heal())
	}

	must(t, n1.Silence())
	check("silent", reach{n1, n2, false}, reach{c, n1, false})
	if got := carrier(t, n1); got != "1" {
		t.Errorf("silent: carrier %q", got)
	}
	must(t, n1.Unsilence())
	must(t, n1.CableOut(0))
	check("cable out", reach{n1, n2, false})
	if got := carrier(t, n1); got != "0" {
		t.Errorf("cable out: carrier %q", got)
	}
	waitReachable(t, n1, n2.Addr(1))
	must(t, n1.CableIn())
	check("cable in", reach{n1, n2, true})

	must(t, l.Loss("n1", 50))
	waitReachable(t, n2, n1.Addr(0))
	lost, err := n2.PingMany(n1.Addr(0), 200, 0, 5*time.Millisecond)
	if err != nil || lost < 110 || lost > 190 {
		t.Errorf("loss of 50 %% each way: %d of 200 lost, want about 150: %v", lost, err)
	}
}

// carrier returns "1" if the node's eth0 has a carrier and "0" otherwise.
func carrier(t *testing.T, n *Node) string {
	t.Helper()
	link, err := n.ns.handle.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	if link.Attrs().RawFlags&unix.IFF_LOWER_UP != 0 {
		return "1"
	}
	return "0"
}

// receivedFrameCount returns the number of frames that the node's eth0 has received.
func receivedFrameCount(t *testing.T, n *Node) uint64 {
	t.Helper()
	link, err := n.ns.handle.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	return link.Attrs().Statistics.RxPackets
}

func TestPowerCutKeepsOnlyFiles(t *testing.T) {
	l := newLab(t, Options{Client: true, IPv6: true})
	n := l.Node("n1")
	p := startService(t, n)
	// A process that leaves the network namespace still belongs to the node.
	script := "unshare --net sleep 1000 & echo $! > stray.pid; wait"
	if _, err := n.Start(ProcOptions{Name: "stray", Args: []string{"/bin/sh", "-c", script}}); err != nil {
		t.Fatal(err)
	}
	stray := 0
	testutil.Eventually(t, "a process outside of the network namespace", func() bool {
		b, _ := os.ReadFile(n.Path("stray.pid"))
		stray, _ = strconv.Atoi(strings.TrimSpace(string(b)))
		link, err := netnsID(stray)
		return stray > 0 && err == nil && link != n.ns.id
	})
	if err := n.AddAddr(l.VIP(0)); err != nil {
		t.Fatal(err)
	}
	if err := n.Command(t.Context(), "nft", "add table inet x").Run(); err != nil {
		t.Fatal(err)
	}
	if err := n.FreezeAll(); err != nil { // The power cut must kill frozen processes and thaw the node.
		t.Fatal(err)
	}
	if err := n.Command(t.Context(), "true").Run(); err == nil || !strings.Contains(err.Error(), "frozen") {
		t.Errorf("a command in a frozen node: %v", err)
	}
	start := time.Now()
	if err := n.PowerCut(); err != nil {
		t.Fatal(err)
	}
	t.Logf("power cut took %s", time.Since(start))
	if s, _ := p.State(); s != "signal: killed" {
		t.Errorf("service: %q", s)
	}
	if _, err := netnsID(stray); err == nil && n.cgroup != nil {
		t.Error("a process outside of the network namespace lives")
	}
	if a, err := n.Addrs(); err != nil || len(a) > 0 {
		t.Errorf("addresses left: %v %v", a, err)
	}
	if canPing(t, l.Client(), n.Addr(0)) {
		t.Error("answers without power")
	}
	if err := n.PowerOn(); err != nil {
		t.Fatal(err)
	}
	if a, err := n.Addrs(); err != nil || len(a) != 2 {
		t.Errorf("addresses after power on: %v %v", a, err)
	}
	waitReachable(t, l.Client(), n.Addr(0))
	if out, err := n.Command(t.Context(), "nft", "list", "ruleset").Output(); err != nil || len(out) > 0 {
		t.Errorf("packet filters left: %s %v", out, err)
	}
	if _, err := os.Stat(n.Path("log", "service.log")); err != nil {
		t.Error(err)
	}
}

// holdLab is the main function of a child process that creates a lab and waits to be killed.
func holdLab() int {
	l, err := New(context.Background(), Options{Nodes: []string{"n1"}})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if _, err := l.Node("n1").Start(ProcOptions{Name: "sleep", Args: []string{"sleep", "1000"}}); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	fmt.Println(l.Prefix())
	select {}
}

func TestSweepStaleRemovesOnlyOrphanedLabs(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()) // Use a registry that no other test process sweeps.
	living := newLab(t, Options{Nodes: []string{"n1"}})
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), holderEnv+"=1")
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var prefix string
	if _, err := fmt.Fscanln(out, &prefix); err != nil {
		t.Fatal(err)
	}
	if swept, err := SweepStale(); err != nil || len(swept) > 0 {
		t.Fatalf("swept while the holder lives: %v %v", swept, err)
	}
	var st unix.Stat_t
	if err := unix.Stat(filepath.Join(netnsDir, prefix+"-n1"), &st); err != nil {
		t.Fatal(err)
	}
	link := fmt.Sprintf("net:[%d]", st.Ino)
	testutil.Eventually(t, "the holder's node runs a process",
		func() bool { return len(pidsIn(link)) > 0 })
	cmd.Process.Kill()
	cmd.Wait()
	swept, err := SweepStale()
	if err != nil || len(swept) != 1 || swept[0] != prefix {
		t.Fatalf("swept %v, want %s: %v", swept, prefix, err)
	}
	if left := pidsIn(link); len(left) > 0 {
		t.Errorf("processes left: %v", left)
	}
	left, _ := filepath.Glob(filepath.Join(netnsDir, prefix+"*"))
	dirs, _ := filepath.Glob(filepath.Join(os.TempDir(), prefix+"*"))
	if len(left)+len(dirs) > 0 {
		t.Errorf("left: %v %v", left, dirs)
	}
	waitReachable(t, living.Node("n1"), hostAddr(0, 1)) // The sweep must spare a lab that is in use.
}

func TestOnlySweepAllRemovesDetachedLab(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	l := newLab(t, Options{Nodes: []string{"n1"}})
	p, err := l.Node("n1").Start(ProcOptions{Name: "sleep", Args: []string{"sleep", "1000"}})
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Detach(); err != nil {
		t.Fatal(err)
	}
	if swept, err := SweepStale(); err != nil || len(swept) > 0 {
		t.Fatalf("swept %v %v", swept, err)
	}
	if s, _ := p.State(); s != "" {
		t.Errorf("process of a detached lab: %s", s)
	}
	if swept, err := SweepAll(); err != nil || len(swept) != 1 {
		t.Fatalf("swept %v %v", swept, err)
	}
	<-p.Done()
}

func TestLabWorksWithoutRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to switch users")
	}
	dir, err := os.MkdirTemp("", "had-lab-user-") // Other users cannot access t.TempDir.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	const nobody = 65534
	b, err := os.ReadFile(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(dir, "lab.test")
	for _, err := range []error{os.WriteFile(bin, b, 0o755), os.Chown(dir, nobody, nobody), os.Chmod(dir, 0o755)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), bin, "-test.v", "-test.run=^TestObserverDetectsDuplicateVIP$")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "TMPDIR="+dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	out, err := cmd.CombinedOutput()
	if strings.Contains(string(out), "--- SKIP") || strings.Contains(string(out), ErrNotPermitted.Error()) {
		t.Skipf("needs user namespaces: %s", out)
	}
	if err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Errorf("as an ordinary user: %v\n%s", err, out)
	}
}
