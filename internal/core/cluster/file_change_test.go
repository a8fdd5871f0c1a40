package cluster

import (
	"strings"
	"testing"
	"time"
)

func TestWayBackIsOfferedOnlyIfTheClusterWouldTakeIt(t *testing.T) {
	failedMigration := Deployment{Group: "web", NoRollback: true, Result: DeploymentFailed}
	for name, c := range map[string]struct {
		edit func(*State, *Copy)
		want WayBack
		text string
	}{
		"a cold standby": {func(*State, *Copy) {}, WayBackSync, "moves all users to b. a keeps a copy"},
		"a hot standby":  {func(_ *State, c *Copy) { c.Target.Service = ServiceWorks }, WayBackSync, "`hactl sync --from b /shop.war`"},
		"many files":     {func(_ *State, c *Copy) { c.Change.Paths, c.Change.More = "", 7 }, WayBackSync, "`hactl config drift`"},
		"a certificate": {func(_ *State, c *Copy) {
			c.Change.IsKey, c.Change.PreviousExpiry = true, time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
		}, WayBackSync, "expires at 2030-01-02T00:00:00Z. If you need the new key or certificate"},

		"maintenance mode":  {func(s *State, _ *Copy) { s.Maintenance = Maintenances{{}} }, WayBackManual, "undo the change on a; b has"},
		"Windows":           {func(_ *State, c *Copy) { c.Source.NeedsManualCopy = true }, WayBackManual, ""},
		"a paused standby":  {func(s *State, _ *Copy) { s.Nodes["b"] = NodeState{Role: RoleMember, Admin: AdminPaused} }, WayBackManual, ""},
		"a failing standby": {func(_ *State, c *Copy) { c.Target.Service = ServiceFailing }, WayBackManual, ""},
		"a new application beside one that works": {func(_ *State, c *Copy) {
			c.Source.Service, c.Change.Outcome, c.Change.IsAdded = ServiceWorks, OutcomePartlyFailed, true
		}, WayBackManual, "move the new file"},
		"a lost member": {func(s *State, _ *Copy) { s.Nodes["c"] = NodeState{Role: RoleMember, Lost: true} }, WayBackManual, ""},
		"a failed start on the standby": {func(s *State, _ *Copy) {
			s.Groups["web"] = GroupState{Owner: "a", Recovery: Recovery{}.WithFailure("b", Failure{Kind: FailedToStart})}
		}, WayBackManual, ""},

		"no version that has worked": {func(_ *State, c *Copy) { c.Change.HasPrevious = false }, "", ""},
		"a running deployment":       {func(s *State, _ *Copy) { s.Rolling = &RollingRun{Deployment: &Deployment{Group: "web"}} }, "", ""},
		"--no-rollback has failed":   {func(s *State, _ *Copy) { s.Deployments = []Deployment{failedMigration} }, "", ""},
		"a missed migration":         {func(_ *State, c *Copy) { c.Target.MissedMigration = true }, "", ""},
	} {
		member := NodeState{Role: RoleMember, Admin: AdminUp}
		s := State{Nodes: map[string]NodeState{"a": member, "b": member}, Groups: map[string]GroupState{"web": {Owner: "a"}},
			Policy: Policy{Groups: []GroupPolicy{{Name: "web"}}}}
		copied := Copy{Group: "web", From: "a", To: "b", Source: MemberCondition{Service: ServiceFailing}, Target: MemberCondition{Service: ServiceIdle},
			Change: FileChange{Outcome: OutcomeFailed, IsApplication: true, HasPrevious: true, Files: []string{"/shop.war"}, Paths: "/shop.war"}}
		c.edit(&s, &copied)

		advice := s.AdviseOnCopy(copied)
		text := advice.Describe().Explain(nil)
		if advice.Direction != DirectionUndo || advice.WayBack != c.want || !strings.Contains(text, c.text) {
			t.Errorf("%s: the direction is %s, and the way back is %q: %s", name, advice.Direction, advice.WayBack, text)
		}
		if !strings.Contains(text, "/shop.war") || c.want != WayBackSync && strings.Contains(text, "hactl sync") {
			t.Errorf("%s: %s", name, text)
		}
	}
}

func TestProxyDoesNotHideTheConditionOfItsTomcat(t *testing.T) {
	g := GroupPolicy{Name: "web", Resources: []ResourcePolicy{{Name: "apache", RunOn: RunOnOwner}, {Name: "tomcat", RunOn: RunOnOwner, RecoveryWait: time.Minute}}}
	now := time.Unix(1e9, 0)
	failsProbes, waits := ResourceReport{State: StateOnline, Health: HealthFailing}, ResourceReport{State: StateOffline}
	for _, c := range []struct {
		apache, tomcat ResourceReport
		want           ServiceCondition
	}{
		{failsProbes, ResourceReport{State: StateOnlinePending}, ServiceStarting},
		{failsProbes, ResourceReport{State: StateOffline, StoppedManually: true}, ServiceStopped},
		{failsProbes, ResourceReport{State: StateOnline}, ServiceFailing},
		{failsProbes, ResourceReport{State: StateOnline, Since: now.Add(-time.Second)}, ServiceStarting},
		{failsProbes, ResourceReport{State: StateUnknown, Health: HealthFailing, RestartedExternally: true}, ServiceStarting},
		{waits, ResourceReport{State: StateOnlinePending, OverdueAfter: time.Minute}, ServiceFailing},
		{waits, failsProbes, ServiceFailing},
		{waits, ResourceReport{State: StateOnline}, ServiceStarting},
	} {
		report := GroupReport{Resources: map[string]ResourceReport{"apache": c.apache, "tomcat": c.tomcat}}
		if got := FindServiceCondition(g, GroupState{Owner: "a"}, "a", report, now); got != c.want {
			t.Errorf("Apache %+v, Tomcat %+v: got %s, want %s", c.apache, c.tomcat, got, c.want)
		}
	}
}

// The evidence about a file is some seconds older than the condition of its member.
func TestUntriedChangeIsCopiedOnlyFromAStandbyThatWorksOrIsIdle(t *testing.T) {
	s := State{Groups: map[string]GroupState{"web": {Owner: "b"}}}
	for service, want := range map[ServiceCondition]bool{ServiceWorks: true, ServiceIdle: true, ServiceUnknown: true,
		ServiceStarting: false, ServiceDeploying: false, ServiceStopped: false, ServiceFailing: false} {
		for _, outcome := range []Outcome{OutcomeNotLoaded, OutcomeLoaded} {
			advice := s.AdviseOnCopy(Copy{Group: "web", From: "a", To: "b", Change: FileChange{Outcome: outcome}, Source: MemberCondition{Service: service}})
			if advice.Direction.AdvisesCopy() != want {
				t.Errorf("%s and %s: the direction is %s", service, outcome, advice.Direction)
			}
		}
	}
}
