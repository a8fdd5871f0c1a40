package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reconcile"
)

const roundInterval = 100 * time.Millisecond

const (
	testLease = 1400 * time.Millisecond
	testWait  = 1800 * time.Millisecond // time after a heartbeat at which a voter's promise expires
)

var durations = regexp.MustCompile(`\b[0-9.]+m?s\b`)

// fakeCluster runs the scheduler and the reconciler without a network. An action that is requested in one
// round completes in the next.
type fakeCluster struct {
	t          *testing.T
	policy     cluster.Policy
	state      cluster.State
	now        time.Duration
	wallOffset time.Duration // added to the wall clock
	nodes      map[string]*fakeNode
	leader     string
	seen       map[string]Node
	fenced     map[string]FenceStatus
	fenceWaits map[string]time.Time
	takeovers  map[string]clearedTakeover // group -> its latest takeover
	timers     map[Timer]time.Time
	moves      PendingMoves
	notes      []string
	out        []string
}

// clearedTakeover records from when the previous owners of a group hold no lease.
type clearedTakeover struct {
	index uint64
	since time.Time
}

type fakeNode struct {
	name                   string
	cut                    bool // partitioned from the leader
	late                   bool // sends heartbeats but does not receive the log
	off                    bool
	boots                  int
	patch                  cluster.PatchReport
	leaving                bool
	hurried                bool // while leaving, does not wait for a standby
	reboots                bool // while leaving
	isPreviousVersion      bool
	hasFilter              bool
	noFilterReason         string
	leaseExpiry            time.Time
	known                  cluster.State // this node's copy of the state
	released               map[string]uint64
	tenures                map[string]reconcile.Tenure
	local                  map[string]map[string]reconcile.Resource
	orders, onlineRequests map[string]uint64 // group/resource: as of the previous round
	broken                 map[string]bool   // group/resource: every start fails
	errors                 map[string]bool   // group/resource: responds with errors, also after a start
	slow                   map[string]bool   // group/resource: does not stop
	unsafeReason           string
	writeTime              time.Duration
	unchecked              map[string]bool   // by group: requested checks do not end
	failedChecks           map[string]string // what requested checks find
	files                  *fakeFiles        // nil if the node compares no files
}

func newFakeCluster(t *testing.T) *fakeCluster {
	return &fakeCluster{t: t, nodes: map[string]*fakeNode{}, seen: map[string]Node{}, fenced: map[string]FenceStatus{},
		takeovers: map[string]clearedTakeover{}, leader: "leader", policy: cluster.Policy{SuspectAfter: 600 * time.Millisecond}}
}

func (w *fakeCluster) clock() time.Time { return clustertest.Boot.Add(w.now) }

func (w *fakeCluster) wall() time.Time { return clustertest.Wall.Add(w.now + w.wallOffset) }

func (w *fakeCluster) printf(format string, args ...any) {
	w.out = append(w.out, fmt.Sprintf("%.1fs ", w.now.Seconds())+fmt.Sprintf(format, args...))
}

// apply applies a command and checks the state's invariants.
func (w *fakeCluster) apply(c cluster.Proposal) cluster.Result {
	c.At = w.wall()
	w.state.Index++
	before := w.state
	after, res := w.state.Apply(c)
	if err := clustertest.CheckStep(before, after); err != nil {
		w.t.Error(err)
	}
	if err := after.Check(); err != nil {
		w.t.Error(err)
	}
	w.state = after
	return res
}

func (w *fakeCluster) mustApply(c cluster.Proposal) {
	w.t.Helper()
	if res := w.apply(c); !res.Applied {
		w.t.Fatalf("%s: %+v", c.Kind(), res)
	}
}

func (w *fakeCluster) addNode(name string, role cluster.Role) {
	w.nodes[name] = &fakeNode{name: name, released: map[string]uint64{}, tenures: map[string]reconcile.Tenure{},
		orders: map[string]uint64{}, onlineRequests: map[string]uint64{},
		local: map[string]map[string]reconcile.Resource{}, broken: map[string]bool{},
		slow: map[string]bool{}, errors: map[string]bool{}}
	w.mustApply(cluster.Proposal{Command: cluster.UpsertNode{Node: name, Info: &cluster.NodeState{ID: "id-" + name, Role: role}}})
	w.state = w.state.SetVoters(lease.Voters{Index: w.state.Index, Names: w.voters()})
}

func (w *fakeCluster) names() []string { return slices.Sorted(maps.Keys(w.nodes)) }

// round advances the clock by roundInterval, then runs every node and the leader once.
func (w *fakeCluster) round() {
	w.now += roundInterval
	for _, name := range w.names() {
		n := w.nodes[name]
		if n.cut || n.off {
			continue
		}
		if !n.late {
			n.known = w.state
		}
		n.leaseExpiry = w.clock().Add(testLease)
		v := w.seen[name]
		v.LastSeen = w.clock()
		w.seen[name] = v
	}
	for _, name := range w.names() {
		w.reconcileNode(w.nodes[name])
	}
	w.decide()
}

func (w *fakeCluster) view() View {
	v := View{Self: w.leader, LeaderSince: clustertest.Boot, Nodes: w.seen, Wall: w.wall(), Fenced: w.fenced,
		Cleared: w.cleared(""), Timers: w.timers, PendingMoves: w.moves, FenceWaits: w.fenceWaits}
	fillExpired(&v, w.state, w.clock())
	return v
}

// fillExpired sets v.Expired to what the reachable voters would report.
func fillExpired(v *View, s cluster.State, now time.Time) {
	v.Expired = map[string][]string{}
	for node := range s.Nodes {
		if now.Sub(later(v.LeaderSince, v.Nodes[node].LastSeen)) < testWait {
			continue
		}
		for _, voter := range s.Voters.Names {
			if voter == v.Self || voter != node && now.Sub(v.Nodes[voter].LastSeen) < testWait {
				v.Expired[node] = append(v.Expired[node], voter)
			}
		}
	}
}

// cleared returns View.Cleared for the groups of one node, or for all groups if node is empty.
func (w *fakeCluster) cleared(node string) map[string]time.Time {
	out := map[string]time.Time{}
	for group, gs := range w.state.Groups {
		l := w.takeovers[group]
		if gs.TakeoverIndex > l.index {
			l = clearedTakeover{gs.TakeoverIndex, later(w.clock(), w.seen[gs.LastOwner].LastSeen.Add(testWait))}
			w.takeovers[group] = l
		}
		if gs.TakeoverIndex > 0 && !l.since.After(w.clock()) && (node == "" || gs.Owner == node) {
			out[group] = l.since
		}
	}
	return out
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func (w *fakeCluster) voters() []string {
	if _, ok := w.nodes[w.leader]; ok {
		return w.names()
	}
	return append(w.names(), w.leader)
}

func (w *fakeCluster) decide() {
	d := decideAsLeader(w.policy, w.state, w.view(), w.clock())

	// A confirmation takes much less time than a round, so the leader decides again in the same round.
	before := w.state.Index
	for _, c := range d.Commands {
		if c.Kind() == cluster.CmdConfirm {
			w.mustApply(c)
			w.printf("leader: confirm %s", c.Group())
		}
	}
	if w.state.Index != before {
		for _, n := range w.nodes {
			w.confirm(n)
		}
		w.moves = d.PendingMoves
		d = decideAsLeader(w.policy, w.state, w.view(), w.clock())
	}

	w.timers, w.fenceWaits, w.moves = d.Timers, d.FenceWaits, d.PendingMoves
	for _, c := range d.Commands {
		if res := w.apply(c); !res.Applied {
			w.printf("REFUSED %s: %s", c.Kind(), formatMessage(res.Why))
			continue
		}
		if c.Trigger == "" && slices.Contains([]cluster.CommandKind{cluster.CmdAssign, cluster.CmdRelease, cluster.CmdTakeover}, c.Kind()) {
			w.t.Errorf("%s has no trigger", formatCommand(c))
		}
		if c.Kind() == cluster.CmdDown || c.Kind() == cluster.CmdRecovery {
			continue
		}
		if update, ok := c.Command.(cluster.UpdateIncidents); ok {
			w.printNotifications(update)
			continue
		}
		w.printf("leader: %s", formatCommand(c))
		if c.Reason.Rule != "" {
			w.printf("        why: %s", formatReason(c.Reason))
		}
	}
	for _, o := range d.Fences {
		w.printf("leader: %s node %s, epoch %d", o.Action, o.Node, o.Epoch)
		w.printf("        why: %s", formatReason(o.Why))
		f := w.fenced[o.Node]
		f.Running, f.Epoch = true, o.Epoch
		w.fenced[o.Node] = f
	}
	if !d.Yield.IsZero() {
		w.printf("leader yields: %s", formatMessage(d.Yield))
	}
	var notes []string
	for _, n := range d.Notes { // Do not repeat a note in which only a duration has changed.
		text := formatNote(n)
		plain := durations.ReplaceAllString(text, "")
		notes = append(notes, plain)
		if !slices.Contains(w.notes, plain) {
			w.printf("leader notes %s", text)
		}
	}
	w.notes = notes
}

// printNotifications prints the incidents that the receivers get.
func (w *fakeCluster) printNotifications(update cluster.UpdateIncidents) {
	for _, c := range update.Changes {
		if about := c.Incident.Subject; c.Notify {
			w.printf("leader notifies: %s %s %s", c.Transition, c.Incident.Code, strings.TrimSpace(about.Group+" "+about.Node))
		}
	}
}

func formatCommand(c cluster.Proposal) string {
	text := string(c.Kind())
	lost, _ := c.Command.(cluster.SetNodeLost)
	if lost.Graceful {
		text += " for good"
	}
	for _, part := range []string{c.Group(), c.Node()} {
		if part != "" {
			text += " " + part
		}
	}
	if c.Group() != "" {
		text += " epoch " + strconv.FormatUint(c.Epoch(), 10)
	}
	if release, ok := c.Command.(cluster.Release); ok && release.Counted {
		text += " (counted)"
	}
	return text
}

func formatReason(r cluster.Reason) string {
	text := string(r.Rule) + ": " + formatMessage(r.Message)
	for _, e := range r.Evidence {
		text += "; seen: " + formatMessage(e)
	}
	if len(r.Rejected) > 0 {
		text += "; not " + formatRejected(r.Rejected)
	}
	return text
}

// formatMessage prints a message as code(name=value ...)[details], so that tests do not depend on its wording.
func formatMessage(m catalog.Message) string {
	if m.Code == catalog.Quoted && len(m.Details) == 0 {
		return strconv.Quote(m.Args["text"])
	}
	var args, details []string
	for _, name := range slices.Sorted(maps.Keys(m.Args)) {
		args = append(args, name+"="+m.Args[name])
	}
	for _, detail := range m.Details {
		details = append(details, formatMessage(detail))
	}
	text := string(m.Code)
	if len(args) > 0 {
		text += "(" + strings.Join(args, " ") + ")"
	}
	if len(details) > 0 {
		text += "[" + strings.Join(details, ", ") + "]"
	}
	return text
}

func formatMessages(messages []catalog.Message) string {
	var lines []string
	for _, m := range messages {
		lines = append(lines, formatMessage(m))
	}
	return strings.Join(lines, "\n")
}

func formatRejected(rejected []cluster.Rejected) string {
	var parts []string
	for _, r := range rejected {
		parts = append(parts, r.Node+" ("+string(r.Why.Code)+")")
	}
	return strings.Join(parts, ", ")
}

func formatNote(n Note) string {
	return cmp.Or(n.Group, "rolling run") + ": " + formatMessage(n.Message)
}

func formatNotes(notes []Note) string {
	var lines []string
	for _, n := range notes {
		lines = append(lines, formatNote(n))
	}
	return strings.Join(lines, "\n")
}

func obstacle(resource, why string) cluster.Obstacle {
	return cluster.Obstacle{Resource: resource, Why: catalog.Quote(why)}
}

// reconcileNode runs one reconcile pass on a node.
func (w *fakeCluster) reconcileNode(n *fakeNode) {
	if n.off {
		return
	}
	w.completeActions(n)
	leased := map[string]time.Time{}
	for group, gs := range n.known.Groups {
		if gs.Owner == n.name && !n.leaseExpiry.IsZero() {
			leased[group] = n.leaseExpiry
		}
	}
	reconcile.UpdateTenures(n.tenures, n.known, leased, w.clock())
	l := reconcile.Local{Tenures: n.tenures, Node: n.name, Leaving: n.leaving, Leased: leased, Cleared: w.cleared(n.name),
		Resources: n.local, Released: maps.Clone(n.released)}
	plan := reconcile.PlanGroups(n.known.Policy, n.known, l, w.clock())
	for _, group := range slices.Sorted(maps.Keys(plan.Released)) {
		n.released[group] = plan.Released[group]
		w.printf("%s: promises epoch %d of %s away", n.name, plan.Released[group], group)
	}
	for _, a := range plan.Actions {
		lr := n.local[a.Group][a.Resource]
		if lr.Action == a.Kind {
			w.t.Errorf("%s is asked to %s %s/%s while it does", n.name, a.Kind, a.Group, a.Resource)
		}
		lr.Action, lr.State = a.Kind, cluster.StateOfflinePending
		if a.Kind == reconcile.ActStart {
			lr.State = cluster.StateOnlinePending
		}
		if a.Kind == reconcile.ActStop {
			lr.Since, lr.SinceWall = w.clock(), w.wall()
		}
		if a.Restart {
			lr.Restarts = append(slices.Clone(lr.Restarts), w.clock())
		}
		n.local[a.Group][a.Resource] = lr
		w.printf("%s: %s %s/%s epoch %d (%s)", n.name, a.Kind, a.Group, a.Resource, a.Epoch, formatMessage(a.Reason))
	}
	if !n.cut {
		v := w.seen[n.name]
		v.Report = plan.Report
		v.Report.ConfigVersion = n.known.ConfigVersion
		v.Report.WaitsForStandby = n.leaving && !n.hurried
		v.Report.Abilities = cluster.Abilities{{Name: cluster.AbilitySupervisor, Error: n.unsafeReason}}
		if n.hasFilter || n.noFilterReason != "" {
			v.Report.Abilities = append(v.Report.Abilities, cluster.AbilityTest{Name: cluster.AbilityFilter, Error: n.noFilterReason})
		}
		v.Report.BootID = fmt.Sprint("boot ", n.boots)
		v.Report.Patch = n.patch
		v.Report.Rebooting = n.leaving && n.reboots
		v.Report.Format = cluster.LatestFormat
		if n.isPreviousVersion {
			v.Report.Format = cluster.OldestPeerFormat
		}
		w.reportFiles(n, &v.Report)
		w.seen[n.name] = v
		w.confirm(n)
	}
}

// confirm runs the checks that a request for a confirmation causes, and adds the results to the node's report.
func (w *fakeCluster) confirm(n *fakeNode) {
	isRequested := func(g cluster.GroupPolicy) bool { return w.state.Groups[g.Name].ConfirmationRequest.Number > 0 }
	if n.cut || n.off || n.late || !slices.ContainsFunc(w.state.Policy.Groups, isRequested) {
		return
	}
	for group, resources := range n.local {
		for name, lr := range resources {
			if number := w.state.Groups[group].ConfirmationRequest.Number; number != lr.Checks.Request && !n.unchecked[group] {
				lr.Checks = reconcile.RequestedChecks{Request: number, Failed: n.failedChecks}
				resources[name] = lr
			}
		}
	}
	plan := reconcile.PlanGroups(w.state.Policy, w.state, reconcile.Local{Node: n.name, Resources: n.local}, w.clock())
	for name, report := range w.seen[n.name].Report.Groups {
		report.Confirmation = plan.Report.Groups[name].Confirmation
		report.Confirmation.WriteTime = n.writeTime
		w.seen[n.name].Report.Groups[name] = report
	}
}

// completeActions completes the actions that began in the previous round.
func (w *fakeCluster) completeActions(n *fakeNode) {
	for _, g := range n.known.Policy.Groups {
		gs := n.known.Groups[g.Name]
		if n.local[g.Name] == nil {
			n.local[g.Name] = map[string]reconcile.Resource{}
		}
		for _, r := range g.Resources {
			lr, ok := n.local[g.Name][r.Name]
			if !ok {
				lr.State = cluster.StateOffline
			}
			key := g.Name + "/" + r.Name
			order, requests := gs.RestartOrderFor(r.Name, n.name), gs.OnlineRequestCount(r.Name, n.name)
			isOrdered, isRequested := order != 0 && order != n.orders[key], requests != n.onlineRequests[key]
			n.orders[key], n.onlineRequests[key] = order, requests
			lr.RestartOrdered = isOrdered && len(lr.FailedProbes) > 0
			switch {
			case lr.Action == reconcile.ActStart && n.broken[key]:
				lr.HasWorked, lr.Detail = false, catalog.Quote("it does not start")
				lr.State, lr.Running, lr.Failure, lr.FailedAt, lr.Since, lr.SinceWall = cluster.StateFailed, false,
					catalog.Quote("it does not start"),
					w.clock(), w.clock(), w.wall()
			case lr.Action == reconcile.ActStart && n.errors[key]:
				lr = reconcile.Resource{State: cluster.StateOnline, Running: true, Health: cluster.HealthFailing,
					Symptom: cluster.SymptomErrors, FailedProbes: []string{"http"}, Since: w.clock(), Restarts: lr.Restarts}
			case lr.Action == reconcile.ActStart:
				lr = reconcile.Resource{State: cluster.StateOnline, Running: true,
					HasWorked: true, Ready: true, Since: w.clock(),
					Restarts: lr.Restarts, Ineligible: lr.Ineligible}
			case !lr.Blocked.IsZero():
				continue
			case lr.Action == reconcile.ActStop && n.slow[key]:
				n.local[g.Name][r.Name] = lr
				continue
			case lr.Action != "":
				lr = reconcile.Resource{State: cluster.StateOffline,
					Restarts: lr.Restarts, Failure: lr.Failure, FailedAt: lr.FailedAt, Ineligible: lr.Ineligible}
				if !lr.Failure.IsZero() {
					lr.State = cluster.StateFailed
				}
			}
			lr.Action = ""
			if isRequested {
				lr.Restarts = nil
			}
			if lr.State == cluster.StateFailed && !lr.Running &&
				(isOrdered || isRequested || r.RunOn == cluster.RunOnOwner && gs.Owner != n.name) {
				lr.State, lr.Failure = cluster.StateOffline, catalog.Message{}
			}
			n.local[g.Name][r.Name] = lr
		}
	}
}

// failResource makes a running resource fail.
func (w *fakeCluster) failResource(node, group, resource string) {
	n := w.nodes[node]
	lr := n.local[group][resource]
	lr.State, lr.Running, lr.Ready, lr.Failure, lr.FailedAt = cluster.StateFailed, false, false,
		catalog.Quote("process gone"), w.clock()
	lr.Detail, lr.Health, lr.Symptom, lr.FailedProbes = lr.Failure, "", "", nil
	lr.Since, lr.SinceWall = w.clock(), w.wall()
	n.local[group][resource] = lr
}

// setIneligible makes a resource fail for an external reason. An empty reason clears the condition.
func (w *fakeCluster) setIneligible(node, group, resource, why string) {
	if w.nodes[node].local[group][resource].Running && why != "" {
		w.failResource(node, group, resource)
	}
	lr := w.nodes[node].local[group][resource]
	lr.Ineligible = why
	if why == "" && lr.State == cluster.StateFailed {
		lr.State, lr.Failure = cluster.StateOffline, catalog.Message{}
	}
	w.nodes[node].local[group][resource] = lr
}

// setUnhealthy makes a running resource fail its probes. An empty reason makes it healthy.
func (w *fakeCluster) setUnhealthy(node, group, resource, why string) {
	lr := w.nodes[node].local[group][resource]
	lr.Detail, lr.Ready, lr.SuspectProbes = catalog.Quote(why), why == "", nil
	lr.Health, lr.Symptom, lr.FailedProbes = cluster.HealthFailing, cluster.SymptomErrors, []string{"http"}
	if why == "" {
		lr.Health, lr.Symptom, lr.FailedProbes, lr.HasWorked = "", "", nil, true
	}
	switch {
	case strings.HasPrefix(why, "slow"):
		lr.Health, lr.Symptom, lr.FailedProbes, lr.Ready = cluster.HealthImpaired, cluster.SymptomSlow, nil, true
	case why == "recovering":
		lr.Health, lr.Symptom, lr.FailedProbes = cluster.HealthImpaired, cluster.SymptomRecovering, nil
	case why == "suspect":
		lr.Health, lr.Symptom, lr.FailedProbes, lr.SuspectProbes, lr.Ready = cluster.HealthHealthy, "", nil, lr.FailedProbes, true
	case strings.HasPrefix(why, "hung"):
		lr.Health, lr.Symptom = cluster.HealthDead, cluster.SymptomHung
	case strings.HasPrefix(why, "starting"): // The agent found the service while it was starting.
		lr.State, lr.Health = cluster.StateUnknown, cluster.HealthStarting
	case lr.State == cluster.StateUnknown:
		lr.State = cluster.StateOnline
	}
	w.nodes[node].local[group][resource] = lr
}

// setErrors makes a resource respond with errors from now on, or ends that.
func (w *fakeCluster) setErrors(node, group, resource string, on bool) {
	n := w.nodes[node]
	n.errors[group+"/"+resource] = on
	switch {
	case !n.local[group][resource].Running:
	case on:
		w.setUnhealthy(node, group, resource, "status 500")
	default:
		w.setUnhealthy(node, group, resource, "")
	}
}

// status prints each group and the resources that run on each node.
func (w *fakeCluster) status() {
	for _, g := range w.policy.Groups {
		gs := w.state.Groups[g.Name]
		suffix := ""
		if gs.Recovery.Retries > 1 {
			suffix = " backing off"
		}
		w.printf("%s: %s %s epoch %d%s", g.Name, gs.Phase, cmp.Or(gs.Owner, "-"), gs.Epoch, suffix)
		for _, name := range w.names() {
			var runs []string
			for _, r := range g.Resources {
				if w.nodes[name].local[g.Name][r.Name].Running {
					runs = append(runs, r.Name)
				}
			}
			if len(runs) > 0 {
				w.printf("    %s runs %s", name, strings.Join(runs, ", "))
			}
		}
	}
}
