//go:build release

package guests

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

var packageFlag = flag.String("guests.package", "", "absolute path of the amd64 package to test; built by default")

// A platform is an operating system of the guest.
type platform struct {
	suite      string
	packages   []string
	kernelArgs string
	network    string // a script that creates the interface link
	link       string
	dropIn     string // for had.service
	verify     string // a script that fails unless the guest is what it is meant to be
	canFreeze  bool
	prepare    func(*site, *testing.T) // runs before the first scenario; optional
	scenarios  []scenario
}

// A scenario begins with a ready cluster in which owner runs the group.
type scenario struct {
	name  string
	owner string
	run   func(*site, *testing.T)
}

var commonScenarios = []scenario{
	{"takeover", peer, (*site).testTakeover},
	{"abilities", guest, (*site).testAbilities},
	{"agent-restart", guest, (*site).testAgentRestart},
	{"lease-expiry", guest, (*site).testLeaseExpiry},
	{"lease-expiry-while-had-hangs", guest, (*site).testHang},
	{"cleanup-after-crash", guest, (*site).testCleanup},
	{"reboot", guest, (*site).testReboot},
	{"power-off", guest, (*site).testPowerOff},
}

// This guest comes as close to RHEL 8 as Debian can. The name of its interface is too long for an address label.
func TestDebian11(t *testing.T) {
	testPlatform(t, platform{
		suite:      "bullseye",
		packages:   []string{"ufw"},
		kernelArgs: "systemd.unified_cgroup_hierarchy=0 systemd.legacy_systemd_cgroup_controller=1",
		network:    "ip link set eth0 name enp129s0f1np1 up",
		link:       "enp129s0f1np1",
		dropIn:     "[Service]\nSystemCallFilter=~pidfd_open clone3\nSystemCallErrorNumber=ENOSYS\nRestrictRealtime=yes",
		verify:     "uname -r | grep ^5.10; ! grep cgroup2 /proc/mounts",
		prepare:    (*site).addProbe,
		scenarios:  slices.Concat([]scenario{{"waiting-clients", peer, (*site).testWaitingClientsBehindUFW}}, commonScenarios),
	})
}

// The switch of the lab has no VLANs, so tc adds and removes the tag where a frame enters and leaves the guest.
func TestDebian12(t *testing.T) {
	testPlatform(t, platform{
		suite:      "bookworm",
		packages:   []string{"selinux-policy-default", "policycoreutils", "selinux-utils"},
		kernelArgs: "security=selinux selinux=1 enforcing=0", // See lab.service in image.sh.
		network: `ip link add bond0 address $(cat /sys/class/net/eth0/address) type bond mode active-backup miimon 100
			for card in eth0 eth1; do
				ip link set $card master bond0
				tc qdisc add dev $card clsact
				tc filter add dev $card ingress matchall action vlan push id 100
				tc filter add dev $card egress matchall action vlan pop
			done
			ip link set bond0 up
			ip link add link bond0 name bond0.100 up type vlan id 100`,
		link:      "bond0.100",
		verify:    `getenforce | grep Enforcing; ! journalctl -b _TRANSPORT=audit | grep -E 'denied.*\b(had|hactl)\b'`,
		canFreeze: true,
		prepare:   (*site).addProbe,
		scenarios: slices.Concat(commonScenarios, []scenario{
			{"waiting-clients", peer, (*site).testWaitingClients},
			{"power-cuts-with-mirror", guest, (*site).testPowerCutsWithMirror},
			{"bond-failover", guest, (*site).testBondFailover},
		}),
	})
}

// buildPackage returns the path of a Debian package of this source tree.
func buildPackage(t *testing.T, architecture string) string {
	dist := t.TempDir()
	testutil.Run(t, "../../scripts/package", "-o", dist, "-only", "linux/"+architecture, "2.0.0")
	return dist + "/had_2.0.0_" + architecture + ".deb"
}

func testPlatform(t *testing.T, p platform) {
	if _, err := exec.LookPath("qemu-system-x86_64"); err != nil || runtime.GOARCH != "amd64" || os.Getuid() != 0 {
		t.Skip("needs root and qemu-system-x86 on amd64")
	}
	files, deb := t.TempDir(), *packageFlag
	if deb == "" {
		deb = buildPackage(t, "amd64")
	}
	testutil.Run(t, "cp", deb, files+"/had.deb")
	must(t, lab.Build(t.Context(), files, lab.TestService))
	s := startSite(t, p, files)
	if p.prepare != nil {
		p.prepare(s, t)
	}

	for _, sc := range p.scenarios {
		aborted := false
		t.Run(sc.name, func(t *testing.T) {
			aborted = true
			start := time.Now()
			s.moveTo(t, sc.owner)
			sc.run(s, t)
			s.awaitReady(t)
			aborted = false

			if _, err := s.run(guest, p.verify); err != nil {
				t.Error(err)
			}
			answers, err := s.prober.Report(start)
			must(t, err)
			if len(answers.Overlaps) > 0 {
				t.Errorf("split brain: %+v", answers.Overlaps)
			}
		})
		if aborted {
			return // The cluster is in an unknown state.
		}
	}
}

// servicePIDs prints the processes of both services, and fails if one of them has none.
const servicePIDs = "pgrep -x testservice; pgrep -xf '/bin/sleep infinity'"

func (s *site) testTakeover(t *testing.T) {
	must(t, s.lab.Node(peer).PowerCut())
	s.awaitServer(t, guest)

	must(t, s.lab.Node(peer).PowerOn())
	s.bootSystemd(t, peer)
}

// The commands must predict what testLeaseExpiry observes.
func (s *site) testAbilities(t *testing.T) {
	nodes := s.awaitReady(t).Nodes
	got := nodes[slices.IndexFunc(nodes, func(n api.NodeStatus) bool { return n.Name == guest })].Abilities
	for name, want := range map[cluster.Ability]bool{cluster.AbilityFreeze: s.canFreeze, cluster.AbilityFilter: true,
		cluster.AbilitySupervisor: true, cluster.AbilityReset: true, cluster.AbilityDrain: true} {
		if got.Has(name) != want {
			t.Errorf("the guest reports %v, but %s should be %t", got, name, want)
		}
	}

	for command, warning := range map[string]string{
		"hactl validate -o json || true":                                            string(catalog.FreezeUnavailable),
		"sed s/4s/5s/ /cluster.toml >/next.toml; hactl apply --dry-run /next.toml":  "instead of freezing them",
		"hactl simulate -o json peer dies, witness dies, after 30s witness returns": string(catalog.ForecastKill),
	} {
		if out := s.shell(t, peer, command); strings.Contains(out, warning) == s.canFreeze {
			t.Errorf("%s: want %q only if the guest cannot freeze:\n%s", command, warning, out)
		}
	}
}

func (s *site) testAgentRestart(t *testing.T) {
	s.checkUnnoticed(t, "systemctl restart had")
}

func (s *site) testBondFailover(t *testing.T) {
	const active = " /sys/class/net/bond0/bonding/active_slave"
	s.checkUnnoticed(t, "grep eth0"+active+"; ip link set eth0 down")
	s.shell(t, guest, "grep eth1"+active)
}

// checkUnnoticed runs a script in the guest. No request may fail and no service may restart, even after the lease from
// before the script has expired.
func (s *site) checkUnnoticed(t *testing.T, script string) {
	before, start := s.shell(t, guest, servicePIDs), time.Now()
	s.shell(t, guest, script)
	s.observeFor(t, s.awaitReady(t).Timing.ExtendedLease)

	for _, client := range s.clients {
		for _, r := range client.Requests(start) {
			if r.Start.After(start) && (r.Err != "" || r.Node != guest) {
				t.Errorf("a request after %s got %q from %q", r.Start.Sub(start), r.Err, r.Node)
			}
		}
	}
	if after := s.shell(t, guest, servicePIDs); after != before {
		t.Errorf("the processes of the services have changed from %q to %q", before, after)
	}
}

// No node has quorum for a while, as during the reboot of a switch.
func (s *site) testLeaseExpiry(t *testing.T) {
	before := s.shell(t, guest, servicePIDs)
	must(t, s.lab.IsolateFromPeers(guest))
	must(t, s.lab.Partition(peer, witness))
	for _, pid := range strings.Fields(before) {
		if s.canFreeze {
			s.awaitScript(t, "a service is frozen", "grep 'frozen 1' /sys/fs/cgroup$(sed -n s/^0:://p /proc/"+pid+"/cgroup)/cgroup.events")
		} else {
			s.awaitScript(t, "a service is killed", "test ! -e /proc/"+pid)
		}
	}
	expired := time.Now()
	s.observeFor(t, 2*time.Second)
	if answers, err := s.prober.Report(expired); err != nil || answers.Answers[guest] > 0 {
		t.Errorf("the guest answers for a virtual IP without a lease: %+v, %v", answers, err)
	}

	must(t, s.lab.Heal())
	s.awaitServer(t, guest)
	s.awaitReady(t)
	if after := s.shell(t, guest, servicePIDs); (after == before) != s.canFreeze {
		t.Errorf("the services had the processes %q, and now have %q", before, after)
	}
}

// Only the kernel is left to silence the virtual IPs before the peer takes them.
func (s *site) testHang(t *testing.T) {
	s.shell(t, guest, "kill -STOP $(pidof had)")
	s.awaitServer(t, peer)

	s.shell(t, guest, "kill -CONT $(pidof had)")
	s.awaitScript(t, "the services have stopped", "! pgrep -x 'testservice|sleep'")
}

// A new process must find the virtual IPs of a crashed agent, and leave alone other addresses that look the same.
func (s *site) testCleanup(t *testing.T) {
	foreign := []string{s.lab.VIP(1).Addr().String(), s.lab.VIP6(1).Addr().String()}
	for _, address := range foreign {
		s.shell(t, guest, fmt.Sprintf("ip address add %s dev %s noprefixroute metric 100 valid_lft 600 preferred_lft 0", address, s.link))
	}
	const dropIn = "/etc/systemd/system/had.service.d/crash.conf"
	s.shell(t, guest, `printf '[Service]\nRestart=no\nExecStopPost=\n' >`+dropIn+"; systemctl daemon-reload")

	released := s.shell(t, guest, "all=$(pidof had); kill -STOP $all; kill -KILL $all; had release")
	remaining := s.shell(t, guest, "ip -o address")
	for i, vip := range s.vips {
		if !strings.Contains(released, vip.String()) || strings.Contains(remaining, vip.String()) || !strings.Contains(remaining, foreign[i]) {
			t.Errorf("want %s removed and %s kept:\n%s\n%s", vip, foreign[i], released, remaining)
		}
	}

	s.shell(t, guest, "rm "+dropIn+"; systemctl daemon-reload; systemctl start had")
	s.moveTo(t, guest)
}

// The guest hands the group over before it goes down, and returns as a standby.
func (s *site) testReboot(t *testing.T) {
	const bootID = " /proc/sys/kernel/random/boot_id"
	before := s.shell(t, guest, "cat"+bootID)
	s.shell(t, guest, "systemd-run --on-active=1 --timer-property=AccuracySec=1 systemctl reboot")
	s.awaitServer(t, peer)

	s.awaitScript(t, "the guest has rebooted", "grep -v "+before+bootID)
	if why := s.awaitReady(t).Groups[0].Why; why.Rule == cluster.RuleNodeLost {
		t.Errorf("the group was not handed over: %s", why.Message)
	}
}

// The guest loses all that it has not written to its disk, and must be able to run the group again.
func (s *site) testPowerOff(t *testing.T) {
	must(t, s.vm.qemu.Kill9())
	s.awaitServer(t, peer)

	s.vm.powerOn(t)
	s.moveTo(t, guest)
}
