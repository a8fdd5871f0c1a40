//go:build release

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

// topology is a column of the table. The name selects it with -run, and the title is its heading in the manual.
type topology struct{ name, title string }

var (
	withWitnessNode  = topology{"node", "Witness node"}
	withWitnessStore = topology{"store", "Witness store"}
	twoServersAlone  = topology{"alone", "Two servers alone"}

	topologies = []topology{withWitnessNode, withWitnessStore, twoServersAlone}
)

// topologyEvent is a row of the table.
type topologyEvent struct {
	name, title string
	options     Options
	// prepare runs before the measurement of downtime and sessions begins. It may be nil.
	prepare func(*topologyRun)
	// run causes the event, and returns when all machines are running and connected again.
	run func(*topologyRun)
	// limit is the worst acceptable impact. The zero value allows no failed request and no lost session.
	limit impact
	// limitAlone replaces limit for two servers alone, unless it is nil.
	limitAlone *impact
}

const (
	switchRebootTime  = 92 * time.Second
	diskFaultTime     = 48 * time.Second
	unpluggedBootTime = 45 * time.Second // longer than the wait of the boot guard
	lateNetworkDelay  = 3 * time.Second
)

var (
	oneSwitchover = impact{downtime: 3 * time.Second, sessionsLost: true}
	oneFailover   = impact{downtime: 20 * time.Second, sessionsLost: true}
	// oneReboot allows for a boot, an election, and the expiry of the promises from before the boot.
	oneReboot   = impact{downtime: 30 * time.Second, sessionsLost: true}
	untilRepair = impact{downtime: administratorDelay + oneReboot.downtime, sessionsLost: true, neededAdministrator: true}
)

var topologyEvents = []topologyEvent{
	{
		name: "owner-power-cut", title: "The owner loses power",
		run: func(r *topologyRun) {
			r.must(r.Lab.Node(r.first).PowerCut())
			r.waitForServiceOrAdministrator()
			r.must(r.PowerOn(r.first))
		},
		limit: oneFailover, limitAlone: &untilRepair,
	},
	{
		name: "standby-power-cut", title: "The standby loses power",
		run: func(r *topologyRun) { r.cutPowerPastTakeover(r.second) },
	},
	{
		name: "client-link-down", title: "The owner loses its client network, but not its storage network",
		options: Options{StorageNetwork: true},
		run: func(r *topologyRun) {
			r.must(r.Lab.Node(r.first).CableOut(0))
			r.waitForServiceOrAdministrator()
			r.must(r.Lab.Node(r.first).CableIn(0))
		},
		limit: oneFailover, limitAlone: &untilRepair,
	},
	{
		name: "switch-reboot", title: "The network switch reboots for 92 s",
		run: func(r *topologyRun) {
			r.must(r.disrupt(r.ctx, switchRebootTime, r.opts.Members,
				func(n *lab.Node) error { return n.CableOut() }, func(n *lab.Node) error { return n.CableIn() }))
		},
		limit: impact{downtime: switchRebootTime + 10*time.Second},
	},
	{
		name: "disk-read-only", title: "The owner's state directory is read-only for 48 s",
		options: Options{Prepare: func(l *lab.Lab) error { return mountLoopDisksAt(l, systemDiskDir) }},
		run: func(r *topologyRun) {
			// A file system cannot be remounted read-only while files are open for writing. The immutable
			// attribute makes ext4 reject writes to open files, too.
			dir := r.diskPath(r.first, "var/lib/had")
			r.holdDiskFault(func() { r.runOnHost("chattr", "-R", "+i", dir) })
			r.runOnHost("chattr", "-R", "-i", dir)
			r.waitForDiskRecovery()
		},
	},
	{
		name: "disk-full", title: "The owner's disk is full for 48 s",
		options: Options{Prepare: mountSmallSystemDisks},
		run: func(r *topologyRun) {
			r.holdDiskFault(func() { r.must(r.Lab.Node(r.first).FillDisk()) })
			r.must(r.Lab.Node(r.first).FreeDisk())
			r.waitForDiskRecovery()
		},
	},
	{
		name: "had-stopped", title: "Both `had` processes hang on the owner, which has a fence device",
		prepare: (*topologyRun).addFenceDevice,
		run: func(r *topologyRun) {
			stopped := time.Now()
			r.runScript(r.first, "p=$(systemctl show --property=MainPID --value "+AgentUnit+") && kill -STOP $p $(pgrep -P $p)")
			r.eventually("the lease expires", func() (bool, string) {
				report, err := r.Client.Report(stopped)
				return report.Failed > 0, fmt.Sprint(report, err)
			})
			r.waitForServiceOrAdministrator()

			fenced := r.strip.fencedNodes()
			if r.topology != twoServersAlone && !slices.Equal(fenced, []string{r.first}) {
				r.t.Errorf("fenced nodes: %v, want %s", fenced, r.first)
			}
			if len(fenced) > 0 {
				r.must(r.PowerOn(r.first))
			}
		},
		// A standby without quorum cannot fence, so the service returns when systemd's watchdog restarts had.
		limit: oneFailover, limitAlone: &impact{downtime: administratorDelay, sessionsLost: true},
	},
	{
		name: "standby-reboot", title: "You reboot the standby while no witness is available",
		options: Options{SlowWaits: true}, // The votes are restored after a minute.
		run: func(r *topologyRun) {
			if witness := r.Lab.Node("witness"); witness != nil {
				r.must(witness.CableOut())
				defer func() { r.must(witness.CableIn()) }()
			}
			r.rebootSlowly(r.second)
		},
	},
	{
		name: "switchover-power-off", title: "You run `hactl switchover --wait` and cut the previous owner's power",
		run: func(r *topologyRun) {
			r.runCommand(r.first, "hactl", "switchover", "--wait")
			r.cutPowerPastTakeover(r.first)
		},
		limit: oneSwitchover,
	},
	{
		name: "drain-power-off", title: "You run `hactl node drain --wait` and cut the previous owner's power",
		run: func(r *topologyRun) {
			r.runCommand(r.first, "hactl", "node", "drain", r.first, "--wait")
			r.cutPowerPastTakeover(r.first)
			r.runCommand(r.second, "hactl", "node", "resume", r.first)
		},
		limit: oneSwitchover,
	},
	{
		name: "last-shutdown", title: "You shut down the owner while the standby is off",
		options: Options{SlowWaits: true},
		prepare: func(r *topologyRun) { r.shutDown(r.second) },
		run: func(r *topologyRun) {
			r.impact.shutdown = r.shutDown(r.first)
			r.must(r.PowerOn(r.first))
			r.must(r.PowerOn(r.second))
		},
		limit: impact{shutdown: 20 * time.Second, downtime: 20*time.Second + oneReboot.downtime, sessionsLost: true},
	},
	{
		name: "revert-standby", title: "You revert the standby after configuration changes",
		prepare: func(r *topologyRun) {
			r.takeSnapshot(r.second)
			r.applyChanges()
		},
		run: func(r *topologyRun) { r.revertAndBoot(r.second) },
	},
	{
		name: "revert-after-changes", title: "You revert the owner after configuration changes",
		prepare: func(r *topologyRun) {
			r.takeSnapshot(r.first)
			r.applyChanges()
		},
		run:   func(r *topologyRun) { r.revertAndBoot(r.first) },
		limit: oneReboot,
	},
	{
		name: "revert-after-return", title: "You revert the owner after the group has moved away and back",
		prepare: func(r *topologyRun) {
			r.takeSnapshot(r.first)
			r.moveAndSettle(Group, r.second)
			r.moveAndSettle(Group, r.first)
		},
		run:   func(r *topologyRun) { r.revertAndBoot(r.first) },
		limit: oneReboot,
	},
	{
		name: "revert-after-reboot", title: "You revert the previous owner after a reboot, and its network starts 3 s late",
		prepare: (*topologyRun).snapshotAndRebootFirst,
		run: func(r *topologyRun) {
			r.revertToSnapshot(r.first)
			r.must(r.Lab.Node(r.first).Silence())
			r.must(r.PowerOn(r.first))
			time.Sleep(lateNetworkDelay)
			r.must(r.Lab.Node(r.first).Unsilence())

			r.expectRecoveryFromRevert(r.first)
			r.expectNoStartSinceBoot(r.first)
		},
	},
	{
		name: "revert-unplugged", title: "You revert the previous owner after a reboot, and connect its network after 45 s",
		prepare: (*topologyRun).snapshotAndRebootFirst,
		run: func(r *topologyRun) {
			r.revertToSnapshot(r.first)
			r.must(r.Lab.Node(r.first).CableOut())
			r.must(r.PowerOn(r.first))
			time.Sleep(unpluggedBootTime)
			r.expectNoStartSinceBoot(r.first)

			r.must(r.Lab.Node(r.first).CableIn())
			r.expectRecoveryFromRevert(r.first)
		},
	},
	{
		name: "revert-two-groups", title: "You revert the owner of two groups after one has moved (impact on the moved group)",
		prepare: func(r *topologyRun) {
			r.addGroupOnFirst()
			r.takeSnapshot(r.first)
			r.moveAndSettle(Group, r.second)
		},
		run: func(r *topologyRun) {
			r.revertAndBoot(r.first)
			r.expectNoStartSinceBoot(r.first)
		},
		// The moved group cannot renew its lease while the only voter is off.
		limitAlone: &impact{downtime: oneReboot.downtime},
	},
}

// TestTopologies measures what each event costs clients in each topology, with a cold standby and default settings.
// Every cell gets a new cluster. With -rewrite, the cells that ran are written into the manual, and the others are kept:
//
//	go test -tags integration,release -timeout 0 ./test/e2e -run TestTopologies/disk-full/alone -rewrite
func TestTopologies(t *testing.T) {
	t.Parallel()
	for _, event := range topologyEvents {
		t.Run(event.name, func(t *testing.T) {
			t.Parallel()
			for _, topology := range topologies {
				t.Run(topology.name, func(t *testing.T) {
					t.Parallel()
					runTopologyCell(t, event, topology)
				})
			}
		})
	}
}

// cutPowerPastTakeover keeps a node off until every lease that depended on it has expired.
func (r *topologyRun) cutPowerPastTakeover(node string) {
	st, err := r.Status(r.ctx)
	r.must(err)
	r.must(r.Lab.Node(node).PowerCut())
	time.Sleep(st.Timing.TakeoverWait(0) + 2*outageMargin)
	r.must(r.PowerOn(node))
}

// shutDown powers a node off gracefully, and returns how long that took.
func (r *topologyRun) shutDown(node string) time.Duration {
	started, root := time.Now(), r.hostPath(node, "/")
	r.System(node).Exec(r.ctx, "systemctl", "poweroff").Run() // The shutdown may kill the command.
	r.eventually(node+" is off", func() (bool, string) {
		_, err := os.Stat(root)
		return err != nil, "systemd is running"
	})
	took := time.Since(started)
	r.must(r.Lab.Node(node).PowerCut()) // This waits until the lab has cleaned up.
	return took
}

func (r *topologyRun) moveAndSettle(group, to string) {
	r.runCommand(to, "hactl", "switchover", group, "--to", to, "--wait")
	r.mustBeReady()
}

// applyWith applies the initial configuration, followed by more text, on the second member.
func (r *topologyRun) applyWith(ctx context.Context, more string) error {
	text, err := r.systemdConfig()
	r.must(err)
	r.must(r.System(r.second).WriteFile("/root/cluster.toml", []byte(text+more), 0o644))
	_, err = r.Hactl(ctx, r.second, "apply", "/root/cluster.toml")
	return err
}

// identicalFiles have the same content on all nodes.
var identicalFiles = []string{"/etc/hosts", "/etc/issue", "/etc/shells"}

// compareFileConfig returns a change of the configuration that does not affect the service.
func compareFileConfig(file string) string {
	return fmt.Sprintf("[[group.files]]\npaths = [%q]\n", file)
}

// applyChanges commits several configurations.
func (r *topologyRun) applyChanges() {
	for _, file := range identicalFiles {
		change := compareFileConfig(file)
		r.must(r.applyWith(r.ctx, change))
		if !strings.Contains(r.waitSameState().config.Text, change) {
			r.t.Fatalf("the configuration lacks %q", change)
		}
	}
	r.mustBeReady()
}

// addGroupOnFirst adds a group whose priority keeps the only vote on the first member.
func (r *topologyRun) addGroupOnFirst() {
	r.must(r.applyWith(r.ctx, fmt.Sprintf(`
[[group]]
name = "other"
priority = 3000
preferred_owners = [%q]
[[group.resource]]
name = "other-vip"
type = "address"
address = %q
`, r.first, r.Lab.VIP(1))))
	r.waitSameState()
	r.mustBeReady()
}

// addFenceDevice configures a power strip, which executes the requests of the second member.
func (r *topologyRun) addFenceDevice() {
	const dir = "/srv/strip"
	for _, node := range r.nodeNames {
		r.must(r.System(node).WriteFile(dir+"/fence_strip", []byte(fenceAgentScript), 0o755))
	}
	r.strip = r.startPowerStripIn(r.hostPath(r.second, dir))
	r.must(r.applyWith(r.ctx, fmt.Sprintf(`
[[fence]]
name = "strip"
agent = "%[1]s/fence_strip"
params = { dir = %[1]q }
nodes = { tomcat1 = { plug = "tomcat1" }, tomcat2 = { plug = "tomcat2" } }
`, dir)))
	r.waitSameState()
	r.mustBeReady()
}

// systemDiskDir is the directory of a lab node that holds all files that its systemd instance writes.
const systemDiskDir = "os"

// diskPath returns where the host stores a file of a node. Unlike hostPath, it works while the node is off.
func (r *topologyRun) diskPath(node, path string) string {
	return r.Lab.Node(node).Path(systemDiskDir, "upper", path)
}

func mountSmallSystemDisks(l *lab.Lab) error {
	for _, node := range members {
		if err := l.Node(node).MountSmallDisk(256<<20, systemDiskDir); err != nil {
			return err
		}
	}
	return nil
}

func (r *topologyRun) runOnHost(name string, args ...string) {
	r.t.Helper()
	if out, err := exec.CommandContext(r.ctx, name, args...).CombinedOutput(); err != nil {
		r.t.Fatalf("%s %v: %v: %s", name, args, err, out)
	}
}

// holdDiskFault injects a fault into the owner's disk, and returns after diskFaultTime. An idle cluster does not write
// to its Raft log, so it applies changes until the owner reports the disk.
func (r *topologyRun) holdDiskFault(inject func()) {
	ctx, cancel := context.WithTimeout(r.ctx, diskFaultTime)
	defer cancel()
	isReported := func() bool {
		// A node whose leader is stalled responds later than statusOf allows. The exit code only reflects the health.
		out, _ := r.Shell(r.ctx, r.first, "hactl", "status")
		return strings.Contains(out, string(catalog.DiskFailing))
	}

	padding := strings.Repeat("# This text uses up the space that the log has already allocated.\n", 1000)
	for i := 0; ctx.Err() == nil && !isReported(); i++ {
		inject() // This is repeated because journald frees space when the disk is full.

		// The change fails if quorum needs the owner's disk.
		err := r.applyWith(ctx, compareFileConfig(identicalFiles[i%len(identicalFiles)])+padding)
		r.t.Logf("result of a change during the fault: %v", err)
		clock.Sleep(ctx, time.Second)
	}
	if !isReported() {
		r.t.Errorf("%s does not report %s", r.first, catalog.DiskFailing)
	}
	<-ctx.Done()
}

// waitForDiskRecovery waits until the node's next check of its disk has ended the incident.
func (r *topologyRun) waitForDiskRecovery() {
	// Without a witness, the incident is recorded only after the repair, so its absence alone proves nothing.
	client := api.NewSocketClient(r.socketPath(r.first))
	defer client.Close()
	r.eventually("the node reports a working disk", func() (bool, string) {
		view, err := client.View(r.ctx)
		return err == nil && !view.Nodes[r.first].Report.DiskFailing, fmt.Sprint(err)
	})
	r.waitForStatus("the disk works again", func(st api.Status) bool { return !st.HasIncident(catalog.DiskFailing) })
}

// snapshotDirs are the directories in a snapshot. The journal is left out, so that a failed test can show all of it.
var snapshotDirs = []string{"etc", "var/lib"}

// takeSnapshot copies the disk of a running node, without its memory.
func (r *topologyRun) takeSnapshot(node string) {
	n := r.Lab.Node(node)
	r.must(n.FreezeAll())
	r.runOnHost("tar", append([]string{"-C", r.diskPath(node, ""), "-cf", n.Path("snapshot.tar")}, snapshotDirs...)...)
	r.must(n.ThawAll())
}

// revertToSnapshot cuts the power of a node, as a hypervisor does, and restores its disk. The node stays off.
func (r *topologyRun) revertToSnapshot(node string) {
	n := r.Lab.Node(node)
	r.beforeRevert = r.waitSameState()
	r.must(n.PowerCut())
	for _, dir := range snapshotDirs {
		r.must(os.RemoveAll(r.diskPath(node, dir)))
	}
	r.runOnHost("tar", "-C", r.diskPath(node, ""), "-xf", n.Path("snapshot.tar"))
	time.Sleep(firmwareDelay)
}

func (r *topologyRun) snapshotAndRebootFirst() {
	r.takeSnapshot(r.first)
	r.must(r.reboot(r.ctx, r.first, "systemctl", "reboot"))
	r.waitOnlineOn(r.second, true)
	r.mustBeReady()
}

func (r *topologyRun) revertAndBoot(node string) {
	r.revertToSnapshot(node)
	r.must(r.PowerOn(node))
	r.expectRecoveryFromRevert(node)
}

// expectRecoveryFromRevert waits until a reverted member has the current state again, and an incident says so.
func (r *topologyRun) expectRecoveryFromRevert(node string) {
	r.waitSameState()
	r.mustBeReady()
	r.waitForStatus("an incident reports the revert of "+node, func(st api.Status) bool {
		in, found := st.FindIncident(catalog.NodeReverted)
		return found && in.Subject.Name == node
	})
}
