package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"hacluster/test/lab"
)

// Config installs the service and returns the cluster.toml for a cluster from StartCluster. The limits on
// restarts and failovers keep their defaults. Unless Options.DefaultProbe is set, the probes are much faster
// than the defaults, and so are failovers after a service failure.
func (c *Cluster) Config() (string, error) {
	command, err := c.installService()
	if err != nil {
		return "", err
	}
	standby, runOn := "hot", "every-node"
	if c.opts.Cold {
		standby, runOn = "cold", "owner"
	}
	witnesses := `witnesses = ["witness"]`
	if c.opts.WitnessStore {
		witnesses = ""
	}
	env := ""
	if c.opts.Service == "tomcat" {
		env = fmt.Sprintf("env = { CATALINA_HOME = %q, CATALINA_BASE = %q }\n", lab.TomcatHome, c.tomcatBase())
	}
	data := ""
	if c.opts.Mirrored && c.opts.Cold {
		data = fmt.Sprintf("mirrored_data = [%q]\n", MirroredDir(c.Lab))
	}
	text := fmt.Sprintf(`name = "drill"
timing = %q
nodes = ["tomcat1", "tomcat2"]
%s

[[group]]
name = %q
standby = %q
%s
[[group.resource]]
name = "vip"
type = "address"
address = %q

[[group.resource]]
name = "service"
type = "process"
run_on = %q
command = [%q]
%s`, c.opts.Timing, witnesses, Group, standby, data, c.VIP, runOn, command, env+c.probeConfig())
	for i := range c.opts.ExtraGroups {
		text += fmt.Sprintf("\n[[group]]\nname = \"extra%d\"\n\n[[group.resource]]\nname = \"vip%d\"\ntype = \"address\"\n"+
			"address = %q\n", i+1, i+1, c.Lab.VIP(i+1))
	}
	return text, nil
}

// tomcatBase is the path at which each agent sees the Tomcat of its own node, as it would on a machine of its own.
func (c *Cluster) tomcatBase() string { return filepath.Join(c.Lab.Dir(), "tomcat") }

// MirroredDir returns the path at which each agent and its service see the mirrored directory of their own node. Its parent is
// a mount of the node's DataDisk, so the mirror creates its own files there, and not at the top of the host's file system.
func MirroredDir(l *lab.Lab) string { return filepath.Join(l.Dir(), "data", "shop") }

// DataDisk returns the directory of the host that a node sees as the parent of MirroredDir.
func DataDisk(n *lab.Node) string { return n.Path("var", "data") }

// withBindMount returns a command that mounts a directory in a new mount namespace, and then executes another command.
func withBindMount(source, target string, command []string) []string {
	const script = `mkdir -p "$0" "$1" && mount --bind "$0" "$1" && shift && exec "$@"`
	return append([]string{"unshare", "--mount", "sh", "-c", script, source, target}, command...)
}

// probeConfig returns the TOML tables of the service's probes.
func (c *Cluster) probeConfig() string {
	const web = "\n[[group.resource.probe]]\ntype = \"http\"\nurl = \"http://127.0.0.1:8080/\"\n"
	ajp, http := "interval = \"250ms\"\ntimeout = \"200ms\"", `timeout = "400ms"`
	switch {
	case c.opts.DefaultProbe:
		return web
	case c.opts.Timing == "fast": // These are the shortest practical settings.
		ajp = `interval = "100ms"`
	}
	return "\n[[group.resource.probe]]\ntype = \"ajp\"\nport = 8009\n" + ajp + "\nfall = 2\n" +
		web + "interval = \"500ms\"\n" + http + "\n"
}

// bigFileSize is the size in bytes of the response to /big.
const bigFileSize = 20 << 20

// installService prepares the service on both members and returns the path of its start script. All nodes
// share one configuration, so the script selects the command by HAD_NODE.
func (c *Cluster) installService() (string, error) {
	lines := []string{"#!/bin/sh", "case $HAD_NODE in"}
	for _, name := range members {
		args := []string{filepath.Join(c.Bin, "testservice"), "-listen", ":8080", "-ajp", ":8009"}
		if c.opts.Mirrored {
			args = append(args, "-files", MirroredDir(c.Lab))
		}
		dir := "/"
		if c.opts.Service == "tomcat" {
			t, err := lab.PrepareTomcat(c.Lab.Node(name))
			if err != nil {
				return "", err
			}
			args, dir = t.Args, t.Base
			if err := os.WriteFile(filepath.Join(t.Base, "webapps", "ROOT", "big"), make([]byte, bigFileSize), 0o644); err != nil {
				return "", err
			}
		}
		lines = append(lines, fmt.Sprintf("%s) cd %s && exec %s ;;", name, shellQuote(dir), shellJoin(args)))
	}
	lines = append(lines, `*) echo "no service for node $HAD_NODE" >&2; exit 1 ;;`, "esac", "")
	path := filepath.Join(c.Lab.Dir(), "service")
	return path, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o755)
}

func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

func shellJoin(args []string) string {
	var out []string
	for _, a := range args {
		out = append(out, shellQuote(a))
	}
	return strings.Join(out, " ")
}
