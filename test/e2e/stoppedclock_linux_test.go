//go:build release

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/test/lab"
)

// TestStoppedGuestClock pauses the owner with QEMU's stop command, which also stops the guest's clock. After the
// failover the guest resumes and believes that most of its lease is left. It must stop answering within a second.
func TestStoppedGuestClock(t *testing.T) {
	if _, err := exec.LookPath("qemu-system-x86_64"); err != nil || runtime.GOARCH != "amd64" {
		t.Skip("needs qemu-system-x86 on amd64")
	}
	const guest, other = "tomcat2", "tomcat1"
	const interval = 100 * time.Millisecond // Time between two probes of the guest.
	c, ctx := startTestCluster(t, Options{Timing: "standard", Cold: true, DefaultProbe: true, RequestInterval: 200 * time.Millisecond})
	vm := guestMachine{t: t}
	vm.must(c.Prober.Close()) // Its default rate overloads an emulated processor.
	vm.boot(ctx, c, guest)
	prober, err := c.Lab.Probe(lab.ProbeOptions{Addrs: []netip.Addr{c.VIP.Addr()}, Interval: interval})
	vm.must(err)
	direct, err := c.Lab.StartClient(lab.ClientOptions{Target: netip.AddrPortFrom(vm.node.Addr(0), Port),
		Interval: interval})
	vm.must(err)
	awaitServer := func(node string) {
		t.Helper()
		since := time.Now()
		testutil.EventuallyWithin(t, time.Minute, node+" serves the client", func() bool { return c.Client.AnsweredBy(node, since) })
	}

	// Without a leader the Raft log informs the guest only after an election.
	for _, withLeader := range []bool{true, false} {
		testutil.EventuallyWithin(t, 3*time.Minute, "the group is moved to the guest", func() bool {
			if c.WaitReady(ctx) != nil {
				return false
			}
			_, err := c.Hactl(ctx, other, "group", "move", Group, "--to", guest)
			return err == nil
		})
		awaitServer(guest)
		vm.must(c.WaitReady(ctx))
		running := time.Now()
		testutil.EventuallyWithin(t, time.Minute, "the instruments see the guest", func() bool {
			r, _ := prober.Report(running)
			return r.Answers[guest] > 30 && direct.AnsweredBy(guest, running)
		})

		vm.execute("stop")
		stopped := time.Now()
		vm.must(vm.node.Silence()) // Otherwise the host would queue packets for the guest.
		awaitServer(other)
		if !withLeader {
			vm.must(c.Lab.Node("witness").PowerCut())
			testutil.EventuallyWithin(t, 10*time.Second, "there is no leader", func() bool {
				st, err := c.statusOf(ctx, other)
				return err == nil && st.Leader == ""
			})
		}
		vm.must(vm.node.Unsilence())
		resumed := time.Now()
		vm.execute("cont")
		// The client has asked for the address at the worst moment, and the guest's reply came last.
		vm.must(c.Lab.Client().Command(ctx, "ip", "neigh", "replace", c.VIP.Addr().String(), "lladdr",
			vm.node.MAC(0).String(), "nud", "reachable", "dev", "eth0").Run())
		vm.must(c.Client.WaitSteady(ctx, resumed, 13*time.Second)) // This is longer than the guest's lease.

		report, err := prober.Report(resumed)
		vm.must(err)
		var address, service, redirected time.Duration
		for _, run := range report.Runs {
			if run.Node == guest {
				address = max(address, run.To.Sub(resumed))
			}
		}
		for _, r := range direct.Requests(resumed) {
			if r.Err == "" {
				service = max(service, r.End.Sub(resumed))
			}
		}
		for _, r := range c.Client.Requests(resumed) {
			if r.Node != other {
				redirected = max(redirected, r.Start.Sub(resumed))
			}
		}
		t.Logf("leader %t, paused for %s: the guest answered for the address for %s, its service for %s; "+
			"the client was back on %s after %s", withLeader, resumed.Sub(stopped), address, service, other, redirected)
		if address >= time.Second || service >= time.Second || redirected >= 2*time.Second {
			t.Error("the split brain lasted too long")
		}
		if withLeader { // Otherwise hactl why is about the witness, which is still down.
			checkPauseIsExplained(ctx, t, c, other, guest, resumed.Sub(stopped))
		}
	}
	console, err := os.ReadFile(vm.console)
	vm.must(err)
	if !bytes.Contains(console, []byte("refused_by="+other)) {
		t.Error("no refusal has revoked the guest's lease") // The Raft log alone can also be faster than a second.
	}
}

// guestMachine is a lab node that runs in QEMU.
type guestMachine struct {
	t       *testing.T
	node    *lab.Node
	console string   // Path of the console log.
	monitor net.Conn // QEMU Machine Protocol
	replies *json.Decoder
}

func (g *guestMachine) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

// fetchGuest unpacks Debian's kernel, the modules that a node needs and BusyBox into the current directory.
const fetchGuest = `
apt-get download busybox-static $(apt-cache depends linux-image-amd64 | awk '/Depends: linux-image/ {print $2}')
for deb in *.deb; do dpkg-deb -x "$deb" all; done
mkdir -p root/bin root/modules
cp all/boot/vmlinuz-* kernel
cp "$(find all -type f -path '*/bin/busybox')" root/bin/
i=10
for name in virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci failover net_failover virtio_net \
	crc32c_generic libcrc32c nfnetlink nf_tables nft_fib nft_fib_ipv4 nft_fib_ipv6 nft_fib_inet inet_diag tcp_diag; do
	i=$((i + 1))
	find all -name "$name.ko*" -exec cp {} root/modules/$i-$name.ko \;
done
rm -rf all *.deb
`

// startGuest packs the files of a lab node into an initramfs, and gives the node's switch port to QEMU.
const startGuest = `
base=$1 node=$2 address=$3 mac=$4 bin=$5 service=$6
cp -a "$base/root" guest
tar -c "$node/etc" "$node/var/lib" "$bin/had" "$bin/testservice" "$service" | tar -x -C guest
cat >guest/init <<END
#!/bin/busybox sh
/bin/busybox --install -s /bin
mkdir -p /proc /sys /dev /run $node/run
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mount -t cgroup2 cgroup /sys/fs/cgroup
for module in /modules/*; do insmod \$module || later="\$later \$module"; done
for module in \$later; do insmod \$module; done # their dependencies differ between kernel versions
ip link set lo up
ip link set eth0 up
ip addr add $address/24 dev eth0
$bin/had run --config $node/etc/had/had.toml
END
chmod +x guest/init
(cd guest && find . | bin/busybox cpio -o -H newc) >initrd
ip addr flush dev eth0
ip link set eth0 address 02:18:fe:00:00:01
ip link add guestbr type bridge
ip tuntap add guesttap mode tap
for port in eth0 guesttap; do ip link set $port master guestbr up; done
ip link set guestbr up
# The priority of had inside the guest is useless unless the emulator gets a processor.
# On a busy host the guest cannot calibrate its TSC, and would fall back to a clock that is very slow to emulate.
khz=$(awk '/^cpu MHz/ {printf "%d", $4 * 1000; exit}' /proc/cpuinfo)
exec setsid -w sh -c 'echo -15 >/proc/self/autogroup; exec nice -n -15 "$@"' sh \
	qemu-system-x86_64 -accel tcg -m 768 -nodefaults -display none -no-reboot -serial stdio \
	-kernel "$base/kernel" -initrd initrd -append "console=ttyS0 quiet cryptomgr.notests panic=-1 mitigations=off tsc=reliable tsc_early_khz=$khz" \
	-netdev tap,id=net,ifname=guesttap,script=no,downscript=no -device virtio-net-pci,netdev=net,mac=$mac,romfile= \
	-qmp unix:qmp,server=on,wait=off
`

// boot switches a node off and starts it again as a virtual machine, with the same files and addresses.
func (g *guestMachine) boot(ctx context.Context, c *Cluster, name string) {
	base, err := lab.Cached("qemu-guest-2", func(dir string) error {
		out, err := exec.CommandContext(ctx, "sh", "-ec", `mkdir -p "$0"; cd "$0"`+fetchGuest, dir).CombinedOutput()
		if err != nil {
			return fmt.Errorf("fetching a kernel: %w\n%s", err, out)
		}
		return nil
	})
	g.must(err)
	g.node = c.Lab.Node(name)
	g.must(g.node.PowerCut())
	g.must(g.node.PowerOn())
	testutil.EventuallyWithin(g.t, time.Minute, "the node is reported down", func() bool {
		st, err := c.Status(ctx)
		return err == nil && !st.Stale && st.Quorum.Alive < len(Nodes)
	})
	service, err := c.installService()
	g.must(err)
	qemu, err := g.node.Start(lab.ProcOptions{Name: "qemu", Args: []string{"sh", "-ec", startGuest, "sh", base,
		g.node.Path(), g.node.Addr(0).String(), g.node.MAC(0).String(), c.Bin, service}})
	g.must(err)
	g.console = qemu.Log
	g.t.Cleanup(func() {
		console, _ := os.ReadFile(qemu.Log)
		g.t.Logf("--- console of the guest\n%s", console)
	})
	testutil.EventuallyWithin(g.t, time.Minute, "QEMU has started", func() bool {
		g.monitor, err = net.Dial("unix", g.node.Path("qmp"))
		return err == nil
	})
	g.t.Cleanup(func() { g.monitor.Close() })
	g.replies = json.NewDecoder(g.monitor)
	g.execute("qmp_capabilities")
}

// execute sends a command to QEMU and waits for its result.
func (g *guestMachine) execute(command string) {
	g.t.Helper()
	g.must(g.monitor.SetDeadline(time.Now().Add(time.Minute)))
	g.must(json.NewEncoder(g.monitor).Encode(map[string]string{"execute": command}))
	for {
		var reply struct{ Return, Error json.RawMessage }
		g.must(g.replies.Decode(&reply))
		if reply.Error != nil {
			g.t.Fatalf("%s: %s", command, reply.Error)
		}
		if reply.Return != nil {
			return
		}
	}
}
