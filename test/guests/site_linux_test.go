//go:build release

package guests

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

// The nodes of the cluster. The peer and the witness are systemd nodes on the kernel of the host.
const guest, peer, witness = "guest", "peer", "witness"

// An emulated kernel needs longer than the default kill_timeout to freeze or kill a service.
const clusterFile = `name = "lab"
[[group]]
name = "app"
standby = "cold"
resource = [
  { name = "web", type = "systemd", unit = "app.service", kill_timeout = "4s" },
  { name = "worker", type = "process", command = ["/bin/sleep", "infinity"], kill_timeout = "4s" },
  { name = "vip", type = "address", address = "%s" },
  { name = "vip6", type = "address", address = "%s" },
]
`

const installScript = `cd /var/tmp
	install testservice /usr/local/bin/
	printf '[Service]\nExecStart=/usr/local/bin/testservice -name %%H\n' >/etc/systemd/system/app.service
	dpkg -i had.deb`

// A site is a running cluster with one guest, and clients of its two virtual IPs.
type site struct {
	platform
	lab     *lab.Lab
	vm      machine
	base    string // the image of the systemd nodes
	systems map[string]*lab.System
	vips    []netip.Addr
	clients []*lab.Client // one for each virtual IP
	prober  *lab.Prober
}

// startSite installs had.deb and testservice from the directory files on all nodes, and starts the group on the peer.
func startSite(t *testing.T, p platform, files string) *site {
	s := &site{platform: p, systems: map[string]*lab.System{}}
	image, err := buildImage(t.Context(), p)
	must(t, err)
	s.base, err = lab.SystemdBase(t.Context(), lab.BaseOptions{Packages: lab.ServicePackages})
	must(t, err)
	s.lab, err = lab.New(t.Context(), lab.Options{Name: "guests", Nodes: []string{guest, peer, witness, fileServer},
		Client: true, IPv6: true})
	must(t, err)
	s.vm = machine{node: s.lab.Node(guest), image: image, kernelArgs: p.kernelArgs}
	t.Cleanup(func() {
		if t.Failed() {
			s.logDiagnostics(t)
		}
		must(t, s.lab.Close())
	})

	s.vm.prepare(t, files)
	s.vm.powerOn(t)
	network := fmt.Sprintf("%s\nip address add %s/24 dev %s\nip address add %s/64 dev %[3]s nodad",
		p.network, s.vm.node.Addr(0), p.link, s.vm.node.Addr6(0))
	s.shell(t, guest, "echo '"+network+"' >/etc/lab-network; . /etc/lab-network")
	s.shell(t, guest, "mkdir /etc/systemd/system/had.service.d; echo '"+p.dropIn+"' >/etc/systemd/system/had.service.d/lab.conf")
	s.shell(t, guest, "tar -xf /dev/vdb --no-overwrite-dir -C /var/tmp\n"+installScript+"; sync")
	t.Log("installed on Linux", s.shell(t, guest, "uname -r"))
	for _, name := range []string{peer, witness} {
		s.bootSystemd(t, name)
		for _, file := range []string{"/had.deb", "/testservice"} {
			must(t, s.systems[name].CopyIn(files+file, "/var/tmp"+file))
		}
		s.shell(t, name, installScript)
	}

	// The configuration comes before the guest, which is too slow for the timers of a cluster that has none.
	first := s.lab.Node(peer).Addr(0)
	must(t, s.systems[peer].WriteFile("/cluster.toml", fmt.Appendf(nil, clusterFile, s.lab.VIP(0), s.lab.VIP6(0)), 0o600))
	s.shell(t, peer, fmt.Sprintf("hactl init --cluster lab --address %s; hactl apply --yes /cluster.toml", first))
	join := func(node, role string) {
		token := regexp.MustCompile(`had2\.[0-9a-f.]+`).FindString(s.shell(t, peer, "hactl token --role "+role))
		s.shell(t, node, fmt.Sprintf("hactl --timeout 2m join %s --role %s --address %s --token %s",
			first, role, s.lab.Node(node).Addr(0), token))
	}
	join(witness, "witness")
	join(guest, "member")

	s.vips = []netip.Addr{s.lab.VIP(0).Addr(), s.lab.VIP6(0).Addr()}
	s.prober, err = s.lab.Probe(lab.ProbeOptions{Addrs: s.vips, Interval: 100 * time.Millisecond})
	must(t, err)
	for _, vip := range s.vips {
		client, err := s.lab.StartClient(lab.ClientOptions{Target: netip.AddrPortFrom(vip, 8080),
			Interval: 500 * time.Millisecond, Timeout: 5 * time.Second})
		must(t, err)
		s.clients = append(s.clients, client)
	}
	s.awaitServer(t, peer)
	return s
}

func (s *site) bootSystemd(t *testing.T, node string) {
	system, err := s.lab.Node(node).BootSystemd(t.Context(), s.base)
	must(t, err)
	s.systems[node] = system
}

// run runs a shell script on a node and returns its output.
func (s *site) run(node, script string) (out string, err error) {
	if node == guest {
		out, err = s.vm.run(script)
	} else {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		var raw []byte
		raw, err = s.systems[node].Exec(ctx, "sh", "-ec", script).CombinedOutput()
		out = string(raw)
	}
	if err != nil {
		err = fmt.Errorf("running %q on %s: %w\n%s", script, node, err, out)
	}
	return strings.TrimSpace(out), err
}

// shell is like run, but the script must succeed.
func (s *site) shell(t *testing.T, node, script string) string {
	t.Helper()
	out, err := s.run(node, script)
	must(t, err)
	return out
}

// awaitScript waits until a script succeeds in the guest.
func (s *site) awaitScript(t *testing.T, what, script string) {
	t.Helper()
	await(t, what, func() error {
		_, err := s.run(guest, script)
		return err
	})
}

// awaitServer waits until a node answers the requests to both virtual IPs.
func (s *site) awaitServer(t *testing.T, node string) {
	t.Helper()
	since := time.Now()
	await(t, node+" serves the clients", func() error {
		answers, err := s.prober.Report(since)
		must(t, err)
		for i, client := range s.clients {
			if !client.AnsweredBy(node, since) || answers.Answers[node] == 0 {
				return fmt.Errorf("it does not answer for %s", s.vips[i])
			}
		}
		return nil
	})
}

// observeFor lets the clients send requests for a period, and waits for their results.
func (s *site) observeFor(t *testing.T, period time.Duration) {
	t.Helper()
	end := time.Now().Add(period)
	for _, client := range s.clients {
		testutil.EventuallyWithin(t, patience, "the requests have ended", func() bool { return time.Now().After(end) && client.IsSettled(end) })
	}
}

// awaitReady waits until the group is online and could fail over.
func (s *site) awaitReady(t *testing.T) (st api.Status) {
	t.Helper()
	await(t, "the cluster is ready", func() error {
		out, _ := s.run(peer, "hactl status -o json") // An open incident changes the exit status.
		st = api.Status{}
		if err := json.Unmarshal([]byte(out), &st); err != nil || st.Stale || len(st.Groups) != 1 {
			return fmt.Errorf("no current status: %s", out)
		}
		g := st.Groups[0]
		if g.State != api.GroupOnline || len(g.Standbys) != 1 || !g.Standbys[0].Ready || st.Quorum.FailureTolerance() < 1 {
			return fmt.Errorf("the group is %s, its standbys are %v, and quorum is %v", g.State, g.Standbys, st.Quorum)
		}
		return nil
	})
	return st
}

// moveTo makes a node the owner of the group.
func (s *site) moveTo(t *testing.T, node string) {
	t.Helper()
	// The cluster refuses a switchover while the heartbeats of a busy guest are late.
	await(t, "the switchover is done", func() (err error) {
		if s.awaitReady(t).Groups[0].Owner != node {
			_, err = s.run(peer, "hactl --timeout 2m switchover app --wait --to "+node)
		}
		return err
	})
	s.awaitReady(t)
	s.awaitServer(t, node)
}

func (s *site) logDiagnostics(t *testing.T) {
	console, _ := os.ReadFile(s.vm.node.Path("log", "qemu.log"))
	out, _ := s.run(guest, "ip -o address; journalctl -n 600 --no-pager")
	t.Logf("--- guest\n%s\n%s", console, out)
	if s.systems[witness] != nil {
		out, _ = s.run(witness, "hactl status || true; hactl events")
		t.Logf("--- cluster\n%s", out)
	}
}
