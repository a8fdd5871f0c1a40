package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// These timeouts bound the status commands of exclusive scripts.
const (
	scriptTimeout    = 4 * time.Second  // if no script is new; a timeout refuses nothing
	newScriptTimeout = 10 * time.Second // if a script is new; only its status shows that a start is safe
)

// scriptStatusRequest is the request of scriptStatusRPC.
type scriptStatusRequest struct {
	Specs   []resources.Spec `json:"specs"`
	Timeout time.Duration    `json:"timeout_ns"`
}

// scriptStatus is the status of a script or OCF resource on one node.
type scriptStatus struct {
	Running    bool   `json:"running,omitempty"`
	Error      string `json:"error,omitempty"`      // why the status is unknown
	Ineligible string `json:"ineligible,omitempty"` // why the OCF agent cannot work there, which makes "not running" a guess
}

// newScriptStatus interprets the result of a driver's Status call. A script that reports "dead" counts as
// stopped, because many scripts report a stopped service that way. OCF agents have a separate exit code for
// "stopped", so a failed OCF resource may still be running.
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

// checkScripts queries the members for where the exclusive scripts are running, and applies
// checkScriptStatuses. It adds the nodes that run them and any warnings to p.
func (l *Leader) checkScripts(ctx context.Context, st cluster.State, old, next config.Cluster, p *preflightResult) error {
	newServices := findNewExclusiveServices(st, old, next)
	members := st.PossibleOwners(cluster.GroupPolicy{}) // An empty policy allows all members.
	timeout := scriptTimeout
	specs := l.specsByNode(next, func(group string, r config.Resource) []string {
		if !r.Spec.IsScripted() || !r.Exclusive {
			return nil
		}
		if _, isNew := newServices[group+"/"+r.Name]; isNew {
			timeout = newScriptTimeout
			return members // It may be running on a node that is not a possible owner.
		}
		return st.PossibleOwners(cluster.GroupPolicy{PossibleOwners: r.PossibleOwners})
	})
	requests := map[string]scriptStatusRequest{}
	for node := range specs {
		requests[node] = scriptStatusRequest{specs[node], timeout}
	}
	responses := callNodes(ctx, l, requests, scriptStatusRPC, l.Self.queryScripts, timeout+time.Second)
	for _, node := range members {
		if responses[node] == nil && l.isReachable(node) {
			responses[node] = noResponseStatuses(specs[node])
		}
	}
	p.warnings = append(p.warnings, warnUnverifiedNodes(members, responses, newServices)...)
	return checkScriptStatuses(responses, newServices, p.runningOn)
}

// warnUnverifiedNodes warns about members that cannot report whether a new exclusive service is running
// there. A refusal would make it impossible to change the cluster while a node is down or only partly
// installed.
func warnUnverifiedNodes(members []string, responses map[string]map[string]scriptStatus,
	newServices map[string]newExclusiveService) (warnings []string) {
	const twice = "cannot verify that %s is stopped on %s: %s. If it is running there, it will run on two nodes at the same time"
	names := slices.Sorted(maps.Keys(newServices))
	for _, node := range members {
		if responses[node] == nil && len(names) > 0 {
			warnings = append(warnings, fmt.Sprintf(twice, strings.Join(names, " and "), node, "the node is unreachable"))
		}
		for _, r := range names {
			if status := responses[node][r]; status.Ineligible != "" && !status.Running &&
				slices.Contains(newServices[r].mustRespond, node) {
				warnings = append(warnings, fmt.Sprintf(twice, r, node, status.Ineligible))
			}
		}
	}
	return warnings
}

// noResponseStatuses returns an unknown status for each script, on behalf of a member that is up but did not
// respond.
func noResponseStatuses(specs []resources.Spec) map[string]scriptStatus {
	statuses := map[string]scriptStatus{}
	for _, s := range specs {
		statuses[s.Group+"/"+s.Name] = scriptStatus{Error: "the node did not respond. It may be overloaded or run a " +
			"different version of had"}
	}
	return statuses
}

// newExclusiveService is a service that the cluster has not restricted to one node so far, so it may be
// running anywhere.
type newExclusiveService struct {
	owner       string   // the node that will start it; if empty, the group starts where the service runs
	mustRespond []string // nodes on which its status must be known; none if it depends on another resource
}

// findNewExclusiveServices returns the services that next makes exclusive, keyed by GROUP/RESOURCE. A
// resource that was already exclusive does not count even if its settings change, because the change may be a
// repair.
func findNewExclusiveServices(st cluster.State, old, next config.Cluster) map[string]newExclusiveService {
	newServices := map[string]newExclusiveService{}
	renames := config.DetectRenames(old, next)
	policy := next.Policy()
	old = old.Rename(renames)
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			previous, _ := old.Resource(g.Name, r.Name)
			becomesExclusive := r.Exclusive && !previous.Exclusive
			externalService := !r.Address && r.Spec.Kind != resources.KindProcess
			if !becomesExclusive || !externalService {
				continue
			}
			n := newExclusiveService{owner: st.Groups[previousGroupName(renames, g.Name)].Owner}
			if r.DependsOn == nil {
				p, _ := policy.Group(g.Name)
				n.mustRespond = st.PossibleOwners(p)
			}
			newServices[g.Name+"/"+r.Name] = n
		}
	}
	return newServices
}

// checkScriptStatuses refuses an exclusive script whose status command reports "running" on several nodes.
// Such a command probably does not check the local service, so the cluster would stop a running service or
// never start one. It also refuses a new script that is or may be running on a node other than the one that
// will start it (S2).
//
// responses is keyed by node and then by GROUP/RESOURCE. The nodes that run a script are added to runningOn
// under its group.
func checkScriptStatuses(responses map[string]map[string]scriptStatus, newServices map[string]newExclusiveService,
	runningOn map[string][]string) error {
	var several, unknown, elsewhere []string
	nodesByScript := map[string][]string{}
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		for _, key := range slices.Sorted(maps.Keys(responses[node])) {
			group, _, _ := strings.Cut(key, "/")
			switch status, service := responses[node][key], newServices[key]; {
			case status.Running:
				nodesByScript[key] = append(nodesByScript[key], node)
				runningOn[group] = append(runningOn[group], node)
				if service.owner != "" && service.owner != node {
					elsewhere = append(elsewhere,
						fmt.Sprintf("%s is running on %s, but its group is on %s", key, node, service.owner))
				}
			case status.Error != "" && slices.Contains(service.mustRespond, node):
				unknown = append(unknown, fmt.Sprintf("%s on %s: %s", key, node, status.Error))
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(nodesByScript)) {
		if len(nodesByScript[key]) > 1 {
			several = append(several, fmt.Sprintf("the status command of %s exits with 0 (running) on %s", key,
				strings.Join(nodesByScript[key], " and ")))
		}
	}
	return cmp.Or(
		refuseIfAny(several, "stop the service on all nodes except one, or change the status command so that it checks "+
			"only the local node. If several instances may run at the same time, set exclusive = false",
			"an exclusive script resource is running on several nodes, or its status command is incorrect"),
		refuseIfAny(elsewhere, "first switch the group over to the node where the service is running. If no group "+
			"manages the service, you can also stop it on that node",
			"an exclusive service would run on two nodes at the same time"),
		refuseIfAny(unknown, fmt.Sprintf("stop the service on that node, or correct its status command, which must "+
			"report running or stopped within %s", newScriptTimeout), "cannot verify that a new exclusive service is stopped, so it could run on "+
			"two nodes at the same time"))
}
