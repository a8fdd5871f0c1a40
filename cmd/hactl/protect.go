package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/protect"
	"hacluster/internal/schema"
	"hacluster/internal/text"
)

// memberWaitTimeout is how long protect waits for a member that has only just joined.
const memberWaitTimeout = 20 * time.Second

// protectCmd implements `hactl protect`.
type protectCmd struct {
	env       *env
	Unit      string
	Group     string // If empty, the group is named after the unit.
	VIP       netip.Prefix
	Standby   cluster.Standby
	PrintOnly bool
	Yes       bool

	inspect func(ctx context.Context, unit string) (protect.Service, error)
	fetch   protect.Fetcher
}

func protectCommand(e *env) *cli.Command {
	return newProtectCommand(protectCmd{env: e, inspect: protect.Inspect, fetch: protect.Fetch})
}

// newProtectCommand completes cmd from the command line and runs it.
func newProtectCommand(cmd protectCmd) *cli.Command {
	return &cli.Command{Name: "protect", Usage: "Make a running service highly available", ArgsUsage: "UNIT",
		Description: "Inspects a systemd service on this node, proposes a configuration with probes and a virtual IP, and " +
			"applies it after you confirm. The service keeps running on this node. Its start at boot is disabled on all " +
			"members, because the cluster starts it from then on.",
		UsageText: "hactl protect tomcat10 --address 10.0.0.5/24\n" +
			"hactl protect apache2 --address 10.0.0.6/24 --standby hot --print",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "address", Aliases: []string{"a"},
				Usage: "Unused address that becomes the virtual IP, as `IP/PREFIX` (required)"},
			&cli.StringFlag{Name: "standby", Value: string(cluster.StandbyCold),
				Usage: "Standby `MODE`: cold runs the service on one member at a time, and hot runs it on all members"},
			&cli.StringFlag{Name: "group", Usage: "`NAME` of the new group (default: the name of the unit)"},
			&cli.BoolFlag{Name: "print", Usage: "Print the proposed cluster.toml and change nothing"},
			yesFlag(),
		},
		Action: withArg("systemd unit", func(c *cli.Context, unit string) error {
			cmd.Unit = unit
			if err := cmd.parseFlags(c); err != nil {
				return err
			}
			return cmd.run(c.Context)
		})}
}

func (cmd *protectCmd) parseFlags(c *cli.Context) (err error) {
	cmd.Group, cmd.PrintOnly, cmd.Yes = c.String("group"), c.Bool("print"), c.Bool("yes")
	const addressHint = "give an unused address of your network with its prefix length, such as --address 10.0.0.5/24"
	if !c.IsSet("address") {
		return usagef(addressHint, "--address is required")
	}
	if cmd.VIP, err = netip.ParsePrefix(c.String("address")); err != nil {
		return usagef(addressHint, "--address %q is not an IP address with a prefix length", c.String("address"))
	}
	cmd.Standby = cluster.Standby(c.String("standby"))
	if cmd.Standby != cluster.StandbyCold && cmd.Standby != cluster.StandbyHot {
		return usagef("use --standby cold or --standby hot", "--standby %q is not a standby mode", cmd.Standby)
	}
	if cmd.Group != "" && !schema.IsName(cmd.Group) {
		return usagef("use lowercase letters, digits and hyphens", "--group %q is not a valid name", cmd.Group)
	}
	if cmd.env.Remote != "" {
		return usagef("log in to the member on which the service runs, and run the command there",
			"hactl protect cannot inspect a service on another machine")
	}
	return nil
}

func (cmd *protectCmd) run(ctx context.Context) error {
	service, err := cmd.inspect(ctx, cmd.Unit)
	if err != nil {
		return describeInspectionError(cmp.Or(service.Unit, cmd.Unit), err)
	}
	st, current, err := cmd.fetchCluster(ctx)
	if err != nil {
		return err
	}
	group := protect.Group{Name: cmp.Or(cmd.Group, protect.DefaultGroupName(service.Unit)), Service: service, VIP: cmd.VIP,
		Standby: cmd.Standby, Owners: membersLocalFirst(st)}
	if err := checkNotProtected(current, group); err != nil {
		return err
	}
	checks := protect.ChooseProbes(ctx, service, localNodeAddr(st), cmd.fetch)
	group.Probes = checks.Probes

	base := strings.TrimRight(current.Text, "\n") + "\n"
	if current.Version == 0 {
		base = protect.NewConfig(cmp.Or(st.Cluster, group.Name))
	}
	proposal := base + group.TOML()
	if _, err := config.ParseCluster("cluster.toml", []byte(proposal), config.Environment{AllowHiddenSecrets: true}); err != nil {
		return invalidProposalError(err)
	}
	if cmd.PrintOnly {
		if current.Version > 0 {
			proposal = config.WithOrigin(proposal, current.Version)
		}
		return cmd.printProposal(proposal, checks.Warnings)
	}
	if !cmd.env.JSON {
		cmd.printService(service)
		if current.Version == 0 {
			cmd.env.printf("\nProposed cluster.toml:\n\n%s\n", indentLines(proposal))
		} else {
			cmd.env.printf("\nProposed addition to configuration version %d:\n%s\n", current.Version, indentLines(group.TOML()))
		}
	}
	if len(group.Owners) == 1 {
		checks.Warnings = append(checks.Warnings, "The cluster has only one member, so the service cannot fail over yet. "+
			"To add a member, run `hactl token`. Disable the service's start at boot on each member that you add.")
	}
	return cmd.apply(ctx, group, checks.Warnings,
		api.ApplyRequest{Config: proposal, File: "cluster.toml", IfVersion: current.Version, DisableUnit: service.Unit})
}

// apply shows the plan, asks for confirmation, applies the configuration and waits until the group is online.
func (cmd *protectCmd) apply(ctx context.Context, group protect.Group, warnings []string, req api.ApplyRequest) error {
	e := cmd.env
	req.DryRun = true
	plan, err := e.send(ctx, req)
	if err != nil {
		return err
	}
	if plan.Version != req.IfVersion { // The leader does not compare the version 0.
		return refusef("run the command again", "the configuration was changed while the service was being inspected")
	}
	if plan.Outage {
		warnings = append(warnings, "This change causes downtime.")
	}
	if !e.JSON {
		cmd.printPlan(group, plan)
		e.printWarnings(api.Reply{Warnings: slices.Concat(warnings, plan.Warnings)})
	}
	if !cmd.Yes {
		if err := e.confirm(ctx); err != nil {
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
	if err := e.handleReply(ctx, reply, true, appliedGoal(reply.Version, before, e.Now)); err != nil {
		return err
	}
	if !e.JSON {
		e.printf("\nThe cluster now manages %s. Clients can connect to %s.\n", sanitize(group.Service.Unit), group.VIP.Addr())
		e.printf("  Check the cluster:         hactl status\n")
		e.printf("  Test a switchover:         hactl switchover %s\n", group.Name)
		e.printf("  Change the configuration:  hactl config edit\n")
		if group.Standby == cluster.StandbyCold {
			e.printf("With a cold standby, a switchover causes downtime while the service starts.\n")
		}
	}
	return nil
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
		return st, current, refusef("run the command on a member", "node %s is a witness and cannot run services", st.Node)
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
	for {
		i := slices.IndexFunc(st.Nodes, func(n api.NodeStatus) bool { return n.Role == cluster.RoleMember && !n.Responds() })
		if i < 0 {
			return st, nil
		}
		if !cmd.env.waitForNextPoll(wait) {
			return st, refusef("start had on that node, check `hactl status`, and run the command again",
				"cannot protect %s: member %s is unreachable, so the service cannot be disabled there", cmd.Unit, st.Nodes[i].Name)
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

// checkNotProtected returns an error if the current configuration already has the unit or the name of the new group.
func checkNotProtected(current api.Config, group protect.Group) error {
	// Errors in the current configuration are reported when the whole proposal is parsed.
	c, _ := config.ParseCluster("cluster.toml", []byte(current.Text), config.Environment{AllowHiddenSecrets: true})
	for _, g := range c.Groups {
		if slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Spec.Unit == group.Service.Unit }) {
			return refusef("to change the group, run `hactl config edit`", "%s is already protected by group %q",
				group.Service.Unit, g.Name)
		}
	}
	if slices.ContainsFunc(c.Groups, func(g config.Group) bool { return g.Name == group.Name }) {
		return refusef("choose another name with --group", "the cluster already has a group named %q", group.Name)
	}
	return nil
}

func describeInspectionError(unit string, err error) error {
	switch {
	case errors.Is(err, protect.ErrNotInstalled):
		return refusef("check the name of the unit, and install the service on every member", "cannot protect %s: %w", unit, err)
	case errors.Is(err, protect.ErrNotRunning):
		return refusef("start the service with `"+text.StartCommand(unit)+"`, so that hactl can find its ports and pages",
			"cannot protect %s: %w", unit, err)
	case errors.Is(err, protect.ErrNotListening):
		return refusef("wait until Tomcat has started, and run the command again. If the error remains, check `"+
			text.TailLogCommand(unit)+"`", "cannot protect %s: %w", unit, err)
	case errors.Is(err, fs.ErrPermission):
		return refusef("run the command as "+text.AdminAccount, "cannot inspect %s: %w", unit, err)
	case errors.Is(err, errors.ErrUnsupported):
		return refusef("copy a cluster.toml from the examples, and apply it with `hactl apply`",
			"hactl protect is supported only on Linux with systemd")
	}
	return err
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

func (cmd *protectCmd) printService(s protect.Service) {
	var ports []string
	for _, l := range s.Listeners {
		ports = append(ports, fmt.Sprint(l.Port()))
	}
	list := func(items []string) string { return sanitize(cmp.Or(strings.Join(items, ", "), "none")) }
	cmd.env.printf("%s is running on this node.\n", sanitize(s.Unit))
	cmd.env.printf("  Listening ports:  %s\n", list(slices.Compact(ports)))
	if s.Tomcat != nil {
		cmd.env.printf("  Tomcat directory: %s\n", sanitize(s.Tomcat.Base))
		cmd.env.printf("  Applications:     %s\n", list(s.Apps()))
	}
}

func (cmd *protectCmd) printPlan(group protect.Group, plan api.Reply) {
	steps := []string{fmt.Sprintf("group %s is created with the virtual IP %s; its preferred owner is %s", group.Name,
		group.VIP, group.Owners[0])}
	cmd.env.printf("Plan:\n")
	for _, step := range append(steps, plan.Effects...) {
		cmd.env.printf("  - %s\n", wrap(step, 4, 4))
	}
	cmd.env.printf("\n")
}

// indentLines indents the lines of text that are not empty.
func indentLines(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if line != "\n" {
			b.WriteString("    ")
		}
		b.WriteString(line)
	}
	return b.String()
}
