package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"go.uber.org/goleak"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files instead of comparing")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// buffer is a bytes.Buffer that is safe for concurrent use.
type buffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// fixture runs hactl commands and captures their output.
type fixture struct {
	sock     string
	pipe     pipeListener // If set, it is used instead of sock.
	Out, Err *buffer
	color    bool
}

// newFixture serves the backend with the real API server on a local socket.
func newFixture(t *testing.T, w api.Backend) *fixture {
	t.Helper()
	return &fixture{sock: apitest.Serve(t, w, api.Options{Node: "n1", Version: "0.2.0"})}
}

// newPipeFixture is like newFixture but works inside a synctest bubble.
func newPipeFixture(t *testing.T, backend api.Backend) *fixture {
	listener := make(pipeListener)
	server := api.NewServer(backend, api.Options{Node: "n1"}).HTTP()
	server.ConnContext = apitest.AdminConnContext
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return &fixture{pipe: listener}
}

// runWithFakeClock runs a subtest in a synctest bubble.
func runWithFakeClock(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// pipeListener is an in-memory listener. Unlike a socket, it lets the synctest clock advance.
type pipeListener chan net.Conn

func (p pipeListener) Addr() net.Addr { return &net.UnixAddr{} }
func (p pipeListener) Close() error   { close(p); return nil }

func (p pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (p pipeListener) dial(context.Context) (net.Conn, error) {
	near, far := net.Pipe()
	p <- far
	return near, nil
}

// env returns an environment with empty output buffers, a fixed clock and no had.toml.
func (d *fixture) env() *env {
	d.Out, d.Err = &buffer{}, &buffer{}
	e := newEnv(d.Out, d.Err)
	e.Now = func() time.Time { return noon }
	e.Zone = time.UTC
	e.Color = d.color
	e.Piped = false // Tables look as on a terminal of 80 columns.
	e.Config = "/nonexistent/had.toml"
	e.Socket = d.sock
	e.PollInterval = time.Millisecond
	e.RedrawInterval = time.Millisecond
	e.RecheckTimeout = 0
	if d.pipe != nil {
		e.client = api.NewClient("n1", d.pipe.dial)
		e.PollInterval = 30 * time.Millisecond // Fake time is free, but each poll costs CPU time.
	}
	return e
}

// hactl runs one command line.
func (d *fixture) hactl(ctx context.Context, args ...string) int { return d.env().run(ctx, args) }

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func healthyBackend() *apitest.Backend {
	w := &apitest.Backend{}
	w.Update(func(s *api.Status) { *s = apitest.HealthyStatus(noon) })
	w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) { return api.Reply{Message: "done"}, nil }
	return w
}

// checkGolden compares got with testdata/NAME.golden.
func checkGolden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".golden")
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !matchesGolden(got, string(want)) {
		t.Errorf("got:\n%s\nwant:\n%s\n(go test ./cmd/hactl -rewrite, then read the difference)", got, want)
	}
}

// transcript formats the command line, its output and its exit code.
func (d *fixture) transcript(args []string, code int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "$ hactl %s\n%s", strings.Join(args, " "), d.Out)
	if s := d.Err.String(); s != "" {
		fmt.Fprintf(&b, "--- stderr\n%s", s)
	}
	fmt.Fprintf(&b, "--- exit %d\n", code)
	return strings.ReplaceAll(b.String(), d.sock, "/run/had/had.sock")
}

func addSampleEvents(w *apitest.Backend) {
	at := func(ago time.Duration, kind string, e cluster.Event) cluster.Event {
		e.Time, e.Kind, e.By = noon.Add(-ago), kind, "w1"
		return e
	}
	w.AddEvents(
		at(49*time.Hour, "config",
			cluster.Event{Reason: cluster.Reason{Rule: cluster.RuleConfig, Message: catalog.Quote("configuration 7 applied")}}),
		at(2*time.Hour, "assign", cluster.Event{Group: "web", To: "n2", Epoch: 3,
			Reason: cluster.Reason{Rule: cluster.RuleStart, Message: catalog.Quote("n2 is the first preferred owner that is up")}}),
		at(30*time.Second, "release", cluster.Event{Group: "web", From: "n1", To: "n2", Epoch: 2, Reason: cluster.Reason{
			Rule: cluster.RuleFailover, Message: catalog.Quote("resource tomcat failed on n1; group web fails over to n2")}}),
		at(29*time.Second, "released", cluster.Event{Group: "web", From: "n1", To: "n2", Epoch: 3, Reason: cluster.Reason{
			Rule: cluster.RuleFailover, Message: catalog.Quote("resource tomcat failed on n1; group web fails over to n2")}}),
		at(25*time.Second, "incident", incidentEvent(incident.Opened)),
		at(22*time.Second, "incident", incidentEvent(incident.Alerted)),
		at(20*time.Second, "incident", incidentEvent(incident.Resolved)),
		at(12*time.Second, "takeover", cluster.Event{Group: "web", From: "n2", To: "n1", Epoch: 4,
			Reason: apitest.HealthyStatus(noon).Groups[0].Why}),
	)
}

// sampleOutage returns an outage of the group web on n2 that lasted for 6 seconds and in which the group was down for 4.
func sampleOutage(hasEnded bool) incident.Incident {
	in := incident.Incident{ID: 1, Condition: incident.New(catalog.GroupDown, incident.Subject{Group: "web"}, "owner", "n2")}
	in.Since = noon.Add(-26 * time.Second)
	in.Cause = catalog.New(catalog.CauseResourceHung, "resource", "tomcat", "node", "n2").
		With(catalog.Quote(`probe "ajp" timed out 3 times in a row (threshold: 3)`))
	if hasEnded {
		in.End, in.Resolved, in.Downtime.Earlier = noon.Add(-20*time.Second), true, 4*time.Second
	}
	return in
}

func incidentEvent(transition incident.Transition) cluster.Event {
	return cluster.Event{Group: "web", Reason: cluster.Reason{Rule: cluster.RuleIncident},
		Incident: &incident.Change{Incident: sampleOutage(transition == incident.Resolved), Transition: transition}}
}

// withCause returns a condition with a specific cause.
func withCause(c incident.Condition, cause catalog.Message) incident.Condition {
	c.Cause = cause
	return c
}

// withLostStandby turns n2 off.
func withLostStandby(s *api.Status) {
	s.Health, s.Quorum.Alive, s.Quorum.Description = api.HealthDegraded, 2, "no further voter may fail"
	s.Nodes[1].State, s.Nodes[1].LastSeen, s.Nodes[1].Lease = "down", 75*time.Second, 0
	s.Groups[0].Standbys[0] = api.StandbyStatus{Node: "n2", Why: catalog.New(catalog.NodeIsUnreachable, "node", "n2")}
	s.Groups[0].Resources[2] = api.ResourceStatus{Name: "tomcat", Type: "systemd", Node: "n2", State: cluster.StateUnknown}
	apitest.AddIncident(s, incident.New(catalog.NodeDown, incident.Subject{Node: "n2"}))
}

// withLostQuorum isolates n1, which owns the group.
func withLostQuorum(s *api.Status) {
	s.Health, s.Stale, s.Leader = api.HealthDown, true, ""
	s.Quorum = api.Quorum{Voters: 3, Alive: 1, Needed: 2, Description: "no quorum"}
	s.Nodes[1].State, s.Nodes[2].State, s.Nodes[2].Leader = api.NodeUnknown, api.NodeUnknown, false
	g := &s.Groups[0]
	g.State, g.Availability, g.Resources = api.GroupPending, cluster.Down, g.Resources[:2]
	g.Resources[0].State, g.Resources[0].Health, g.Resources[0].Detail = cluster.StateOffline, "", ""
	g.Standbys[0] = api.StandbyStatus{Node: "n2", Why: catalog.New(catalog.NoteStandbyUnknown, "node", "n2")}
	apitest.AddIncident(s, withCause(incident.New(catalog.QuorumLost, incident.Subject{Node: "n1"}, "groups", "web"),
		catalog.New(catalog.QuorumNodeAlone, "node", "n1", "missing", "n2, w1")))
}

// withOversizedTexts adds long names, many addresses and control characters.
func withOversizedTexts(s *api.Status) {
	s.Health, s.Stale, s.Leader = api.HealthDown, true, ""
	s.Quorum = api.Quorum{Voters: 7, Alive: 2, Needed: 4,
		Description: "no quorum"}
	long := strings.Repeat("verylongname", 5)
	n := s.Nodes[0]
	n.Name, n.Flags, n.State, n.LastSeen, n.Version = long, []string{"draining", "isolated", "leaving"}, "joining", -1,
		"0.2.0-rc1+"+long
	n.Addresses = []string{"[fd00:1111:2222:3333:4444:5555:6666:7777]:7400", "198.18.255.255:7400"}
	n.Groups = []string{long, long, "web"}
	s.Nodes = append(s.Nodes, n)
	g := s.Groups[0]
	g.Name, g.Owner, g.Phase, g.State = long, long, cluster.PhaseReleasing, "partial-online"
	g.Addresses = []string{"fd00:1111:2222:3333:4444:5555:6666:7777/128", "198.18.255.255/32"}
	g.Standbys = []api.StandbyStatus{{Node: long, Why: catalog.Quote(strings.Repeat("because ", 30))}, {Node: "n2"}}
	g.Availability = cluster.Down
	g.Notes = catalog.QuoteAll([]string{strings.Repeat("a long note ", 20), strings.Repeat("x", 300)})
	g.Resources = []api.ResourceStatus{{Name: long,
		Type: "systemd", Node: long, State: cluster.StateOfflinePending, Health: cluster.HealthImpaired, Symptom: cluster.SymptomSlow,
		Detail: "line one\nline two\x1b[2J\ttab \xff" + strings.Repeat("é", 200), Since: noon.Add(-400 * 24 * time.Hour)}}
	s.Groups = append(s.Groups, g)
	apitest.AddIncident(s, withCause(incident.New(catalog.GroupDown, incident.Subject{Group: long}, "owner", long),
		catalog.Quote("line one\nline two\x1b[2J")))
}

// withManyGroups creates 1,000 groups, of which one is down and some have no standby.
func withManyGroups(s *api.Status) {
	s.Health = api.HealthDown
	web := s.Groups[0]
	s.Groups, s.Nodes[0].Groups = nil, nil
	for i := range 1000 {
		g := web
		g.Name = fmt.Sprintf("shop%03d", i)
		switch {
		case i == 700:
			g.State, g.Availability = "failed", cluster.Down
			g.Notes = []catalog.Message{catalog.New(catalog.WaitTurnedOff, "group", g.Name, "key", "retry_period_on_failure")}
			g.Resources = slices.Clone(g.Resources)
			g.Resources[0].State, g.Resources[0].Detail = cluster.StateFailed, "the address is in use"
		case i%100 == 1:
			g.Standbys = []api.StandbyStatus{{Node: "n2", Why: catalog.Quote("disk full")}}
			apitest.AddIncident(s, incident.New(catalog.NoStandby, incident.Subject{Group: g.Name}))
		}
		s.Groups = append(s.Groups, g)
		s.Nodes[0].Groups = append(s.Nodes[0].Groups, g.Name)
	}
}

// withFilter makes the nftables filter enforce the leases.
func withFilter(s *api.Status) {
	timing, err := lease.Derive(lease.LAN, lease.Filter, lease.Overrides{})
	if err != nil {
		panic(err)
	}
	s.Timing = timing
	for i := range s.Nodes {
		s.Nodes[i].Abilities = cluster.Abilities{{Name: cluster.AbilityFilter}}
	}
}

// withUpgrade puts the cluster in the middle of a rolling upgrade.
func withUpgrade(s *api.Status) {
	for i, name := range []string{"tomcat1", "tomcat2", "witness"} { // The manual uses these names.
		s.Nodes[i].Name, s.Nodes[i].Version = name, "v1.0.0"
	}
	s.Nodes[2].Version = "v1.1.0"
}

// withProblems adds a variety of failures and warnings.
func withProblems(s *api.Status) {
	withFilter(s)
	s.Health, s.Quorum.Alive, s.Quorum.Description = api.HealthDown, 2, "no further voter may fail"
	s.Nodes[1].Abilities = cluster.Abilities{{Name: cluster.AbilityFilter, Error: "no nf_tables in this kernel"}}
	s.Nodes[1].State, s.Nodes[1].Version, s.Nodes[1].Config = "paused", "0.1.0", 6
	s.Nodes[2].State = "down"
	s.Groups[0].State, s.Groups[0].Standbys = "failed", []api.StandbyStatus{{Node: "n2", Why: catalog.Quote("drained")}}
	s.Nodes[1].Flags = []string{"drained"}
	s.Nodes[1].Notes = []catalog.Message{catalog.New(catalog.NodeIsDrained, "node", "n2")}
	g := &s.Groups[0]
	g.Standbys[0].Why = s.Nodes[1].Notes[0]
	g.Availability, g.OwnerAvailability, g.CausedBy = cluster.Down, cluster.Down, "tomcat"
	g.Resources[1].State, g.Resources[1].Health, g.Resources[1].Detail = cluster.StateFailed, "dead", "exit status 1"
	apitest.AddIncident(s, withCause(
		incident.New(catalog.GroupDown, incident.Subject{Group: "web"}, "owner", "n1", "to", "n1", "retry_at", noon.Add(270*time.Second)),
		catalog.New(catalog.CauseResourceFailed, "resource", "tomcat", "node", "n1").With(catalog.Quote("exit status 1"))))
	s.Incidents[0].Downtime = time.Minute
	apitest.AddIncident(s, incident.New(catalog.NodeDown, incident.Subject{Node: "w1"}))
	apitest.AddIncident(s, incident.New(catalog.FilterUnavailable, incident.Subject{Node: "n2"}, "error", "no nf_tables in this kernel"))
}

// goldenCases lists the commands whose output is compared with a golden file.
var goldenCases = []struct {
	name  string
	args  string
	world func(*api.Status)
	write func(*apitest.Backend, api.Request) (api.Reply, error)
	code  int
}{
	{name: "status-healthy", args: "status"},
	{name: "simulate", args: "simulate --file testdata/cluster.toml tomcat breaks, after 20s witness dies"},
	{name: "simulate-unknown", args: "simulate --file testdata/cluster.toml witness sings", code: 1},
	{name: "help-simulate", args: "simulate --help"},
	{name: "status-degraded", args: "status", code: 1, world: withLostStandby},
	{name: "status-no-quorum", args: "status", code: 2, world: withLostQuorum},
	{name: "status-alone", args: "status", code: 2, world: func(s *api.Status) {
		withLostQuorum(s)
		s.Groups, s.LastEvent, s.Nodes = nil, nil, s.Nodes[:1]
	}},
	{name: "status-wide", args: "status -o wide"},
	{name: "explain", args: "explain group-down"},
	{name: "explain-json", args: "explain node-down -o json"},
	{name: "explain-typo", args: "explain gruop-down", code: 64},
	{name: "node-show", args: "node show n2", world: withProblems},
	{name: "node-show-missing", args: "node show n9", code: 1},
	{name: "resource-show", args: "resource show tomcat", world: withProblems},
	{name: "why-down", args: "why", world: withProblems},
	{name: "why-cold-failover", args: "why", world: func(s *api.Status) { apitest.StartColdFailover(s, "n2") }},
	{name: "why-no-quorum", args: "why", world: withLostQuorum},
	{name: "status-fresh", args: "status", world: func(s *api.Status) {
		s.Groups, s.LastEvent, s.Nodes = nil, nil, s.Nodes[:1]
		s.Nodes[0].Groups = nil
		s.Quorum = api.Quorum{Voters: 1, Alive: 1, Needed: 1, Description: "no voter may fail without a witness"}
	}},
	{name: "status-crowded", args: "status", world: withOversizedTexts, code: 2},
	{name: "status-many", args: "status", world: withManyGroups, code: 2},
	{name: "status-json", args: "status -o json"},
	{name: "group-list", args: "group list"},
	{name: "group-show", args: "group show web"},
	{name: "group-show-outages", args: "group show web", world: apitest.AddOutages},
	{name: "group-show-crowded", args: "group show " + strings.Repeat("verylongname", 5), world: withOversizedTexts},
	{name: "group-show-missing", args: "group show shop", code: 1},
	{name: "group-move", args: "group move web --to n2", write: func(*apitest.Backend, api.Request) (api.Reply, error) {
		return api.Reply{Message: "web moves from n1 to n2", Epoch: 5, Target: "n2"}, nil
	}},
	{name: "group-move-refused", args: "group move web --to w1", code: 1,
		write: func(*apitest.Backend, api.Request) (api.Reply, error) {
			return api.Reply{}, api.Errorf(api.CodeRefused, "choose n1 or n2", "w1 is a witness: it owns nothing")
		}},
	{name: "group-move-refused-json", args: "group move web --to w1 -o json", code: 1,
		write: func(*apitest.Backend, api.Request) (api.Reply, error) {
			return api.Reply{}, api.Errorf(api.CodeRefused, "choose n1 or n2", "w1 is a witness: it owns nothing")
		}},
	{name: "group-move-no-quorum", args: "group move web", code: 2,
		write: func(*apitest.Backend, api.Request) (api.Reply, error) {
			return api.Reply{}, api.Errorf(api.CodeNoQuorum, "start n2 or w1", "nothing can be decided: 1 of 3 voters answers")
		}},
	{name: "why", args: "why web", world: withTimedMove},
	{name: "why-json", args: "why web -o json", world: withTimedMove},
	{name: "why-part", args: "why web --long", world: withDecisionAfterMove},
	{name: "why-unmeasured", args: "why web --long", world: func(s *api.Status) {
		withTimedMove(s)
		s.Groups[0].Move.Total = 0
	}},
	{name: "why-none", args: "why web"},
	{name: "why-outage", args: "why web", world: func(s *api.Status) {
		withTimedMove(s)
		outage := sampleOutage(true).Describe(noon, nil)
		s.Groups[0].LastOutage = &outage
	}},
	{name: "node-list", args: "node list"},
	{name: "node-list-json", args: "-o json node list"},
	{name: "resource-list", args: "resource list"},
	{name: "resource-list-json", args: "resource list -o=json"},
	{name: "events", args: "events"},
	{name: "events-long", args: "events --long --group web --since 1h"},
	{name: "events-since", args: "events --since 2 -o json"},
	{name: "timing", args: "timing", world: func(s *api.Status) { s.Groups = nil }},
	{name: "timing-cold", args: "timing --profile fast --lease-enforcement address --start 4s --stop 500ms"},
	{name: "timing-gate", args: "timing --profile fast --lease-enforcement gate"},
	{name: "timing-json", args: "timing --profile standard -o json"},
	{name: "validate", args: "validate"},
	{name: "validate-gate", args: "validate", world: withFilter},
	{name: "validate-faults", args: "validate", code: 2, world: withProblems},
	{name: "validate-json", args: "validate -o json", world: withFilter},
	{name: "status-gate", args: "status", world: withFilter},
	{name: "status-faults", args: "status", code: 2, world: withProblems},
	{name: "apply-gate", args: "apply testdata/cluster.toml",
		write: func(_ *apitest.Backend, w api.Request) (api.Reply, error) {
			return api.Reply{Message: "applied configuration version 8. Split-brain protection: nftables", Version: 8, Warnings: []string{
				"node n2 is unreachable. It cannot own groups until it reports that it supports the nftables filter"}}, nil
		}},
	{name: "upgrade-status", args: "cluster upgrade-status", code: 1, world: withUpgrade},
	{name: "upgrade-status-json", args: "cluster upgrade-status -o json", code: 1, world: withUpgrade},
	{name: "upgrade-status-begins", args: "cluster upgrade-status v0.3.0", code: 1},
	{name: "upgrade-status-done", args: "cluster upgrade-status"},
	{name: "upgrade-status-down", args: "cluster upgrade-status", code: 1, world: func(s *api.Status) {
		withUpgrade(s)
		s.Nodes[1].State = "down"
	}},
	{name: "upgrade-status-commits", args: "cluster upgrade-status", code: 1, world: func(s *api.Status) {
		s.Nodes[1].Version, s.Nodes[2].Version = "3b55572", "93b8388"
	}},
	{name: "upgrade-status-back", args: "cluster upgrade-status v1.0.0", code: 1, world: withUpgrade},
	{name: "upgrade-status-no-way-back", args: "cluster upgrade-status v1.0.0", code: 1, world: func(s *api.Status) {
		withUpgrade(s)
		s.MinVersion = "1.1"
	}},
	{name: "upgrade-status-capital", args: "cluster upgrade-status V1.1.0", code: 1, world: withUpgrade},
	{name: "upgrade-status-no-version", args: "cluster upgrade-status had_1.1.0_amd64.deb", code: 64, world: withUpgrade},
	{name: "upgrade-status-no-leader", args: "cluster upgrade-status", code: 2, world: func(s *api.Status) {
		withUpgrade(s)
		s.Stale, s.Leader, s.Nodes[1].State, s.Nodes[2].State = true, "", "unknown", "unknown"
		s.Nodes[1].Version, s.Nodes[2].Version = "", ""
	}},
	{name: "node-fence", args: "node fence n2 --yes", write: fenceHandler(true)},
	{name: "node-fence-failed", args: "node fence n2 --yes --action off", code: 1, write: fenceHandler(false)},
	{name: "node-fence-nobody", args: "node fence n2", code: 64},
	{name: "node-fence-check", args: "node fence --check", code: 1, write: fenceHandler(false)},
	{name: "notify-test", args: "notify test", code: 1, write: replyToNotifyTest},
	{name: "notify-test-json", args: "notify test mail -o json", code: 1, write: replyToNotifyTest},
	{name: "balancer-status", args: "balancer status", code: 1, world: withBalancers},
	{name: "balancer-status-json", args: "balancer status -o json", code: 1, world: withBalancers},
	{name: "balancer-none", args: "balancer status"},
	{name: "node-fence-json", args: "node fence n2 --yes -o json", write: fenceHandler(true)},
	{name: "token", args: "token --role witness", write: func(*apitest.Backend, api.Request) (api.Reply, error) {
		return api.Reply{Message: "token made", Token: "had2.0123456789ab.00112233445566778899aabbccddeeff.FINGERPRINT"}, nil
	}},
	{name: "check-cluster", args: "check testdata/cluster.toml"},
	{name: "check-node", args: "check testdata/had.toml"},
	{name: "check-faults", args: "check testdata/faulty.toml", code: 1},
	{name: "apply-faults", args: "apply testdata/faulty.toml", code: 1},
	{name: "apply-faults-json", args: "apply testdata/faulty.toml -o json", code: 1},
	{name: "apply-dry-run", args: "apply testdata/cluster.toml --dry-run", write: replyToApply},
	{name: "apply", args: "apply testdata/cluster.toml", write: replyToApply},
	{name: "apply-refused", args: "apply testdata/cluster.toml", code: 1,
		write: func(*apitest.Backend, api.Request) (api.Reply, error) {
			e := api.Errorf(api.CodeInvalid, "", "the configuration has 2 faults")
			e.Details = []string{"cluster.toml:7: group.preferred_owners: there is no node n9",
				"cluster.toml:12: group.resource.unit: is missing"}
			return api.Reply{}, e
		}},
	{name: "help", args: "help"},
	{name: "help-group-move", args: "group move --help"},
	{name: "help-events", args: "help events"},
	{name: "help-init", args: "init --help"},
	{name: "no-command", args: "stauts", code: 64},
	{name: "no-subcommand", args: "node", code: 64},
}

func replyToApply(_ *apitest.Backend, w api.Request) (api.Reply, error) {
	r := api.Reply{Message: "configuration 8 would be applied", Version: 8,
		Changes: []string{"group web: priority 2000 -> 3000", "group shop: new"}}
	if !w.Info().DryRun {
		r.Message = "configuration 8 is applied"
	}
	return r, nil
}

// replyToNotifyTest replies like a leader with two receivers.
func replyToNotifyTest(*apitest.Backend, api.Request) (api.Reply, error) {
	return api.Reply{Message: "sent from node n1; delivery failed for 1 of 2 receivers", Notified: []api.NotifyResult{
		{Receiver: "slack", Response: "200 OK: ok"},
		{Receiver: "mail", Error: "mail.example.org:587: logging in: 535 5.7.8 Error: authentication failed"}}}, nil
}

// fenceHandler returns a handler for fence requests that confirms the operation or fails it.
func fenceHandler(confirmed bool) func(*apitest.Backend, api.Request) (api.Reply, error) {
	return func(_ *apitest.Backend, w api.Request) (api.Reply, error) {
		if _, ok := w.(api.FenceCheckRequest); ok {
			return api.Reply{Message: "checked from node n1", Fenced: &api.FenceResult{Confirmed: false, Health: []api.FenceHealth{
				{Node: "n1", Device: "bmc", Level: 1, State: "on"}, {Node: "n1", Device: "pdu", Level: 2, State: "on"},
				{Node: "n2", Device: "bmc", Level: 1, State: "unknown",
					Error: "the fence agent timed out and was killed: context deadline exceeded"},
				{Node: "n2", Device: "pdu", Level: 2}}}}, nil
		}
		f := &api.FenceResult{Confirmed: confirmed, Reason: "confirmed by bmc (level 1)",
			Devices: []string{"bmc (fence_ipmilan, level 1) off, attempt 1, 1.204s: exit code 0: Success: Powered OFF",
				"bmc (fence_ipmilan, level 1) status, try 1, 311ms: off",
				"bmc (fence_ipmilan, level 1) on, try 1, 1.18s: exit code 0: Success: Powered ON"}}
		if !confirmed {
			f.Devices = []string{"bmc (fence_ipmilan, level 1) off, attempt 1, 20.001s: the fence agent timed out and was killed: " +
				"context deadline exceeded"}
			f.Reason = "level 1: bmc: the fence agent timed out and was killed: context deadline exceeded"
			return api.Reply{Message: "off of node n2 is not confirmed: " + f.Reason, Target: "n2", Fenced: f}, nil
		}
		return api.Reply{Message: "node n2 is fenced (reboot): " + f.Reason, Target: "n2", Fenced: f}, nil
	}
}

// On a wide terminal, each row fits on one line.
func TestTablesUseTerminalWidth(t *testing.T) {
	w := healthyBackend()
	w.Update(func(s *api.Status) { s.Groups[0].Resources[0].Detail = strings.Repeat("word ", 12) })
	d := newFixture(t, w)
	for columns, want := range map[int]int{textWidth: 1, 160: 0} {
		e := d.env()
		e.Width = columns
		e.run(testContext(t), []string{"resource", "list"})
		if got := strings.Count(d.Out.String(), "\n       word word"); got != want {
			t.Errorf("%d columns: %d details below their rows, want %d:\n%s", columns, got, want, d.Out)
		}
	}
}

// The detail of a hung service can be ten lines long. It must be shown before there is an incident, too.
func TestStatusShowsDetailOnce(t *testing.T) {
	for _, hasIncident := range []bool{false, true} {
		w := healthyBackend()
		w.Update(func(s *api.Status) {
			r := &s.Groups[0].Resources[1]
			r.Health, r.Symptom, r.Detail = cluster.HealthDead, cluster.SymptomHung, "overheated"
			if hasIncident {
				cause := catalog.New(catalog.CauseResourceHung, "resource", r.Name, "node", r.Node).With(catalog.Quote(r.Detail))
				apitest.AddIncident(s, withCause(incident.New(catalog.GroupDown, incident.Subject{Group: "web"}), cause))
			}
		})
		d := newFixture(t, w)
		d.hactl(testContext(t), "status")
		if got := d.Out.String(); strings.Count(got, "overheated") != 1 {
			t.Error(got)
		}
	}
}

func TestGoldenOutput(t *testing.T) {
	for _, c := range goldenCases {
		t.Run(c.name, func(t *testing.T) {
			w := healthyBackend()
			if c.world != nil {
				w.Update(c.world)
			}
			if c.write != nil {
				w.OnWrite = c.write
			}
			addSampleEvents(w)
			d := newFixture(t, w)
			args := strings.Fields(c.args)
			code := d.hactl(testContext(t), args...)
			if code != c.code {
				t.Errorf("exit %d, want %d", code, c.code)
			}
			s := d.transcript(args, code)
			checkGolden(t, c.name, s)
			if strings.Contains(c.args, "json") || strings.Contains(c.args, "wide") {
				return
			}
			for line := range strings.Lines(s) {
				line = strings.TrimSuffix(line, "\n")
				if utf8.RuneCountInString(line) > textWidth && !strings.HasPrefix(line, "$") &&
					!strings.Contains(s, "hactl: ") {
					t.Errorf("%d columns: %s", utf8.RuneCountInString(line), line)
				}
				if strings.ContainsFunc(line, func(r rune) bool { return r < ' ' }) {
					t.Errorf("a control character in %q", line)
				}
			}
		})
	}
}
