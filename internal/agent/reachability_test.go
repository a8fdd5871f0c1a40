package agent

import (
	"errors"
	"net/netip"
	"slices"
	"testing"

	"hacluster/health"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/incident"
	"hacluster/resources"
)

// The database, which has a TCP probe, must never be contacted, because it would block this node.
func TestBlockedEndpointIsReported(t *testing.T) {
	owner, stopped := "a", map[string]bool{}
	changes := 0
	o := &reachabilityMonitor{nodeName: "b", onChange: func() { changes++ }}
	currentState := func() cluster.State {
		return cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: owner, Phase: cluster.PhaseOwned,
			OfflineResources: stopped}}}
	}
	probe := func(url string) health.Spec { return health.Spec{Kind: health.KindHTTP, URL: url} }
	o.configure(config.Cluster{Groups: []config.Group{{GroupPolicy: cluster.GroupPolicy{Name: "web"},
		Resources: []config.Resource{
			{Probes: []health.Spec{probe("http://127.0.0.1:8080/"), probe("http://{address}:8080/x"),
				probe("https://db:5432/"), {Kind: health.KindTCP, Host: "127.0.0.1", Port: 3306}}},
			{Spec: resources.Spec{Address: netip.MustParsePrefix("10.0.0.5/24")}},
		}}}})
	open, dialed := false, []string{}
	failed := map[clientEndpoint]int{}
	check := func(times int) string {
		o.local = fixedView{st: currentState(), leased: true}
		for range times {
			o.check(failed, func(at string) error {
				dialed = append(dialed, at)
				if open {
					return nil
				}
				return errors.New("timeout")
			})
		}
		return o.unreachableEndpoints()["web"]
	}
	if got := check(2 * unreachableThreshold); got != "" {
		t.Errorf("an endpoint that was never reachable is reported: %s", got)
	}
	open = true
	check(1)
	open = false
	if got := check(unreachableThreshold - 1); got != "" {
		t.Errorf("a short restart is reported: %s", got)
	}
	if got := check(1); got != "10.0.0.5:8080" || changes != 1 {
		t.Errorf("got %q and %d changes", got, changes)
	}
	stopped["tomcat"] = true
	if got := check(unreachableThreshold); got != "" {
		t.Errorf("a stopped resource is reported: %s", got)
	}
	delete(stopped, "tomcat")
	check(unreachableThreshold)
	owner = "b"
	if check(1) != "" || changes != 4 {
		t.Errorf("the group is here now: %q, %d changes", o.unreachableEndpoints(), changes)
	}
	for _, at := range dialed {
		if at != "10.0.0.5:8080" {
			t.Fatalf("dialed %s", at)
		}
	}
}

// Failures that have another explanation must not cause a warning about a firewall.
func TestReachabilityIgnoresExplainedFailures(t *testing.T) {
	owned := cluster.GroupState{Owner: "a", Phase: cluster.PhaseOwned}
	moved := owned
	moved.Drain = &cluster.Drain{Node: "b", To: "a"}
	state := func(g cluster.GroupState, events ...cluster.Event) cluster.State {
		return cluster.State{Groups: map[string]cluster.GroupState{"web": g}, Events: events}
	}
	type step struct {
		st     cluster.State
		open   bool
		checks int
	}
	down := state(owned)
	down.Incidents.Open = []incident.Incident{{Condition: incident.New(catalog.GroupDown, incident.Subject{Group: "web"})}}
	out := cluster.Event{Node: "b"}
	for name, steps := range map[string][]step{
		"a former owner reached only itself": {{state(moved), true, 1}, {state(owned), false, unreachableThreshold}},
		"the service was down, and is back": {{state(owned), true, 1}, {down, false, unreachableThreshold},
			{state(owned), false, 1}},
		"its own cable was out": {{state(owned), true, 1}, {state(owned, out), false, unreachableThreshold},
			{state(owned), false, 1}},
		"it did not reach the owner at all": {{state(owned), true, 1},
			{state(owned, cluster.Event{Node: "a"}), false, unreachableThreshold}},
	} {
		o, failed := &reachabilityMonitor{nodeName: "b", onChange: func() {}}, map[clientEndpoint]int{}
		o.endpoints.Store(&[]clientEndpoint{{"web", "10.0.0.5:8080"}})
		for _, s := range steps {
			var r cluster.Report
			for _, e := range s.st.Events { // each event names an unreachable node
				r.UnreachableNodes = append(r.UnreachableNodes, e.Node)
			}
			o.local = fixedView{st: s.st, report: r, leased: !slices.Contains(r.UnreachableNodes, "b")}
			for range s.checks {
				o.check(failed, func(string) error {
					if s.open {
						return nil
					}
					return errors.New("timeout")
				})
			}
		}
		if got := o.unreachableEndpoints(); len(got) > 0 {
			t.Errorf("%s: reported %v", name, got)
		}
	}
}

// The failure of an optional resource, such as an exporter or a second VIP, is not an outage.
func TestReachabilitySkipsOptionalResources(t *testing.T) {
	c, err := config.ParseCluster("cluster.toml", []byte(`
name = "idm"
[[group]]
name = "web"
resource = [
  {name = "tomcat", type = "systemd", unit = "a", probe = [{type = "ajp", port = 8080}]},
  {name = "exporter", type = "systemd", unit = "b", restart_action = "none", probe = [{type = "ajp", port = 9100}]},
  {name = "vip", type = "address", address = "10.0.0.5/24"},
  {name = "extra", type = "address", address = "10.0.1.5/24", restart_action = "none"},
]`), config.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	var o reachabilityMonitor
	o.configure(c)
	if got := *o.endpoints.Load(); !slices.Equal(got, []clientEndpoint{{"web", "10.0.0.5:8080"}}) {
		t.Errorf("tries %v", got)
	}
}

func TestProbesOwnNode(t *testing.T) {
	for url, want := range map[string]bool{"http://{address}:8080/": true, "http://10.9.9.9:8080/": false} {
		if got := probesOwnNode(health.Spec{URL: url}, netip.MustParseAddr("10.0.0.5")); got != want {
			t.Errorf("%s: %v", url, got)
		}
	}
}

// fixedView is a localView with constant results.
type fixedView struct {
	st     cluster.State
	report cluster.Report
	leased bool
}

func (v fixedView) state() cluster.State       { return v.st }
func (v fixedView) sentReport() cluster.Report { return v.report }
func (v fixedView) hasLease() bool             { return v.leased }
