package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/resources"
)

// How long the status commands of exclusive scripts may take before a configuration is applied.
const (
	scriptWait    = 4 * time.Second  // without an answer of one that is in force nothing is refused
	newScriptWait = 10 * time.Second // one of them is new: only its answer shows that a start is safe
)

// scripts are those about which a member is asked.
type scripts struct {
	Specs []resources.Spec `json:"specs"`
	Wait  time.Duration    `json:"wait_ns"`
}

// look is what the status of a script says on one node.
type look struct {
	Runs  bool   `json:"runs,omitempty"`
	Fault string `json:"fault,omitempty"` // why that is unknown
	Unfit string `json:"unfit,omitempty"` // why its agent cannot work there; then "stopped" is a guess
}

// lookOf reads a status. A script that says "dead" is believed: many say so of a service that is stopped. An agent has
// a code for that, so one that fails may have a service that runs.
func lookOf(kind resources.Kind, st resources.Status, err error) look {
	switch {
	case err != nil:
		return look{Fault: err.Error()}
	case kind != resources.KindOCF:
		return look{Runs: st.Running}
	case st.Leftovers:
		return look{Fault: st.Detail}
	}
	return look{Runs: st.Running, Unfit: st.Ineligible}
}

// checkScripts asks the members where the exclusive scripts run, and refuses what judgeScripts does. A script that runs
// is added to what was found.
func (l *Leader) checkScripts(ctx context.Context, st cluster.State, old, next config.Cluster, p *prospects) error {
	fresh, members, wait := newlyExclusive(st, old, next), st.PossibleOwners(cluster.GroupPolicy{}), scriptWait
	specs := l.specs(next, func(group string, r config.Resource) []string {
		if !r.Spec.Scripted() || !r.Exclusive {
			return nil
		}
		if _, isNew := fresh[group+"/"+r.Name]; isNew {
			wait = newScriptWait
			return members // it may run on one that is not to own it
		}
		return st.PossibleOwners(cluster.GroupPolicy{PossibleOwners: r.PossibleOwners})
	})
	ask := map[string]scripts{}
	for node := range specs {
		ask[node] = scripts{specs[node], wait}
	}
	said := askEach(ctx, l, ask, askScripts, l.Self.running, wait+time.Second)
	for _, node := range members {
		if said[node] == nil && l.up(node) {
			said[node] = unanswered(specs[node])
		}
	}
	p.warnings = append(p.warnings, unseen(members, said, fresh)...)
	return judgeScripts(said, fresh, p.found)
}

// unseen warns of members that cannot say whether a new exclusive service runs there. A refusal would keep a cluster
// from changing while a node is down or half installed.
func unseen(members []string, said map[string]map[string]look, fresh map[string]newcomer) (warnings []string) {
	const twice = "if the service of %s runs on %s, it will run twice: %s"
	names := slices.Sorted(maps.Keys(fresh))
	for _, node := range members {
		if said[node] == nil && len(names) > 0 {
			warnings = append(warnings, fmt.Sprintf(twice, strings.Join(names, " or "), node, "that node does not respond"))
		}
		for _, r := range names {
			if l := said[node][r]; l.Unfit != "" && !l.Runs && slices.Contains(fresh[r].answer, node) {
				warnings = append(warnings, fmt.Sprintf(twice, r, node, l.Unfit))
			}
		}
	}
	return warnings
}

// unanswered stands for the answer of a member that has given none: silence is no consent.
func unanswered(specs []resources.Spec) map[string]look {
	looks := map[string]look{}
	for _, s := range specs {
		looks[s.Group+"/"+s.Name] = look{Fault: "that node gave no answer; it may be busy, or run another version of had"}
	}
	return looks
}

// newcomer is a service that the cluster has not kept to one node so far: anybody may have started it anywhere.
type newcomer struct {
	owner  string   // of its group, which starts it at once; empty: the group begins where it runs
	answer []string // the nodes on which its status has to work; none, if it needs another resource
}

// newlyExclusive finds them, by GROUP/RESOURCE. A resource that keeps its name is none: its change may be a repair.
func newlyExclusive(st cluster.State, old, next config.Cluster) map[string]newcomer {
	fresh, names, policy := map[string]newcomer{}, config.DetectRenames(old, next), next.Policy()
	old = old.Rename(names)
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			former, _ := old.Resource(g.Name, r.Name)
			if !r.Exclusive || r.Address || r.Spec.Kind == resources.KindProcess || former.Exclusive {
				continue
			}
			n := newcomer{owner: st.Groups[formerName(names, g.Name)].Owner}
			if r.DependsOn == nil {
				p, _ := policy.Group(g.Name)
				n.answer = st.PossibleOwners(p)
			}
			fresh[g.Name+"/"+r.Name] = n
		}
	}
	return fresh
}

// judgeScripts refuses an exclusive script whose status returns 0 on two nodes. Such a command does not check the
// node's own service, and the cluster would stop a running service, or never start one. It refuses a new one that runs,
// or may run, on another node than the one that is going to start it (S2).
func judgeScripts(said map[string]map[string]look, fresh map[string]newcomer, found map[string][]string) error {
	var several, unknown, elsewhere []string
	where := map[string][]string{}
	for _, node := range slices.Sorted(maps.Keys(said)) {
		for _, r := range slices.Sorted(maps.Keys(said[node])) {
			group, _, _ := strings.Cut(r, "/")
			switch l, s := said[node][r], fresh[r]; {
			case l.Runs:
				where[r], found[group] = append(where[r], node), append(found[group], node)
				if s.owner != "" && s.owner != node {
					elsewhere = append(elsewhere, fmt.Sprintf("%s runs on %s, and its group is on %s", r, node, s.owner))
				}
			case l.Fault != "" && slices.Contains(s.answer, node):
				unknown = append(unknown, fmt.Sprintf("%s on %s: %s", r, node, l.Fault))
			}
		}
	}
	for _, r := range slices.Sorted(maps.Keys(where)) {
		if len(where[r]) > 1 {
			several = append(several, fmt.Sprintf("the status command of %s says 0 (running) on %s", r,
				strings.Join(where[r], " and ")))
		}
	}
	return cmp.Or(
		refuse(several, "stop the service on all nodes but one, or have status ask only for what runs on its own node; "+
			"exclusive = false if several may run",
			"an exclusive script runs on several nodes, or its status command does not tell"),
		refuse(elsewhere, "move the group to where the service runs first; or stop the service there, if no group has it",
			"an exclusive service would run twice"),
		refuse(unknown, fmt.Sprintf("stop the service there, or repair its status: it has to say running or stopped, "+
			"within %s", newScriptWait), "a new exclusive service may run already, and would then run twice"))
}
