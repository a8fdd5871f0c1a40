package scheduler

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/reconcile"
)

var rewrite = flag.Bool("rewrite", false, "write what the scenarios print into their files")

// TestScenarios runs testdata/*.txt. Each line is a command for fakeCluster, and lines that start with "|"
// are the expected output. To update them, run `go test ./internal/core/scheduler -run Scenarios -rewrite` and
// review the diff.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) < 10 {
		t.Fatalf("%d scenarios, %v", len(files), err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := play(t, string(text))
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			if got != string(text) {
				t.Errorf("%s differs:\n%s", file, firstDifference(string(text), got))
			}
		})
	}
}

func firstDifference(want, got string) string {
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range max(len(w), len(g)) {
		a, b := "", ""
		if i < len(w) {
			a = w[i]
		}
		if i < len(g) {
			b = g[i]
		}
		if a != b {
			return fmt.Sprintf("line %d\nwant %s\ngot  %s\n\n%s", i+1, a, b, got)
		}
	}
	return ""
}

// play runs a scenario and returns its commands interleaved with their output.
func play(t *testing.T, text string) string {
	w := newFakeCluster(t)
	var out strings.Builder
	for _, line := range strings.Split(strings.TrimRight(text, "\n"), "\n") {
		if strings.HasPrefix(line, "|") {
			continue
		}
		out.WriteString(line + "\n")
		if fields := strings.Fields(line); len(fields) > 0 && !strings.HasPrefix(line, "#") {
			w.out = nil
			if err := w.command(fields[0], fields[1:]); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			for _, l := range w.out {
				out.WriteString("| " + l + "\n")
			}
		}
	}
	return out.String()
}

// play runs scenario commands, one per line.
func (w *fakeCluster) play(text string) {
	w.t.Helper()
	for _, line := range strings.Split(text, "\n") {
		if f := strings.Fields(line); len(f) > 0 {
			if err := w.command(f[0], f[1:]); err != nil {
				w.t.Fatalf("%s: %v", line, err)
			}
		}
	}
}

// command runs one line of a scenario.
func (w *fakeCluster) command(verb string, args []string) error {
	arg := func(i int) string {
		if i < len(args) {
			return args[i]
		}
		return ""
	}
	admin := cluster.Reason{Rule: cluster.RuleNode, Message: catalog.Quote("an administrator")}
	switch verb {
	case "nodes":
		for _, a := range args {
			name, role, _ := strings.Cut(a, ":")
			if role == "" {
				role = string(cluster.RoleMember)
			}
			w.addNode(name, cluster.Role(role))
		}
	case "group":
		return w.addGroup(args)
	case "resource":
		return w.addResource(args)
	case "wait_delay":
		d, err := time.ParseDuration(arg(0))
		w.policy.GroupWaitDelay = d
		return err
	case "config":
		p := w.policy
		p.Groups = slices.Clone(p.Groups)
		w.printf(
			"%s", clustertest.FormatResult(w.apply(cluster.Proposal{
				Command: cluster.ApplyConfig{Policy: &p, BaseVersion: w.state.ConfigVersion},
				Reason:  cluster.Reason{Rule: cluster.RuleConfig},
			})))
	case "needs_gate":
		w.policy.NeedsFilter = arg(0) == "on"
	case "gate": // gate NODE on|REASON
		n := w.nodes[arg(0)]
		n.hasFilter, n.noFilterReason = arg(1) == "on", ""
		if !n.hasFilter {
			n.noFilterReason = strings.Join(args[1:], " ")
		}
	case "run":
		d, err := time.ParseDuration(arg(0))
		for end := w.now + d; w.now < end; {
			w.round()
		}
		return err
	case "wait": // wait DURATION: like run, but with at most one round per second and 200 rounds in all
		d, err := time.ParseDuration(arg(0))
		for end := w.now + d; w.now < end; {
			w.now += max(time.Second, d/200) - roundInterval
			w.round()
		}
		return err
	case "sleep": // sleep DURATION: advance the clock without running rounds
		d, err := time.ParseDuration(arg(0))
		w.now += d
		for name, v := range w.seen {
			v.LastSeen = v.LastSeen.Add(d)
			w.seen[name] = v
		}
		return err
	case "cut", "repair":
		w.nodes[arg(0)].cut = verb == "cut"
	case "late", "follows": // late NODE: the node sends heartbeats but does not receive the log
		w.nodes[arg(0)].late = verb == "late"
	case "power":
		n := w.nodes[arg(0)]
		n.boots++
		n.patch = cluster.PatchReport{}
		n.off = arg(1) == "off"
		n.tenures = map[string]reconcile.Tenure{}
		n.leaseExpiry, n.released, n.local = time.Time{}, map[string]uint64{}, map[string]map[string]reconcile.Resource{}
	case "restart": // restart NODE: restart the agent, which keeps resources but forgets promises and leases
		n := w.nodes[arg(0)]
		n.tenures = map[string]reconcile.Tenure{}
		n.leaseExpiry, n.released, n.leaving = time.Time{}, map[string]uint64{}, false
	case "leave": // leave NODE [now]: stop the agent; with "now", do not wait for a standby
		w.nodes[arg(0)].leaving, w.nodes[arg(0)].hurried = true, arg(1) == "now"
	case "started": // started NODE GROUP RESOURCE: start a resource outside the cluster
		n := w.nodes[arg(0)]
		if n.local[arg(1)] == nil {
			n.local[arg(1)] = map[string]reconcile.Resource{}
		}
		n.local[arg(1)][arg(2)] = reconcile.Resource{State: cluster.StateOnline, Running: true,
			HasWorked: true, Ready: true, Since: w.clock()}
	case "fail":
		w.failResource(arg(0), arg(1), arg(2))
	case "unfit":
		w.setIneligible(arg(0), arg(1), arg(2), strings.Join(args[3:], " "))
	case "unhealthy":
		w.setUnhealthy(arg(0), arg(1), arg(2), strings.Join(args[3:], " "))
	case "errors": // errors NODE GROUP RESOURCE on|off
		w.setErrors(arg(0), arg(1), arg(2), arg(3) == "on")
	case "broken":
		w.nodes[arg(0)].broken[arg(1)+"/"+arg(2)] = true
	case "repaired":
		w.nodes[arg(0)].broken[arg(1)+"/"+arg(2)] = false
	case "clear": // clear GROUP: hactl group clear-failure
		w.mustApply(cluster.Proposal{Command: cluster.ClearFailure{Group: args[0]}})
	case "manual_restart": // manual_restart GROUP RESOURCE [NODE]
		plan, refusal := PlanManualRestart(w.state, w.view(), w.clock(), arg(0), arg(1), arg(2))
		if refusal != nil {
			w.printf("refused: %s", formatMessage(refusal.Why))
		} else {
			w.mustApply(plan.Proposal)
			w.printf("outage: %t", plan.Outage)
		}
	case "slow":
		w.nodes[arg(0)].slow[arg(1)+"/"+arg(2)] = true
	case "fencing": // fencing ACTION NODE...
		w.policy.Fencing = cluster.FencingPolicy{Action: cluster.FenceAction(arg(0)), Nodes: args[1:]}
	case "unsure":
		w.nodes[arg(0)].unsafeReason = strings.Join(args[1:], " ")
	case "stuck": // stuck NODE GROUP RESOURCE: the resource cannot be proven to have stopped
		n := w.nodes[arg(0)]
		lr := n.local[arg(1)][arg(2)]
		lr.Blocked, lr.State, lr.Action, lr.Running = catalog.Quote("process 12 is in state D"),
			cluster.StateOfflinePending, "", true
		n.local[arg(1)][arg(2)] = lr
	case "unstuck":
		w.nodes[arg(0)].local[arg(1)][arg(2)] = reconcile.Resource{State: cluster.StateOffline}
	case "fenced": // fenced NODE confirmed|failed
		f := w.fenced[arg(0)]
		f.Running, f.Ended = false, w.clock()
		if arg(1) == "confirmed" {
			f.ConfirmedAt, f.Failures, f.Why = w.clock(), 0, catalog.Quote("confirmed by pdu (level 1)")
		} else {
			f.Failures, f.Why = f.Failures+1, catalog.Quote("pdu: exit code 1")
		}
		w.fenced[arg(0)] = f
	case "order":
		o, refusal := PlanFence(w.policy, w.state, w.view(), w.clock(), arg(0), cluster.FenceAction(arg(1)))
		if refusal != nil {
			w.printf("refused: %s", formatMessage(refusal.Why))
		} else {
			w.printf("%s node %s, epoch %d: %s", o.Action, o.Node, o.Epoch, formatReason(o.Why))
		}
	case "leader":
		w.leader, w.timers = arg(0), nil
	case "clock": // clock DURATION: step the wall clock
		d, err := time.ParseDuration(arg(0))
		w.wallOffset += d
		return err
	case "plan": // plan GROUP NODE DELAY [PIN_DURATION]
		p := cluster.Plan{To: arg(1)}
		for i, at := range []*time.Time{&p.At, &p.PinUntil} {
			if d, err := time.ParseDuration(arg(2 + i)); err == nil {
				*at = w.wall().Add(d)
			}
		}
		w.printf("%s", clustertest.FormatResult(w.apply(cluster.Proposal{
			Command: cluster.SetPlan{Group: arg(0), Plan: &p},
			Reason:  admin,
		})))
	case "cancel":
		w.printf("%s", clustertest.FormatResult(w.apply(cluster.Proposal{
			Command: cluster.SetPlan{Group: arg(0)},
			Reason:  admin,
		})))
	case "kill": // kill GROUP [NODE]: force a release that is in progress
		c, ok := PlanKill(w.state, arg(0), arg(1))
		text := "nothing to kill"
		if ok {
			text = formatCommand(c)
		}
		w.printf("%s %s", text, clustertest.FormatResult(w.apply(c)))
	case "move": // move GROUP [NODE [PIN_DURATION]]
		c, refusal := PlanMove(w.policy, w.state, w.view(), w.clock(), arg(0), arg(1))
		switch {
		case refusal != nil:
			w.printf("refused: %s", formatMessage(refusal.Why))
		case c.Command == nil:
			w.printf("nothing to do")
		default:
			if d, err := time.ParseDuration(arg(2)); err == nil {
				c = c.WithPlan(cluster.Plan{PinUntil: w.wall().Add(d)})
			}
			w.printf("%s %s", formatCommand(c), clustertest.FormatResult(w.apply(c)))
		}
	case "pause", "drain", "resume":
		state := map[string]cluster.Admin{"pause": cluster.AdminPaused, "drain": cluster.AdminDrain,
			"resume": cluster.AdminUp}[verb]
		c := cluster.SetNodeAdmin{Node: arg(0), Admin: state, Force: arg(1) == "force"}
		if !c.Force {
			c.Drain.To = arg(1)
		}
		w.printf("%s", clustertest.FormatResult(w.apply(cluster.Proposal{Command: c, Reason: admin})))
	case "maintenance": // maintenance on|off [node:N|group:G|resource:G/R] [DURATION]
		m := cluster.Maintenance{}
		for _, a := range args[1:] {
			kind, value, _ := strings.Cut(a, ":")
			switch kind {
			case "node":
				m.Node = value
			case "group":
				m.Group = value
			case "resource":
				m.Group, m.Resource, _ = strings.Cut(value, "/")
			default:
				d, err := time.ParseDuration(kind)
				if err != nil {
					return err
				}
				m.Until = w.wall().Add(d)
			}
		}
		var command cluster.Command = cluster.StartMaintenance{Maintenance: &m}
		if arg(0) == "off" {
			command = cluster.EndMaintenance{Scope: m.Scope}
		}
		w.printf("%s", clustertest.FormatResult(w.apply(cluster.Proposal{Command: command, Reason: admin})))
	case "rolling": // rolling NODE,... [reboot], or rolling end
		if arg(0) == "end" {
			w.printf("%s", clustertest.FormatResult(w.apply(cluster.Proposal{
				Command: cluster.EndRollingRun{},
				Reason:  admin,
			})))
			break
		}
		r := cluster.RollingRun{Command: []string{"work"}, Reboot: arg(1) == "reboot"}
		for _, name := range strings.Split(arg(0), ",") {
			r.Turns = append(r.Turns, cluster.RollingTurn{Node: name})
		}
		w.printf("%s", clustertest.FormatResult(w.apply(cluster.Proposal{
			Command: cluster.StartRollingRun{Run: &r},
			Reason:  admin,
		})))
	case "patch":
		w.requestPatch(arg(0), args[1:])
	case "turn": // turn NODE STEP [REASON]: report progress as hactl does
		t := cluster.RollingTurn{Node: arg(0), Step: cluster.RollingStep(arg(1)), Why: strings.Join(args[2:], " ")}
		if now := w.state.Rolling.Current(); now != nil {
			t.BootID = now.BootID
		}
		w.printf("%s", clustertest.FormatResult(w.apply(cluster.Proposal{
			Command: cluster.AdvanceRollingRun{Turn: t},
			Reason:  admin,
		})))
	case "offline", "online": // offline GROUP [RESOURCE [NODE]]
		w.printf(
			"%s", clustertest.FormatResult(w.apply(cluster.Proposal{
				Command: cluster.SetGroupAdmin{Group: arg(0), Resource: arg(1), Node: arg(2), Offline: verb == "offline"},
				Reason:  cluster.Reason{Rule: cluster.Rule(verb), Message: catalog.Quote("an administrator")},
			})))
	case "status":
		w.status()
	default:
		return fmt.Errorf("no such command")
	}
	return nil
}

func (w *fakeCluster) addGroup(args []string) error {
	g := clustertest.Group(args[0])
	for _, a := range args[1:] {
		name, value, _ := strings.Cut(a, "=")
		var err error
		switch name {
		case "preferred":
			g.PreferredOwners = strings.Split(value, ",")
		case "possible":
			g.PossibleOwners = strings.Split(value, ",")
		case "threshold":
			g.FailoverThreshold, err = strconv.Atoi(value)
		case "priority":
			g.Priority, err = strconv.Atoi(value)
		case "retry":
			g.RetryPeriod, err = time.ParseDuration(value)
		case "failing":
			g.FailingTimeout, err = time.ParseDuration(value)
		case "failback":
			g.AutoFailback = true
			if value != "" {
				_, err = fmt.Sscanf(value, "%d-%d", &g.FailbackFrom, &g.FailbackTo)
			}
		case "after":
			g.StartAfter = strings.Split(value, ",")
		case "apart":
			g.AntiAffinity = []string{value}
		case "enforced":
			g.EnforceAntiAffinity = true
		case "hot":
			g.Standby = cluster.StandbyHot
		default:
			err = fmt.Errorf("unknown setting %s", name)
		}
		if err != nil {
			return err
		}
	}
	w.policy.Groups = slices.DeleteFunc(w.policy.Groups, func(o cluster.GroupPolicy) bool {
		if o.Name == g.Name {
			g.Resources = o.Resources
		}
		return o.Name == g.Name
	})
	w.policy.Groups = append(w.policy.Groups, g)
	slices.SortFunc(w.policy.Groups, func(a, b cluster.GroupPolicy) int { return strings.Compare(a.Name, b.Name) })
	return nil
}

func (w *fakeCluster) addResource(args []string) error {
	r := clustertest.Resource(args[1])
	for _, a := range args[2:] {
		name, value, _ := strings.Cut(a, "=")
		switch name {
		case "address":
			r.Address = true
		case "exclusive":
			r.Exclusive = true
		case "every-node":
			r.RunOn = cluster.RunOnEveryNode
		case "on-failure":
			r.RestartAction = cluster.RestartAction(value)
		case "after-any":
			r.DependsOn = &cluster.Dependency{}
			for _, dep := range strings.Split(value, ",") {
				r.DependsOn.Any = append(r.DependsOn.Any, cluster.Dependency{Name: dep})
			}
		case "either":
			a, b, _ := strings.Cut(value, ",")
			r.DependsOn = &cluster.Dependency{Any: []cluster.Dependency{{Name: a}, {Name: b}}}
		case "after":
			r.DependsOn = &cluster.Dependency{}
			for _, dep := range strings.Split(value, ",") {
				r.DependsOn.All = append(r.DependsOn.All, cluster.Dependency{Name: dep})
			}
		default:
			return fmt.Errorf("unknown setting %s", name)
		}
	}
	for i, g := range w.policy.Groups {
		if g.Name == args[0] {
			w.policy.Groups[i].Resources = append(slices.DeleteFunc(slices.Clone(g.Resources),
				func(o cluster.ResourcePolicy) bool { return o.Name == r.Name }), r)
			return nil
		}
	}
	return fmt.Errorf("no such group")
}

// The service runs on every node, so a process that cannot be killed does not keep the group from a ready
// standby.
func TestUnkillableHotServiceDoesNotBlockFailover(t *testing.T) {
	w := newFakeCluster(t)
	w.play(`nodes n1 n2
group web hot preferred=n1
resource web app every-node on-failure=restart-then-failover
resource web ip address
config
run 2s`)
	w.nodes["n1"].local["web"]["app"] = reconcile.Resource{State: cluster.StateFailed, Running: true,
		Failure: catalog.Quote("hung"), FailedAt: w.clock(), Blocked: catalog.Quote("process 12 is in state D")}
	w.play("run 1s")
	if owner := w.state.Groups["web"].Owner; owner != "n2" {
		t.Errorf("%s owns the group", owner)
	}
}

// A planned start triggers no notification. After a reboot, a start is unplanned if a hot standby was not
// ready or no node could take the group.
func TestRebootWithoutReadyStandbyIsUnplanned(t *testing.T) {
	const hot, cold = "group web hot preferred=n1\nresource web app every-node", "group web preferred=n1\nresource web app"
	for name, c := range map[string]struct {
		group, play, owner string
		unplanned          bool
	}{
		"a hot standby is ready": {hot, "leave n1 now", "n2", false},
		"a cold standby":         {cold, "leave n1 now", "n2", false},
		"it is not ready":        {hot, "broken n2 web app\nfail n2 web app\nrun 1s\nleave n1 now", "n2", true},
		"no node can take it":    {cold, "pause n2\nleave n1 now\nrun 1s\nrestart n1", "n1", true},
	} {
		w := newFakeCluster(t)
		w.play("nodes n1 n2 w:witness\n" + c.group + "\nresource web ip address\nconfig\nrun 2s\n" + c.play + "\nrun 1s")
		if gs := w.state.Groups["web"]; gs.Owner != c.owner || gs.Why.IsUnplanned() != c.unplanned {
			t.Errorf("%s: on %q because of %+v", name, gs.Owner, gs.Why)
		}
	}
}

// The manual recommends draining a node and turning on maintenance mode before a shutdown. The group may have
// returned to the node as a last resort.
func TestMaintenanceOfDrainedNodeAllowsTakeover(t *testing.T) {
	for other, want := range map[string]string{"repaired n1 web app": "n1", "pause n1\npower n1 off": "n2"} {
		w := newFakeCluster(t)
		w.play(`nodes n1 n2 w:witness x:witness y:witness
group web hot preferred=n1
resource web app every-node on-failure=failover-first
resource web ip address after=app
config
run 2s
drain n2
maintenance on node:n2 1h
broken n1 web app
fail n1 web app
run 2s`)
		if owner := w.state.Groups["web"].Owner; owner != "n2" {
			t.Fatalf("the group has not come back: it is on %s", owner)
		}
		w.play("power n2 off\n" + other + "\nrun 30s")
		sent := notifications(w.state)
		if owner := w.state.Groups["web"].Owner; owner != want || want == "n2" && !strings.Contains(sent, "+group-down") {
			t.Errorf("%s: the group is on %q, and the notifications are %q", other, owner, sent)
		}
	}
}

// Otherwise the cluster would switch off the owner and leave its groups down although another node is ready.
func TestMaintenanceAllowsTakeoverFromFencedNode(t *testing.T) {
	for _, scope := range []string{"node:n1", "group:web", ""} {
		for result, want := range map[string]string{"confirmed": "n2", "failed": "n1"} {
			w := newFakeCluster(t)
			w.play("nodes n1 n2 w:witness\ngroup web preferred=n1\nresource web app exclusive\nfencing off n1 n2\n" +
				"config\nrun 2s\nleader n2\nrun 2s\nmaintenance on " + scope + "\ncut n1\nrun 10s\nfenced n1 " + result +
				"\nrun 2s")
			if owner := w.state.Groups["web"].Owner; owner != want {
				t.Errorf("in a maintenance of %q, after a fencing that has %s, it is on %s", scope, result, owner)
			}
		}
	}
}

func TestNoteMentionsSuppressedRestart(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 w:witness\ngroup web hot\nresource web app every-node on-failure=failover-first\n" +
		"resource web ip address after=app\nconfig\nrun 2s\nmaintenance on resource:web/app\nfail n1 web app\nrun 2s")
	if out := strings.Join(w.out, "\n"); !strings.Contains(out, "notes web: wait-restart-suppressed(owner=n1 resource=app)") {
		t.Error(out)
	}
}
