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

	"hacluster/internal/cluster"
	"hacluster/internal/httpd/httpdtest"
)

// site is a cluster of two Tomcats without a network, and a web server in front of them.
type site struct {
	t   *testing.T
	st  cluster.State
	jk  *httpdtest.JK
	now time.Time
	*Keeper
	unready bool     // what runs on the nodes is not healthy
	lost    string   // the node of which the cluster knows that it does not serve
	unwell  []string // the nodes whose service gives wrong answers
	behind  []string // groups that serve the members
}

func newSite(t *testing.T) *site {
	s := &site{t: t, jk: httpdtest.New(t, "tomcat1", "tomcat2"), now: time.Unix(1_000_000, 0)}
	s.apply(cluster.Proposal{Command: cluster.InitCluster{ID: "id", Cluster: "idm"}})
	for _, name := range []string{"tomcat1", "tomcat2"} {
		s.apply(cluster.Proposal{
			Command: cluster.UpsertNode{Node: name, Info: &cluster.NodeState{ID: name, Role: cluster.RoleMember}},
		})
	}
	s.elect()
	return s
}

// elect lets another node lead, which knows the replicated state only.
func (s *site) elect() {
	s.Keeper = New(Config{Node: "tomcat2", Clock: func() time.Time { return s.now }, Log: slog.New(slog.DiscardHandler),
		Leads: func() bool { return true }, News: func() {},
		Health: func(node string, _ int) Condition {
			s.Leaves(node) // the controller may be asking that, and nobody may wait for the other
			switch {
			case node == s.lost:
				return Lost
			case slices.Contains(s.unwell, node):
				return Unwell
			case s.unready:
				return Unknown
			}
			return Ready
		}, Healthy: func(string, int) bool { return !s.unready }, Behind: func(int) []string { return s.behind }})
	s.Open(s, s)
	s.Configure([]Balancer{{Name: "front", URLs: []string{s.jk.URL},
		Drain: Drain{Sessions: time.Minute, Quiet: 10 * time.Second, Requests: 30 * time.Second}}})
}

func (s *site) State() cluster.State               { return s.st }
func (s *site) Changed() <-chan struct{}           { return nil }
func (s *site) LeadershipChanged() <-chan struct{} { return nil }
func (s *site) Leader() string                     { return "tomcat2" }

func (s *site) Propose(_ context.Context, c cluster.Proposal) (cluster.Result, error) {
	return s.apply(c), nil
}

func (s *site) apply(c cluster.Proposal) cluster.Result {
	s.st.Index++
	st, res := s.st.Apply(c)
	if !res.Applied && !res.Stale {
		s.t.Errorf("%s: %+v", c.Kind(), res)
	}
	s.st = st
	return res
}

func (s *site) admin(node string, a cluster.Admin) {
	s.apply(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: node, Admin: a}})
}

// ask has clients ask, and looks some times, with that much time before each.
func (s *site) ask(n int, after time.Duration) {
	for range n {
		s.jk.Do(func() { s.jk.Members[0].Elected++ })
		s.look(1, after)
	}
}

// look looks some times, with that much time before each.
func (s *site) look(n int, after time.Duration) {
	for range n {
		s.now = s.now.Add(after)
		s.turn(s.t.Context())
	}
}

func (s *site) want(what, activations string) {
	s.t.Helper()
	if got := s.jk.Activations(); got != activations {
		s.t.Errorf("%s: %s, want %s", what, got, activations)
	}
}

func TestClientsLeaveADrainedNodeFirst(t *testing.T) {
	s := newSite(t)
	s.jk.Changed = func() {
		if len(s.st.Balancing.Disabled) == 0 {
			t.Error("a member is changed before that is recorded: nobody would put it back after a crash")
		}
	}
	s.look(2, time.Second)
	s.want("while nothing is drained", "ACT ACT")
	s.admin("tomcat1", cluster.AdminDrain)
	if s.Leaves("tomcat1") == "" || s.Leaves("tomcat2") != "" {
		t.Error("the drain does not wait for clients, or another node does")
	}
	busy := func(n int) {
		s.jk.Do(func() { s.jk.Members[0].Busy, s.jk.Members[0].Elected = n, s.jk.Members[0].Elected+n })
	}
	for range 7 {
		busy(3)
		s.look(1, 8*time.Second)
	}
	s.want("while users with a session come", "DIS ACT")
	if why := s.Leaves("tomcat1"); !strings.Contains(why, "clients with a session") {
		t.Errorf("waits for %q", why)
	}
	s.look(2, 8*time.Second)
	s.want("after the time for sessions", "STP ACT")
	if why := s.Leaves("tomcat1"); !strings.Contains(why, "3 requests are under way") {
		t.Errorf("waits for %q", why)
	}
	busy(0)
	s.look(1, time.Second)
	if why := s.Leaves("tomcat1"); why != "" {
		t.Errorf("no client is left, and it waits for %q", why)
	}

	s.admin("tomcat1", cluster.AdminUp)
	s.unready = true
	s.look(3, time.Second)
	s.want("while Tomcat starts", "STP ACT")
	if s.Returns("tomcat1") == "" {
		t.Error("the next node would be drained now")
	}
	s.unready = false
	s.look(4, time.Second)
	s.want("when it serves", "ACT ACT")
	if why := s.Returns("tomcat1"); why != "" || len(s.st.Balancing.Disabled) > 0 {
		t.Errorf("after the end: %q, %v", why, s.st.Balancing.Disabled)
	}
}

func TestAQuietNodeIsFreeSoon(t *testing.T) {
	s := newSite(t)
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(3, time.Second)
	s.look(1, 10*time.Second)
	if why := s.Leaves("tomcat1"); why != "no request is under way, and the web servers are being told (balancer front)" {
		t.Errorf("it waits for %q", why)
	}
	s.look(1, time.Second)
	if why := s.Leaves("tomcat1"); why != "" {
		t.Errorf("nobody uses it, and it waits for %q", why)
	}
	s.want("afterwards", "STP ACT")
}

func TestTheNextLeaderPutsBackWhatTheLastOneTookOut(t *testing.T) {
	s := newSite(t)
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(2, time.Second)
	s.want("before the crash", "DIS ACT")
	s.elect()
	s.look(2, time.Second)
	s.admin("tomcat1", cluster.AdminUp)
	s.elect()
	s.look(5, time.Second)
	s.want("after two crashes and the end of the drain", "ACT ACT")
}

func TestARestartedWebServerIsToldAgain(t *testing.T) {
	s := newSite(t)
	s.admin("tomcat1", cluster.AdminPaused)
	s.look(2, time.Second)
	s.jk.Do(func() { s.jk.Members[0].Activation = "ACT" })
	s.look(1, time.Second)
	s.want("after its restart", "DIS ACT")
}

// The only web server comes back with the same users. One that stays away sends nobody anywhere.
func TestADrainOutlastsTheRestartOfTheWebServer(t *testing.T) {
	s := newSite(t)
	s.admin("tomcat1", cluster.AdminDrain)
	s.ask(3, time.Second)
	s.jk.Stop()
	if s.look(3, time.Second); s.Leaves("tomcat1") == "" {
		t.Error("nobody waits for its users any more")
	}
	if s.look(1, restartTime); s.Leaves("tomcat1") != "" {
		t.Errorf("it stays away, and still: %s", s.Leaves("tomcat1"))
	}
}

func TestWhatAnAdministratorDisabledStaysSo(t *testing.T) {
	s := newSite(t)
	s.jk.Do(func() { s.jk.Members[0].Activation = "DIS" })
	s.look(2, time.Second)
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(3, time.Second)
	s.admin("tomcat1", cluster.AdminUp)
	s.look(5, time.Second)
	s.want("after a drain", "DIS ACT")
	if why := s.Servers()[0].Members[0].Why; !strings.Contains(why, "somebody has made it disabled") {
		t.Errorf("the status says %q", why)
	}
	// It may be forgotten, or be left from a cluster that was lost in a drain.
	if w := s.Warnings(); len(w) != 1 || !strings.Contains(w[0], "`hactl balancer activate tomcat1`") {
		t.Errorf("warnings: %q", w)
	}
	s.shared()
	s.lost = "tomcat2"
	s.look(5, time.Second)
	if w := strings.Join(s.Warnings(), "\n"); !strings.Contains(w, "no member of lb") {
		t.Errorf("without the other one: %q", w)
	}
}

func TestTheLastMemberIsNotTakenOut(t *testing.T) {
	s := newSite(t)
	s.jk.Do(func() { s.jk.Members[1].State = "ERR" })
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(3, time.Second)
	s.want("while the other one is in error", "ACT ACT")
	if why := s.Leaves("tomcat1"); why != "" {
		t.Errorf("nobody else could serve, and the drain waits for %q", why)
	}
	if s.Last("tomcat1") == "" || s.Last("tomcat2") != "" {
		t.Error("it is not said that only tomcat1 serves")
	}
	s.jk.Do(func() { s.jk.Members[1].State = "OK" })
	s.look(2, time.Second)
	s.want("when the other one serves", "DIS ACT")
	if s.Last("tomcat1") != "" {
		t.Error("it is said that only tomcat1 serves")
	}

	s.admin("tomcat2", cluster.AdminDrain)
	s.look(3, time.Second)
	s.want("with both drained", "DIS ACT")
}

// On a cold standby nothing is unwell, and nobody is served either.
func TestAColdStandbyIsNotTakenForAnotherMember(t *testing.T) {
	s := newSite(t)
	s.jk.Do(func() { s.jk.Members[1].State = "ERR" })
	s.shared() // another group, which runs on both nodes
	s.behind = []string{"cold"}
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(10, 10*time.Second)
	s.want("in a quiet night", "ACT ACT")
	if why := s.Leaves("tomcat1"); why != "" {
		t.Errorf("the group may move, and the drain waits for %q", why)
	}
}

func TestAWebServerThatDoesNotAnswerHoldsNothingUpForLong(t *testing.T) {
	s := newSite(t)
	s.look(1, time.Second)
	s.jk.Do(func() { s.jk.Off = true })
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(2, 10*time.Second)
	if why := s.Leaves("tomcat1"); why == "" {
		t.Error("it may still send requests, and the drain does not wait")
	}
	s.look(9, 10*time.Second)
	if why := s.Leaves("tomcat1"); why != "" {
		t.Errorf("after its time the drain waits for %q", why)
	}
	if w := strings.Join(s.Warnings(), "\n"); !strings.Contains(w, "it answered 504") {
		t.Errorf("the warnings are %q", w)
	}
	s.jk.Do(func() { s.jk.Off = false })
	s.look(2, time.Second)
	s.want("when it answers again", "STP ACT")
}

func TestABalancerThatIsNoLongerConfigured(t *testing.T) {
	s := newSite(t)
	s.admin("tomcat1", cluster.AdminPaused)
	s.look(2, time.Second)
	s.Configure(nil)
	s.look(1, time.Second)
	last := s.st.Events[len(s.st.Events)-1]
	if len(s.st.Balancing.Disabled) > 0 || !strings.Contains(last.Reason.Text, "put it back there") {
		t.Errorf("%v; the history says %q", s.st.Balancing.Disabled, last.Reason.Text)
	}
}

// shared has a service of the cluster run on both nodes.
func (s *site) shared() {
	s.apply(cluster.Proposal{Command: cluster.ApplyConfig{
		Policy: &cluster.Policy{
			Groups: []cluster.GroupPolicy{{Name: "idm", Priority: 1, Resources: []cluster.ResourcePolicy{
				{Name: "tomcat", RunOn: cluster.RunOnEveryNode}}}}},
	}})
}

// An upgrade must not stop the only Tomcat that clients reach, however long it waits for another one.
func TestANodeIsNotFreeWhileNoOtherOneServes(t *testing.T) {
	for name, spoil := range map[string]func(*httpdtest.Member){
		"the other one is in error":      func(m *httpdtest.Member) { m.State = "ERR" },
		"somebody stopped the other one": func(m *httpdtest.Member) { m.Activation = "STP" },
	} {
		s := newSite(t)
		s.shared()
		s.jk.Do(func() { spoil(s.jk.Members[1]) })
		s.admin("tomcat1", cluster.AdminDrain)
		s.ask(100, 10*time.Second)
		if why := s.Leaves("tomcat1"); !strings.Contains(why, "no other member") {
			t.Errorf("%s: the drain waits for %q", name, why)
		}
		s.jk.Do(func() { s.jk.Members[1].Activation, s.jk.Members[1].State = "ACT", "OK" })
		s.look(2, time.Second)
		s.want(name+", and comes back", "DIS ACT")
	}
}

// The only node that is left gets the address, drained or not, and so it gets requests.
func TestADrainedNodeServesWhenNoOtherOneDoes(t *testing.T) {
	s := newSite(t)
	s.shared()
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(10, 10*time.Second)
	s.want("before", "STP ACT")
	s.jk.Do(func() { s.jk.Members[1].State, s.jk.Members[1].Elected = "ERR", 1 })
	s.unready = true
	s.look(5, time.Second)
	s.want("while the drained one does not run", "STP ACT")
	if w := strings.Join(s.Warnings(), "\n"); !strings.Contains(w, "no member of lb") {
		t.Errorf("nobody is served, and the warnings are %q", w)
	}
	s.unready = false
	s.look(5, time.Second)
	s.want("when it runs", "ACT ACT")
	s.jk.Do(func() { s.jk.Members[1].State = "OK" })
	s.look(2, time.Second)
	s.want("when the other one is back", "DIS ACT")
}

// Nobody asks for a page in the night. So httpd does not find out that a machine has no power, and the cluster knows.
func TestANodeThatTheClusterKnowsToBeLostIsNoOtherMember(t *testing.T) {
	s := newSite(t)
	s.shared()
	s.lost = "tomcat2"
	s.look(3, time.Second)
	if s.Last("tomcat1") == "" {
		t.Error("it is not said that only tomcat1 serves")
	}
	if m := s.Servers()[0].Members[1]; !m.Fault || !strings.Contains(m.Why, "not healthy") {
		t.Errorf("the status says %+v", m)
	}
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(20, 10*time.Second)
	s.want("while the other one is lost", "ACT ACT")
	if why := s.Leaves("tomcat1"); !strings.Contains(why, "no other member") {
		t.Errorf("the drain waits for %q", why)
	}
	s.lost = ""
	s.look(20, 10*time.Second)
	s.want("when the other one is back", "STP ACT")
	s.lost = "tomcat2"
	s.look(1, time.Second)
	s.want("while an agent is restarted", "STP ACT")
	s.look(4, time.Second)
	s.want("when the other one is lost again", "ACT ACT")
}

// A new version that does not work reaches nobody while the old one serves.
func TestAServiceThatIsNotReadyGetsNoRequests(t *testing.T) {
	s := newSite(t)
	s.shared()
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(10, 10*time.Second)
	s.unready = true
	s.admin("tomcat1", cluster.AdminUp)
	s.look(100, 10*time.Second)
	s.want("an hour later", "STP ACT")
	if s.Returns("tomcat1") == "" {
		t.Error("the next node would be upgraded")
	}
}

// An application was not deployed, or has lost its database. Tomcat answers, so httpd goes on sending users there.
func TestAServiceThatGivesWrongAnswersIsLeftOut(t *testing.T) {
	s := newSite(t)
	s.shared()
	s.look(3, time.Second)
	s.unwell = []string{"tomcat1"}
	if next := s.turn(t.Context()); next != brisk {
		t.Errorf("it looks again after %s", next)
	}
	s.want("at first", "ACT ACT")
	s.look(4, time.Second)
	s.want("after some seconds", "DIS ACT")
	s.look(7, time.Second)
	s.want("when it has not recovered", "STP ACT")
	if m := s.Servers()[0].Members[0]; !m.Fault || !strings.Contains(m.Why, "unwell") {
		t.Errorf("the status says %+v", m)
	}
	s.elect()
	for range 5 {
		s.look(1, time.Second)
		s.want("under another leader", "STP ACT")
	}
	s.jk.Do(func() { s.jk.Members[0].Activation = "ACT" })
	s.look(10, time.Second)
	s.want("after a restart of httpd", "STP ACT")
	s.unwell = nil
	s.look(5, time.Second)
	s.want("when it is healthy", "ACT ACT")
	if len(s.st.Balancing.Disabled) > 0 {
		t.Errorf("still recorded: %v", s.st.Balancing.Disabled)
	}
}

func TestWrongAnswersAreBetterThanNone(t *testing.T) {
	for name, fault := range map[string]func(*site){
		"the other one is unwell, too": func(s *site) { s.unwell = []string{"tomcat1", "tomcat2"} },
		"the other one is lost":        func(s *site) { s.lost = "tomcat2" },
		"httpd does not reach it":      func(s *site) { s.jk.Do(func() { s.jk.Members[1].State = "ERR" }) },
	} {
		for _, before := range []int{0, 20} { // seconds between the two faults
			s := newSite(t)
			s.shared()
			s.unwell = []string{"tomcat1"}
			s.look(before, time.Second)
			fault(s)
			s.look(20, time.Second)
			s.want(name, "ACT ACT")
		}
	}
}

func TestTheOnlyHealthyServiceIsNotDrained(t *testing.T) {
	for _, drainedFirst := range []bool{false, true} {
		s := newSite(t)
		s.shared()
		if drainedFirst {
			s.admin("tomcat2", cluster.AdminDrain)
			s.look(10, 10*time.Second)
		}
		s.unwell = []string{"tomcat1"}
		s.look(20, time.Second)
		s.admin("tomcat2", cluster.AdminDrain)
		s.look(30, 10*time.Second)
		stays := func(what string, looks int, after time.Duration) {
			t.Helper()
			for range looks {
				s.look(1, after)
				s.want(what, "STP ACT")
				if s.Leaves("tomcat2") == "" {
					t.Fatalf("%s: it would be restarted now", what)
				}
			}
		}
		stays("minutes later", 1, time.Second)
		s.lost = "tomcat1"
		stays("the other one has ended", 200, time.Second)
		s.lost = ""
		stays("and starts again", 5, time.Second)
		s.elect()
		stays("under another leader", 5, time.Second)
	}
}

// New settings have restarted one Tomcat. The other one must wait until the first one gets requests again.
func TestATomcatThatWasLeftOutIsWaitedFor(t *testing.T) {
	s := newSite(t)
	s.shared()
	s.unwell = []string{"tomcat1"}
	s.look(20, time.Second)
	s.unwell = nil
	s.look(1, time.Second)
	if s.Shuns("tomcat1") == "" {
		t.Error("nobody would serve")
	}
	s.look(4, time.Second)
	if why := s.Shuns("tomcat1"); why != "" {
		t.Error(why)
	}
}

// New settings reach one Tomcat after the other. httpd needs some time until it uses the first one again.
func TestATomcatThatHTTPDAvoidsIsWaitedFor(t *testing.T) {
	s := newSite(t)
	s.jk.Do(func() { s.jk.Members[0].State = "ERR" })
	s.look(2, time.Second)
	if s.Shuns("tomcat1") == "" || s.Shuns("tomcat2") != "" {
		t.Errorf("%q, %q", s.Shuns("tomcat1"), s.Shuns("tomcat2"))
	}
	s.look(1, shunsMost)
	if why := s.Shuns("tomcat1"); why != "" {
		t.Errorf("it waits for ever: %s", why)
	}
	if s.look(1, time.Hour); s.Shuns("tomcat1") == "" {
		t.Error("at the next change it does not wait")
	}
}

// In the night of an upgrade nobody may ask for a page. Then httpd does not find out that a Tomcat serves again.
func TestAnOldErrorCountsOnlyWhileRequestsCome(t *testing.T) {
	for _, state := range []string{"ERR", "ERR/REC"} {
		s := newSite(t)
		s.shared()
		s.jk.Do(func() { s.jk.Members[1].State = state })
		s.admin("tomcat1", cluster.AdminDrain)
		s.look(5, 10*time.Second)
		if s.Leaves("tomcat1") == "" {
			t.Errorf("%s: the other one may be out of order, and the drain does not wait", state)
		}
		s.look(10, 10*time.Second)
		s.want(state+", and nobody asks", "STP ACT")
		if why := s.Leaves("tomcat1"); why != "" {
			t.Errorf("%s: the other one is healthy, nobody asks, and the drain waits for %q", state, why)
		}
		s.jk.Do(func() { s.jk.Members[1].State, s.jk.Members[1].Elected = "ERR", 1 })
		s.look(1, time.Second)
		s.want(state+", and the next request fails", "ACT ACT")
		s.look(20, 10*time.Second)
		s.want(state+", and nobody asks again", "ACT ACT")
	}
}

func TestANodeThatWasRemovedGetsRequestsWhenItIsBack(t *testing.T) {
	s := newSite(t)
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(10, 10*time.Second)
	s.apply(cluster.Proposal{Command: cluster.RemoveNode{Node: "tomcat1"}})
	s.look(3, time.Second)
	s.want("while it is no member", "STP ACT")
	if m := s.Servers()[0].Members[0]; m.Fault || !strings.Contains(m.Why, "tomcat1 was removed") {
		t.Errorf("the status says %+v", m)
	}
	s.apply(cluster.Proposal{
		Command: cluster.UpsertNode{Node: "tomcat1", Info: &cluster.NodeState{ID: "new", Role: cluster.RoleMember}},
	})
	s.look(5, time.Second)
	s.want("when it is back", "ACT ACT")
}

// A machine was replaced by one with another name, and httpd still calls its Tomcat as before.
func TestTheSuccessorOfARemovedNodeGetsItsRequests(t *testing.T) {
	s := newSite(t)
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(10, 10*time.Second)
	s.apply(cluster.Proposal{Command: cluster.RemoveNode{Node: "tomcat1"}})
	s.apply(cluster.Proposal{
		Command: cluster.UpsertNode{Node: "tomcat3", Info: &cluster.NodeState{ID: "tomcat3", Role: cluster.RoleMember}},
	})
	b := s.tables[0]
	b.Members = map[string]string{"tomcat3": "tomcat1"}
	s.Configure([]Balancer{b})
	s.look(5, time.Second)
	s.want("when the new one is ready", "ACT ACT")
	if len(s.st.Balancing.Disabled) > 0 {
		t.Errorf("still recorded: %v", s.st.Balancing.Disabled)
	}
}

func TestOneMemberThatCannotBeChangedKeepsNoOtherOneOut(t *testing.T) {
	s := newSite(t)
	s.admin("tomcat1", cluster.AdminDrain)
	s.look(10, 10*time.Second)
	s.jk.Do(func() { s.jk.Members[0].Fixed = true })
	s.admin("tomcat1", cluster.AdminUp)
	s.look(5, time.Second)
	s.admin("tomcat2", cluster.AdminPaused)
	s.jk.Do(func() {
		s.jk.Members = append(s.jk.Members, &httpdtest.Member{Name: "c", Activation: "ACT", State: "OK"})
	})
	s.look(5, time.Second)
	s.want("tomcat1 is fixed", "STP DIS ACT")
	s.admin("tomcat2", cluster.AdminUp)
	s.look(5, time.Second)
	s.want("after the pause", "STP ACT ACT")
	if why := s.Servers()[0].Why; !strings.Contains(why, "tomcat1 cannot be made active") {
		t.Errorf("the status says %q", why)
	}
}

// A node was added, and only one of two web servers got the new configuration.
func TestAWebServerThatLacksANodeIsNamed(t *testing.T) {
	for name, c := range map[string]struct {
		has  []string
		want string
	}{
		"it lacks one":         {[]string{"tomcat1"}, "no member for tomcat2"},
		"it has the same":      {[]string{"tomcat2", "tomcat1"}, ""},
		"it has a foreign one": {[]string{"tomcat1", "tomcat2", "c"}, ""},
	} {
		s := newSite(t)
		b := s.tables[0]
		b.URLs = append(b.URLs, httpdtest.New(t, c.has...).URL)
		s.Configure([]Balancer{b})
		s.look(1, time.Second)
		if all := s.Servers(); all[0].Why != "" || !strings.Contains(all[1].Why, c.want) || c.want == "" && all[1].Why != "" {
			t.Errorf("%s: %q, %q", name, all[0].Why, all[1].Why)
		}
	}
}

// A rolling run would stop the second Tomcat while the first gets no requests.
func TestANodeIsNotBackWhileItsWebServerCannotBeTold(t *testing.T) {
	for name, spoil := range map[string]func(*site){
		"it does not answer": func(s *site) { s.jk.Off = true },
		"it refuses":         func(s *site) { s.jk.Members[0].Fixed = true },
	} {
		s := newSite(t)
		s.admin("tomcat1", cluster.AdminDrain)
		s.look(10, 10*time.Second)
		s.jk.Do(func() { spoil(s) })
		s.admin("tomcat1", cluster.AdminUp)
		s.look(10, 10*time.Second)
		if why := s.Returns("tomcat1"); !strings.Contains(why, "cannot be told") {
			t.Errorf("%s: it waits for %q", name, why)
		}
	}
}

func TestADrainWaitsForAnOrderThatWasForgotten(t *testing.T) {
	s := newSite(t)
	s.shared()
	s.st.Balancing.Requests = map[string]cluster.BalancerRequest{"tomcat2": cluster.BalancerDrain}
	s.look(10, 10*time.Second)
	s.admin("tomcat1", cluster.AdminDrain)
	s.ask(20, 10*time.Second)
	if why := s.Leaves("tomcat1"); !strings.Contains(why, "no other member") {
		t.Errorf("the only one that serves waits for %q", why)
	}
	s.st.Balancing.Requests = nil
	s.look(20, 10*time.Second)
	s.want("after that order", "STP ACT")
}

func TestItIsSaidWhenNoWebServerRuns(t *testing.T) {
	s := newSite(t)
	gone := httptest.NewServer(nil)
	gone.Close()
	for _, c := range []struct {
		urls  []string
		after time.Duration
		want  int
	}{
		{[]string{gone.URL}, time.Second, 0},
		{[]string{gone.URL}, restartTime, 1},
		{[]string{gone.URL, s.jk.URL}, restartTime, 0},
	} {
		s.Configure([]Balancer{{Name: "front", URLs: c.urls}})
		s.look(2, c.after)
		if got := s.Warnings(); len(got) != c.want {
			t.Errorf("%v after %s: %q", c.urls, c.after, got)
		}
	}
	s.behind = []string{"web"}
	s.Configure([]Balancer{{Name: "front", URLs: []string{gone.URL}}})
	if got := s.Warnings(); len(got) > 0 {
		t.Errorf("a group may be offline by order: %q", got)
	}
}

// Nothing else tells of it: the Tomcats are healthy.
func TestTheOutageOfTheOnlyWebServerIsInTheHistory(t *testing.T) {
	s := newSite(t)
	told := s.told
	s.look(1, time.Second)
	s.jk.Stop()
	if s.look(3, time.Second); told() != "" {
		t.Errorf("during a restart: %q", told())
	}
	s.look(2, restartTime)
	s.elect()
	if s.look(3, restartTime); told() != "down" {
		t.Errorf("it stays away, and another node leads: %q", told())
	}
	s.jk = httpdtest.New(t, "tomcat1", "tomcat2")
	s.elect()
	if s.look(2, time.Second); told() != "downserved" {
		t.Errorf("it is back: %q", told())
	}
	s.jk.Stop()
	s.look(2, restartTime)
	s.Configure(nil)
	if s.look(2, time.Second); told() != "downserveddownserved" {
		t.Errorf("it is gone for good, and taken out of the file: %q", told())
	}
}

// httpd has the former address of a Tomcat. Clients notice that only when the other one fails.
func TestAHealthyServiceThatAWebServerDoesNotReachIsAWarning(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(*site)
		want bool
	}{
		"while clients ask":        {func(s *site) { s.ask(20, 5*time.Second) }, true},
		"before it is tried again": {func(s *site) { s.ask(12, 5*time.Second) }, false},
		"without clients":          {func(s *site) { s.look(60, 5*time.Second); s.ask(1, time.Second) }, false},
		"it is not healthy":        {func(s *site) { s.unready = true; s.ask(20, 5*time.Second) }, false},
	} {
		s := newSite(t)
		s.shared()
		s.jk.Do(func() { s.jk.Members[1].State = "ERR" })
		c.do(s)
		if got := s.Warnings(); strings.Contains(fmt.Sprint(got), "gets no answer of its service") != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// A firewall or SELinux keeps httpd from the Tomcats, whose own probes pass.
func TestAWebServerThatServesNobodyIsInTheHistory(t *testing.T) {
	errs := func(s *site, states ...string) {
		s.jk.Do(func() { s.jk.Members[0].State, s.jk.Members[1].State = states[0], states[1] })
	}
	for name, c := range map[string]struct {
		do   func(*site)
		want string
	}{
		"it reaches no Tomcat": {func(s *site) { errs(s, "ERR", "ERR/REC"); s.ask(5, 5*time.Second) }, "down"},
		"and then again": {func(s *site) {
			errs(s, "ERR", "ERR")
			s.ask(5, 5*time.Second)
			s.look(3, errorExpiry)
			errs(s, "ERR", "OK")
			s.ask(1, time.Second)
		}, "downserved"},
		"it reaches one":   {func(s *site) { errs(s, "ERR", "OK"); s.ask(5, 5*time.Second) }, ""},
		"for a short time": {func(s *site) { errs(s, "ERR", "ERR"); s.ask(5, time.Second) }, ""},
		"old errors, and the first client in the morning": {func(s *site) {
			errs(s, "ERR", "ERR")
			s.look(20, 10*time.Second)
			s.ask(1, time.Second)
			s.look(5, 5*time.Second)
		}, ""},
		"the Tomcats are not healthy: their group says so": {func(s *site) {
			s.unready = true
			errs(s, "ERR", "ERR")
			s.ask(5, 5*time.Second)
			s.unready = false
			s.ask(2, 5*time.Second)
		}, ""},
		"it answers with a fault of its own": {func(s *site) {
			s.jk.Do(func() { s.jk.Off = true })
			s.look(2, restartTime)
		}, "down"},
	} {
		s := newSite(t)
		s.look(2, time.Second)
		c.do(s)
		if got := s.told(); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
		if s.look(2, errorExpiry); strings.Contains(fmt.Sprint(s.Warnings()), "no web server of") != (c.want == "down") {
			t.Errorf("%s: the status warns of %q", name, s.Warnings())
		}
		if slices.ContainsFunc(s.Servers(), func(w Server) bool { return w.Outage }) != (c.want == "down") {
			t.Errorf("%s: the status has %+v", name, s.Servers())
		}
	}
}

// told are the causes of all events.
func (s *site) told() (causes string) {
	for _, e := range s.st.Events {
		causes += string(e.Reason.Cause)
	}
	return causes
}

// The first report after a boot names no group yet, so nothing speaks against the service.
func TestALostServiceIsBackOnlyWhenItHasBeenReadyForAWhile(t *testing.T) {
	now := time.Unix(1, 0)
	h := health{}.next(Lost, now)
	for i, c := range []Condition{Lost, Ready, Unwell, Ready, Ready} {
		now = now.Add(settleTime)
		if h = h.next(c, now); h.lost != (i < 4) {
			t.Errorf("look %d: %+v", i+1, h)
		}
	}
}
