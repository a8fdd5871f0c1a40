package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/health"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/protect"
	"hacluster/resources"
)

// memberWaitTimeout is how long protect waits for a member that has only just joined.
const memberWaitTimeout = 20 * time.Second

// protectCmd implements `hactl protect`.
type protectCmd struct {
	protect.Request
	env       *env
	prompter  *prompter
	Units     []string
	PrintOnly bool
	Yes       bool

	lacksPrefixLength bool // --address has none, so that of the node's network applies.

	inspect func(ctx context.Context, units []string, users *url.URL) (protect.Machine, error)
}

func protectCommand(e *env) *cli.Command {
	return newProtectCommand(protectCmd{env: e, inspect: protect.Inspect})
}

// newProtectCommand completes cmd from the command line and runs it.
func newProtectCommand(cmd protectCmd) *cli.Command {
	return &cli.Command{Name: "protect", Usage: "Make a running service highly available", ArgsUsage: "UNIT...",
		Description: "Sends requests to a systemd unit or Windows service on this node, proposes a configuration with tested " +
			"probes and a virtual IP, and applies it after you confirm. Several units, such as Tomcat and its proxy, fail over " +
			"together. The service keeps running on this node, and the cluster starts it from then on.",
		UsageText: "hactl protect tomcat10 --address 10.0.0.5/24\n" +
			"hactl protect tomcat10 nginx -a 10.0.0.5/24 --url https://app.example/idm/\n" +
			"hactl protect apache2 --address 10.0.0.6/24 --standby hot --print",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "address", Aliases: []string{"a"},
				Usage: "Unused address that becomes the virtual IP, as `IP[/PREFIX]` (required). The default prefix " +
					"length is that of this node's network"},
			&cli.StringFlag{Name: "url", Usage: "`URL` that users open (default: detected; required on Windows)"},
			&cli.StringFlag{Name: "client-cert", Usage: "PEM `FILE` with a client certificate for the probes, at the same path on every member"},
			&cli.StringFlag{Name: "client-key", Usage: "PEM `FILE` with the private key of the client certificate"},
			&cli.StringFlag{Name: "standby", Value: string(cluster.StandbyCold),
				Usage: "Standby `MODE`: cold runs the service on one member at a time, and hot runs it on all members"},
			&cli.StringFlag{Name: "group", Usage: "`NAME` of the new group (default: the name of the first unit)"},
			&cli.StringSliceFlag{Name: "mirrored-data", Usage: mirroredDataUsage},
			&cli.StringSliceFlag{Name: "shared-data", Usage: sharedDataUsage},
			&cli.StringSliceFlag{Name: "local-data", Usage: localDataUsage},
			&cli.BoolFlag{Name: "print", Usage: "Print the proposed cluster.toml with all probes, and change nothing"},
			yesFlag(),
		},
		Action: func(c *cli.Context) error {
			if err := cmd.parseFlags(c); err != nil {
				return err
			}
			cmd.prompter = cmd.env.newPrompter()
			return cmd.run(c.Context)
		}}
}

func (cmd *protectCmd) parseFlags(c *cli.Context) (err error) {
	cmd.Units = c.Args().Slice()
	if len(cmd.Units) == 0 || slices.Contains(cmd.Units, "") {
		return usagef(helpHint(c), "the name of the service is missing")
	}
	cmd.Name, cmd.PrintOnly, cmd.Yes = c.String("group"), c.Bool("print"), c.Bool("yes")
	const addressHint = "give an unused address of your network, such as --address 10.0.0.5/24"
	if !c.IsSet("address") {
		return usagef(addressHint, "--address is required")
	}
	if addr, err := netip.ParseAddr(c.String("address")); err == nil {
		cmd.VIP, cmd.lacksPrefixLength = netip.PrefixFrom(addr, addr.BitLen()), true
	} else if cmd.VIP, err = netip.ParsePrefix(c.String("address")); err != nil {
		return usagef(addressHint, "--address %q is not an IP address", c.String("address"))
	}
	cmd.Standby = cluster.Standby(c.String("standby"))
	if cmd.Standby != cluster.StandbyCold && cmd.Standby != cluster.StandbyHot {
		return usagef("use --standby cold or --standby hot", "--standby %q is not a standby mode", cmd.Standby)
	}
	if cmd.Name != "" && !schema.IsName(cmd.Name) {
		return usagef("use lowercase letters, digits and hyphens", "--group %q is not a valid name", cmd.Name)
	}
	dirs, err := parseDataFlags(c, "-data")
	if err != nil {
		return err
	}
	cmd.MirroredData, cmd.SharedData, cmd.LocalData = dirs[config.MirroredData], dirs[config.SharedData], dirs[config.LocalData]
	if len(cmd.MirroredData) > 0 && cmd.Standby == cluster.StandbyHot {
		return usagef("omit --standby hot, or put the files on a share and use --shared-data", "--mirrored-data needs a cold standby")
	}
	if cmd.env.Remote != "" {
		return usagef("log in to the member on which the service runs, and run the command there",
			"hactl protect cannot inspect a service on another machine")
	}

	if c.IsSet("url") {
		const hint = "give the page that users open, such as --url https://app.example/idm/"
		cmd.URL, err = url.Parse(c.String("url"))
		if err != nil || cmd.URL.Hostname() == "" || cmd.URL.Scheme != "http" && cmd.URL.Scheme != "https" {
			return usagef(hint, "--url is not a valid URL that starts with http:// or https://")
		}
		if (health.Spec{URL: cmd.URL.String()}).HasCredentials() {
			return usagef("give a page that needs no login", "--url contains credentials")
		}
	}

	if c.IsSet("client-cert") || c.IsSet("client-key") {
		cmd.CertFile, _ = filepath.Abs(c.String("client-cert")) // After an error, the file cannot be loaded.
		cmd.KeyFile, _ = filepath.Abs(cmp.Or(c.String("client-key"), cmd.CertFile))
		if _, err := tls.LoadX509KeyPair(cmd.CertFile, cmd.KeyFile); err != nil {
			return usagef("give unencrypted PEM files with --client-cert and --client-key", "cannot load the client certificate: %v", err)
		}
	}
	return nil
}

func (cmd *protectCmd) run(ctx context.Context) error {
	st, current, err := cmd.fetchCluster(ctx)
	if err != nil {
		return err
	}
	cmd.Owners, cmd.NodeAddr, cmd.MemberAddrs = membersLocalFirst(st), localNodeAddr(st), memberAddrs(ctx, st)

	// Errors in the current configuration are reported when the whole proposal is parsed.
	environment := config.Environment{AllowHiddenSecrets: true}
	existing, _ := config.ParseCluster("cluster.toml", []byte(current.Text), environment)

	// On a cold standby, the inspection would advise starting the service.
	for _, unit := range cmd.Units {
		if err := cmd.checkNotProtected(existing, unit); err != nil {
			return err
		}
	}
	if slices.Contains(cmd.MemberAddrs, cmd.VIP.Addr()) {
		return &localError{code: api.CodeInvalid, err: fmt.Errorf("%s is the address of a node, so it cannot be the virtual IP", cmd.VIP.Addr()),
			hint: "give an unused address of the same network with --address"}
	}

	machine, err := cmd.inspect(ctx, cmd.Units, cmd.URL)
	if err != nil {
		return describeProtectError(err)
	}
	if cmd.lacksPrefixLength {
		network, found := protect.FindNetwork(machine.Networks, cmd.VIP)
		if !found {
			return usagef("give an unused address of the network in which clients reach this node, or add the prefix length",
				"%s is outside the networks of this node, so its prefix length is unknown", cmd.VIP.Addr())
		}
		cmd.VIP = netip.PrefixFrom(cmd.VIP.Addr(), network.Bits())
	}
	for _, s := range machine.Services { // The command may name an alias.
		if err := cmd.checkNotProtected(existing, s.Unit); err != nil {
			return err
		}
	}
	cmd.Name = cmp.Or(cmd.Name, protect.DefaultGroupName(machine.Services[0].Unit))
	for i, s := range machine.Proxies {
		machine.Proxies[i].Group = groupOfUnit(existing, s.Unit)
	}
	for i, g := range existing.Groups {
		if slices.ContainsFunc(g.VirtualIPs(), func(vip netip.Prefix) bool { return vip.Addr() == cmd.VIP.Addr() }) {
			return cmd.refuseUsedAddress(ctx, machine, g, existing.Groups[i+1:])
		}
	}
	if slices.ContainsFunc(existing.Groups, func(g config.Group) bool { return g.Name == cmd.Name }) {
		return refusef("choose another name with --group. To add the service to that group instead, give the group's virtual IP with --address",
			"the cluster already has a group named %q", cmd.Name)
	}
	obstacles := cmd.findObstacles(machine)
	if len(obstacles) > 0 && !cmd.PrintOnly { // A printed proposal can be corrected in an editor.
		return obstacles[0]
	}
	group, err := protect.Propose(ctx, machine, cmd.Request)
	if err != nil {
		return describeProtectError(err)
	}

	// The probes run as they were parsed from the proposal, so the agent will send the same requests.
	base := strings.TrimRight(current.Text, "\n") + "\n"
	if current.Version == 0 {
		base = protect.NewConfig(cmp.Or(st.Cluster, group.Name))
	}
	proposal := base + group.TOML()
	parsed, err := config.ParseCluster("cluster.toml", []byte(proposal), environment)
	if err != nil {
		return invalidProposalError(err)
	}
	parsedGroup := parsed.Groups[len(parsed.Groups)-1]
	if err := group.RunProbes(ctx, parsedGroup); err != nil {
		return describeProtectError(err)
	}
	group.WarnOfUncompared(parsedGroup)
	group.WarnOfPrefixLength(machine.Networks)

	if cmd.PrintOnly {
		if current.Version > 0 {
			proposal = config.WithOrigin(proposal, current.Version)
		}
		for _, o := range obstacles {
			group.Warnings = append(group.Warnings, fmt.Sprintf("%v. What to do: %s.", o, o.hint))
		}
		return cmd.printProposal(proposal, append(group.Warnings, group.DataWarnings()...))
	}

	if err := cmd.askAboutData(ctx, &group); err != nil {
		return err
	}
	group.Warnings = append(group.Warnings, group.DataWarnings()...)
	if len(group.Owners) == 1 {
		group.Warnings = append(group.Warnings, "The cluster has only one member, so the service cannot fail over yet. "+
			"To add a member, run `hactl token`.")
	}
	req := api.ApplyRequest{Config: base + group.TOML(), File: "cluster.toml", IfVersion: current.Version}
	if runtime.GOOS != "windows" { // There, the agent changes the startup type when it adopts a service.
		req.DisableUnits = group.Units()
	}
	return cmd.apply(ctx, group, summarizeGroup(group, parsed, st), req)
}

// findObstacles returns the reasons for which the leader would refuse the proposal, as far as this machine shows them.
func (cmd *protectCmd) findObstacles(m protect.Machine) (found []*localError) {
	for _, s := range m.Services {
		if s.Delegate == "" || cmd.Standby == cluster.StandbyHot { // A hot standby may run on all members.
			continue
		}
		hint := "name the unit that runs the service itself, or change the unit so that it runs the service directly"
		if resources.StartsContainer(s.Delegate) {
			hint = `follow "Tomcat in Docker or Podman" in the manual. A container needs settings that this command does not make`
		}
		found = append(found, &localError{code: api.CodeInvalid, hint: hint, err: fmt.Errorf(
			"cannot protect %s: it starts the service with `%s`, so had cannot kill it and it could run on two nodes", s.Unit, s.Delegate)})
	}

	if len(m.Networks) > 0 && !slices.ContainsFunc(m.Networks, cmd.VIP.Overlaps) {
		var networks []string
		for _, n := range m.Networks {
			if !n.Addr().IsLinkLocalUnicast() {
				networks = append(networks, n.String())
			}
		}
		found = append(found, &localError{code: api.CodeInvalid,
			err: fmt.Errorf("%s is outside the networks of this node: %s", cmd.VIP, strings.Join(networks, ", ")),
			hint: "give an unused address of the network in which clients reach this node. " +
				`For a cloud or a routed address, see "Networks without ARP" in the manual`})
	}
	return found
}

// apply shows the plan, asks for confirmation, applies the configuration and waits until the group is online.
func (cmd *protectCmd) apply(ctx context.Context, group protect.Group, summary []summaryRow, req api.ApplyRequest) error {
	e := cmd.env
	req.DryRun = true
	plan, err := e.send(ctx, req)
	if err != nil {
		return describeRefusedProposal(err, req.File)
	}
	if plan.Version != req.IfVersion { // The leader does not compare the version 0.
		return refusef("run the command again", "the configuration was changed while the service was being inspected")
	}
	warnings := group.Warnings
	if plan.Outage {
		warnings = append(warnings, "This change causes downtime.")
	}
	if !e.JSON {
		cmd.printSummary(plan, group, summary)
		e.printWarnings(api.Reply{Warnings: slices.Concat(plan.Warnings, warnings)}) // The application's come last, beside the question.
	}
	if !cmd.Yes {
		if err := cmd.prompter.confirm(ctx, "Continue?", "--yes"); err != nil {
			return err
		}
	}
	before, err := e.fetchStatus(ctx)
	if err != nil {
		return err
	}
	if before.Config != plan.Version {
		return refusef("run the command again", "the configuration was changed after the plan was made")
	}
	req.DryRun = false
	reply, err := e.send(ctx, req)
	if err != nil {
		return err
	}
	if e.JSON {
		reply.Warnings = slices.Concat(warnings, reply.Warnings)
	} else {
		reply.Warnings = slices.DeleteFunc(reply.Warnings, func(w string) bool { return slices.Contains(plan.Warnings, w) })
	}
	if err := e.handleReply(ctx, reply, true, e.appliedGoal(reply.Version, before, group.Name)); err != nil {
		return err
	}
	differences := cmd.prepareStandbys(ctx, group.Name)
	cmd.warnOfFilteredPorts(ctx)
	if !e.JSON {
		e.printf("\n")
		e.printParagraph("Clients can connect to " + cmp.Or(group.ClientURL, group.VIP.Addr().String()))
		if cmd.URL != nil && cmd.URL.Hostname() != group.VIP.Addr().String() {
			e.printf("Make sure that DNS or your load balancer sends the users to %s.\n", group.VIP.Addr())
		}
		e.printParagraph(adviseNextStep(group, differences, len(before.Groups) > 0))
	}
	return nil
}

// warnOfFilteredPorts prints the findings of `hactl validate` about firewalls, before the first move runs into one.
func (cmd *protectCmd) warnOfFilteredPorts(ctx context.Context) {
	found, _ := callAgent(ctx, cmd.env, tomcatCheckTimeout, (*api.Client).LintFindings) // The group works even without this check.
	for _, f := range found {
		if f.Check == tomcatlint.CheckFirewall {
			cmd.env.warnf("%s", f.Text)
		}
	}
}

// fetchCluster returns the status and the configuration of the cluster. Both are empty if the proposal is only printed
// on a machine that has not joined a cluster.
func (cmd *protectCmd) fetchCluster(ctx context.Context) (st api.Status, current api.Config, err error) {
	if st, err = cmd.env.fetchStatus(ctx); err != nil {
		if _, statErr := os.Stat(cmd.env.Config); cmd.PrintOnly && errors.Is(statErr, fs.ErrNotExist) {
			return api.Status{}, api.Config{}, nil
		}
		return st, current, err
	}
	if self, _ := st.FindNode(st.Node); self.Role == cluster.RoleWitness {
		return st, current, refusef("run the command on the server on which the service runs: "+strings.Join(membersLocalFirst(st), " or "),
			"node %s is a witness and cannot run services", st.Node)
	}
	if !cmd.PrintOnly {
		if st, err = cmd.waitForMembers(ctx, st); err != nil {
			return st, current, err
		}
	}
	current, err = callAgent(ctx, cmd.env, defaultTimeout, (*api.Client).Config)
	return st, current, err
}

// waitForMembers returns a status in which all members respond. On a member that does not, the service would keep
// running, and would start again at boot.
func (cmd *protectCmd) waitForMembers(ctx context.Context, st api.Status) (api.Status, error) {
	wait, cancel := cmd.env.withTimeout(ctx, memberWaitTimeout)
	defer cancel()
	progress := cmd.env.newProgress()
	for {
		i := slices.IndexFunc(st.Nodes, func(n api.NodeStatus) bool { return n.Role == cluster.RoleMember && !n.Responds() })
		if i < 0 {
			return st, nil
		}
		progress.show("waiting for " + st.Nodes[i].Name + " to respond")
		if !cmd.env.waitForNextPoll(wait) {
			hint := "start had on that node, check `hactl status`, and run the command again"
			for _, note := range st.Nodes[i].Notes {
				if note.Code == catalog.NoteJoining {
					hint = api.HintFor(note) + ". Then run the command again"
				}
			}
			return st, refusef(hint,
				"cannot protect %s: member %s is unreachable, so the service cannot be disabled there", cmd.Units[0], st.Nodes[i].Name)
		}
		var err error
		if st, err = cmd.env.fetchStatus(ctx); err != nil {
			return st, err
		}
	}
}

// membersLocalFirst returns the names of the members. The local node comes first, so that its service keeps running.
func membersLocalFirst(st api.Status) (names []string) {
	for _, n := range st.Nodes {
		switch {
		case n.Role != cluster.RoleMember:
		case n.Name == st.Node:
			names = slices.Insert(names, 0, n.Name)
		default:
			names = append(names, n.Name)
		}
	}
	return names
}

// localNodeAddr returns the IP address of the local node, or the zero value if the node uses a host name.
func localNodeAddr(st api.Status) netip.Addr {
	self, err := st.FindNode(st.Node)
	if err != nil || len(self.Addresses) == 0 {
		return netip.Addr{}
	}
	addr, _ := netip.ParseAddrPort(self.Addresses[0])
	return addr.Addr()
}

// memberAddrs returns the IP addresses of the members, as far as their names resolve.
func memberAddrs(ctx context.Context, st api.Status) (all []netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	for _, n := range st.Nodes {
		if n.Role != cluster.RoleMember {
			continue
		}
		for _, address := range n.Addresses {
			host, _, _ := net.SplitHostPort(address)
			addrs, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
			for _, addr := range addrs {
				all = append(all, addr.Unmap())
			}
		}
	}
	return all
}

// groupOfUnit returns the name of the group that has a unit, or "".
func groupOfUnit(c config.Cluster, unit string) string {
	for _, g := range c.Groups {
		if slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Spec.Unit == unit || r.Spec.Unit == unit+".service" }) {
			return g.Name
		}
	}
	return ""
}

// checkNotProtected returns an error if the configuration already has the unit.
func (cmd *protectCmd) checkNotProtected(c config.Cluster, unit string) error {
	name := groupOfUnit(c, unit)
	if name == "" {
		return nil
	}
	hint := "to change the group, run `hactl config edit`"
	if len(cmd.DeclaredData()) > 0 {
		hint = "to declare a data directory, run `hactl group data " + name + " --mirrored DIR`, or the same with --shared or --local"
	}
	return refusef(hint, "%s is already protected by group %q", unit, name)
}

// refuseUsedAddress returns an error with the lines that add the services to the group that has the requested address.
// following are the groups after that group in the file.
func (cmd *protectCmd) refuseUsedAddress(ctx context.Context, machine protect.Machine, g config.Group, following []config.Group) error {
	req := cmd.Request
	req.Name, req.Standby = g.Name, g.Standby
	for _, r := range g.Resources {
		req.TakenNames = append(req.TakenNames, r.Name)
	}

	// The users' URL may lead to a proxy that is already in the group. The services are then probed at their own ports.
	if slices.ContainsFunc(machine.Proxies, func(s protect.Service) bool { return s.Group == g.Name }) {
		req.URL = nil
	}
	addition, err := protect.Propose(ctx, machine, req)
	if err != nil {
		return describeProtectError(err)
	}

	units, place := strings.Join(addition.Units(), " and "), "at the end of the file"
	if len(following) > 0 {
		place = fmt.Sprintf("above the line [[group]] of group %q", following[0].Name)
	}
	return &localError{
		err: fmt.Errorf("%s is the virtual IP of group %q, so nothing was changed. These lines add %s to that group",
			cmd.VIP.Addr(), g.Name, units),
		faults: strings.Split(addition.ServicesTOML(), "\n"),
		hint: fmt.Sprintf("install %s on every member. Then run `hactl config edit`, and insert "+
			"the lines %s. For a group that fails over separately, choose an unused address instead", units, place),
	}
}

// describeProtectError adds advice, and the requests that were tried, to an error of package protect.
func describeProtectError(err error) error {
	failure, ok := errors.AsType[*protect.UnitError](err)
	if !ok {
		return err
	}
	var hint string
	switch {
	case failure.Similar != "":
		hint = "Did you mean " + failure.Similar + "?"
	case errors.Is(err, protect.ErrNotInstalled):
		hint = "Check the name, and install the service on every member"
	case errors.Is(err, protect.ErrNotRunning):
		hint = "Start the service with `" + text.StartCommand(failure.Unit) + "`, so that hactl can find its ports and pages"
	case errors.Is(err, protect.ErrURLFails):
		hint = "Check the application and the URL, including whether it needs http or https. " +
			"Behind a load balancer, you can give the scheme and the port of the service itself"
	case errors.Is(err, protect.ErrNotForwarded):
		hint = "Check the port in the URL. If users do connect through that proxy, name both units in the command"
	case errors.Is(err, protect.ErrProxyInGroup):
		hint = "Give the virtual IP of that group with --address, so that the service fails over together with its proxy"
	case errors.Is(err, protect.ErrNoPage):
		hint = "Wait until the application works, or give the page that users open with --url"
	case errors.Is(err, health.ErrClientCertificateRequired):
		hint = "Give a client certificate with --client-cert and --client-key"
	case errors.Is(err, fs.ErrPermission):
		hint = "Run the command as " + text.AdminAccount
	case errors.Is(err, errors.ErrUnsupported):
		hint = "This command needs systemd or Windows. Copy a cluster.toml from the examples, and apply it with `hactl apply`"
	default:
		hint = "Wait until the service has started, and run the command again. If the error remains, check " +
			text.Local.Choose("`"+text.TailLogCommand(failure.Unit)+"`", "the log of the service")
	}
	return &localError{err: err, hint: "nothing was changed. " + hint, faults: failure.Tried}
}

// invalidProposalError omits the line numbers of a parse error, because the user has no file to correct.
func invalidProposalError(err error) error {
	invalid := &localError{err: errors.New("the proposed configuration is invalid"), code: api.CodeInvalid,
		hint: "check the values of --address and --group"}
	for _, problem := range schema.Errors(err) {
		invalid.faults = append(invalid.faults, problem.Key+": "+problem.Reason+": "+problem.Hint)
	}
	return invalid
}

// describeRefusedProposal does the same for the errors that the leader has found.
func describeRefusedProposal(err error, file string) error {
	refusal, ok := errors.AsType[*api.Error](err)
	if !ok || refusal.Code != api.CodeInvalid || len(refusal.Lines) != len(refusal.Details) || len(refusal.Lines) == 0 {
		return err
	}
	invalid := &localError{err: errors.New("the proposed configuration is invalid"), code: api.CodeInvalid,
		hint: "correct the listed problems, and run the command again"}
	for i, problem := range refusal.Details {
		invalid.faults = append(invalid.faults, strings.TrimPrefix(problem, fmt.Sprintf("%s:%d: ", file, refusal.Lines[i])))
	}
	return invalid
}

func (cmd *protectCmd) printProposal(proposal string, warnings []string) error {
	if cmd.env.JSON {
		return cmd.env.printJSON(struct {
			Config   string   `json:"config"`
			Warnings []string `json:"warnings,omitempty"`
		}{proposal, warnings})
	}
	cmd.env.printf("%s", proposal)
	cmd.env.printWarnings(api.Reply{Warnings: warnings})
	return nil
}
