package main

import (
	"cmp"
	"context"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/app/confgen"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

func renderCommand(e *env) *cli.Command {
	verb := func(name, usage string, text func([]confgen.Pool) string, flags ...cli.Flag) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, Flags: append(flags, poolFlags()...),
			UsageText: "hactl config render " + name + " --group web",
			Action: withoutArgs(func(c *cli.Context) error {
				v := &renderCmd{env: e, Render: text, File: c.String("file"), Node: c.String("node"), options: parseRenderFlags(c),
					NeedsAJP: name == "mod_jk", OnlyReplication: name == "replication", WriteDir: c.String("write")}
				v.ForApache = text != nil
				if !v.ForApache {
					v.Render = v.serverXML
				}
				if err := v.parseHosts(readList(c, "address")); err != nil {
					return err
				}
				if err := v.validateFlags(); err != nil {
					return err
				}
				return v.run(c.Context)
			})}
	}
	return &cli.Command{Name: "render", Usage: "Generate Apache and Tomcat settings that match the cluster",
		Description: "The ports and the context path come from the probes of the Tomcat. The last line on standard " +
			"error shows which values were used. The generated text contains no secrets.\n\n" +
			"Write the output to a new file, because a failed command would leave the file in use empty. " +
			"Run `" + text.Local.Choose("apachectl configtest", "httpd.exe -t") + "` before you reload Apache.",
		UsageText: "hactl config render mod_jk " + text.Local.Choose(">", "| Set-Content") + " tomcat.conf\n" +
			"hactl config render server.xml --node tomcat2",
		Subcommands: []*cli.Command{
			verb("mod_jk", "Generate an Apache configuration that uses mod_jk", confgen.ModJK, limitFlags()...),
			verb("mod_proxy", "Generate an Apache configuration that uses mod_proxy", confgen.ModProxy, limitFlags()...),
			verb("server.xml", "Generate the Tomcat server.xml for one node", nil,
				nodeFlag("Generate the file for `NODE` (default: the node that hactl connects to)"),
				&cli.BoolFlag{Name: "replicate-sessions",
					Usage: "Replicate each session to all nodes, so that sessions survive a failover"}),
			verb("replication", "Generate Tomcat's session replication settings for one node, or add them to its files", nil,
				nodeFlag("Generate the settings for `NODE` (default: the node that hactl connects to)"),
				&cli.StringFlag{Name: "write", Usage: "Edit server.xml, context.xml and catalina.properties in `DIR`, and keep " +
					"backups. The encryption key is read from $" + sessionKeyVariable + ", or else generated and printed"}),
		}}
}

// poolFlags returns the flags that select a Tomcat and override settings derived from the configuration.
func poolFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "file", Usage: "Use the configuration in `FILE` instead of the running cluster"},
		&cli.StringSliceFlag{Name: "address",
			Usage: "Set the address of a node, as `NODE=ADDRESS`. With --file, repeat this option for each node"},
		&cli.StringFlag{Name: "group", Usage: "Include only the Tomcat of `GROUP`"},
		&cli.StringSliceFlag{Name: "path",
			Usage: "Context `PATH` of a web application, such as /idm. Repeat this option for each application (default: from the probes)"},
		&cli.IntFlag{Name: "ajp-port", Usage: "AJP `PORT` of Tomcat (default: from the probe)"},
		&cli.IntFlag{Name: "http-port", Usage: "HTTP `PORT` of Tomcat (default: from the probe)"},
		&cli.IntFlag{Name: "https-port", Usage: "HTTPS `PORT` of Tomcat (default: from the probe)"},
		&cli.StringFlag{Name: "os",
			Usage: "Write the instructions in the comments for `SYSTEM`: linux or windows (default: the system of this machine)"},
	}
}

func limitFlags() []cli.Flag {
	return []cli.Flag{
		&cli.DurationFlag{Name: "ping-timeout", DefaultText: "16s with the standard timing",
			Usage: "Maximum time that Apache waits for an unresponsive Tomcat before it uses another Tomcat"},
		&cli.DurationFlag{Name: "reply-timeout", Value: confgen.DefaultTimeouts.Reply,
			Usage: "Maximum time that Apache waits for the first byte of a response"},
		&cli.DurationFlag{Name: "retry", Value: confgen.DefaultTimeouts.Retry,
			Usage: "Time that Apache waits before it tries a failed Tomcat again"},
	}
}

func parseRenderFlags(c *cli.Context) confgen.Options {
	return confgen.Options{Group: c.String("group"), Paths: trimPaths(readList(c, "path")), AJP: c.Int("ajp-port"),
		HTTP: c.Int("http-port"), HTTPS: c.Int("https-port"), Replicate: c.Bool("replicate-sessions"),
		System: text.System(cmp.Or(c.String("os"), text.Local.Choose("linux", "windows"))),
		Timeouts: confgen.Timeouts{Ping: c.Duration("ping-timeout"), Reply: c.Duration("reply-timeout"),
			Retry: c.Duration("retry")}}
}

// trimPaths returns context paths without a slash at their end.
func trimPaths(values []string) (paths []string) {
	for _, path := range values {
		if len(path) > 1 {
			path = strings.TrimSuffix(path, "/")
		}
		paths = append(paths, path)
	}
	return paths
}

// pathPattern matches a context path. It excludes the wildcards of JkMount and the quoting characters of Apache.
var pathPattern = regexp.MustCompile(`^/[^\s"\\*?|]*$`)

// renderCmd implements the subcommands of `hactl config render`.
type renderCmd struct {
	env       *env
	options   confgen.Options
	Render    func([]confgen.Pool) string
	ForApache bool   // The output is for Apache rather than Tomcat.
	NeedsAJP  bool   // The module supports only AJP.
	File      string // A cluster.toml to use instead of the current configuration.
	Node      string // The node for server.xml. The default is the responding node.

	OnlyReplication bool   // The output is only the <Cluster> element of server.xml.
	WriteDir        string // The configuration directory of the Tomcat to edit, or empty to print the output.
}

// hostPattern matches host names and IP addresses.
var hostPattern = regexp.MustCompile(`^[\w.:-]+$`)

// parseHosts parses NODE=ADDRESS pairs.
func (cmd *renderCmd) parseHosts(pairs []string) error {
	cmd.options.Hosts = map[string]string{}
	for _, pair := range pairs {
		node, address, ok := strings.Cut(pair, "=")
		if !ok || node == "" || !hostPattern.MatchString(address) {
			return usagef("use NODE=ADDRESS, for example tomcat1=10.0.0.11", "invalid --address %q", pair)
		}
		cmd.options.Hosts[node] = address
	}
	return nil
}

func (cmd *renderCmd) validateFlags() error {
	if cmd.WriteDir != "" && cmd.env.JSON {
		return usagef("remove --json", "--write cannot be combined with --json")
	}
	if system := cmd.options.System; system != text.Linux && system != text.Windows {
		return usagef("use linux or windows", "invalid --os %q", system)
	}
	for _, path := range cmd.options.Paths {
		if !pathPattern.MatchString(path) {
			return usagef("use a context path such as /idm, without wildcards", "invalid --path %q", path)
		}
	}
	for _, port := range []int{cmd.options.AJP, cmd.options.HTTP, cmd.options.HTTPS} {
		if port < 0 || port > math.MaxUint16 {
			return usagef("use a port from 1 to 65535", "invalid port %d", port)
		}
	}
	for _, d := range []time.Duration{cmd.options.Timeouts.Ping, cmd.options.Timeouts.Reply, cmd.options.Timeouts.Retry} {
		if d < 0 {
			return usagef("use a positive duration such as 2s", "invalid duration %s", d)
		}
	}
	return nil
}

func (cmd *renderCmd) run(ctx context.Context) error {
	c, nodes, err := cmd.loadCluster(ctx)
	if err != nil {
		return err
	}
	pools, err := confgen.FindPools(c, nodes, cmd.options)
	if err != nil {
		return refusef("supply the missing information with options. Run `hactl config render mod_jk --help` to see them", "%w", err)
	}
	if err := confgen.CheckConflicts(pools); cmd.ForApache && err != nil {
		return refusef("give each group's probe a URL under that group's own path, or render each group separately "+
			"with --group and --path",
			"%w", err)
	}
	if name := confgen.OverlongWorkerName(pools); cmd.NeedsAJP && name != "" {
		return refusef("use a shorter group name", "the worker name %s is too long: mod_jk allows at most %d bytes", name,
			confgen.MaxWorkerNameLength)
	}
	if i := slices.IndexFunc(pools, func(p confgen.Pool) bool { return p.AJP == 0 }); cmd.NeedsAJP && i >= 0 {
		return refusef("add a probe of type ajp, or specify the port, for example --ajp-port 8009", "cannot determine the AJP port of group %s: "+
			"it has no AJP probe",
			pools[i].Name)
	}
	if cmd.OnlyReplication && len(pools) > 1 {
		return usagef("select one with --group", "several groups have a Tomcat")
	}
	text := cmd.Render(pools)
	if text == "" {
		return refusef("use --node with one of these nodes: "+strings.Join(nodes, ", "), "node %q does not run a Tomcat", cmd.Node)
	}
	if cmd.WriteDir != "" {
		return cmd.writeReplication(ctx, text)
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(map[string]string{"text": text})
	}
	cmd.env.printf("%s", text) // Print nothing else, so that stdout can be redirected to a file.
	if cmd.OnlyReplication {   // It uses neither ports nor paths.
		return nil
	}
	for _, p := range pools {
		cmd.env.progressf("%s. If these values are wrong, override them with these options.", p.Summary())
	}
	return nil
}

func (cmd *renderCmd) serverXML(pools []confgen.Pool) string {
	for _, p := range pools {
		for _, m := range p.Nodes {
			if m.Name != cmd.Node {
				continue
			}
			if cmd.OnlyReplication {
				return confgen.ClusterElement(p, m)
			}
			return confgen.ServerXML(p, m)
		}
	}
	return ""
}

// loadCluster returns the configuration and the member names. When it queries an agent, it also fills in the
// default node and addresses.
func (cmd *renderCmd) loadCluster(ctx context.Context) (config.Cluster, []string, error) {
	if cmd.File != "" {
		c, err := loadClusterFile(cmd.File, lease.Filter)
		return c, c.Nodes, err
	}
	st, err := cmd.env.fetchStatus(ctx)
	if err != nil {
		return config.Cluster{}, nil, err
	}
	if st.Config == 0 {
		return config.Cluster{}, nil, refusef("use --file FILE to render from a configuration that is not applied yet",
			"no configuration has been applied yet")
	}
	all, err := (&configCmd{env: cmd.env}).fetchVersions(ctx)
	if err != nil {
		return config.Cluster{}, nil, err
	}
	if cmd.Node == "" {
		cmd.Node = st.Node
	}
	var nodes []string
	for _, n := range st.Nodes {
		if n.Role != cluster.RoleMember {
			continue
		}
		nodes = append(nodes, n.Name)
		cmd.options.Hosts[n.Name] = cmp.Or(cmd.options.Hosts[n.Name], firstHost(n.Addresses))
	}
	c, err := config.ParseCluster("cluster.toml", []byte(all[0].Text),
		config.Environment{AlreadyApplied: true, AllowHiddenSecrets: true})
	return c, nodes, err
}
