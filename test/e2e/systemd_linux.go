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
)

// TomcatUnit and AgentUnit are the units of the service and of had on a systemd node.
const (
	TomcatUnit = "tomcat10.service"
	AgentUnit  = "had.service"
)

// StartSystemdCluster is like StartCluster, but each node boots systemd from the image base (see
// lab.SystemdBase). It follows docs/setup/protect.md and applies the cluster.toml of
// examples/tomcat-two-nodes-witness, unless the options select another example.
//
// Options.Service is "tomcat" (default), "apache2", or "test" for a fake Tomcat that starts immediately. The
// options Name, ExtraGroups and DefaultProbe are not supported. Members and WitnessStore require Minimal.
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
	for _, name := range c.nodeNames {
		s, err := c.Lab.Node(name).BootSystemd(ctx, base)
		if err != nil {
			return nil, err
		}
		c.systems[name] = s
		if o.OnlyBoot {
			continue
		}
		if err := c.setUpNode(ctx, name); err != nil {
			return nil, err
		}
	}
	if o.OnlyBoot || o.NoApply {
		return c, nil
	}
	if o.WitnessStore {
		if err := c.setWitnessStore(ctx); err != nil {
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

// hostPath translates an absolute path on a systemd node into a path that this process can open.
func (c *Cluster) hostPath(node, path string) string {
	return fmt.Sprintf("/proc/%d/root%s", c.systems[node].PID(), path)
}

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

// setUpNode installs the programs and the service on a node, adds the node to the cluster, and starts its
// agent.
func (c *Cluster) setUpNode(ctx context.Context, name string) error {
	if err := c.installPrograms(ctx, name); err != nil {
		return err
	}
	if err := c.setUpService(ctx, name); err != nil {
		return err
	}
	args := []string{"init", "--cluster", c.mainGroupName(), "--address", c.addr(name)}
	if name != Nodes[0] {
		role := nodeRole(name)
		token, err := c.createJoinToken(ctx, role)
		if err != nil {
			return err
		}
		args = []string{"join", c.addr(Nodes[0]), "--token", token, "--role", role, "--address", c.addr(name)}
	}
	for network := 1; network < c.opts.Networks; network++ {
		args = append(args, "--address", c.Lab.Node(name).Addr(network).String())
	}
	c.opts.Log("%s: hactl %s", name, args[0])
	if _, err := c.Hactl(ctx, name, args...); err != nil {
		return err
	}
	if c.opts.Metrics {
		script := fmt.Sprintf(`printf '\n[metrics]\nlisten = "%s:%s"\n' >>/etc/had/had.toml`, c.addr(name), metricsPort)
		if _, err := c.Shell(ctx, name, "sh", "-c", script); err != nil {
			return err
		}
	}
	if c.opts.Package != "" {
		return nil // After a package installation, hactl starts the agent itself.
	}
	if err := c.presetTiming(c.hostPath(name, "/var/lib/had")); err != nil {
		return err
	}
	_, err := c.Shell(ctx, name, "had", "install", "--now")
	return err
}

// setUpService configures the service that the options select on a node.
func (c *Cluster) setUpService(ctx context.Context, name string) error {
	switch {
	case c.opts.Example != "":
		return c.setUpExample(ctx, name)
	case name == "witness":
		return nil
	case c.opts.Service == "apache2":
		return c.configureApache(ctx, name)
	case c.opts.Service == "test":
		return c.installFakeTomcat(name)
	}
	if err := c.configureTomcat(name); err != nil {
		return err
	}
	if name != Nodes[0] || c.opts.Cold {
		return nil
	}
	// Start the first Tomcat now, so that the cluster has to adopt a running service.
	if _, err := c.Shell(ctx, name, "systemctl", "start", TomcatUnit); err != nil {
		return err
	}
	return c.waitTomcatWarm(ctx, name)
}

// waitTomcatWarm waits until a manually started Tomcat responds quickly ten times in a row. had gives an
// adopted service no time to start, so a cold Tomcat would fail its probes.
func (c *Cluster) waitTomcatWarm(ctx context.Context, node string) error {
	successes := 0
	return c.waitUntil(ctx, "Tomcat on "+node+" serves", func() (bool, string) {
		_, err := c.Shell(ctx, node, "curl", "-fsS", "-m", "0.1", "-o", "/dev/null", "http://127.0.0.1:8080/")
		successes++
		if err != nil {
			successes = 0
		}
		return successes >= 10, fmt.Sprint(err)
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
	xml, err := os.ReadFile(c.hostPath(name, file))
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
	if c.opts.Service == "test" { // The type tomcat waits for log lines that the fake does not write.
		edits = append(edits, edit{`type = "tomcat"`, `type = "systemd"`})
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

// hasServiceProcess reports whether Tomcat's unit has any process on a node.
func (c *Cluster) hasServiceProcess(node string) bool {
	text, err := os.ReadFile(c.hostPath(node, "/sys/fs/cgroup/system.slice/"+TomcatUnit+"/cgroup.events"))
	return err == nil && strings.Contains(string(text), "populated 1")
}

// databaseDownFile is a path on a node. While it exists, the health page of the fake Tomcat returns status
// 500.
const databaseDownFile = "/srv/database-away"

// installFakeTomcat makes Tomcat's unit run the test service, which answers the same probes and starts
// immediately.
func (c *Cluster) installFakeTomcat(node string) error {
	s := c.systems[node]
	text := fmt.Sprintf("[Service]\nExecStart=\nExecStart=/usr/local/bin/testservice -name %s -listen :%d -ajp :8009 "+
		"-database-away %s\n", node, Port, databaseDownFile)
	return errors.Join(s.CopyIn(filepath.Join(c.Bin, "testservice"), "/usr/local/bin/testservice"),
		s.WriteFile("/etc/systemd/system/"+TomcatUnit+".d/10-stand-in.conf", []byte(text), 0o644))
}

// powerOnSystemdNode boots a systemd node after a power cut.
func (c *Cluster) powerOnSystemdNode(ctx context.Context, node string) (err error) {
	if err := c.Lab.Node(node).PowerOn(); err != nil {
		return err
	}
	c.systems[node], err = c.Lab.Node(node).BootSystemd(ctx, c.baseImage)
	return err
}
