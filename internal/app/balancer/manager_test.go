package balancer

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/httpd/httpdtest"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/incident/incidenttest"
)

// fixture is an in-memory cluster of two Tomcat nodes behind a fake web server.
type fixture struct {
	t   *testing.T
	st  cluster.State
	jk  *httpdtest.JK
	now time.Time
	*Manager
	// outageHistory gains "down" when an outage begins, and "served" when it ends.
	outageHistory string

	unready   bool     // No service is ready.
	lost      string   // The node whose service is Lost.
	unhealthy []string // The nodes whose service is Unhealthy.
	groups    []string // The groups behind the members.
}

func newFixture(t *testing.T) *fixture {
	s := &fixture{t: t, jk: httpdtest.New(t, "tomcat1", "tomcat2"), now: time.Unix(1_000_000, 0)}
	s.apply(cluster.Proposal{Command: cluster.InitCluster{ID: "id", Cluster: "idm"}})
	for _, name := range []string{"tomcat1", "tomcat2"} {
		s.apply(cluster.Proposal{
			Command: cluster.UpsertNode{Node: name, Info: &cluster.NodeState{ID: name, Role: cluster.RoleMember}},
		})
	}
	s.electNewLeader()
	return s
}

// electNewLeader replaces the Manager with one that knows only the replicated state.
func (s *fixture) electNewLeader() {
	s.Manager = New(Config{Node: "tomcat2", Clock: func() time.Time { return s.now }, Log: slog.New(slog.DiscardHandler),
		IsLeader: func() bool { return true }, OnChange: func() {},
		Backends: s})
	s.Open(s, s)
	s.Configure([]Balancer{{Name: "front", URLs: []string{s.jk.URL},
		Drain: Drain{SessionTimeout: time.Minute, IdleTimeout: 10 * time.Second, RequestTimeout: 30 * time.Second}}})
}

func (s *fixture) BackendCondition(node string, _ int) Condition {
	s.DrainBlocker(node) // The controller may make this call at the same time, which must not deadlock.
	switch {
	case node == s.lost:
		return Lost
	case slices.Contains(s.unhealthy, node):
		return Unhealthy
	case s.unready:
		return Unknown
	}
	return Ready
}

func (s *fixture) IsBackendHealthy(string, int) bool  { return !s.unready }
func (s *fixture) GroupsOnPort(int) []string          { return s.groups }
func (s *fixture) State() cluster.State               { return s.st }
func (s *fixture) Changed() <-chan struct{}           { return nil }
func (s *fixture) LeadershipChanged() <-chan struct{} { return nil }
func (s *fixture) Leader() string                     { return "tomcat2" }

func (s *fixture) Propose(_ context.Context, c cluster.Proposal) (cluster.Result, error) {
	return s.apply(c), nil
}

func (s *fixture) apply(c cluster.Proposal) cluster.Result {
	s.st.Index++
	st, res := s.st.Apply(c)
	if !res.Applied && !res.Stale {
		s.t.Errorf("%s: %+v", c.Kind(), res)
	}
	s.st = st
	return res
}

func (s *fixture) setAdmin(node string, a cluster.Admin) {
	s.apply(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: node, Admin: a}})
}

// stepWithTraffic is like step, with one client request before each pass.
func (s *fixture) stepWithTraffic(n int, after time.Duration) {
	for range n {
		s.jk.Do(func() { s.jk.Members[0].Elected++ })
		s.step(1, after)
	}
}

// step runs n passes and advances the clock before each.
func (s *fixture) step(n int, after time.Duration) {
	for range n {
		s.now = s.now.Add(after)
		s.reconcile(s.t.Context())
		s.trackOutages()
	}
}

func (s *fixture) wantActivations(what, activations string) {
	s.t.Helper()
	if got := s.jk.Activations(); got != activations {
		s.t.Errorf("%s: %s, want %s", what, got, activations)
	}
}

func TestDrainWaitsForClients(t *testing.T) {
	s := newFixture(t)
	s.jk.BeforeChange = func() {
		if len(s.st.Balancing.Disabled) == 0 {
			t.Error("member was changed before it was claimed, so a crash would leave it disabled")
		}
	}
	s.step(2, time.Second)
	s.wantActivations("while nothing is drained", "ACT ACT")
	s.setAdmin("tomcat1", cluster.AdminDrain)
	if s.DrainBlocker("tomcat1") == "" || s.DrainBlocker("tomcat2") != "" {
		t.Error("want a drain blocker for tomcat1 and none for tomcat2")
	}
	busy := func(n int) {
		s.jk.Do(func() { s.jk.Members[0].Busy, s.jk.Members[0].Elected = n, s.jk.Members[0].Elected+n })
	}
	for range 7 {
		busy(3)
		s.step(1, 8*time.Second)
	}
	s.wantActivations("with session traffic", "DIS ACT")
	if why := s.DrainBlocker("tomcat1"); !strings.Contains(why, "existing sessions") {
		t.Errorf("unexpected drain blocker %q", why)
	}
	s.step(2, 8*time.Second)
	s.wantActivations("after the session timeout", "STP ACT")
	if why := s.DrainBlocker("tomcat1"); !strings.Contains(why, "3 requests are in progress") {
		t.Errorf("unexpected drain blocker %q", why)
	}
	busy(0)
	s.step(1, time.Second)
	if why := s.DrainBlocker("tomcat1"); why != "" {
		t.Errorf("drain blocker without clients = %q, want none", why)
	}

	s.setAdmin("tomcat1", cluster.AdminUp)
	s.unready = true
	s.step(3, time.Second)
	s.wantActivations("while Tomcat starts", "STP ACT")
	if s.ReactivationBlocker("tomcat1") == "" {
		t.Error("no reactivation blocker while Tomcat starts")
	}
	s.unready = false
	s.step(4, time.Second)
	s.wantActivations("once Tomcat is ready", "ACT ACT")
	if why := s.ReactivationBlocker("tomcat1"); why != "" || len(s.st.Balancing.Disabled) > 0 {
		t.Errorf("after reactivation: blocker %q, claims %v, want neither", why, s.st.Balancing.Disabled)
	}
}

func TestManagerWithoutWebServersPollsRarely(t *testing.T) {
	s := newFixture(t)
	s.Configure(nil)
	if next := s.reconcile(t.Context()); next < time.Minute {
		t.Errorf("the next pass is due in %s", next)
	}
}

func TestIdleNodeDrainsEarly(t *testing.T) {
	s := newFixture(t)
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(3, time.Second)
	s.step(1, 10*time.Second)
	if why := s.DrainBlocker("tomcat1"); why != "no requests are in progress, and the web servers are being updated "+
		"(balancer front)" {
		t.Errorf("unexpected drain blocker %q", why)
	}
	s.step(1, time.Second)
	if why := s.DrainBlocker("tomcat1"); why != "" {
		t.Errorf("drain blocker of an idle node = %q, want none", why)
	}
	s.wantActivations("afterwards", "STP ACT")
}

func TestNewLeaderReactivatesMembers(t *testing.T) {
	s := newFixture(t)
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(2, time.Second)
	s.wantActivations("before the crash", "DIS ACT")
	s.electNewLeader()
	s.step(2, time.Second)
	s.setAdmin("tomcat1", cluster.AdminUp)
	s.electNewLeader()
	s.step(5, time.Second)
	s.wantActivations("after two crashes and the end of the drain", "ACT ACT")
}

func TestRestartedWebServerIsUpdatedAgain(t *testing.T) {
	s := newFixture(t)
	s.setAdmin("tomcat1", cluster.AdminPaused)
	s.step(2, time.Second)
	s.jk.Do(func() { s.jk.Members[0].Activation = "ACT" })
	s.step(1, time.Second)
	s.wantActivations("after its restart", "DIS ACT")
}

// A restarted web server still has its users, so the drain must keep waiting. One that stays down has none.
func TestDrainSurvivesWebServerRestart(t *testing.T) {
	s := newFixture(t)
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.stepWithTraffic(3, time.Second)
	s.jk.Stop()
	s.step(3, time.Second)
	if s.DrainBlocker("tomcat1") == "" {
		t.Error("drain finished during a web server restart")
	}
	s.step(1, restartGrace)
	if s.DrainBlocker("tomcat1") != "" {
		t.Errorf("drain still waits for a stopped web server: %s", s.DrainBlocker("tomcat1"))
	}
}

func TestExternallyDisabledMemberStaysDisabled(t *testing.T) {
	s := newFixture(t)
	s.jk.Do(func() { s.jk.Members[0].Activation = "DIS" })
	s.step(2, time.Second)
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(3, time.Second)
	s.setAdmin("tomcat1", cluster.AdminUp)
	s.step(5, time.Second)
	s.wantActivations("after a drain", "DIS ACT")
	if why := s.Servers()[0].Members[0].Why; !strings.Contains(why, "manually set to disabled") {
		t.Errorf("unexpected problem %q", why)
	}
	// The setting may have been forgotten, or left by a cluster that was destroyed during a drain.
	if w := s.problems(); len(w) != 1 || !strings.Contains(w[0], "`hactl balancer activate tomcat1`") {
		t.Errorf("warnings: %q", w)
	}
	s.runOnBothNodes()
	s.lost = "tomcat2"
	s.step(5, time.Second)
	if w := strings.Join(s.problems(), "\n"); !strings.Contains(w, string(catalog.BalancerEmpty)) {
		t.Errorf("no outage warning after tomcat2 was lost: %q", w)
	}
}

func TestLastMemberStaysActive(t *testing.T) {
	s := newFixture(t)
	s.jk.Do(func() { s.jk.Members[1].State = "ERR" })
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(3, time.Second)
	s.wantActivations("while tomcat2 is in error", "ACT ACT")
	if why := s.DrainBlocker("tomcat1"); why != "" {
		t.Errorf("drain blocker of the last member = %q, want none", why)
	}
	if s.BalancerDependingOn("tomcat1") == "" || s.BalancerDependingOn("tomcat2") != "" {
		t.Error("want the balancer to depend on tomcat1 only")
	}
	s.jk.Do(func() { s.jk.Members[1].State = "OK" })
	s.step(2, time.Second)
	s.wantActivations("when tomcat2 serves", "DIS ACT")
	if s.BalancerDependingOn("tomcat1") != "" {
		t.Error("the balancer still depends on tomcat1")
	}

	s.setAdmin("tomcat2", cluster.AdminDrain)
	s.step(3, time.Second)
	s.wantActivations("with both drained", "DIS ACT")
}

// A cold standby counts as Ready, but cannot handle requests.
func TestColdStandbyIsNoAlternative(t *testing.T) {
	s := newFixture(t)
	s.jk.Do(func() { s.jk.Members[1].State = "ERR" })
	s.runOnBothNodes() // This group is unrelated to the members.
	s.groups = []string{"cold"}
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(10, 10*time.Second)
	s.wantActivations("without traffic", "ACT ACT")
	if why := s.DrainBlocker("tomcat1"); why != "" {
		t.Errorf("drain blocker with a cold standby = %q, want none", why)
	}
}

func TestDrainTimesOutOnUnresponsiveWebServer(t *testing.T) {
	s := newFixture(t)
	s.step(1, time.Second)
	s.jk.Do(func() { s.jk.Unavailable = true })
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(2, 10*time.Second)
	if why := s.DrainBlocker("tomcat1"); why == "" {
		t.Error("drain does not wait for an unresponsive web server")
	}
	s.step(9, 10*time.Second)
	if why := s.DrainBlocker("tomcat1"); why != "" {
		t.Errorf("drain blocker after the timeout = %q, want none", why)
	}
	if w := strings.Join(s.problems(), "\n"); !strings.Contains(w, "HTTP status 504") {
		t.Errorf("the warnings are %q", w)
	}
	s.jk.Do(func() { s.jk.Unavailable = false })
	s.step(2, time.Second)
	s.wantActivations("when it answers again", "STP ACT")
}

func TestMembersOfRemovedBalancerAreAbandoned(t *testing.T) {
	s := newFixture(t)
	s.setAdmin("tomcat1", cluster.AdminPaused)
	s.step(2, time.Second)
	s.Configure(nil)
	s.step(1, time.Second)
	last := s.st.Events[len(s.st.Events)-1]
	if len(s.st.Balancing.Disabled) > 0 || last.Reason.Message.Code != catalog.BalancerNodeAbandoned {
		t.Errorf("claims %v, last event %q, want the claims abandoned", s.st.Balancing.Disabled, last.Reason.Message.String())
	}
}

// runOnBothNodes configures a group whose service runs on every node.
func (s *fixture) runOnBothNodes() {
	s.apply(cluster.Proposal{Command: cluster.ApplyConfig{
		Policy: &cluster.Policy{
			Groups: []cluster.GroupPolicy{{Name: "idm", Priority: 1, Resources: []cluster.ResourcePolicy{
				{Name: "tomcat", RunOn: cluster.RunOnEveryNode}}}}},
	}})
}

// An upgrade must never stop the only Tomcat that clients can reach, however long it has to wait.
func TestDrainBlocksWithoutAlternative(t *testing.T) {
	for name, inject := range map[string]func(*httpdtest.Member){
		"tomcat2 is in error":          func(m *httpdtest.Member) { m.State = "ERR" },
		"tomcat2 was stopped in httpd": func(m *httpdtest.Member) { m.Activation = "STP" },
	} {
		s := newFixture(t)
		s.runOnBothNodes()
		s.jk.Do(func() { inject(s.jk.Members[1]) })
		s.setAdmin("tomcat1", cluster.AdminDrain)
		s.stepWithTraffic(100, 10*time.Second)
		if why := s.DrainBlocker("tomcat1"); !strings.Contains(why, "no other balancer member") {
			t.Errorf("%s: the drain waits for %q", name, why)
		}
		s.jk.Do(func() { s.jk.Members[1].Activation, s.jk.Members[1].State = "ACT", "OK" })
		s.step(2, time.Second)
		s.wantActivations(name+", and comes back", "DIS ACT")
	}
}

// The last remaining node gets the virtual IP even if it is drained, so it must also get requests.
func TestDrainedNodeIsLastResort(t *testing.T) {
	s := newFixture(t)
	s.runOnBothNodes()
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(10, 10*time.Second)
	s.wantActivations("before", "STP ACT")
	s.jk.Do(func() { s.jk.Members[1].State, s.jk.Members[1].Elected = "ERR", 1 })
	s.unready = true
	s.step(5, time.Second)
	s.wantActivations("while the drained one does not run", "STP ACT")
	if w := strings.Join(s.problems(), "\n"); !strings.Contains(w, string(catalog.BalancerEmpty)) {
		t.Errorf("warnings = %q, want an outage warning", w)
	}
	s.unready = false
	s.step(5, time.Second)
	s.wantActivations("when it runs", "ACT ACT")
	s.jk.Do(func() { s.jk.Members[1].State = "OK" })
	s.step(2, time.Second)
	s.wantActivations("when tomcat2 is back", "DIS ACT")
}

// Without traffic, httpd does not notice that a node has lost power. The cluster does.
func TestLostNodeIsNoAlternative(t *testing.T) {
	s := newFixture(t)
	s.runOnBothNodes()
	s.lost = "tomcat2"
	s.step(3, time.Second)
	if s.BalancerDependingOn("tomcat1") == "" {
		t.Error("want the balancer to depend on tomcat1 only")
	}
	if m := s.Servers()[0].Members[1]; !m.NeedsAttention || !strings.Contains(m.Why, "the service is unhealthy") {
		t.Errorf("unexpected member status %+v", m)
	}
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(20, 10*time.Second)
	s.wantActivations("while tomcat2 is lost", "ACT ACT")
	if why := s.DrainBlocker("tomcat1"); !strings.Contains(why, "no other balancer member") {
		t.Errorf("the drain waits for %q", why)
	}
	s.lost = ""
	s.step(20, 10*time.Second)
	s.wantActivations("when tomcat2 is back", "STP ACT")
	s.lost = "tomcat2"
	s.step(1, time.Second)
	s.wantActivations("while an agent is restarted", "STP ACT")
	s.step(4, time.Second)
	s.wantActivations("when tomcat2 is lost again", "ACT ACT")
}

// A broken new version must get no requests while the old version is available.
func TestUnreadyServiceIsNotReactivated(t *testing.T) {
	s := newFixture(t)
	s.runOnBothNodes()
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(10, 10*time.Second)
	s.unready = true
	s.setAdmin("tomcat1", cluster.AdminUp)
	s.step(100, 10*time.Second)
	s.wantActivations("long after the resume", "STP ACT")
	if s.ReactivationBlocker("tomcat1") == "" {
		t.Error("no reactivation blocker although the service is not ready")
	}
}

// Tomcat still responds when an application is missing or has lost its database, so httpd keeps using it.
func TestUnhealthyMemberIsEjected(t *testing.T) {
	s := newFixture(t)
	s.runOnBothNodes()
	s.step(3, time.Second)
	s.unhealthy = []string{"tomcat1"}
	if next := s.reconcile(t.Context()); next != activePollInterval {
		t.Errorf("next pass after %s, want activePollInterval", next)
	}
	s.wantActivations("at first", "ACT ACT")
	s.step(4, time.Second)
	s.wantActivations("after some seconds", "DIS ACT")
	s.step(7, time.Second)
	s.wantActivations("when it has not recovered", "STP ACT")
	if m := s.Servers()[0].Members[0]; !m.NeedsAttention || !strings.Contains(m.Why, "unhealthy") {
		t.Errorf("unexpected member status %+v", m)
	}
	s.electNewLeader()
	for range 5 {
		s.step(1, time.Second)
		s.wantActivations("under another leader", "STP ACT")
	}
	s.jk.Do(func() { s.jk.Members[0].Activation = "ACT" })
	s.step(10, time.Second)
	s.wantActivations("after a restart of httpd", "STP ACT")
	s.unhealthy = nil
	s.step(5, time.Second)
	s.wantActivations("when it is healthy", "ACT ACT")
	if len(s.st.Balancing.Disabled) > 0 {
		t.Errorf("claims were not released: %v", s.st.Balancing.Disabled)
	}
}

func TestUnhealthyMemberStaysWithoutAlternative(t *testing.T) {
	for name, fault := range map[string]func(*fixture){
		"tomcat2 is also unhealthy":  func(s *fixture) { s.unhealthy = []string{"tomcat1", "tomcat2"} },
		"tomcat2 is lost":            func(s *fixture) { s.lost = "tomcat2" },
		"httpd cannot reach tomcat2": func(s *fixture) { s.jk.Do(func() { s.jk.Members[1].State = "ERR" }) },
	} {
		for _, before := range []int{0, 20} { // Seconds between the two failures.
			s := newFixture(t)
			s.runOnBothNodes()
			s.unhealthy = []string{"tomcat1"}
			s.step(before, time.Second)
			fault(s)
			s.step(20, time.Second)
			s.wantActivations(name, "ACT ACT")
		}
	}
}

func TestOnlyHealthyServiceIsNotDrained(t *testing.T) {
	for _, drainedFirst := range []bool{false, true} {
		s := newFixture(t)
		s.runOnBothNodes()
		if drainedFirst {
			s.setAdmin("tomcat2", cluster.AdminDrain)
			s.step(10, 10*time.Second)
		}
		s.unhealthy = []string{"tomcat1"}
		s.step(20, time.Second)
		s.setAdmin("tomcat2", cluster.AdminDrain)
		s.step(30, 10*time.Second)
		stays := func(what string, looks int, after time.Duration) {
			t.Helper()
			for range looks {
				s.step(1, after)
				s.wantActivations(what, "STP ACT")
				if s.DrainBlocker("tomcat2") == "" {
					t.Fatalf("%s: the drain of the only healthy node is not blocked", what)
				}
			}
		}
		stays("minutes later", 1, time.Second)
		s.lost = "tomcat1"
		stays("tomcat1 is lost", 200, time.Second)
		s.lost = ""
		stays("tomcat1 is restarting", 5, time.Second)
		s.electNewLeader()
		stays("under another leader", 5, time.Second)
	}
}

// In a rolling restart, the second Tomcat must wait until the first is back in rotation.
func TestRecoveryWaitsForEjectedMember(t *testing.T) {
	s := newFixture(t)
	s.runOnBothNodes()
	s.unhealthy = []string{"tomcat1"}
	s.step(20, time.Second)
	s.unhealthy = nil
	s.step(1, time.Second)
	if s.RecoveryBlocker("tomcat1") == "" {
		t.Error("no recovery blocker while the member is ejected")
	}
	s.step(4, time.Second)
	if why := s.RecoveryBlocker("tomcat1"); why != "" {
		t.Error(why)
	}
}

// In a rolling restart, httpd takes a while to retry the first Tomcat.
func TestRecoveryWaitsForMemberInError(t *testing.T) {
	s := newFixture(t)
	s.jk.Do(func() { s.jk.Members[0].State = "ERR" })
	s.step(2, time.Second)
	if s.RecoveryBlocker("tomcat1") == "" || s.RecoveryBlocker("tomcat2") != "" {
		t.Errorf("recovery blockers = %q and %q, want one for tomcat1 only", s.RecoveryBlocker("tomcat1"), s.RecoveryBlocker("tomcat2"))
	}
	s.step(1, recoveryTimeout)
	if why := s.RecoveryBlocker("tomcat1"); why != "" {
		t.Errorf("still blocked after recoveryTimeout: %s", why)
	}
	s.step(1, time.Hour)
	if s.RecoveryBlocker("tomcat1") == "" {
		t.Error("no recovery blocker for a later restart")
	}
}

// An upgrade at night may see no traffic, so httpd never notices that a Tomcat has recovered.
func TestMemberErrorExpiresWithoutTraffic(t *testing.T) {
	for _, state := range []string{"ERR", "ERR/REC"} {
		s := newFixture(t)
		s.runOnBothNodes()
		s.jk.Do(func() { s.jk.Members[1].State = state })
		s.setAdmin("tomcat1", cluster.AdminDrain)
		s.step(5, 10*time.Second)
		if s.DrainBlocker("tomcat1") == "" {
			t.Errorf("%s: drain ignores a recent error of tomcat2", state)
		}
		s.step(10, 10*time.Second)
		s.wantActivations(state+", without traffic", "STP ACT")
		if why := s.DrainBlocker("tomcat1"); why != "" {
			t.Errorf("%s: drain blocker after the error expired = %q, want none", state, why)
		}
		s.jk.Do(func() { s.jk.Members[1].State, s.jk.Members[1].Elected = "ERR", 1 })
		s.step(1, time.Second)
		s.wantActivations(state+", and the next request fails", "ACT ACT")
		s.step(20, 10*time.Second)
		s.wantActivations(state+", without further traffic", "ACT ACT")
	}
}

func TestRejoinedNodeIsReactivated(t *testing.T) {
	s := newFixture(t)
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(10, 10*time.Second)
	s.apply(cluster.Proposal{Command: cluster.RemoveNode{Node: "tomcat1"}})
	s.step(3, time.Second)
	s.wantActivations("while the node is removed", "STP ACT")
	if m := s.Servers()[0].Members[0]; m.NeedsAttention || !strings.Contains(m.Why, "tomcat1 was removed") {
		t.Errorf("unexpected member status %+v", m)
	}
	s.apply(cluster.Proposal{
		Command: cluster.UpsertNode{Node: "tomcat1", Info: &cluster.NodeState{ID: "new", Role: cluster.RoleMember}},
	})
	s.step(5, time.Second)
	s.wantActivations("when it is back", "ACT ACT")
}

// A node is replaced by one with another name, while its member keeps the old name in httpd.
func TestReplacementNodeIsReactivated(t *testing.T) {
	s := newFixture(t)
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(10, 10*time.Second)
	s.apply(cluster.Proposal{Command: cluster.RemoveNode{Node: "tomcat1"}})
	s.apply(cluster.Proposal{
		Command: cluster.UpsertNode{Node: "tomcat3", Info: &cluster.NodeState{ID: "tomcat3", Role: cluster.RoleMember}},
	})
	b := s.balancers[0]
	b.Members = map[string]string{"tomcat3": "tomcat1"}
	s.Configure([]Balancer{b})
	s.step(5, time.Second)
	s.wantActivations("when the new one is ready", "ACT ACT")
	if len(s.st.Balancing.Disabled) > 0 {
		t.Errorf("claims were not released: %v", s.st.Balancing.Disabled)
	}
}

func TestFailedUpdateDoesNotBlockOtherMembers(t *testing.T) {
	s := newFixture(t)
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(10, 10*time.Second)
	s.jk.Do(func() { s.jk.Members[0].ReadOnly = true })
	s.setAdmin("tomcat1", cluster.AdminUp)
	s.step(5, time.Second)
	s.setAdmin("tomcat2", cluster.AdminPaused)
	s.jk.Do(func() {
		s.jk.Members = append(s.jk.Members, &httpdtest.Member{Name: "c", Activation: "ACT", State: "OK"})
	})
	s.step(5, time.Second)
	s.wantActivations("tomcat1 is read-only", "STP DIS ACT")
	s.setAdmin("tomcat2", cluster.AdminUp)
	s.step(5, time.Second)
	s.wantActivations("after the pause", "STP ACT ACT")
	if why := s.Servers()[0].Why; !strings.Contains(why, "cannot set member tomcat1 to active") {
		t.Errorf("unexpected problem %q", why)
	}
}

// A node was added, and only one of two web servers got the new configuration.
func TestMissingMemberIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		has  []string
		want string
	}{
		"missing member":        {[]string{"tomcat1"}, "no member for node tomcat2"},
		"same members":          {[]string{"tomcat2", "tomcat1"}, ""},
		"extra external member": {[]string{"tomcat1", "tomcat2", "c"}, ""},
	} {
		s := newFixture(t)
		b := s.balancers[0]
		b.URLs = append(b.URLs, httpdtest.New(t, c.has...).URL)
		s.Configure([]Balancer{b})
		s.step(1, time.Second)
		if all := s.Servers(); all[0].Why != "" || !strings.Contains(all[1].Why, c.want) || c.want == "" && all[1].Why != "" {
			t.Errorf("%s: %q, %q", name, all[0].Why, all[1].Why)
		}
	}
}

// Otherwise a rolling operation would stop the second Tomcat while the first is still out of rotation.
func TestReactivationWaitsForFailedUpdate(t *testing.T) {
	for name, inject := range map[string]func(*fixture){
		"server unavailable": func(s *fixture) { s.jk.Unavailable = true },
		"update rejected":    func(s *fixture) { s.jk.Members[0].ReadOnly = true },
	} {
		s := newFixture(t)
		s.setAdmin("tomcat1", cluster.AdminDrain)
		s.step(10, 10*time.Second)
		s.jk.Do(func() { inject(s) })
		s.setAdmin("tomcat1", cluster.AdminUp)
		s.step(10, 10*time.Second)
		if why := s.ReactivationBlocker("tomcat1"); !strings.Contains(why, "cannot be updated") {
			t.Errorf("%s: unexpected reactivation blocker %q", name, why)
		}
	}
}

func TestDrainBlocksWhileAlternativeIsDrainedByRequest(t *testing.T) {
	s := newFixture(t)
	s.runOnBothNodes()
	s.st.Balancing.Requests = map[string]cluster.BalancerRequest{"tomcat2": cluster.BalancerDrain}
	s.step(10, 10*time.Second)
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.stepWithTraffic(20, 10*time.Second)
	if why := s.DrainBlocker("tomcat1"); !strings.Contains(why, "no other balancer member") {
		t.Errorf("unexpected drain blocker %q for the last active member", why)
	}
	s.st.Balancing.Requests = nil
	s.step(20, 10*time.Second)
	s.wantActivations("after the request was withdrawn", "STP ACT")
}

func TestWarningWhenNoWebServerRuns(t *testing.T) {
	s := newFixture(t)
	gone := httptest.NewServer(nil)
	gone.Close()
	for _, c := range []struct {
		urls  []string
		after time.Duration
		want  int
	}{
		{[]string{gone.URL}, time.Second, 0},
		{[]string{gone.URL}, restartGrace, 1},
		{[]string{gone.URL, s.jk.URL}, restartGrace, 0},
	} {
		s.Configure([]Balancer{{Name: "front", URLs: c.urls}})
		s.step(2, c.after)
		if got := s.problems(); len(got) != c.want {
			t.Errorf("%v after %s: %q", c.urls, c.after, got)
		}
	}
	s.groups = []string{"web"}
	s.Configure([]Balancer{{Name: "front", URLs: []string{gone.URL}}})
	s.step(2, restartGrace)
	if got := s.problems(); len(got) > 0 {
		t.Errorf("warnings for a web server that a group manages = %q, want none", got)
	}
}

// The Tomcats are healthy, so no group reports this outage.
func TestWebServerOutageIsRecorded(t *testing.T) {
	s := newFixture(t)
	s.step(1, time.Second)
	s.jk.Stop()
	s.step(3, time.Second)
	if s.outageHistory != "" {
		t.Errorf("events during a restart = %q, want none", s.outageHistory)
	}
	s.step(2, restartGrace)
	s.electNewLeader()
	s.trackOutages() // The new leader has not polled yet.
	s.step(3, restartGrace)
	if s.outageHistory != "down" {
		t.Errorf("events after a leader change = %q, want one outage", s.outageHistory)
	}
	s.jk = httpdtest.New(t, "tomcat1", "tomcat2")
	s.electNewLeader()
	s.step(2, time.Second)
	if s.outageHistory != "downserved" {
		t.Errorf("events after recovery = %q, want one resolved outage", s.outageHistory)
	}
	s.jk.Stop()
	s.step(2, restartGrace)
	s.Configure(nil)
	s.step(2, time.Second)
	if s.outageHistory != "downserveddownserved" {
		t.Errorf("events after removing the balancer = %q, want two resolved outages", s.outageHistory)
	}
}

// httpd has an outdated address for one Tomcat. Clients are affected only when the other Tomcat fails.
func TestWarningForUnreachableHealthyMember(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(*fixture)
		want bool
	}{
		"with traffic":             {func(s *fixture) { s.stepWithTraffic(20, 5*time.Second) }, true},
		"before it is tried again": {func(s *fixture) { s.stepWithTraffic(12, 5*time.Second) }, false},
		"without clients":          {func(s *fixture) { s.step(60, 5*time.Second); s.stepWithTraffic(1, time.Second) }, false},
		"unhealthy service":        {func(s *fixture) { s.unready = true; s.stepWithTraffic(20, 5*time.Second) }, false},
	} {
		s := newFixture(t)
		s.runOnBothNodes()
		s.jk.Do(func() { s.jk.Members[1].State = "ERR" })
		c.do(s)
		if got := s.problems(); strings.Contains(fmt.Sprint(got), string(catalog.BalancerMemberOut)) != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// A firewall or SELinux blocks httpd from reaching the Tomcats, whose probes still pass.
func TestCutOffWebServerIsRecorded(t *testing.T) {
	errs := func(s *fixture, states ...string) {
		s.jk.Do(func() { s.jk.Members[0].State, s.jk.Members[1].State = states[0], states[1] })
	}
	for name, c := range map[string]struct {
		do   func(*fixture)
		want string
	}{
		"all members in error": {func(s *fixture) { errs(s, "ERR", "ERR/REC"); s.stepWithTraffic(5, 5*time.Second) }, "down"},
		"one member recovers": {func(s *fixture) {
			errs(s, "ERR", "ERR")
			s.stepWithTraffic(5, 5*time.Second)
			s.step(3, errorExpiry)
			errs(s, "ERR", "OK")
			s.stepWithTraffic(1, time.Second)
		}, "downserved"},
		"one member in error": {func(s *fixture) { errs(s, "ERR", "OK"); s.stepWithTraffic(5, 5*time.Second) }, ""},
		"for a short time":    {func(s *fixture) { errs(s, "ERR", "ERR"); s.stepWithTraffic(5, time.Second) }, ""},
		"old errors, and the first client in the morning": {func(s *fixture) {
			errs(s, "ERR", "ERR")
			s.step(20, 10*time.Second)
			s.stepWithTraffic(1, time.Second)
			s.step(5, 5*time.Second)
		}, ""},
		"unhealthy services are reported by their group": {func(s *fixture) {
			s.unready = true
			errs(s, "ERR", "ERR")
			s.stepWithTraffic(5, 5*time.Second)
			s.unready = false
			s.stepWithTraffic(2, 5*time.Second)
		}, ""},
		"status page returns 5xx": {func(s *fixture) {
			s.jk.Do(func() { s.jk.Unavailable = true })
			s.step(2, restartGrace)
		}, "down"},
	} {
		s := newFixture(t)
		s.step(2, time.Second)
		c.do(s)
		if got := s.outageHistory; got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
		s.step(2, errorExpiry)
		if strings.Contains(fmt.Sprint(s.problems()), string(catalog.BalancerDown)) != (c.want == "down") {
			t.Errorf("%s: the status warns of %q", name, s.problems())
		}
		if slices.ContainsFunc(s.Servers(), func(w Server) bool { return w.Outage }) != (c.want == "down") {
			t.Errorf("%s: the status has %+v", name, s.Servers())
		}
	}
}

// problems describes all conditions of the balancers.
func (s *fixture) problems() []string {
	return incidenttest.Lines(s.t, slices.Concat(s.ClusterConditions(), s.NodeConditions()))
}

// trackOutages stands in for the leader's tracker: it keeps an incident open for each outage.
func (s *fixture) trackOutages() {
	var open []incident.Incident
	for _, c := range s.ClusterConditions() {
		if c.Code == catalog.BalancerDown {
			open = append(open, incident.Incident{Condition: c})
		}
	}
	switch before := len(s.st.Incidents.Open); {
	case len(open) > before:
		s.outageHistory += "down"
	case len(open) < before:
		s.outageHistory += "served"
	}
	s.st.Incidents.Open = open
}

// The first report after a boot lists no groups, so the service briefly appears Ready.
func TestLostServiceRecoversOnlyWhenStable(t *testing.T) {
	now := time.Unix(1, 0)
	h := serviceHealth{}.next(Lost, now)
	for i, c := range []Condition{Lost, Ready, Unhealthy, Ready, Ready} {
		now = now.Add(stableAfter)
		h = h.next(c, now)
		if h.lost != (i < 4) {
			t.Errorf("observation %d: wrong value of lost in %+v", i+1, h)
		}
	}
}
