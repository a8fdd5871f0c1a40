package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/witnessstore/storetest"
	"hacluster/test/lab"

	"golang.org/x/sys/unix"
)

// Group is the name of the main group of a test cluster. Its service listens on the TCP port Port.
const (
	Group = "web"
	Port  = 8080
)

// Nodes lists the nodes of a test cluster: two members, then the witness.
var Nodes = []string{"tomcat1", "tomcat2", "witness"}

// members lists the nodes that can own groups.
var members = Nodes[:2:2]

const metricsPort = "7402"

// ConsolePort is the port of the web console if Options.Console is set.
const ConsolePort = 7403

// Options configures a test cluster. The zero value is valid.
type Options struct {
	// SpareMachine names a further machine on the network. It is not booted, and is not a node of the cluster.
	SpareMachine string

	Name        string   // Name of the cluster. The default is "drill".
	Members     []string // Names of all nodes. The default is Nodes.
	Timing      string   // Timing profile. StartCluster defaults to "lan".
	Service     string   // "test" (default) or "tomcat". See also StartSystemdCluster.
	Example     string   // Directory in examples/ to deploy on systemd nodes. The instruments are not started.
	Cold        bool     // Run the service only on the owner (cold standby).
	ExtraGroups int      // Number of additional groups, each with one VIP.
	Bin         string   // Directory with had, hactl and testservice. If empty, they are built.
	Package     string   // Path of a .deb that systemd nodes install instead of Bin.
	Log         func(format string, args ...any)
	NoApply     bool // Apply no configuration and start no instruments.
	IPv6        bool // Give the main group an IPv6 VIP.
	Networks    int  // Number of networks between the nodes. The default is 1.

	// WitnessStore makes the machine "witness" run an object store instead of had. The members use it as their witness.
	WitnessStore bool
	// StorageNetwork adds a second network that carries only the requests to the witness store.
	StorageNetwork bool

	Console      bool // Turn on the web console on the members. StartCluster only.
	DefaultProbe bool // Use one HTTP probe with default settings instead of the fast probes.
	Mirrored     bool // Give each node a MirroredDir, which the main group mirrors if it is cold. StartCluster only.

	RequestInterval time.Duration        // Time between client requests. See lab.ClientOptions for the default.
	Prepare         func(*lab.Lab) error // Called before the first node is set up.

	// Deploy installs a web application on each member of a cluster of systemd nodes, before Tomcat starts.
	Deploy func(*lab.System) error
	// Metrics opens metricsPort on systemd nodes.
	Metrics bool
	// Automation boots systemd nodes from the image with lab.AutomationPackages, which has no Tomcat.
	Automation bool
	// SlowWaits gives each wait enough time for the delays of notifications.
	SlowWaits bool
	// Minimal makes systemd nodes use the configuration in examples/minimal.
	Minimal bool
	// Containers boots systemd nodes from the image that has Docker and Podman instead of Apache.
	Containers bool
	// OnlyBoot boots systemd nodes without installing had or creating a cluster.
	OnlyBoot bool
}

// Cluster is a running test cluster with its instruments: Client, Observer and Prober. It is not safe for
// concurrent use.
type Cluster struct {
	Lab      *lab.Lab
	Client   *lab.Client
	Observer *lab.Observer // Records which nodes have the VIP assigned, from netlink events.
	Prober   *lab.Prober   // Records which nodes answer for the VIP, as seen from the client.
	VIP      netip.Prefix
	Bin      string

	opts        Options
	nodeNames   []string // The machines that run had.
	supervisors map[string]*lab.Proc
	systems     map[string]*lab.System // By node. Empty unless the nodes run systemd.
	baseImage   string                 // Root file system from which systemd nodes boot.
	store       *storetest.Memory      // Nil unless Options.WitnessStore is set.
	stopStore   func() error
}

// newCluster creates the lab and builds the programs, unless the options provide them. It starts no agent.
func newCluster(ctx context.Context, o Options) (c *Cluster, err error) {
	if o.Log == nil {
		o.Log = func(string, ...any) {}
	}
	if o.Members == nil {
		o.Members = Nodes
	}
	c = &Cluster{opts: o, nodeNames: o.Members, supervisors: map[string]*lab.Proc{}, systems: map[string]*lab.System{}, Bin: o.Bin}
	networks := o.Networks
	if o.StorageNetwork {
		networks = 2
	}
	machines := c.nodeNames
	if o.SpareMachine != "" {
		machines = append(slices.Clone(machines), o.SpareMachine)
	}
	if c.Lab, err = lab.New(ctx, lab.Options{Name: "e2e", Nodes: machines, Client: true, IPv6: o.IPv6,
		Networks: networks}); err != nil {
		return nil, err
	}
	c.VIP = c.Lab.VIP(0)
	if o.IPv6 {
		c.VIP = c.Lab.VIP6(0)
	}
	if o.Prepare != nil {
		err = o.Prepare(c.Lab)
	}
	if err == nil && o.WitnessStore {
		c.nodeNames = members
		err = c.serveWitnessStore()
	}
	if err == nil && c.Bin == "" && o.Package == "" {
		c.Bin = filepath.Join(c.Lab.Dir(), "bin")
		err = lab.Build(ctx, c.Bin, "hacluster/cmd/had", "hacluster/cmd/hactl", lab.TestService)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// StartCluster creates a lab and a cluster in it, with had running as a plain process on each node. It
// returns when the main group is online and has a ready standby. The caller must close the cluster.
func StartCluster(ctx context.Context, o Options) (_ *Cluster, err error) {
	o.Timing, o.Name = cmp.Or(o.Timing, "lan"), cmp.Or(o.Name, "drill")
	c, err := newCluster(ctx, o)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	if err := c.bootstrap(ctx); err != nil {
		return nil, err
	}
	if o.NoApply {
		return c, nil
	}
	text, err := c.Config()
	if err != nil {
		return nil, err
	}
	if err := c.apply(ctx, text); err != nil { // The first configuration needs no --yes.
		return nil, err
	}
	if err := c.WaitReady(ctx); err != nil {
		return nil, err
	}
	return c, c.StartInstruments()
}

// Apply applies the text of a cluster.toml with hactl, even if that causes an outage.
func (c *Cluster) Apply(ctx context.Context, text string) error {
	return c.apply(ctx, text, "--yes")
}

func (c *Cluster) apply(ctx context.Context, text string, flags ...string) error {
	file := filepath.Join(c.Lab.Dir(), "cluster.toml")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		return err
	}
	c.opts.Log("hactl apply %s", file)
	_, err := c.Hactl(ctx, c.nodeNames[0], slices.Concat([]string{"apply"}, flags, []string{file})...)
	return err
}

// bootstrap initializes the cluster on the first node and joins the other nodes, as the README describes.
func (c *Cluster) bootstrap(ctx context.Context) error {
	for _, name := range c.nodeNames {
		if err := c.initOrJoin(ctx, name); err != nil {
			return err
		}
		if err := c.presetTiming(c.Lab.Node(name).Path("var", "lib", "had")); err != nil {
			return err
		}
		if c.opts.Console && nodeRole(name) == "member" {
			if err := c.enableConsole(name); err != nil {
				return err
			}
		}
		if err := c.StartAgent(name); err != nil {
			return err
		}
	}
	if c.opts.WitnessStore {
		return c.setWitnessStore(ctx)
	}
	return c.waitInitialVoters(ctx)
}

// presetTiming lets a new node of a cluster with short leases start with the lan profile. Otherwise each test would
// have to wait for the promises of the standard profile to expire, and restart the agents to get the faster Raft timers.
func (c *Cluster) presetTiming(dataDir string) error {
	if cmp.Or(lease.Profile(c.opts.Timing), lease.Standard) == lease.Standard {
		return nil
	}
	timing, err := lease.Derive(lease.LAN, lease.Address, lease.Overrides{})
	if err != nil {
		return err
	}
	text, err := json.Marshal(timing)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dataDir, "timing.json"), text, 0o600)
}

// enableConsole turns on the web console in a node's had.toml.
func (c *Cluster) enableConsole(name string) error {
	file, err := os.OpenFile(c.Lab.Node(name).Path("etc", "had", "had.toml"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, "\n[console]\nlisten = \"%s:%d\"\n", c.addr(name), ConsolePort)
	return errors.Join(err, file.Close())
}

// initOrJoin runs hactl init on the first node, and hactl join on any other.
func (c *Cluster) initOrJoin(ctx context.Context, name string) error {
	n := c.Lab.Node(name)
	flags := []string{"--name", name, "--dir", n.Path("etc", "had"), "--data-dir", n.Path("var", "lib", "had")}
	for network := range max(c.opts.Networks, 1) {
		flags = append(flags, "--address", n.Addr(network).String())
	}
	if name == c.nodeNames[0] {
		c.opts.Log("%s: hactl init --cluster %s", name, c.opts.Name)
		_, err := c.Hactl(ctx, name, append([]string{"init", "--cluster", c.opts.Name}, flags...)...)
		return err
	}
	role := nodeRole(name)
	token, err := c.createJoinToken(ctx, role)
	if err != nil {
		return err
	}
	firstAddr := c.addr(c.nodeNames[0])
	c.opts.Log("%s: hactl join %s --role %s --token ...", name, firstAddr, role)
	_, err = c.Hactl(ctx, name, append([]string{"join", firstAddr, "--token", token, "--role", role}, flags...)...)
	return err
}

func nodeRole(name string) string {
	if name == "witness" {
		return "witness"
	}
	return "member"
}

// addr returns a node's own IP address on the first network.
func (c *Cluster) addr(node string) string { return c.Lab.Node(node).Addr(0).String() }

// waitInitialVoters waits until a new cluster has promoted all the voters that it will use.
func (c *Cluster) waitInitialVoters(ctx context.Context) error {
	// A cluster of more than two nodes uses an odd number of voters, and at most seven.
	voters := min(len(c.nodeNames), 7)
	if voters > 2 && voters%2 == 0 {
		voters--
	}
	return c.waitUntil(ctx, "enough nodes vote", func() (bool, string) {
		st, err := c.Status(ctx)
		if err != nil {
			return false, err.Error()
		}
		if st.Quorum.Dynamic && len(c.nodeNames) == 2 {
			return st.HasOtherMember(st.Quorum.OnlyVoter), "the second member does not respond"
		}
		return st.Quorum.Alive == voters, fmt.Sprintf("%d of %d voters", st.Quorum.Alive, voters)
	})
}

// createJoinToken creates a token on the first node. It retries, because that agent may still be starting.
func (c *Cluster) createJoinToken(ctx context.Context, role string) (token string, err error) {
	err = c.waitUntil(ctx, "token", func() (bool, string) {
		out, err := c.Hactl(ctx, c.nodeNames[0], "-o", "json", "token", "--role", role)
		if err != nil {
			return false, err.Error()
		}
		for _, f := range strings.FieldsFunc(out, func(r rune) bool { return r == '"' || r == ' ' || r == '\n' }) {
			if strings.HasPrefix(f, "had2.") {
				token = f
			}
		}
		return token != "", "no token in: " + out
	})
	return token, err
}

// StartInstruments starts the client, and the observer and prober that detect a split brain (S1). The latter
// two watch the VIP and the given addresses. Call it only if Options.NoApply or Options.Example is set,
// because the instruments otherwise start with the cluster.
func (c *Cluster) StartInstruments(more ...netip.Addr) (err error) {
	addrs := append(more, c.VIP.Addr())
	if c.Observer, err = c.Lab.Observe(lab.ObserveOptions{Addrs: addrs}); err != nil {
		return err
	}
	if c.Prober, err = c.Lab.Probe(lab.ProbeOptions{Addrs: addrs}); err != nil {
		return err
	}
	c.Client, err = c.Lab.StartClient(lab.ClientOptions{Target: netip.AddrPortFrom(c.VIP.Addr(), Port), Interval: c.opts.RequestInterval})
	return err
}

// Close stops all processes and removes the lab.
func (c *Cluster) Close() error {
	if c.Lab == nil {
		return nil
	}
	if c.stopStore != nil {
		return errors.Join(c.stopStore(), c.Lab.Close())
	}
	return c.Lab.Close()
}

// socketPath returns the path of a node's control socket, as seen from the host.
func (c *Cluster) socketPath(node string) string {
	if c.systems[node] != nil {
		return c.hostPath(node, "/run/had/had.sock")
	}
	return c.Lab.Node(node).Path("run", "had.sock")
}

// Hactl runs hactl on a node and returns its standard output. The error includes its standard error. Tests
// often pass the witness, because most faults leave it running. If the witness refuses the command, Hactl
// repeats it on a reachable member.
func (c *Cluster) Hactl(ctx context.Context, node string, args ...string) (string, error) {
	out, err := c.hactlOn(ctx, node, args...)
	if err == nil || !strings.Contains(err.Error(), "run the command on a member") {
		return out, err
	}
	for _, member := range members {
		out, err = c.hactlOn(ctx, member, args...)
		if err == nil || !strings.Contains(err.Error(), "cannot connect to") {
			break
		}
	}
	return out, err
}

// hactlOn runs hactl on exactly the given node.
func (c *Cluster) hactlOn(ctx context.Context, node string, args ...string) (string, error) {
	cmd := c.Lab.Node(node).Command(ctx, filepath.Join(c.Bin, "hactl"),
		append([]string{"--socket", c.socketPath(node)}, args...)...)
	if s := c.systems[node]; s != nil {
		cmd = s.Exec(ctx, "hactl", args...)
	}
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("hactl %s on %s: %w: %s", strings.Join(args, " "), node, err,
			strings.TrimSpace(errs.String()))
	}
	return out.String(), nil
}

// StartAgent starts had on a node that has joined the cluster.
func (c *Cluster) StartAgent(node string) error {
	return c.startAgentBinary(node, filepath.Join(c.Bin, "had"))
}

// startAgentBinary starts the given build of had on a node.
func (c *Cluster) startAgentBinary(node, program string) error {
	n := c.Lab.Node(node)
	command := []string{program, "run", "--config", n.Path("etc", "had", "had.toml")}
	if c.opts.Service == "tomcat" {
		command = withBindMount(n.Path("var", "tomcat"), c.tomcatBase(), command)
	}
	if c.opts.Mirrored {
		command = withBindMount(DataDisk(n), filepath.Dir(MirroredDir(c.Lab)), command)
	}
	p, err := n.Start(lab.ProcOptions{Name: "had", Args: command})
	if err != nil {
		return err
	}
	c.supervisors[node] = p
	return nil
}

// AgentPID returns the process ID of a node's agent, which is the child of the supervisor.
func (c *Cluster) AgentPID(node string) (int, error) {
	if c.supervisors[node] == nil {
		return 0, fmt.Errorf("no agent was started on %q", node)
	}
	// Any thread may have forked it.
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", c.supervisors[node].PID()))
	for _, f := range threads {
		text, _ := os.ReadFile(f)
		if children := strings.Fields(string(text)); len(children) > 0 {
			return strconv.Atoi(children[0])
		}
	}
	return 0, fmt.Errorf("the supervisor on %s has no agent", node)
}

// signalAgent calls do, for example (*lab.Node).Kill9, with the process ID of a node's agent.
func (c *Cluster) signalAgent(node string, do func(*lab.Node, int) error) error {
	pid, err := c.AgentPID(node)
	if err != nil {
		return err
	}
	return do(c.Lab.Node(node), pid)
}

// Supervisor returns the latest "had run" process of a node. It returns nil for systemd nodes.
func (c *Cluster) Supervisor(node string) *lab.Proc { return c.supervisors[node] }

// RestartAgent makes had exit without releasing its groups, as an upgrade does, and immediately starts it
// again.
func (c *Cluster) RestartAgent(node string) error {
	p := c.supervisors[node]
	if err := p.Signal(unix.SIGUSR1); err != nil {
		return err
	}
	select {
	case <-p.Done():
	case <-time.After(10 * time.Second):
		return fmt.Errorf("the agent on %s does not end", node)
	}
	return c.StartAgent(node)
}

// PowerOn restores a node and its agent after a power cut.
func (c *Cluster) PowerOn(node string) error {
	if c.systems[node] != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute)
		defer cancel()
		return c.powerOnSystemdNode(ctx, node)
	}
	if err := c.Lab.Node(node).PowerOn(); err != nil {
		return err
	}
	return c.StartAgent(node)
}

// Status queries the nodes in turn and returns the first status that is not stale, or else the last stale
// one.
func (c *Cluster) Status(ctx context.Context) (st api.Status, err error) {
	err = errors.New("no agent answers")
	for _, node := range c.nodeNames {
		if !c.isRunning(node) {
			continue
		}
		switch got, e := c.statusOf(ctx, node); {
		case e != nil:
			err = e
		case !got.Stale:
			return got, nil
		default:
			st, err = got, nil
		}
	}
	return st, err
}

func (c *Cluster) statusOf(ctx context.Context, node string) (api.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	client := api.NewSocketClient(c.socketPath(node))
	defer client.Close()
	return client.Status(ctx)
}

// isRunning reports whether had is running on a node or, for a systemd node, whether the node has booted.
func (c *Cluster) isRunning(node string) bool {
	if s := c.systems[node]; s != nil {
		return s.PID() != 0
	}
	p := c.supervisors[node]
	if p == nil {
		return false
	}
	exitStatus, _ := p.State()
	return exitStatus == ""
}

// MainGroup returns the status of the group that the client uses, or the zero value if st does not list it.
func MainGroup(st api.Status) api.GroupStatus {
	for _, g := range st.Groups {
		if g.Name == Group || g.Name == exampleGroup || g.Name == readmeGroup {
			return g
		}
	}
	return api.GroupStatus{}
}

// Owner returns the owner of the main group. It returns an error if the group has no owner.
func (c *Cluster) Owner(ctx context.Context) (string, error) {
	st, err := c.Status(ctx)
	if err != nil {
		return "", err
	}
	if g := MainGroup(st); g.Owner != "" {
		return g.Owner, nil
	}
	return "", errors.New("nobody owns the group")
}

// OtherMember returns the peer of the given member in a cluster of Nodes.
func OtherMember(node string) string {
	if node == Nodes[0] {
		return Nodes[1]
	}
	return Nodes[0]
}

// WaitReady waits until all nodes vote and use the current configuration, all groups are online, and all
// standbys are ready. If one member owns all groups, it also waits until another node is the leader.
// With two members and no witness, it waits until an owner is the only voter instead.
func (c *Cluster) WaitReady(ctx context.Context) error {
	voters := len(Nodes)
	if len(c.opts.Members) == 2 {
		voters = 1
	}
	return c.waitUntil(ctx, "the cluster is ready", func() (bool, string) {
		st, err := c.Status(ctx)
		if err != nil {
			return false, err.Error()
		}
		if st.Stale || len(st.Groups) == 0 || st.Quorum.Alive != voters {
			return false, fmt.Sprintf("stale %v, %d groups, %d voters alive", st.Stale, len(st.Groups), st.Quorum.Alive)
		}
		if c.opts.WitnessStore && !isWitnessVoteFree(st) {
			return false, fmt.Sprintf("witness store: %+v", st.Quorum.Witness)
		}
		for _, n := range st.Nodes {
			if n.Config != st.Config {
				return false, fmt.Sprintf("%s follows configuration %d, flags %v", n.Name, n.Config, n.Flags)
			}
		}
		owners := map[string]bool{}
		for _, g := range st.Groups {
			owners[g.Owner] = true
		}
		if voters == 1 && (!owners[st.Quorum.OnlyVoter] || st.Quorum.Pending != "") {
			return false, fmt.Sprintf("the vote is not on an owner: %+v", st.Quorum)
		}
		for _, g := range st.Groups {
			leaderOwnsAll := voters > 1 && g.Owner == st.Leader && len(owners) == 1
			if g.State != api.GroupOnline || leaderOwnsAll {
				return false, fmt.Sprintf("group %s is %s on %s, %s leads", g.Name, g.State, g.Owner, st.Leader)
			}
			for _, s := range g.Standbys {
				if !s.Ready {
					return false, fmt.Sprintf("standby %s of %s: %s", s.Node, g.Name, s.Why)
				}
			}
		}
		return true, ""
	})
}

// waitTimeout returns how long a test waits for a condition. On a busy machine, Tomcat needs up to a minute to start.
func (c *Cluster) waitTimeout() time.Duration {
	if c.opts.Service == "tomcat" || c.opts.SlowWaits {
		return 4 * time.Minute
	}
	return time.Minute
}

// waitUntil polls ok until it returns true. On a timeout, the error includes what and the last detail that ok
// returned.
func (c *Cluster) waitUntil(ctx context.Context, what string, ok func() (bool, string)) error {
	ctx, cancel := context.WithTimeout(ctx, c.waitTimeout())
	defer cancel()
	for {
		done, why := ok()
		if done {
			return nil
		}
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("waiting until %s: %s: %w", what, why, ctx.Err())
		}
	}
}

// signalService calls do, for example (*lab.Node).Kill9, with the process ID of the service on a node.
func (c *Cluster) signalService(node string, do func(*lab.Node, int) error) error {
	n := c.Lab.Node(node)
	what := []byte("testservice")
	if c.opts.Service == "tomcat" {
		what = []byte("org.apache.catalina.startup.Bootstrap")
	}
	for _, pid := range n.PIDs() {
		line, err := os.ReadFile(filepath.Join("/proc", fmt.Sprint(pid), "cmdline"))
		if err == nil && bytes.Contains(line, what) {
			return do(n, pid)
		}
	}
	return fmt.Errorf("the service does not run on %s", node)
}
