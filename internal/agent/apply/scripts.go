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
	scriptTimeout    = 4 * time.Second  // without an answer of one that is in force nothing is refused
	newScriptTimeout = 10 * time.Second // one of them is new: only its answer shows that a start is safe
)

// scriptStatusRequest are those about which a member is asked.
type scriptStatusRequest struct {
	Specs   []resources.Spec `json:"specs"`
	Timeout time.Duration    `json:"wait_ns"`
}

// scriptStatus is what the status of a script says on one node.
type scriptStatus struct {
	Running    bool   `json:"runs,omitempty"`
	Error      string `json:"fault,omitempty"` // why that is unknown
	Ineligible string `json:"unfit,omitempty"` // why its agent cannot work there; then "stopped" is a guess
}

// newScriptStatus reads a status. A script that says "dead" is believed: many say so of a service that is stopped. An agent has
// a code for that, so one that fails may have a service that runs.
func newScriptStatus(kind resources.Kind, st resources.Status, err error) scriptStatus {
	switch {
	case err != nil:
		return scriptStatus{Error: err.Error()}
	case kind != resources.KindOCF:
		return scriptStatus{Running: st.Running}
	case st.Leftovers:
		return scriptStatus{Error: st.Detail}
	}
	return scriptStatus{Running: st.Running, Ineligible: st.Ineligible}
}

// checkScripts asks the members where the exclusive scripts run, and refuses what checkScriptStatuses does. A script that runs
// is added to what was found.
func (l *Leader) checkScripts(ctx context.Context, st cluster.State, old, next config.Cluster, p *preflightResult) error {
	newServices, members, wait := findNewExclusiveServices(st, old, next), st.PossibleOwners(cluster.GroupPolicy{}), scriptTimeout
	specs := l.specsByNode(next, func(group string, r config.Resource) []string {
		if !r.Spec.Scripted() || !r.Exclusive {
			return nil
		}
		if _, isNew := newServices[group+"/"+r.Name]; isNew {
			wait = newScriptTimeout
			return members // it may run on one that is not to own it
		}
		return st.PossibleOwners(cluster.GroupPolicy{PossibleOwners: r.PossibleOwners})
	})
	requests := map[string]scriptStatusRequest{}
	for node := range specs {
		requests[node] = scriptStatusRequest{specs[node], wait}
	}
	responses := callNodes(ctx, l, requests, scriptStatusRPC, l.Self.queryScripts, wait+time.Second)
	for _, node := range members {
		if responses[node] == nil && l.isReachable(node) {
			responses[node] = noResponseStatuses(specs[node])
		}
	}
	p.warnings = append(p.warnings, warnUnverifiedNodes(members, responses, newServices)...)
	return checkScriptStatuses(responses, newServices, p.runningOn)
}

// warnUnverifiedNodes warns of members that cannot say whether a new exclusive service runs there. A refusal would keep a cluster
// from changing while a node is down or half installed.
func warnUnverifiedNodes(members []string, responses map[string]map[string]scriptStatus, newServices map[string]newExclusiveService) (warnings []string) {
	const twice = "if the service of %s runs on %s, it will run twice: %s"
	names := slices.Sorted(maps.Keys(newServices))
	for _, node := range members {
		if responses[node] == nil && len(names) > 0 {
			warnings = append(warnings, fmt.Sprintf(twice, strings.Join(names, " or "), node, "that node does not respond"))
		}
		for _, r := range names {
			if l := responses[node][r]; l.Ineligible != "" && !l.Running && slices.Contains(newServices[r].mustRespond, node) {
				warnings = append(warnings, fmt.Sprintf(twice, r, node, l.Ineligible))
			}
		}
	}
	return warnings
}

// noResponseStatuses stands for the answer of a member that has given none: silence is no consent.
func noResponseStatuses(specs []resources.Spec) map[string]scriptStatus {
	statuses := map[string]scriptStatus{}
	for _, s := range specs {
		statuses[s.Group+"/"+s.Name] = scriptStatus{Error: "that node gave no answer; it may be busy, or run another version of had"}
	}
	return statuses
}

// newExclusiveService is a service that the cluster has not kept to one node so far: anybody may have started it anywhere.
type newExclusiveService struct {
	owner       string   // of its group, which starts it at once; empty: the group begins where it runs
	mustRespond []string // the nodes on which its status has to work; none, if it needs another resource
}

// findNewExclusiveServices finds them, by GROUP/RESOURCE. A resource that keeps its name is none: its change may be a repair.
func findNewExclusiveServices(st cluster.State, old, next config.Cluster) map[string]newExclusiveService {
	newServices, names, policy := map[string]newExclusiveService{}, config.DetectRenames(old, next), next.Policy()
	old = old.Rename(names)
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			former, _ := old.Resource(g.Name, r.Name)
			if !r.Exclusive || r.Address || r.Spec.Kind == resources.KindProcess || former.Exclusive {
				continue
			}
			n := newExclusiveService{owner: st.Groups[previousGroupName(names, g.Name)].Owner}
			if r.DependsOn == nil {
				p, _ := policy.Group(g.Name)
				n.mustRespond = st.PossibleOwners(p)
			}
			newServices[g.Name+"/"+r.Name] = n
		}
	}
	return newServices
}

// checkScriptStatuses refuses an exclusive script whose status returns 0 on two nodes. Such a command does not check the
// node's own service, and the cluster would stop a running service, or never start one. It refuses a new one that runs,
// or may run, on another node than the one that is going to start it (S2).
func checkScriptStatuses(responses map[string]map[string]scriptStatus, newServices map[string]newExclusiveService, runningOn map[string][]string) error {
	var several, unknown, elsewhere []string
	where := map[string][]string{}
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		for _, r := range slices.Sorted(maps.Keys(responses[node])) {
			group, _, _ := strings.Cut(r, "/")
			switch l, s := responses[node][r], newServices[r]; {
			case l.Running:
				where[r], runningOn[group] = append(where[r], node), append(runningOn[group], node)
				if s.owner != "" && s.owner != node {
					elsewhere = append(elsewhere, fmt.Sprintf("%s runs on %s, and its group is on %s", r, node, s.owner))
				}
			case l.Error != "" && slices.Contains(s.mustRespond, node):
				unknown = append(unknown, fmt.Sprintf("%s on %s: %s", r, node, l.Error))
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
		refuseIfAny(several, "stop the service on all nodes but one, or have status ask only for what runs on its own node; "+
			"exclusive = false if several may run",
			"an exclusive script runs on several nodes, or its status command does not tell"),
		refuseIfAny(elsewhere, "move the group to where the service runs first; or stop the service there, if no group has it",
			"an exclusive service would run twice"),
		refuseIfAny(unknown, fmt.Sprintf("stop the service there, or repair its status: it has to say running or stopped, "+
			"within %s", newScriptTimeout), "a new exclusive service may run already, and would then run twice"))
}
