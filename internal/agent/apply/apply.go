// Package apply validates and commits a new cluster configuration. The Leader parses it, queries each Member
// for what the configuration needs on that node, and predicts the effects on running groups.
//
// A configuration is refused if it could run an exclusive resource on two nodes, or if it would stop a
// running service in favor of one that cannot start. Throughout the package, old is the current configuration
// and next is the proposed one. S1, S2 and L1 refer to the guarantees in docs/project/guarantees.md.
package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/agent/mirror"
	"hacluster/internal/agent/shares"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/guard/fence"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/backup"
	"hacluster/internal/peer/transport"
	"hacluster/resources"
)

// Leader applies configurations on the Raft leader. All fields are required.
type Leader struct {
	Self   *Member
	Client *transport.Client // for calls to the other members
	Clock  clock.Clock
	Raft   interface {
		State() cluster.State
		Changed() <-chan struct{} // closed when State changes
	}
	Controller *controller.Controller
	Timing     func() lease.Timing // returns the current timing settings

	// Spec returns the driver settings with which this node would run a resource.
	Spec func(group string, r config.Resource) resources.Spec
	// CheckDirectory examines a data directory on a member.
	CheckDirectory func(ctx context.Context, node string, r shares.Request) (shares.Response, error)
	// CheckMirror examines a directory that is about to be mirrored on a member.
	CheckMirror func(ctx context.Context, node string, r mirror.CheckRequest) (mirror.CheckResult, error)
}

// Apply checks a configuration against the members and commits it, unless the request is a dry run. It
// returns an *api.Error with CodeInvalid for errors in the file, and with CodeRefused for a change that is
// unsafe or cannot work.
func (l *Leader) Apply(ctx context.Context, req api.ApplyRequest) (api.Reply, error) {
	return l.apply(ctx, req, nil)
}

// apply implements Apply and Restore. from is the backup that contains the configuration, or nil.
func (l *Leader) apply(ctx context.Context, req api.ApplyRequest, from *backup.Backup) (api.Reply, error) {
	l.awaitTakeovers(ctx)
	st := l.Raft.State()
	if req.IfVersion > 0 && req.IfVersion != st.ConfigVersion {
		return api.Reply{}, api.Errorf(api.CodeRefused, "run `hactl config diff "+fmt.Sprint(req.IfVersion)+
			"` to see what changed, merge those changes into your file, and apply it again", "the configuration has changed in the meantime: the current version is %d, "+
			"but your change is based on version %d",
			st.ConfigVersion, req.IfVersion)
	}
	if err := checkOrigin(st, req.Config); err != nil {
		return api.Reply{}, err
	}
	submitted := req.Config
	req.Config = config.RevealSecrets(submitted, st.ConfigText)
	env := nodeEnvironment(ctx, st)
	if from != nil {
		env = from.ExpectNodes(env)
	}
	next, err := config.ParseCluster(cmp.Or(req.File, "cluster.toml"), []byte(req.Config), env)
	if err != nil {
		_, reports, _, _ := l.Controller.NodeReports()
		return api.Reply{}, invalidConfigError(schema.LocateBeforeReveal(err, req.Config, submitted),
			"correct the file and apply it again"+mixedVersionHint(l.Self.Node, reports))
	}
	if next.Name != st.Cluster {
		refusal := api.Errorf(api.CodeRefused, fmt.Sprintf("set name = %q, or apply the file to the other cluster", st.Cluster),
			"the file is for cluster %q, but this cluster is named %q", next.Name, st.Cluster)
		addProblems(refusal, schema.Error{File: cmp.Or(req.File, "cluster.toml"), Line: schema.LineOfKey(submitted, "name"), Key: "name",
			Reason: "the name of a cluster cannot be changed"})
		return api.Reply{}, refusal
	}
	for _, unit := range req.DisableUnits {
		if err := checkUnitToDisable(unit, next); err != nil {
			return api.Reply{}, err
		}
	}
	if err := checkFences(ctx, l.Self.Node, next.Fences); err != nil {
		return api.Reply{}, err
	}
	old, _ := config.ParseApplied(st) // empty if there is none yet, or if this version cannot parse it
	// An unsupported node may not know every key, and the parser of a witness or of a stopped node cannot be queried.
	if err := l.Controller.CheckFormat(cluster.OldestPeerFormat); err != nil {
		return api.Reply{}, err
	}
	findings, err := l.runPreflight(ctx, st, old, next)
	if err != nil {
		return api.Reply{}, err
	}
	_, reports, _, _ := l.Controller.NodeReports()
	findings.warnings = append(findings.warnings, warnMissingFreezers(st, next.Policy(), reports)...)
	layer, err := resolveLayer(next.LeaseEnforcement, config.AppliedLayer(st), l.collectFilterSupport(st))
	if err != nil {
		return api.Reply{}, err
	}

	// Parse again with what the members have reported, so that these errors also get line numbers.
	env.LeaseEnforcement = layer.layer
	env.MissingUnits = findings.missingUnits
	env.UnusableVIPs = findings.unusableVIPs
	env.Uncontained = l.checkContainment(ctx, st, old, next)
	findings.warnings = append(findings.warnings, l.checkAgents(ctx, st, old, next, &env)...)
	if next, err = config.ParseCluster(cmp.Or(req.File, "cluster.toml"), []byte(req.Config), env); err != nil {
		return api.Reply{}, invalidConfigError(schema.LocateBeforeReveal(err, req.Config, submitted),
			"correct the file or install what is missing, then apply the file again")
	}
	if err := l.checkVersions(ctx, st, draft{Text: req.Config, LeaseEnforcement: string(layer.layer)}); err != nil {
		return api.Reply{}, err
	}

	// A backup may be restored on new machines before their directories exist. Its services then wait for their shares.
	if from == nil {
		warnings, err := l.checkDataDirectories(ctx, st, old, next)
		if err != nil {
			return api.Reply{}, err
		}
		findings.warnings = append(findings.warnings, warnings...)
		if err := l.checkMirrors(ctx, st, old, next, req.MirrorFrom, &findings); err != nil {
			return api.Reply{}, err
		}
	}

	reply, err := l.commitConfig(ctx, req, st, old, next, layer, findings, from)
	if err == nil && len(req.DisableUnits) > 0 {
		l.disableUnits(ctx, st, req.DisableUnits, req.DryRun, &reply)
	}
	return reply, err
}

// checkOrigin refuses a file that was edited from an outdated version of the configuration. The check is atomic with
// the commit, because the state machine rejects the command if st.ConfigVersion has changed by then.
func checkOrigin(st cluster.State, file string) error {
	origin, found := config.FindOrigin(file)
	if !found || !origin.IsOutdated(st.ConfigVersion, st.ConfigText) {
		return nil
	}
	return api.Errorf(api.CodeRefused,
		fmt.Sprintf("run `hactl config diff %d` to see the newer changes, and repeat your changes with `hactl config edit`. "+
			`To overwrite the newer changes instead, delete the line "# had:origin" from the file`, origin.Version),
		"the file was edited from configuration version %d, but the current version is %d. Applying the file could undo "+
			"the changes of another user", origin.Version, st.ConfigVersion)
}

// nodeEnvironment returns the names, roles and addresses of the nodes, against which the parser validates a file.
func nodeEnvironment(ctx context.Context, st cluster.State) config.Environment {
	env := config.Environment{NodeAddresses: nodeAddresses(ctx, st.Nodes)}
	for _, name := range slices.Sorted(maps.Keys(st.Nodes)) {
		if st.Nodes[name].Role == cluster.RoleWitness {
			env.Witnesses = append(env.Witnesses, name)
		} else {
			env.Members = append(env.Members, name)
		}
	}
	return env
}

// commitConfig checks that the transition from old to next is safe, and commits next unless it changes
// nothing or the request is a dry run.
func (l *Leader) commitConfig(ctx context.Context, req api.ApplyRequest, st cluster.State, old, next config.Cluster,
	layer layerChoice, findings preflightResult, from *backup.Backup) (api.Reply, error) {
	restore, err := planRestore(st, from, next)
	if err != nil {
		return api.Reply{}, err
	}
	colocated, err := checkMovedResources(st, old, next)
	if err != nil {
		return api.Reply{}, err
	}
	if err := l.awaitRemovedResources(ctx, st, old, next); err != nil {
		return api.Reply{}, err
	}
	if err := l.checkScripts(ctx, st, old, next, &findings); err != nil {
		return api.Reply{}, err
	}
	base := old
	if st.ConfigVersion == 0 { // For the first configuration, only the groups are worth listing.
		base = next
		base.Groups = nil
	}
	changes := append(config.Diff(base, next), restore.changes...)
	reply := api.Reply{Changes: changes, Version: st.ConfigVersion,
		Warnings: slices.Concat(layer.warnings, findings.warnings, warnUnjoinedNodes(st, next),
			warnAboveTestedSize(st, next), next.Warnings(), restore.warnings, l.tryDependencies(ctx, st, next))}
	// Even the same text is a change if lease_enforcement = "auto" now resolves differently.
	if len(changes) == 0 && st.ConfigVersion > 0 {
		reply.Unchanged = true
		reply.Message = fmt.Sprintf("no changes: the file matches configuration version %d. %s",
			st.ConfigVersion, layer.describe())
		return reply, nil
	}
	reply.Warnings = append(reply.Warnings, warnAbandonedBalancerMembers(st, next)...)
	reply.Warnings = append(reply.Warnings, warnAgentRestart(l.Timing(), next.Timing)...)
	reply.Warnings = append(reply.Warnings, l.tryProbes(ctx, st, old, next)...)
	policy := next.Policy()
	evidence := slices.Concat(config.PublicDiff(base, next), restore.changes, []string{layer.describe()})
	c := cluster.Proposal{
		Command: cluster.ApplyConfig{
			BaseVersion:      st.ConfigVersion,
			Text:             req.Config,
			Policy:           &policy,
			LeaseEnforcement: string(layer.layer),
			Renames:          config.DetectRenames(old, next),
			ChangedGroups:    config.ChangedGroups(old, next),
			FoundRunningOn:   findings.runningOn,
			Colocated:        colocated,
			MirrorSources:    findings.mirrorSources,
			Restore:          restore.restoration,
		},
		Reason: cluster.Reason{Rule: cluster.RuleConfig,
			Message: catalog.New(catalog.ConfigApplied, "version", st.ConfigVersion+1), Evidence: catalog.QuoteAll(evidence)},
	}
	if from != nil {
		c.Reason.Message = catalog.New(catalog.BackupRestored, "created", from.Created, "version", st.ConfigVersion+1)
	}
	view, leads := l.Controller.View()
	if !leads { // Leadership was lost during the checks, so the effects cannot be predicted.
		return api.Reply{}, controller.NoLeader()
	}
	effects, outage := l.describeEffects(st, view, c, old, next)
	reply.Effects = slices.Concat(findings.effects, effects, restore.stops)
	reply.Outage = outage || findings.movesToSource || len(restore.stops) > 0
	if err := l.Controller.Submit(ctx, req, c); err != nil {
		return api.Reply{}, err
	}
	if req.DryRun {
		reply.Message = "nothing was changed (dry run). " + layer.describe()
		return reply, nil
	}
	reply.Version = st.ConfigVersion + 1
	reply.Message = c.Reason.Message.String() + ". " + layer.describe()
	return reply, nil
}

// warnAgentRestart warns about a timing that running agents cannot adopt completely (see raft.Raft.SetTiming).
func warnAgentRestart(current, next lease.Timing) []string {
	if next.RaftLease == current.RaftLease {
		return nil
	}
	return []string{"the new timers for leader elections take full effect only after a restart of had. All other timers " +
		"change immediately. Run `" + text.RestartAgentCommand + "` on each node, one at a time. Services keep running"}
}

// warnUnjoinedNodes warns about configured nodes that have not joined. They may join later, or the name may
// be misspelled.
func warnUnjoinedNodes(st cluster.State, next config.Cluster) (warnings []string) {
	for _, name := range slices.Concat(next.Nodes, next.Witnesses) {
		switch _, joined := st.Nodes[name]; {
		case joined:
		case st.WitnessStore != nil && slices.Contains(next.Witnesses, name):
			warnings = append(warnings, fmt.Sprintf("the file names the witness node %s, but the cluster uses a witness "+
				"store. Remove the `witnesses` line from the file", name))
		default:
			warnings = append(warnings, fmt.Sprintf("node %s has not joined the cluster (current nodes: %s). Run "+
				"`hactl join` on that node, or correct the name in the file", name, strings.Join(slices.Sorted(maps.Keys(st.Nodes)), ", ")))
		}
	}
	return warnings
}

// The largest clusters that were tested with real agents. docs/project/benchmarks.md has the results.
const (
	testedGroups          = 100
	testedNodes           = 9
	testedNodesOfOneGroup = 32
)

// warnAboveTestedSize returns a warning if the configuration makes the cluster larger than any that was tested.
func warnAboveTestedSize(st cluster.State, next config.Cluster) []string {
	nodes, groups := max(len(st.Nodes), len(next.Nodes)+len(next.Witnesses)), len(next.Groups)
	nodeLimit := testedNodes
	if groups <= 1 {
		nodeLimit = testedNodesOfOneGroup
	}
	if groups <= testedGroups && nodes <= nodeLimit {
		return nil
	}
	return []string{fmt.Sprintf("this cluster (nodes: %d, groups: %d) is larger than the tested size, which is %d nodes "+
		"with %d groups, or %d nodes with one group. Overloaded agents can lose their leases, which interrupts all groups. "+
		"Split the cluster into smaller clusters, or test this size before you use it in production",
		nodes, groups, testedNodes, testedGroups, testedNodesOfOneGroup)}
}

// refuseIfAny returns a refusal that lists the problems, or nil if there are none.
func refuseIfAny(problems []string, hint, format string, args ...any) error {
	if len(problems) == 0 {
		return nil
	}
	refusal := api.Errorf(api.CodeRefused, hint, format, args...)
	refusal.Details = problems
	return refusal
}

// invalidConfigError converts a parse error into an API error that lists each problem.
func invalidConfigError(err error, hint string) error {
	refusal := api.Errorf(api.CodeInvalid, hint, "the configuration is invalid")
	addProblems(refusal, err)
	return refusal
}

// addProblems adds each of the errors that are joined in err to the refusal, together with its line in the file.
func addProblems(refusal *api.Error, err error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, problem := range joined.Unwrap() {
			addProblems(refusal, problem)
		}
		return
	}
	located, _ := errors.AsType[schema.Error](err)
	for text := range strings.SplitSeq(err.Error(), "\n") {
		refusal.Details = append(refusal.Details, text)
		refusal.Lines = append(refusal.Lines, located.Line)
	}
}

// describeEffects describes what the proposal c starts, stops, moves and restarts. It also reports whether
// clients will see more downtime than in a switchover.
func (l *Leader) describeEffects(st cluster.State, view scheduler.View, c cluster.Proposal,
	old, next config.Cluster) ([]string, bool) {
	if st.ConfigVersion > 0 && old.Name == "" {
		return []string{l.Self.Node + " (the leader) cannot parse the current configuration, so it cannot predict " +
			"which resources will stop, restart or move"}, true
	}
	current := collectOwnerReports(st, view, old, next)
	lines := describeStartsAndStops(st, old, next, current.down)
	outage := causesOutage(st, old, next, current.down)
	after, _ := l.Raft.State().Apply(c)
	restarts, restartOutage := scheduler.PlanRestarts(after, view, l.Clock(), config.RequiredRestarts(old, next))
	change, _ := c.Command.(cluster.ApplyConfig)
	deferred := describeDeferredRestarts(after, change.Renames, current.staleConfig)
	return slices.Concat(lines, describeMoves(after, view, l.Clock()), catalog.Strings(restarts), deferred), outage || restartOutage ||
		len(deferred) > 0
}

// awaitTakeovers waits, for at most controller.ProposeTimeout, until no previous owner of a group can still
// hold a lease. Until then, the state machine refuses a configuration that moves that group's resources.
func (l *Leader) awaitTakeovers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, controller.ProposeTimeout)
	defer cancel()
	for {
		changed := l.Raft.Changed()
		hasPendingTakeover := func(gs cluster.GroupState) bool { return gs.TakeoverIndex > 0 }
		if !slices.ContainsFunc(slices.Collect(maps.Values(l.Raft.State().Groups)), hasPendingTakeover) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// checkFences refuses fence devices that this node could not use.
func checkFences(ctx context.Context, self string, wanted []fence.Device) error {
	var problems []string
	for _, err := range fence.Check(ctx, wanted) {
		problems = append(problems, err.Error())
	}
	return refuseIfAny(problems, text.FenceAgentsAdvice+", or correct the parameters. Then apply the file again",
		"node %s (the leader) cannot use all of the fence devices", self)
}

// nodeAddresses maps the IP addresses of the nodes to their names. It omits host names that do not resolve in
// time.
func nodeAddresses(ctx context.Context, nodes map[string]cluster.NodeState) map[netip.Addr]string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	out := map[netip.Addr]string{}
	for name, node := range nodes {
		for _, at := range node.Addresses {
			host, _, err := net.SplitHostPort(at)
			if err != nil {
				continue
			}
			found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
			for _, a := range found {
				out[a.Unmap().WithZone("")] = name
			}
		}
	}
	return out
}
