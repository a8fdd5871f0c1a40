// Package apply puts a new configuration in force: it reads it, asks the members what they lack for it, and commits it.
// It refuses a configuration that would stop a running service for one that cannot start.
package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/fence"
	"hacluster/internal/lease"
	"hacluster/internal/scheduler"
	"hacluster/internal/text"
	"hacluster/internal/transport"
	"hacluster/resources"
)

// Leader is the part that runs on the leader.
type Leader struct {
	Self   *Member
	Client *transport.Client // to the other members
	Clock  clock.Clock
	Raft   interface {
		State() cluster.State
		Changed() <-chan struct{} // closed when State changes
	}
	Controller *controller.Controller
	Timing     func() lease.Timing // in force
	Spec       func(group string, r config.Resource) resources.Spec
}

// Apply checks a configuration against the members and commits it.
func (l *Leader) Apply(ctx context.Context, req api.ApplyRequest) (api.Reply, error) {
	l.awaitTakeovers(ctx)
	st := l.Raft.State()
	if req.IfVersion > 0 && req.IfVersion != st.ConfigVersion {
		return api.Reply{}, api.Errorf(api.CodeRefused, "look at `hactl config diff "+fmt.Sprint(req.IfVersion)+
			"`, and take the changes over", "configuration %d is in force, not %d: somebody has applied one since",
			st.ConfigVersion, req.IfVersion)
	}
	req.Config = config.RevealSecrets(req.Config, st.ConfigText)
	env := config.Environment{NodeAddresses: nodeAddresses(ctx, st.Nodes)}
	for _, name := range slices.Sorted(maps.Keys(st.Nodes)) {
		if st.Nodes[name].Role == cluster.RoleWitness {
			env.Witnesses = append(env.Witnesses, name)
		} else {
			env.Members = append(env.Members, name)
		}
	}
	next, err := config.ParseCluster(cmp.Or(req.File, "cluster.toml"), []byte(req.Config), env)
	if err != nil {
		_, reports, _, _ := l.Controller.NodeReports()
		return api.Reply{}, invalidConfigError(err, "fix the file and apply it again"+mixedVersionHint(l.Self.Node, reports))
	}
	if next.Name != st.Cluster {
		return api.Reply{}, api.Errorf(api.CodeRefused,
			fmt.Sprintf("write name = %q, or apply it to the other cluster", st.Cluster),
			"the file is for cluster %q, this is %q", next.Name, st.Cluster)
	}
	if err := checkFences(ctx, l.Self.Node, next.Fences); err != nil {
		return api.Reply{}, err
	}
	old, _ := config.ParseApplied(st) // empty before the first one, and when this version cannot read it
	findings, err := l.runPreflight(ctx, st, old, next)
	if err != nil {
		return api.Reply{}, err
	}
	layer, err := resolveLayer(next.KernelLease, config.AppliedLayer(st), l.collectFilterSupport(st))
	if err != nil {
		return api.Reply{}, err
	}
	env.KernelLease, env.MissingUnits, env.UnusableVIPs = layer.layer, findings.missingUnits, findings.unusableVIPs
	env.Uncontained = l.checkContainment(ctx, st, old, next)
	findings.warnings = append(findings.warnings, l.checkAgents(ctx, st, old, next, &env)...)
	if next, err = config.ParseCluster(cmp.Or(req.File, "cluster.toml"), []byte(req.Config), env); err != nil {
		return api.Reply{}, invalidConfigError(err, "fix the file, or install what is missing, and apply it again")
	}
	if err := l.checkVersions(ctx, st, draft{req.Config, string(layer.layer)}); err != nil {
		return api.Reply{}, err
	}
	return l.commitConfig(ctx, req, st, old, next, layer, findings)
}

// commitConfig puts a checked configuration in force, unless it already is or this is a dry run.
func (l *Leader) commitConfig(ctx context.Context, req api.ApplyRequest, st cluster.State, old, next config.Cluster,
	layer layerChoice, findings preflightResult) (api.Reply, error) {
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
	changes := config.Diff(old, next)
	if st.ConfigVersion == 0 { // without a former configuration only the groups are news
		changes = slices.DeleteFunc(changes, func(line string) bool { return !strings.HasPrefix(line, "group ") })
	}
	reply := api.Reply{Changes: changes, Version: st.ConfigVersion,
		Warnings: slices.Concat(layer.warnings, findings.warnings, warnUnjoinedNodes(st, next), warnAboveTestedSize(st, next))}
	if len(changes) == 0 && st.ConfigVersion > 0 { // also the same text, unless auto has another result now
		reply.Already, reply.Message = true, fmt.Sprintf("configuration %d says the same already; %s",
			st.ConfigVersion, layer.describe())
		return reply, nil
	}
	reply.Warnings = append(reply.Warnings, warnAbandonedBalancerMembers(st, next)...)
	reply.Warnings = append(reply.Warnings, l.tryProbes(ctx, st, old, next)...)
	policy := next.Policy()
	evidence := append(slices.Clone(changes), layer.describe())
	c := cluster.Proposal{
		Command: cluster.ApplyConfig{
			BaseVersion:    st.ConfigVersion,
			Text:           req.Config,
			Policy:         &policy,
			KernelLease:    string(layer.layer),
			Renames:        config.DetectRenames(old, next),
			FoundRunningOn: findings.runningOn,
			Colocated:      colocated,
		},
		Reason: cluster.Reason{Rule: cluster.RuleConfig,
			Text: fmt.Sprintf("configuration %d applied", st.ConfigVersion+1), Evidence: evidence},
	}
	view, leads := l.Controller.View()
	if !leads { // since the checks began: the answer would not know what runs
		return api.Reply{}, controller.NoLeader()
	}
	effects, outage := l.describeEffects(st, view, c, old, next)
	reply.Effects, reply.Outage = slices.Concat(findings.effects, effects), outage
	if err := l.Controller.Submit(ctx, req, c); err != nil {
		return api.Reply{}, err
	}
	if req.DryRun {
		reply.Message = "nothing was changed (dry run); " + layer.describe()
		return reply, nil
	}
	reply.Version = st.ConfigVersion + 1
	reply.Message = fmt.Sprintf("configuration %d is in force; %s", reply.Version, layer.describe())
	return reply, nil
}

// warnUnjoinedNodes warns of names in the lists of nodes that no node has: the node may join later, or it is a typo.
func warnUnjoinedNodes(st cluster.State, next config.Cluster) (warnings []string) {
	for _, name := range slices.Concat(next.Nodes, next.Witnesses) {
		if _, joined := st.Nodes[name]; !joined {
			warnings = append(warnings, fmt.Sprintf("no node of the name %s has joined, only %s: run hactl join there, or "+
				"correct the file", name, strings.Join(slices.Sorted(maps.Keys(st.Nodes)), ", ")))
		}
	}
	return warnings
}

// The largest clusters that were tested with real agents. docs/scale.md has the results.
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

// refuseIfAny returns a refusal that lists its faults; nil if there are none.
func refuseIfAny(problems []string, hint, format string, args ...any) error {
	if len(problems) == 0 {
		return nil
	}
	refusal := api.Errorf(api.CodeRefused, hint, format, args...)
	refusal.Faults = problems
	return refusal
}

// invalidConfigError refuses a configuration with all its faults.
func invalidConfigError(err error, hint string) error {
	refusal := api.Errorf(api.CodeInvalid, hint, "the configuration has faults")
	refusal.Faults = strings.Split(err.Error(), "\n") // each fault has one line
	return refusal
}

// describeEffects describes what a new configuration starts, stops and restarts, and whether clients notice more than a move.
func (l *Leader) describeEffects(st cluster.State, view scheduler.View, c cluster.Proposal,
	old, next config.Cluster) ([]string, bool) {
	if st.ConfigVersion > 0 && old.Name == "" {
		return []string{l.Self.Node + ", which leads, cannot read the configuration in force: it does not know what " +
			"stops, restarts or moves"}, true
	}
	current := collectOwnerReports(st, view, old, next)
	lines, outage := describeStartsAndStops(st, old, next, current.down), causesOutage(st, old, next, current.down)
	after, _ := l.Raft.State().Apply(c)
	switchoverTime := time.Duration(0)
	for _, o := range api.Outages(l.Timing(), api.Workload{}) {
		if o.Fault == api.FaultPlannedMove {
			switchoverTime = o.Typical
		}
	}
	restarts, restartOutage := scheduler.PlanRestarts(after, view, l.Clock(), config.RequiredRestarts(old, next), switchoverTime)
	change, _ := c.Command.(cluster.ApplyConfig)
	late := describeDeferredRestarts(after, change.Renames, current.staleConfig)
	return slices.Concat(lines, describeMoves(after, view, l.Clock()), restarts, late), outage || restartOutage || len(late) > 0
}

// awaitTakeovers waits while former owners of groups may still hold a lease, a few seconds at most: a configuration
// must not move what they have, and the state refuses one that does.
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

// checkFences refuses devices that this node could not use.
func checkFences(ctx context.Context, self string, wanted []fence.Device) error {
	var problems []string
	for _, err := range fence.Check(ctx, wanted) {
		problems = append(problems, err.Error())
	}
	return refuseIfAny(problems, text.FenceAgentsAdvice+", or correct the parameters, and apply the file again",
		"node %s, which leads, could not use every fence device", self)
}

// nodeAddresses are the addresses by which members reach each other, by node. A name that is not resolved in time is
// left out.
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
