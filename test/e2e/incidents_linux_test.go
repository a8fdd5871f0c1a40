//go:build release

package e2e

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

var incidentsFlag = flag.String("e2e.incidents", "masked,killed", "comma separated names of incidents, or all")

const incidentsFile = "../../docs/incidents.md"

// An incident is a failure that an administrator has to diagnose. It starts from a healthy cluster with the
// group on tomcat1.
type incident struct {
	name        string                   // The heading in the manual, and the argument of scripts/incidents.
	description string                   // The line that precedes the output in the manual.
	wantPhrases []string                 // The cause, outage and remedy that `hactl why` must print.
	inject      func(r *incidentCluster) // Returns when the cluster has detected the failure.
	repair      func(r *incidentCluster) // Optional.
	queryNode   string                   // Where `hactl why` runs. The default is tomcat2.
}

type incidentCluster struct{ *fixture }

func (r *incidentCluster) sh(node, script string) {
	r.t.Helper()
	_, err := r.Shell(r.ctx, node, "sh", "-c", script)
	r.must(err)
}

func (r *incidentCluster) hactlOnTomcat2(args ...string) {
	r.t.Helper()
	_, err := r.Hactl(r.ctx, "tomcat2", args...)
	r.must(err)
}

// waitForGroup waits until ok accepts the status of the cluster and of its main group.
func (r *incidentCluster) waitForGroup(what string, ok func(st api.Status, g api.GroupStatus) bool) {
	r.t.Helper()
	r.eventually(what, func() (bool, string) {
		st, err := r.Status(r.ctx)
		return err == nil && ok(st, MainGroup(st)), fmt.Sprintf("%+v %v %v", MainGroup(st), st.Warnings, err)
	})
}

// waitOnlineOn waits until the group is online on node, and the readiness of its standby equals ready.
func (r *incidentCluster) waitOnlineOn(node string, ready bool) {
	r.t.Helper()
	r.waitForGroup("the group is on "+node, func(st api.Status, g api.GroupStatus) bool {
		return !st.Stale && g.Owner == node && g.State == "online" && ready == slices.ContainsFunc(g.Standbys,
			func(s api.StandbyStatus) bool { return s.Ready })
	})
}

func (r *incidentCluster) waitStandbyReason(what string) {
	r.t.Helper()
	r.waitForGroup("the standby is "+what, func(_ api.Status, g api.GroupStatus) bool {
		return slices.ContainsFunc(g.Standbys, func(s api.StandbyStatus) bool { return strings.Contains(s.Why, what) })
	})
}

func (r *incidentCluster) waitWarning(text string) {
	r.t.Helper()
	r.waitForGroup("a warning says "+text, func(st api.Status, g api.GroupStatus) bool {
		return strings.Contains(strings.Join(append(st.Warnings, g.Notes...), "\n"), text)
	})
}

func healNetwork(r *incidentCluster) { r.must(r.Lab.Heal()) }

func powerOnNodes(nodes ...string) func(r *incidentCluster) {
	return func(r *incidentCluster) {
		for _, n := range nodes {
			r.must(r.powerOnSystemdNode(r.ctx, n))
		}
	}
}

// waitIsolated waits until a node reports that it reaches no other node.
func (r *incidentCluster) waitIsolated(node string) {
	r.t.Helper()
	r.eventually(node+" knows no leader", func() (bool, string) {
		client := api.NewSocketClient(r.socketPath(node))
		defer client.Close()
		st, err := client.Status(r.ctx)
		return err == nil && strings.Contains(st.Quorum.Margin, "hears no other node"), fmt.Sprint(st.Quorum, err)
	})
}

func (r *incidentCluster) applyOnTomcat2(text string) {
	r.t.Helper()
	r.must(r.systems["tomcat2"].WriteFile("/root/cluster.toml", []byte(text), 0o644))
	r.hactlOnTomcat2("apply", "--allow-outage", "/root/cluster.toml")
}

// waitNodeLostEvent waits for an event after since that reports the loss of node.
func (r *incidentCluster) waitNodeLostEvent(node string, since uint64) {
	r.t.Helper()
	r.eventually(node+" is lost", func() (bool, string) {
		return slices.ContainsFunc(r.events("tomcat2"), func(e cluster.Event) bool {
			return e.Seq > since && e.Kind == string(cluster.CmdNodeSeen) && e.Node == node &&
				e.Reason.Cause != cluster.CauseReady
		}), ""
	})
}

// resetForIncident moves the group to tomcat1 and waits until the previous incident is resolved.
func (r *incidentCluster) resetForIncident() {
	r.t.Helper()
	r.waitForGroup("all nodes are up", func(st api.Status, _ api.GroupStatus) bool {
		return !st.Stale &&
			st.Quorum.Alive == len(Nodes)
	})
	owner, err := r.Owner(r.ctx)
	r.must(err)
	if owner != "tomcat1" {
		r.waitOnlineOn(owner, true)
		r.eventually("the group is back on tomcat1", func() (bool, string) { // Retry, because a move may be in progress.
			_, err := r.Hactl(r.ctx, "tomcat2", "group", "move", Group, "--to", "tomcat1", "--wait")
			return err == nil, fmt.Sprint(err)
		})
	}
	r.eventually("the former trouble has ended", func() (bool, string) {
		open := cluster.State{Events: r.events("tomcat2")}.OpenIncidents()
		return len(open) == 0, fmt.Sprint(open)
	})
	r.waitDistinctOwnerAndLeader()
}

// explainIncident returns the output of `hactl why` as a code block for the manual.
func (r *incidentCluster) explainIncident(in incident) string {
	r.t.Helper()
	node := in.queryNode
	if node == "" {
		node = "tomcat2"
	}
	out, err := r.hactlOn(r.ctx, node, "why", Group)
	r.must(err)
	return fmt.Sprintf("```console\n$ hactl why %s\n%s```\n", Group, out)
}

// missingFrom returns the requirements that the output does not meet.
func (in incident) missingFrom(out string) (missing []string) {
	text := strings.Join(strings.Fields(out), " ")
	for _, want := range in.wantPhrases {
		if !strings.Contains(text, want) {
			missing = append(missing, want)
		}
	}
	if lines := strings.Count(out, "\n") - 3; lines > 15 {
		missing = append(missing, fmt.Sprintf("an end after 15 lines: there are %d", lines))
	}
	return missing
}

// splitManual splits the manual around the code block of the incident. It appends a heading if there is none.
func (in incident) splitManual(manual string) (before, output, after string) {
	head := fmt.Sprintf("## %s\n%s\n\n", in.name, in.description)
	before, rest, ok := strings.Cut(manual, head)
	if !ok {
		return manual + "\n" + head, "", ""
	}
	end := strings.Index(rest, "```\n")
	if i := strings.Index(rest, "\n```\n"); i >= 0 {
		end = i + 1
	}
	return before + head, rest[:end+4], rest[end+4:]
}

// For each incident, `hactl why` alone must state the cause, the client impact and the remedy. With -rewrite,
// the test updates docs/incidents.md, unless only times and numbers differ.
func TestIncidents(t *testing.T) {
	beside(t)
	c, ctx := startSystemdTestCluster(t, Options{Service: "test"})
	r := &incidentCluster{&fixture{c, t, ctx}}
	for _, in := range incidents {
		if *incidentsFlag != "all" && !slices.Contains(strings.Split(*incidentsFlag, ","), in.name) {
			continue
		}
		t.Run(in.name, func(t *testing.T) {
			r.t = t
			r.resetForIncident()
			if in.repair != nil {
				defer in.repair(r)
			}
			in.inject(r)
			out := r.explainIncident(in)
			t.Logf("%s\n%s", in.description, out)
			if missing := in.missingFrom(out); len(missing) > 0 {
				t.Errorf("it lacks %q", missing)
			}
			if !*rewriteFlag {
				return
			}
			text, err := os.ReadFile(incidentsFile)
			r.must(err)
			if before, was, after := in.splitManual(string(text)); normalizeOutput(was) != normalizeOutput(out) {
				r.must(os.WriteFile(incidentsFile, []byte(before+out+after), 0o644))
			}
		})
	}
}

func TestManualListsEveryIncident(t *testing.T) {
	text, err := os.ReadFile(incidentsFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, in := range incidents {
		if _, out, _ := in.splitManual(string(text)); len(in.missingFrom(out)) > 0 {
			t.Errorf("%s: it lacks %q: ./scripts/incidents %[1]s", in.name, in.missingFrom(out))
		}
	}
}
