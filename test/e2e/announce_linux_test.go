//go:build release

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

// routeAllNodes puts each node into a subnet of its own, with the client machine as the router. The switch drops all
// frames between two nodes, including ARP.
func routeAllNodes(l *lab.Lab) error {
	router := l.Client().Addr(0)
	scripts := map[*lab.Node]string{l.Client(): "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/send_redirects"}
	for i, n := range l.Nodes() {
		scripts[n] = fmt.Sprintf("ip -4 addr flush eth0; ip addr add %s/32 dev eth0; ip route add default via %s dev eth0 onlink",
			n.Addr(0), router)
		for _, other := range l.Nodes()[:i] {
			if err := l.Partition(n.Name, other.Name); err != nil {
				return err
			}
		}
	}
	for n, script := range scripts {
		if out, err := exec.Command("nsenter", "--net="+n.NetNS(), "sh", "-ec", script).CombinedOutput(); err != nil {
			return fmt.Errorf("routing %s: %w: %s", n.Name, err, out)
		}
	}
	return nil
}

// announceConfig returns the usual configuration with arp = false and an announce command.
func (f *fixture) announceConfig(command ...string) string {
	text, err := f.Config()
	f.must(err)
	for i, arg := range command {
		command[i] = strconv.Quote(arg)
	}
	return strings.NewReplacer("[[group]]\n", "[[group]]\nannounce = ["+strings.Join(command, ", ")+"]\n",
		"type = \"address\"\n", "type = \"address\"\narp = false\n").Replace(text)
}

func (f *fixture) waitAvailability(owner string, want cluster.Availability) {
	f.t.Helper()
	f.waitForStatus(fmt.Sprintf("the group is %s on %s", want, owner), func(st api.Status) bool {
		return MainGroup(st).Owner == owner && MainGroup(st).Availability == want
	})
}

func (f *fixture) logHactl(node string, args ...string) {
	out, _ := f.Hactl(f.ctx, node, args...) // The exit code only repeats the health.
	f.t.Logf("hactl %s\n%s", strings.Join(args, " "), out)
}

func TestAnnounceInRoutedNetwork(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{NoApply: true, Prepare: routeAllNodes, RequestInterval: 20 * time.Millisecond})
	f.VIP = netip.MustParsePrefix("198.19.0.5/32")
	dir := f.Lab.Dir()
	setRoute := fmt.Sprintf("nsenter --net=%s ip route replace $HAD_ADDRESS via $HAD_NODE_ADDRESS", f.Lab.Client().NetNS())
	// A file named after a node injects a fault into that node's command.
	fault := func(node string) string { return filepath.Join(dir, node+".fault") }
	inject := func(node, commands string) { f.must(os.WriteFile(fault(node), []byte(commands), 0o644)) }
	text := f.announceConfig("sh", "-ec", fmt.Sprintf(". %s; %s", fault("$HAD_NODE"), setRoute))
	for _, node := range members {
		inject(node, "")
	}
	f.must(f.Apply(f.ctx, text))
	f.mustBeReady()
	f.must(f.StartInstruments())
	began := time.Now()
	waitServedBy := func(what, node string, since time.Time) {
		t.Helper()
		f.eventually(node+" answers after "+what, func() (bool, string) { return f.Client.AnsweredBy(node, since), "no response" })
		t.Logf("%s: %s answered after %s", what, node, time.Since(since).Round(time.Millisecond))
	}
	f.waitForStatus("both other nodes verify the group", func(st api.Status) bool {
		return len(MainGroup(st).Verification.By) == 2 && st.Health == api.HealthOK
	})

	first := f.owner()
	second := OtherMember(first)
	since := time.Now()
	_, err := f.Hactl(f.ctx, first, "switchover", Group, "--wait")
	f.must(err)
	waitServedBy("a switchover", second, since)

	// A late call of the previous owner takes the traffic away, but that node must not answer.
	late := exec.Command("sh", "-c", setRoute)
	late.Env = append(os.Environ(), "HAD_ADDRESS="+f.VIP.Addr().String(), "HAD_NODE_ADDRESS="+f.addr(first))
	f.must(late.Run())
	since = time.Now()
	waitServedBy("a late call", second, since)
	if f.Client.AnsweredBy(first, since) {
		t.Errorf("%s answered although it is not the owner", first)
	}

	// A failure after the first success is only a warning, even if the agent restarts.
	inject(second, "echo the router refused the change; exit 1")
	f.must(f.RestartAgent(second))
	f.waitForStatus("the failure is reported", func(st api.Status) bool { return st.HasIncident(catalog.AnnounceFailed) })
	f.waitAvailability(second, cluster.Up)

	// A failure on a new owner is an outage, which ends without any further action when the command works.
	inject(second, "")
	inject(first, "echo the router refused the change; exit 1")
	f.mustBeReady()
	_, err = f.Hactl(f.ctx, first, "switchover", Group)
	f.must(err)
	f.waitAvailability(first, cluster.Down)
	f.waitForStatus("the outage is reported", func(st api.Status) bool { return st.HasIncident(catalog.GroupDown) })
	f.logHactl(first, "status")
	f.logHactl(first, "why")
	since = time.Now()
	inject(first, "")
	waitServedBy("a repair of the command", first, since)
	f.waitAvailability(first, cluster.Up)

	// The owner is cut off while its command hangs.
	pidFile := filepath.Join(dir, "hung.pid")
	inject(first, "echo $$ >"+pidFile+"; sleep 600")
	var pid []byte
	f.eventually("the command hangs", func() (bool, string) {
		pid, err = os.ReadFile(pidFile)
		return len(pid) > 0, fmt.Sprint(err)
	})
	since = time.Now()
	f.must(f.Lab.Node(first).Silence())
	waitServedBy("the loss of the owner", second, since)
	f.eventually("the command is killed", func() (bool, string) {
		_, err := os.Stat("/proc/" + strings.TrimSpace(string(pid)))
		return err != nil, "it still runs"
	})
	if took := time.Since(since); took > 20*time.Second {
		t.Errorf("the command was killed after %s, so by its timeout and not at the end of the lease", took)
	}
	f.expectNoSplitBrain(began)
}

// The boot guard sends no ARP probe for such an address, so only a response of the service can hold it back.
func TestBootGuardFindsVirtualIPWithoutARP(t *testing.T) {
	f, owner, standby := newTwoNodeFixture(t)
	f.runScript(owner, `hactl config show | sed -e '/^witnesses/d' -e '/^type = "address"/a arp = false' >/root/routed.toml &&
		grep 'arp = false' /root/routed.toml && hactl apply --yes --wait /root/routed.toml`)
	f.must(f.Lab.Node(owner).PowerCut())
	f.forceQuorum(standby)
	f.runCommand(standby, "nft", "add table inet apart; add chain inet apart in { type filter hook input priority 0; }; "+
		"add rule inet apart in ip saddr "+f.addr(owner)+" th dport { 7400, 7401 } drop")
	f.must(f.PowerOn(owner))
	f.expectBootGuardHolds(owner)
}

// The group has no virtual IP and its service runs on every node, so only the DNS record distinguishes the owner.
func TestDNSExample(t *testing.T) {
	t.Parallel()
	needPrograms(t, "named", "tsig-keygen", "nsupdate", "dig")
	f := newFixture(t, Options{NoApply: true, Prepare: routeAllNodes})
	server, dir := f.Lab.Client(), f.Lab.Client().Path("var")
	key, err := exec.Command("tsig-keygen", "had").Output()
	f.must(err)
	for name, text := range map[string]string{
		"dns.key": string(key),
		"zone":    "$TTL 300\n@ SOA ns admin 1 300 300 300 300\n@ NS ns\nns A " + server.Addr(0).String() + "\nalias CNAME ns\n",
		"named.conf": fmt.Sprintf(`options { directory %q; pid-file none; session-keyfile none; recursion no; dnssec-validation no; };
controls {};
include "dns.key";
zone "example.org" { type primary; file "zone"; update-policy { grant had name idm.example.org. A AAAA; grant had name alias.example.org. A; }; };
`, dir),
	} {
		f.must(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	_, err = server.Start(lab.ProcOptions{Name: "named", Dir: dir, Args: []string{"named", "-g", "-4", "-n", "1", "-c", dir + "/named.conf"}})
	f.must(err)
	query := func(name, recordType string) string {
		out, _ := server.Command(f.ctx, "dig", "+short", "@"+server.Addr(0).String(), name, recordType).Output()
		return strings.TrimSpace(string(out))
	}
	waitRecord := func(what, node string) {
		t.Helper()
		since := time.Now()
		f.eventually("the record points to "+node, func() (bool, string) {
			got := query("idm.example.org", "A")
			return got == f.addr(node), got
		})
		t.Logf("%s: the record pointed to %s after %s", what, node, time.Since(since).Round(time.Millisecond))
		f.waitAvailability(node, cluster.Up)
	}

	script := filepath.Join(moduleRoot(), "examples", "dns-failover", "dns-update")
	args := []string{server.Addr(0).String(), filepath.Join(dir, "dns.key"), "idm.example.org"}
	text := f.announceConfig(append([]string{script}, args...)...)
	address := fmt.Sprintf("[[group.resource]]\nname = \"vip\"\ntype = \"address\"\narp = false\naddress = %q\n", f.VIP)
	f.must(f.Apply(f.ctx, strings.Replace(text, address, "", 1)))
	f.mustBeReady()
	first := f.owner()
	second := OtherMember(first)
	waitRecord("the first start", first)
	f.logHactl(first, "status")
	f.logHactl(first, "config", "check", filepath.Join(f.Lab.Dir(), "cluster.toml"))
	f.logHactl(first, "simulate", first+" dies")

	runScript := func(name string) error {
		cmd := f.Lab.Node(first).Command(f.ctx, script, args[0], args[1], name, "other=192.0.2.1", first+"="+f.addr(first))
		cmd.Env = append(os.Environ(), "HAD_NODE="+first, "HAD_NODE_ADDRESS=host.example.org")
		return cmd.Run()
	}
	soa := query("example.org", "SOA")
	f.must(runScript("idm.example.org"))
	if after := query("example.org", "SOA"); after != soa {
		t.Errorf("a repeated update changed the zone from %q to %q", soa, after)
	}
	if runScript("forbidden.example.org") == nil {
		t.Error("the script succeeded although the server refused the update")
	}
	if runScript("alias.example.org") == nil {
		t.Error("the script succeeded although the server ignores an address for a CNAME")
	}

	f.must(f.signalService(first, (*lab.Node).Kill9))
	waitRecord("a crash of the service", second)
	f.mustBeReady()
	f.must(f.Lab.Node(second).PowerCut())
	waitRecord("a power failure", first)
}

func needPrograms(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("needs %s, which ./scripts/test release e2e installs", name)
		}
	}
}
