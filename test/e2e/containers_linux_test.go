//go:build release

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/internal/manage/api"
)

const (
	containerImage  = "registry.example.org/idm:1.0"
	containerOption = "--cgroup-parent=idm.slice"

	// The image is almost empty, and takes Java and Tomcat from the node. A node's root is an overlay file system, on
	// which the runtimes must copy the whole image for each container.
	containerVolumes = "-v /usr:/usr:ro -v /etc/java-17-openjdk:/etc/java-17-openjdk:ro -v /srv/base:/srv/base "
	buildImageScript = `set -e
		mkdir -p /srv/image/tmp /srv/base/logs /srv/base/work /srv/base/temp
		cp -aL /etc/tomcat10 /srv/base/conf
		echo 'tomcat.util.scan.StandardJarScanFilter.jarsToSkip=*.jar' >>/srv/base/conf/catalina.properties
		cp -a /bin /lib /lib64 /srv/image/
		mkdir -p /etc/containers
		printf '[storage]\ndriver = "vfs"\nrunroot = "/run/containers/storage"\ngraphroot = "/var/lib/containers/storage"\n' \
			>/etc/containers/storage.conf
		printf '[containers]\ndefault_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]\npids_limit = 0\n' \
			>/etc/containers/containers.conf
		# crun must raise a resource limit, which a node may not be allowed to do.
		printf '[engine]\nruntime = "runc"\n' >>/etc/containers/containers.conf
		tar -C /srv/image -cf /srv/image.tar .
		%s import --change 'CMD ["/usr/share/tomcat10/bin/catalina.sh", "run"]' --change 'ENV CATALINA_BASE=/srv/base' \
			--change "ENV JAVA_HOME=$(realpath /usr/lib/jvm/default-java)" --change 'ENV PATH=/usr/bin' \
			--change 'ENV JAVA_OPTS=-XX:TieredStopAtLevel=1' /srv/image.tar ` + containerImage
)

// containerFixture is a cluster that runs one of the examples tomcat-docker, tomcat-compose and tomcat-podman.
type containerFixture struct {
	*fixture
	runtime string
}

func (f containerFixture) exampleFile(name string) string {
	text, err := os.ReadFile(filepath.Join(moduleRoot(), "examples", "tomcat-"+f.runtime, name))
	f.must(err)
	return string(text)
}

// installUnit installs the example's unit on both members, with pairs of old and new text replaced.
func (f containerFixture) installUnit(oldNew ...string) {
	unit := strings.Replace(f.exampleFile("idm.service"), containerImage, containerVolumes+containerImage, 1)
	unit = strings.NewReplacer(oldNew...).Replace(unit)
	for _, node := range members {
		f.must(f.System(node).WriteFile("/etc/systemd/system/idm.service", []byte(unit), 0o644))
		f.runScript(node, "systemctl daemon-reload")
	}
}

// apply applies the example's cluster.toml, with pairs of old and new text replaced.
func (f containerFixture) apply(oldNew ...string) error {
	edits := append(oldNew, `name = "idm"`, fmt.Sprintf("name = %q", Group), "10.0.0.5/24", f.VIP.String())
	text := withTiming(strings.NewReplacer(edits...).Replace(f.exampleFile("cluster.toml")), "lan")
	f.must(f.System(Nodes[0]).WriteFile("/root/cluster.toml", []byte(text), 0o644))
	_, err := f.Hactl(f.ctx, Nodes[0], "apply", "--yes", "/root/cluster.toml")
	return err
}

// sliceEvents returns the kernel's state of the example's cgroup on a node.
func (f containerFixture) sliceEvents(node string) string {
	events, _ := os.ReadFile(f.hostPath(node, "/sys/fs/cgroup/idm.slice/cgroup.events"))
	return string(events)
}

// executes reports whether a container can execute. A process that is killed leaves the frozen state while it exits, so
// the setting counts and not the state.
func (f containerFixture) executes(node string) bool {
	populated := strings.HasPrefix(f.sliceEvents(node), "populated 1\n")
	freeze, _ := os.ReadFile(f.hostPath(node, "/sys/fs/cgroup/idm.slice/cgroup.freeze"))
	return populated && string(freeze) == "0\n"
}

func (f containerFixture) isFrozen(node string) bool {
	return f.sliceEvents(node) == "populated 1\nfrozen 1\n"
}
func (f containerFixture) javaPID(node string) string {
	return f.runScript(node, "pgrep -x java || true")
}

func (f containerFixture) waitFrozen(node string) {
	f.t.Helper()
	testutil.EventuallyWithin(f.t, time.Minute, "the container is frozen", func() bool { return f.isFrozen(node) })
}

func (f containerFixture) waitKilled(node string) {
	f.t.Helper()
	testutil.EventuallyWithin(f.t, time.Minute, "the container is killed", func() bool { return f.javaPID(node) == "" })
}

// waitServedBy waits until a node runs the container, and the application responds at the virtual IP.
func (f containerFixture) waitServedBy(node string) {
	f.t.Helper()
	url := fmt.Sprintf("http://%s:%d/idm/health", f.VIP.Addr(), Port)
	took := testutil.EventuallyWithin(f.t, 2*time.Minute, node+" handles requests", func() bool {
		if !f.executes(node) {
			return false
		}
		_, err := f.Shell(f.ctx, "witness", "curl", "-fsS", "-m", "1", url)
		return err == nil
	})
	f.t.Logf("%s handles requests after %s", node, took.Round(time.Millisecond))
}

func (f containerFixture) expectApplyError(text string, oldNew ...string) {
	f.t.Helper()
	err := f.apply(oldNew...)
	f.t.Log(err)
	if err == nil || !strings.Contains(unwrapLines(err.Error()), text) {
		f.t.Fatalf("apply returned %v, want a refusal with %q", err, text)
	}
}

func TestSystemdTomcatInDocker(t *testing.T) { testTomcatInContainer(t, "docker") }
func TestSystemdTomcatInPodman(t *testing.T) { testTomcatInContainer(t, "podman") }

func testTomcatInContainer(t *testing.T, runtime string) {
	t.Parallel()
	f := containerFixture{newSystemdFixture(t, Options{Containers: true, NoApply: true, Service: "test"}), runtime}
	for _, node := range members {
		f.must(deployCounterApp(f.System(node), "/srv/base/webapps/idm"))
		f.runScript(node, fmt.Sprintf(buildImageScript, runtime))
		if runtime == "podman" { // Docker's firewall rules would drop the connections to Podman's published ports.
			f.runScript(node, "systemctl start docker && systemctl mask --now docker.socket docker && iptables -P FORWARD ACCEPT")
		}
	}
	f.expectRefusals()
	f.installUnit()
	f.must(f.apply("cgroup = ", fmt.Sprintf("freeze_timeout = %q\ncgroup = ", testFreezeTimeout)))
	f.mustBeReady()
	f.runCommand(Nodes[0], "hactl", "status")
	stopWatching := watchExclusive(t, 10*time.Millisecond, f.executes)
	defer stopWatching()

	failsOver := func(f containerFixture, owner string) {
		f.must(f.Lab.IsolateFromPeers(owner))
		f.waitFrozen(owner)
		f.waitServedBy(OtherMember(owner))
		f.waitKilled(owner)
		f.must(f.Lab.Heal())
	}
	for _, s := range []struct {
		name string
		run  func(f containerFixture, owner string)
	}{
		{"switchover", func(f containerFixture, owner string) {
			f.runCommand(owner, "hactl", "group", "move", Group, "--wait", "--to", OtherMember(owner))
			f.waitServedBy(OtherMember(owner))
		}},
		{"crash", func(f containerFixture, owner string) {
			pid := f.javaPID(owner)
			f.runScript(owner, "kill -9 "+pid)
			f.eventually("Tomcat is restarted", func() (bool, string) {
				now := f.javaPID(owner)
				return now != "" && now != pid, now
			})
			f.waitServedBy(owner)
		}},
		{"switch outage", func(f containerFixture, owner string) {
			pid := f.javaPID(owner)
			for _, node := range members {
				f.must(f.Lab.IsolateFromPeers(node))
			}
			f.waitFrozen(owner)
			f.must(f.Lab.Heal())
			f.waitServedBy(owner)
			if now := f.javaPID(owner); now != pid {
				f.t.Errorf("process %s was replaced by %s", pid, now)
			}
		}},
		{"partition", failsOver},
		{"agent and runtime hang", func(f containerFixture, owner string) {
			const daemons = " -x 'dockerd|containerd|conmon'"
			f.runScript(owner, stopAgent+"; pkill -STOP"+daemons)
			defer f.runScript(owner, "pkill -CONT"+daemons+" || true")
			failsOver(f, owner)
		}},
		{"agent is dead", func(f containerFixture, owner string) {
			// Each new agent blocks while it opens its configuration, so only the supervisor can act.
			f.runScript(owner, "cd /etc/had && mv had.toml saved && mkfifo had.toml && "+strings.Replace(stopAgent, "STOP", "KILL", 1))
			f.waitFrozen(owner)
			f.waitKilled(owner)
			f.runScript(owner, "cd /etc/had && exec 3<>had.toml && cat saved >&3 && mv saved had.toml")
			f.waitServedBy(OtherMember(owner))
		}},
		{"published port", func(f containerFixture, owner string) {
			f.installUnit("--network=host", "--publish=8080:8080")
			f.runCommand(owner, "hactl", "group", "move", Group, "--wait", "--to", OtherMember(owner))
			f.waitServedBy(OtherMember(owner))
			f.mustBeReady()
			failsOver(f, OtherMember(owner))
			f.installUnit()
		}},
		{"reboot", func(f containerFixture, owner string) {
			f.must(f.reboot(f.ctx, owner, "systemctl", "reboot"))
			f.waitServedBy(OtherMember(owner))
			f.runCommand(OtherMember(owner), "hactl", "events")
		}},
	} {
		passed := t.Run(s.name, func(t *testing.T) {
			f := containerFixture{&fixture{Cluster: f.Cluster, t: t, ctx: f.ctx}, runtime}
			s.run(f, f.owner())
			f.mustBeReady()
		})
		if !passed {
			return
		}
	}
	f.expectMisplacedContainerNeverOnline()
}

// expectRefusals checks that apply refuses each setup in which had could not kill the container.
func (f containerFixture) expectRefusals() {
	f.installUnit(containerOption, "")
	f.expectApplyError(`set cgroup = "idm.slice"`, "cgroup = ", "# ")
	f.expectApplyError("Add " + containerOption)

	// The unit was corrected, but its container was started before that.
	f.runScript(Nodes[0], "systemctl start idm")
	f.eventually("Tomcat runs", func() (bool, string) {
		return f.javaPID(Nodes[0]) != "", f.runScript(Nodes[0], "journalctl -n 20 -u idm")
	})
	f.installUnit()
	f.expectApplyError("no container runs in cgroup idm.slice")
	f.runScript(Nodes[0], "systemctl stop idm")
}

// expectMisplacedContainerNeverOnline hides from had that the unit lacks the option.
func (f containerFixture) expectMisplacedContainerNeverOnline() {
	f.runCommand(Nodes[0], "hactl", "group", "offline", Group, "--wait", "--yes")
	f.installUnit(containerOption, "$OPTIONS")
	f.must(f.apply("cgroup = ", "pending_timeout = \"8s\"\ncgroup = "))
	stopWatching := watchExclusive(f.t, 50*time.Millisecond, func(node string) bool {
		_, err := f.Shell(f.ctx, node, "pgrep", "-x", "java")
		return err == nil
	})
	defer stopWatching()
	f.runCommand(Nodes[0], "hactl", "group", "online", Group)
	f.eventually("the group has failed or is blocked", func() (bool, string) {
		g := f.groupStatus(Group)
		if g.State == api.GroupOnline {
			f.t.Fatal("the group is online")
		}
		return g.BackingOff || len(g.Blocked) > 0, g.State
	})
	why := f.runScript(Nodes[0], "hactl status; hactl why "+Group+"; hactl events | tail")
	f.t.Log(why)
	if !strings.Contains(why, containerOption) {
		f.t.Error("the remedy is missing")
	}
}
