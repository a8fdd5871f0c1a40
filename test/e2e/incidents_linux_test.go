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

var staged = flag.String("e2e.incidents", "masked,killed", "comma separated names of incidents, or all")

const incidentsFile = "../../docs/incidents.md"

// incident is what an administrator of two Tomcats is woken for. It begins with the group on tomcat1, and both well.
type incident struct {
	name   string                   // for scripts/incidents
	what   string                   // was done: one line before the output
	says   []string                 // by `hactl why`: the cause, how long clients were not served, and what to do
	stage  func(r *incidentCluster) // returns when the cluster has noticed
	repair func(r *incidentCluster) // optional; the nodes become well by it
	ask    string                   // the node on which `hactl why` is run; default tomcat2
}

type incidentCluster struct{ *rescue }

func (r *incidentCluster) sh(node, script string) {
	r.t.Helper()
	_, err := r.Shell(r.ctx, node, "sh", "-c", script)
	r.must(err)
}

func (r *incidentCluster) order(args ...string) {
	r.t.Helper()
	_, err := r.Hactl(r.ctx, "tomcat2", args...)
	r.must(err)
}

// sees waits until what the cluster says of itself is as described.
func (r *incidentCluster) sees(what string, ok func(st api.Status, g api.GroupStatus) bool) {
	r.t.Helper()
	r.until(what, func() (bool, string) {
		st, err := r.Status(r.ctx)
		return err == nil && ok(st, Web(st)), fmt.Sprintf("%+v %v %v", Web(st), st.Warnings, err)
	})
}

// on waits until a node serves the group, and the other one is ready again or not.
func (r *incidentCluster) on(node string, ready bool) {
	r.t.Helper()
	r.sees("the group is on "+node, func(st api.Status, g api.GroupStatus) bool {
		return !st.Stale && g.Owner == node && g.State == "online" && ready == slices.ContainsFunc(g.Standbys,
			func(s api.StandbyStatus) bool { return s.Ready })
	})
}

func (r *incidentCluster) standbyIs(what string) {
	r.t.Helper()
	r.sees("the standby is "+what, func(_ api.Status, g api.GroupStatus) bool {
		return slices.ContainsFunc(g.Standbys, func(s api.StandbyStatus) bool { return strings.Contains(s.Why, what) })
	})
}

func (r *incidentCluster) warned(text string) {
	r.t.Helper()
	r.sees("a warning says "+text, func(st api.Status, g api.GroupStatus) bool {
		return strings.Contains(strings.Join(append(st.Warnings, g.Notes...), "\n"), text)
	})
}

func healed(r *incidentCluster) { r.must(r.Lab.Heal()) }

func boots(nodes ...string) func(r *incidentCluster) {
	return func(r *incidentCluster) {
		for _, n := range nodes {
			r.must(r.bootAgain(r.ctx, n))
		}
	}
}

// leaderless waits until a node knows that it is without a majority.
func (r *incidentCluster) leaderless(node string) {
	r.t.Helper()
	r.until(node+" knows no leader", func() (bool, string) {
		client := api.NewSocketClient(r.socket(node))
		defer client.Close()
		st, err := client.Status(r.ctx)
		return err == nil && strings.Contains(st.Quorum.Margin, "hears no other node"), fmt.Sprint(st.Quorum, err)
	})
}

// applies puts a cluster.toml in force, as an administrator would.
func (r *incidentCluster) applies(text string) {
	r.t.Helper()
	r.must(r.systems["tomcat2"].WriteFile("/root/cluster.toml", []byte(text), 0o644))
	r.order("apply", "--allow-outage", "/root/cluster.toml")
}

// loses waits until the history has a new loss of a node.
func (r *incidentCluster) loses(node string, since uint64) {
	r.t.Helper()
	r.until(node+" is lost", func() (bool, string) {
		return slices.ContainsFunc(r.events("tomcat2"), func(e cluster.Event) bool {
			return e.Seq > since && e.Kind == string(cluster.CmdNodeSeen) && e.Node == node &&
				e.Reason.Cause != cluster.CauseReady
		}), ""
	})
}

// begins brings the cluster to where every incident begins.
func (r *incidentCluster) begins() {
	r.t.Helper()
	r.sees("all nodes are up", func(st api.Status, _ api.GroupStatus) bool {
		return !st.Stale &&
			st.Quorum.Alive == len(Nodes)
	})
	owner, err := r.Owner(r.ctx)
	r.must(err)
	if owner != "tomcat1" {
		r.on(owner, true)
		r.until("the group is back on tomcat1", func() (bool, string) { // it may be on the way on its own
			_, err := r.Hactl(r.ctx, "tomcat2", "group", "move", Group, "--to", "tomcat1", "--wait")
			return err == nil, fmt.Sprint(err)
		})
	}
	r.until("the former trouble has ended", func() (bool, string) {
		open := cluster.State{Events: r.events("tomcat2")}.OpenIncidents()
		return len(open) == 0, fmt.Sprint(open)
	})
	r.apart()
}

// why is what the command says at night, with the way it is shown in the manual.
func (r *incidentCluster) why(in incident) string {
	r.t.Helper()
	node := in.ask
	if node == "" {
		node = "tomcat2"
	}
	out, err := r.hactl(r.ctx, node, "why", Group)
	r.must(err)
	return fmt.Sprintf("```console\n$ hactl why %s\n%s```\n", Group, out)
}

// lacks is what cannot be told from an output alone; empty: nothing.
func (in incident) lacks(out string) (missing []string) {
	text := strings.Join(strings.Fields(out), " ") // lines are wrapped
	for _, want := range in.says {
		if !strings.Contains(text, want) {
			missing = append(missing, want)
		}
	}
	if lines := strings.Count(out, "\n") - 3; lines > 15 {
		missing = append(missing, fmt.Sprintf("an end after 15 lines: there are %d", lines))
	}
	return missing
}

// section is where an incident stands in the manual.
func (in incident) section(manual string) (before, output, after string) {
	head := fmt.Sprintf("## %s\n%s\n\n", in.name, in.what)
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

// TestIncidents stages incidents in a real cluster, one after the other. Whoever is woken by one must be able to tell
// from `hactl why` alone what happened, what it meant for clients, and what to do. With -rewrite the manual gets what
// was printed, unless only times and numbers differ.
func TestIncidents(t *testing.T) {
	beside(t)
	c, ctx := systemd(t, Options{Service: "test"})
	r := &incidentCluster{&rescue{c, t, ctx}}
	for _, in := range incidents {
		if *staged != "all" && !slices.Contains(strings.Split(*staged, ","), in.name) {
			continue
		}
		t.Run(in.name, func(t *testing.T) {
			r.t = t
			r.begins()
			if in.repair != nil {
				defer in.repair(r)
			}
			in.stage(r)
			out := r.why(in)
			t.Logf("%s\n%s", in.what, out)
			if missing := in.lacks(out); len(missing) > 0 {
				t.Errorf("it lacks %q", missing)
			}
			if !*rewrite {
				return
			}
			text, err := os.ReadFile(incidentsFile)
			r.must(err)
			if before, was, after := in.section(string(text)); shape(was) != shape(out) {
				r.must(os.WriteFile(incidentsFile, []byte(before+out+after), 0o644))
			}
		})
	}
}

// TestTheManualHasEveryIncident with an output from which all can be told.
func TestTheManualHasEveryIncident(t *testing.T) {
	text, err := os.ReadFile(incidentsFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, in := range incidents {
		if _, out, _ := in.section(string(text)); len(in.lacks(out)) > 0 {
			t.Errorf("%s: it lacks %q: ./scripts/incidents %[1]s", in.name, in.lacks(out))
		}
	}
}
