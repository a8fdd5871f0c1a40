package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"hacluster/test/lab"

	"golang.org/x/sys/unix"
)

// TomcatUnit and AgentUnit are the units of the service and of had on a systemd node.
const (
	TomcatUnit = "tomcat10.service"
	AgentUnit  = "had.service"
)

// StartSystemdCluster is like StartCluster, but each node boots systemd from the image base (see
// lab.SystemdBase). It follows the README of examples/tomcat-two-nodes-witness and applies that example's
// cluster.toml, unless the options select another example.
//
// Options.Service is "tomcat" (default), "apache2", or "test" for a fake Tomcat that starts immediately. The
// options Name, Members, ExtraGroups, NoApply and DefaultProbe are not supported.
func StartSystemdCluster(ctx context.Context, base string, o Options) (_ *Cluster, err error) {
	o.Service = cmp.Or(o.Service, "tomcat")
	c, err := newCluster(ctx, o)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	c.baseImage = base
	for i, name := range Nodes {
		s, err := c.Lab.Node(name).BootSystemd(ctx, base)
		if err != nil {
			return nil, err
		}
		c.systems[name] = s
		if err := c.setUpNode(ctx, name, i); err != nil {
			return nil, err
		}
	}
	text, err := c.systemdConfig()
	if err != nil {
		return nil, err
	}
	if err := c.systems[Nodes[0]].WriteFile("/root/cluster.toml", []byte(text), 0o644); err != nil {
		return nil, err
	}
	c.opts.Log("%s: hactl apply cluster.toml", Nodes[0])
	if _, err := c.Hactl(ctx, Nodes[0], "apply", "/root/cluster.toml"); err != nil {
		return nil, err
	}
	if err := c.WaitReady(ctx); err != nil {
		return nil, err
	}
	if o.Example != "" {
		return c, nil
	}
	return c, c.StartInstruments()
}

// System returns the systemd instance of a node, or nil if the node has none.
func (c *Cluster) System(node string) *lab.System { return c.systems[node] }

// Shell runs a command on a systemd node and returns its combined output without surrounding white space.
func (c *Cluster) Shell(ctx context.Context, node string, args ...string) (string, error) {
	out, err := c.systems[node].Exec(ctx, args[0], args[1:]...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		return text, fmt.Errorf("%s on %s: %w: %s", strings.Join(args, " "), node, err, text)
	}
	return text, nil
}

func (c *Cluster) installPrograms(ctx context.Context, node string) error {
	if c.opts.Package != "" {
		return c.Upgrade(ctx, node, c.opts.Package)
	}
	return c.copyPrograms(node, c.Bin)
}

func (c *Cluster) copyPrograms(node, bin string) error {
	s := c.systems[node]
	return errors.Join(s.CopyIn(filepath.Join(bin, "had"), "/usr/local/bin/had"),
		s.CopyIn(filepath.Join(bin, "hactl"), "/usr/local/bin/hactl"))
}

// Upgrade installs a build on a systemd node. The build is a .deb file, which also works for a first
// installation, or a directory with had and hactl.
func (c *Cluster) Upgrade(ctx context.Context, node, build string) error {
	if filepath.Ext(build) != ".deb" {
		if err := c.copyPrograms(node, build); err != nil {
			return err
		}
		_, err := c.Shell(ctx, node, "systemctl", "restart", AgentUnit)
		return err
	}
	file := "/root/" + filepath.Base(build)
	if err := c.systems[node].CopyIn(build, file); err != nil {
		return err
	}
	out, err := c.Shell(ctx, node, "dpkg", "--install", file)
	c.opts.Log("%s: dpkg --install %s\n%s", node, file, out)
	return err
}

// UpgradeScenario installs a build on one node at a time, the owner last.
func UpgradeScenario(build string) Scenario {
	return Scenario{Name: "upgraded", Inject: func(ctx context.Context, c *Cluster, owner string) error {
		for _, node := range []string{"witness", OtherMember(owner), owner} {
			if err := c.Upgrade(ctx, node, build); err != nil {
				return err
			}
			if err := c.WaitReady(ctx); err != nil {
				return err
			}
		}
		return nil
	}}
}

// setUpNode installs the programs and the service on a node, adds the node to the cluster, and starts its
// agent.
func (c *Cluster) setUpNode(ctx context.Context, name string, i int) error {
	addr := c.Lab.Node(name).Addr(0).String()
	if err := c.installPrograms(ctx, name); err != nil {
		return err
	}
	if c.opts.Example != "" {
		if err := c.setUpExample(ctx, name); err != nil {
			return err
		}
	} else if name != "witness" && c.opts.Service == "apache2" {
		if err := c.configureApache(ctx, name); err != nil {
			return err
		}
	} else if name != "witness" && c.opts.Service == "test" {
		if err := c.installFakeTomcat(name); err != nil {
			return err
		}
	} else if name != "witness" {
		if err := c.configureTomcat(name); err != nil {
			return err
		}
		if i == 0 && !c.opts.Cold { // The cluster must adopt a Tomcat that is already running.
			if _, err := c.Shell(ctx, name, "systemctl", "start", TomcatUnit); err != nil {
				return err
			}
			if err := c.waitTomcatWarm(ctx, name); err != nil {
				return err
			}
		}
	}
	args := []string{"init", "--cluster", c.mainGroupName(), "--address", addr}
	if i > 0 {
		role := "member"
		if name == "witness" {
			role = "witness"
		}
		token, err := c.createJoinToken(ctx, role)
		if err != nil {
			return err
		}
		args = []string{"join", c.Lab.Node(Nodes[0]).Addr(0).String(), "--token", token, "--role", role, "--address", addr}
	}
	c.opts.Log("%s: hactl %s", name, args[0])
	if _, err := c.Hactl(ctx, name, args...); err != nil || c.opts.Package != "" {
		return err
	}
	_, err := c.Shell(ctx, name, "had", "install", "--now")
	return err
}

// waitTomcatWarm waits until a manually started Tomcat responds quickly ten times in a row. had gives an
// adopted service no time to start, so a cold Tomcat would fail its probes.
func (c *Cluster) waitTomcatWarm(ctx context.Context, node string) error {
	row := 0
	return c.waitUntil(ctx, "Tomcat on "+node+" serves", func() (bool, string) {
		_, err := c.Shell(ctx, node, "curl", "-fsS", "-m", "0.1", "-o", "/dev/null", "http://127.0.0.1:8080/")
		if row++; err != nil {
			row = 0
		}
		return row >= 10, fmt.Sprint(err)
	})
}

// Debian's server.xml has the AJP connector commented out. The JVM options only make Tomcat start faster.
const (
	engineLine   = `<Engine name="Catalina" defaultHost="localhost">`
	ajpConnector = `<Connector protocol="AJP/1.3" address="0.0.0.0" port="8009" secretRequired="false"/>`
	tomcatOpts   = "JAVA_OPTS=\"-Djava.awt.headless=true -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xshare:auto " +
		"-Xmx128m\"\n"
)

// configureTomcat adds an AJP connector and a web application to Debian's Tomcat.
func (c *Cluster) configureTomcat(name string) error {
	s := c.systems[name]
	if c.opts.Deploy != nil {
		if err := c.opts.Deploy(s); err != nil {
			return err
		}
	}
	const file = "/etc/tomcat10/server.xml"
	xml, err := os.ReadFile(fmt.Sprintf("/proc/%d/root%s", s.PID(), file))
	if err != nil {
		return err
	}
	if !strings.Contains(string(xml), engineLine) {
		return fmt.Errorf("%s of node %s has no line %s", file, name, engineLine)
	}
	text := strings.Replace(string(xml), engineLine, ajpConnector+"\n    "+
		fmt.Sprintf(`<Engine name="Catalina" defaultHost="localhost" jvmRoute="%s">`, name), 1)
	return errors.Join(
		s.WriteFile(file, []byte(text), 0o644),
		s.WriteFile("/etc/default/tomcat10", []byte(tomcatOpts), 0o644),
		s.WriteFile("/var/lib/tomcat10/webapps/ROOT/index.html", []byte("node="+name+"\n"), 0o644))
}

// systemdConfig returns the cluster.toml for systemd nodes. It takes the file from examples/ and changes as
// little as possible, so that the tests cover what users copy.
func (c *Cluster) systemdConfig() (string, error) {
	if c.opts.Example != "" {
		return c.readExampleFile("cluster.toml")
	}
	if c.opts.Service == "apache2" {
		return c.apacheConfig(), nil
	}
	dir := "tomcat-two-nodes-witness"
	type edit struct{ old, new string }
	edits := []edit{
		{`name = "idm"`, fmt.Sprintf("name = %q", Group)},
		{`"10.0.0.5/24"`, fmt.Sprintf("%q", c.VIP)},
	}
	if c.opts.Minimal {
		dir = "minimal"
		if c.opts.Cold {
			edits = append(edits, edit{`standby = "hot"`, `standby = "cold"`}, edit{`"every-node"`, `"owner"`})
		}
	} else {
		if c.opts.Cold {
			dir = "tomcat-cold-standby"
		}
		if c.opts.Cold && c.opts.Service == "test" { // The type tomcat waits for log lines that the fake does not write.
			edits = append(edits, edit{`type = "tomcat"`, `type = "systemd"`})
		}
		page := "http://127.0.0.1:8080/"
		if c.opts.Service == "test" {
			page += "health"
		}
		edits = append(edits, edit{"http://127.0.0.1:8080/idm/health", page})
	}
	text, err := os.ReadFile(filepath.Join(moduleRoot(), "examples", dir, "cluster.toml"))
	if err != nil {
		return "", err
	}
	out := string(text)
	for _, e := range edits {
		if !strings.Contains(out, e.old) {
			return "", fmt.Errorf("the example has no %q any more", e.old)
		}
		out = strings.ReplaceAll(out, e.old, e.new)
	}
	return withTiming(out, c.opts.Timing), nil
}

var timingKey = regexp.MustCompile(`(?m)^timing = .*\n`)

// withTiming sets the timing profile of a cluster.toml. An empty profile leaves the text unchanged.
func withTiming(config, profile string) string {
	if profile == "" {
		return config
	}
	return fmt.Sprintf("timing = %q\n", profile) + timingKey.ReplaceAllString(config, "")
}

// moduleRoot returns the nearest enclosing directory that contains a go.mod, or else the working directory.
func moduleRoot() string {
	dir, err := os.Getwd()
	if err != nil {
		return "."
	}
	for d := dir; ; d = filepath.Dir(d) {
		if _, err := os.Stat(filepath.Join(d, "go.mod")); err == nil {
			return d
		}
		if d == filepath.Dir(d) {
			return dir
		}
	}
}

// systemctlAgent returns a scenario step that runs systemctl with args on the owner's had.service.
func systemctlAgent(args ...string) func(context.Context, *Cluster, string) error {
	return func(ctx context.Context, c *Cluster, owner string) error {
		_, err := c.Shell(ctx, owner, append(append([]string{"systemctl"}, args...), AgentUnit)...)
		return err
	}
}

// SystemdScenarios lists the scenarios for a hot-standby cluster from StartSystemdCluster.
var SystemdScenarios = []Scenario{
	{Name: "planned move", MovesGroup: true, Inject: moveGroup},
	{Name: "service killed", MovesGroup: true, Inject: killService},
	{Name: "service frozen", MovesGroup: true, Inject: freezeService},
	{Name: "reboot -ff", MovesGroup: true, Inject: func(ctx context.Context, c *Cluster, owner string) error {
		return c.reboot(ctx, owner, "reboot", "-ff")
	}},
	{Name: "systemctl reboot", MovesGroup: true, Inject: func(ctx context.Context, c *Cluster, owner string) error {
		return c.reboot(ctx, owner, "systemctl", "reboot")
	}},
	{Name: "agent restarted", Inject: systemctlAgent("restart")},
	{Name: "agent restarted without a bus", Inject: func(ctx context.Context, c *Cluster, owner string) error {
		_, err := c.Shell(ctx, owner, "systemctl", "stop", "dbus.socket", "dbus.service")
		return errors.Join(err, systemctlAgent("restart")(ctx, c, owner))
	}, Repair: func(ctx context.Context, c *Cluster, owner string) error {
		_, err := c.Shell(ctx, owner, "systemctl", "start", "dbus.socket")
		return err
	}},
	{Name: "agent killed", Inject: systemctlAgent("kill", "--kill-whom=main", "--signal=KILL")},
	{Name: "agent told to end", Inject: systemctlAgent("kill", "--kill-whom=main", "--signal=USR1")},
	{Name: "agent cannot start", MovesGroup: true, Inject: func(ctx context.Context, c *Cluster, owner string) error {
		_, err := c.Shell(ctx, owner, "mv", "/etc/had/had.toml", "/etc/had/had.toml.away")
		systemctlAgent("restart")(ctx, c, owner) // The restart is expected to fail.
		return err
	}, Repair: func(ctx context.Context, c *Cluster, owner string) error {
		if err := c.checkNoVIP(owner); err != nil {
			return err
		}
		if _, err := c.Shell(ctx, owner, "mv", "/etc/had/had.toml.away", "/etc/had/had.toml"); err != nil {
			return err
		}
		return systemctlAgent("start")(ctx, c, owner)
	}},
	{Name: "agent stopped", MovesGroup: true, Inject: systemctlAgent("stop"),
		Repair: func(ctx context.Context, c *Cluster, owner string) error {
			if err := c.checkNoVIP(owner); err != nil {
				return err
			}
			return systemctlAgent("start")(ctx, c, owner)
		}},
}

// firmwareDelay is how long a node stays off during a reboot. Few real machines are as fast.
const firmwareDelay = 4 * time.Second

// reboot runs a reboot command on a node and waits until the node has booted again.
func (c *Cluster) reboot(ctx context.Context, node string, command ...string) error {
	s := c.systems[node]
	s.RebootDelay = firmwareDelay
	boots := s.Boots()
	s.Exec(ctx, command[0], command[1:]...).Run() // The shutdown may kill the command.
	return s.WaitBooted(ctx, boots+1)
}

// checkNoVIP returns an error if the node has any address other than its own.
func (c *Cluster) checkNoVIP(node string) error {
	have, err := c.Lab.Node(node).Addrs()
	if err != nil {
		return err
	}
	for _, a := range have {
		if a.Addr() != c.Lab.Node(node).Addr(0) {
			return fmt.Errorf("node %s still has %s", node, a)
		}
	}
	return nil
}

// coldStandbyScenarios lists the scenarios for a cold-standby cluster on systemd nodes. The order matters:
// the first kill of the service causes a local restart, and the second a failover.
var coldStandbyScenarios = []Scenario{
	{Name: "agent restarted", Inject: systemctlAgent("restart")},
	{Name: "agent stopped", MovesGroup: true, Inject: systemctlAgent("stop"), Repair: systemctlAgent("start")},
	// The new agent is stopped before it has learned which groups it owns.
	{Name: "agent stopped anew", MovesGroup: true, Inject: func(ctx context.Context, c *Cluster, owner string) error {
		return errors.Join(systemctlAgent("restart")(ctx, c, owner), systemctlAgent("stop")(ctx, c, owner))
	}, Repair: systemctlAgent("start")},
	{Name: "agent killed in a stop", MovesGroup: true, Inject: killAgentDuringStop, Repair: func(ctx context.Context, c *Cluster,
		owner string) error {
		_, err := c.Shell(ctx, owner, "sh", "-c", "rm "+slowStopDropIn+" && systemctl daemon-reload")
		return err
	}},
	{Name: "service killed", Inject: killService},
	{Name: "service killed again", MovesGroup: true, Inject: killService},
}

const slowStopDropIn = "/etc/systemd/system/" + TomcatUnit + ".d/95-slow.conf"

// killAgentDuringStop kills the agent while its service is stopping slowly for a switchover. The next agent
// must let the stop finish, because a killed service may lose data.
func killAgentDuringStop(ctx context.Context, c *Cluster, owner string) error {
	if err := c.systems[owner].WriteFile(slowStopDropIn, []byte("[Service]\nExecStop=/bin/sleep 8\n"), 0o644); err != nil {
		return err
	}
	if _, err := c.Shell(ctx, owner, "systemctl", "daemon-reload"); err != nil {
		return err
	}
	if _, err := c.Hactl(ctx, "witness", "group", "move", Group, "--to", OtherMember(owner)); err != nil {
		return err
	}
	is := func(want string) func() (bool, string) {
		return func() (bool, string) {
			// The exit code is 3 unless the unit is active.
			state, _ := c.Shell(ctx, owner, "systemctl", "is-active", TomcatUnit)
			return state == want, state
		}
	}
	if err := c.waitUntil(ctx, "the service stops", is("deactivating")); err != nil {
		return err
	}
	started := time.Now()
	// Kill only the agent. Without its supervisor, an agent immediately kills exclusive services (see
	// internal/supervisor/DESIGN.md).
	if _, err := c.Shell(ctx, owner, "sh", "-c",
		"kill -KILL $(pgrep -P $(systemctl show --property=MainPID --value "+AgentUnit+"))"); err != nil {
		return err
	}
	if err := c.waitUntil(ctx, "the service has stopped", is("inactive")); err != nil {
		return err
	}
	if took := time.Since(started); took < 5*time.Second {
		text, _ := c.Journal(ctx, owner)
		return fmt.Errorf("the stop was cut short after %s:\n%s", took, text[max(0, len(text)-6000):])
	}
	return nil
}

// hasServiceProcess reports whether Tomcat's unit has any process on a node.
func (c *Cluster) hasServiceProcess(node string) bool {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/root/sys/fs/cgroup/system.slice/%s/cgroup.events",
		c.systems[node].PID(), TomcatUnit))
	return err == nil && strings.Contains(string(text), "populated 1")
}

// Journal returns the log of had.service on a node, across all boots.
func (c *Cluster) Journal(ctx context.Context, node string) (string, error) {
	return c.Shell(ctx, node, "journalctl", "--no-pager", "--output=short-precise", "--unit="+AgentUnit)
}

// permissionError matches the errors that a too strict systemd sandbox causes.
var permissionError = regexp.MustCompile(
	`(?i)operation not permitted|permission denied|read-only file system|address family not supported`)

// permissionErrors returns the lines of the agent's journal that report a denied operation. It omits
// operations that the host itself does not allow, because the unit is not their cause.
func (c *Cluster) permissionErrors(ctx context.Context, node string) ([]string, error) {
	text, err := c.Journal(ctx, node)
	var out []string
	for line := range strings.Lines(text) {
		if strings.Contains(line, "oom_score_adj") && !canAdjustOOMScore() {
			continue
		}
		if strings.Contains(line, "SCHED_RR") && hasRTGroupScheduling() {
			continue
		}
		if permissionError.MatchString(line) {
			out = append(out, strings.TrimSpace(line))
		}
	}
	return out, err
}

// hasRTGroupScheduling reports whether the kernel has CONFIG_RT_GROUP_SCHED. Such a kernel denies real-time
// policies to all services, because systemd gives its cgroups no real-time budget. Distribution kernels do
// not enable it.
func hasRTGroupScheduling() bool {
	_, err := os.Stat("/sys/fs/cgroup/cpu/cpu.rt_runtime_us")
	return err == nil
}

// canAdjustOOMScore reports whether this process, and therefore root on the nodes, has CAP_SYS_RESOURCE.
func canAdjustOOMScore() bool {
	var data [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &data[0]); err != nil {
		return false
	}
	return data[0].Effective&(1<<unix.CAP_SYS_RESOURCE) != 0
}
