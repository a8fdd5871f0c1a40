package explain

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// TestValidate has what each check looks at as a sentence: what is wrong, and what is said of it.
func TestValidate(t *testing.T) {
	withFilter := func(s *api.Status) {
		s.Timing, _ = lease.Derive(lease.LAN, lease.Filter, lease.Overrides{})
		for i := range s.Nodes {
			s.Nodes[i].Abilities = cluster.Abilities{{Name: cluster.AbilityFilter}}
		}
	}
	for name, c := range map[string]struct {
		set  func(s *api.Status)
		want Result
		line string // check, subject and part of the detail
	}{
		"a healthy cluster":                              {func(*api.Status) {}, "ok", "health :"},
		"an answer without the leader":                   {func(s *api.Status) { s.Stale = true }, "error", "health :"},
		"a member is down, but that is not recorded yet": {func(s *api.Status) { s.Nodes[1].State = "down" }, "warn", "health :"},
		"a member is paused": {func(s *api.Status) {
			s.Nodes[1].Notes = []catalog.Message{catalog.New(catalog.NodeIsPaused, "node", "n2")}
		}, "warn", "advice n2: Node n2 is paused"},
		"no voter to spare": {func(s *api.Status) { s.Quorum.Alive = 2 }, "warn", "advice : The cluster loses quorum"},
		"no witness":        {func(s *api.Status) { s.Nodes, s.Quorum.Dynamic = s.Nodes[:2], true }, "warn", "advice : The cluster has no witness"},
		"no quorum":         {func(s *api.Status) { s.Quorum.Alive = 1 }, "error", "health :"},
		"two versions":      {func(s *api.Status) { s.Nodes[1].Version = "0.1.0" }, "warn", "advice : The nodes run different"},
		"lifetime, and who could not": {func(*api.Status) {}, "ok",
			"split-brain n2: the nftables filter is not available: no nf_tables"},
		"lifetime, and all could": {func(s *api.Status) {
			withFilter(s)
			s.Timing, _ = lease.Derive(lease.LAN, lease.Address, lease.Overrides{})
		}, "ok", "split-brain : address lifetime. If a node becomes unreachable, failover starts after 2.5s. All " +
			"nodes support the faster nftables filter"},
		"gate, fast": {func(s *api.Status) {
			withFilter(s)
			s.Timing, _ = lease.Derive(lease.Fast, lease.Filter, lease.Overrides{})
		},
			"ok", "split-brain : nftables filter. If a node becomes unreachable, failover starts after 126ms"},
		"gate": {withFilter, "ok", "split-brain : nftables filter. If a node becomes unreachable, failover starts after 2.5s"},
		"gate, and an agent is starting": {func(s *api.Status) {
			withFilter(s)
			s.Nodes[1].Abilities = nil
		}, "ok", "split-brain : nftables filter"},
		"gate, and the witness cannot": {func(s *api.Status) { withFilter(s); s.Nodes[2].Abilities = nil }, "ok",
			"split-brain : nftables filter"},
		"gate, and one is slower": {func(s *api.Status) {
			withFilter(s)
			n := &s.Nodes[1]
			n.Enforcement = "agent, supervisor only"
			n.Abilities = cluster.Abilities{{Name: cluster.AbilityFilter, Error: "Windows has no filter"}}
			n.TakeoverWait = 2 * time.Second
		}, "ok", "split-brain n2: Windows has no filter: agent, supervisor only. If this node becomes unreachable, " +
			"failover starts after 2s"},
		"no group":         {func(s *api.Status) { s.Groups = nil }, "warn", "advice : No groups are configured"},
		"a group is down":  {func(s *api.Status) { s.Groups[0].Availability = cluster.Down }, "error", "health :"},
		"maintenance mode": {func(s *api.Status) { s.Maintenance = cluster.Maintenances{{}} }, "warn", "advice : Maintenance mode is on"},
		"nowhere to go":    {func(s *api.Status) { s.Groups[0].Standbys = nil }, "warn", "advice web: Group web has no standby"},
		"the group has failed on its standby": {func(s *api.Status) {
			s.Groups[0].Notes = []catalog.Message{catalog.New(catalog.NoteFailedOnStandby, "node", "n2")}
		}, "warn", "advice n2:"},
		"a note needs no action": {func(s *api.Status) {
			s.Groups[0].Notes = []catalog.Message{catalog.New(catalog.NoteFailoversLeft)}
		}, "ok", "health :"},
	} {
		t.Run(name, func(t *testing.T) {
			st := apitest.HealthyStatus(time.Unix(0, 0))
			c.set(&st)
			v := Validate(st, nil)
			if v.Result != c.want {
				t.Errorf("verdict %s, want %s: %+v", v.Result, c.want, v.Checks)
			}
			found := false
			for _, check := range v.Checks {
				found = found || strings.HasPrefix(check.Check+" "+check.Subject+": "+check.Detail, c.line)
				if check.Result == "" || check.Detail == "" {
					t.Errorf("incomplete: %+v", check)
				}
			}
			if !found {
				t.Errorf("no check contains %q: %+v", c.line, v.Checks)
			}
		})
	}
}

func TestValidateListsEveryKindOfIncident(t *testing.T) {
	for _, kind := range catalog.Kinds() {
		st := apitest.HealthyStatus(time.Unix(0, 0))
		apitest.AddIncident(&st, incident.New(kind.Code, incident.Subject{Node: "n1"}))
		want := Warn
		if kind.Severity == catalog.Critical {
			want = Error
		}
		v := Validate(st, nil)
		if c := v.Checks[0]; v.Result != want || c.Code != kind.Code || !strings.Contains(c.Detail, st.Incidents[0].Remedy) {
			t.Errorf("%s: %+v", kind.Code, v)
		}
	}
}

func TestWhatWasNotObservedIsNotOK(t *testing.T) {
	st := apitest.HealthyStatus(time.Unix(0, 0))
	st.Groups[0].Resources = append(st.Groups[0].Resources, api.ResourceStatus{Type: "tomcat", Node: "n1"})
	v := Validate(st, []tomcatlint.Finding{{Check: "tomcat", Subject: "n1", Text: "passed"}})
	if last := v.Checks[len(v.Checks)-1]; v.Result != OK || last.Subject != "n2" || last.Result != NotChecked {
		t.Errorf("a cold standby: %+v", v)
	}
	st.Stale = true
	for _, c := range Validate(st, nil).Checks {
		if c.Result == OK {
			t.Errorf("without a leader: %+v", c)
		}
	}
}

func TestValidateReportsVerification(t *testing.T) {
	for why, want := range map[catalog.Code]Result{catalog.VerifyURLFails: Warn, catalog.VerifyNeverPassed: NotChecked} {
		st := apitest.HealthyStatus(time.Unix(0, 0))
		v := cluster.Verification{State: cluster.NotVerified, Why: catalog.New(why)}
		st.Groups[0].Verification = api.Verification{State: v.State, Summary: v.Summary("web")}
		checks := Validate(st, nil).Checks
		if !slices.ContainsFunc(checks, func(c Check) bool { return c.Subject == "web" && c.Result == want }) {
			t.Errorf("%s: %+v", why, checks)
		}
	}
}

// An only voter that cannot write has no leader's view of the other member.
func TestFailingDiskIsNotBlamedOnAnotherNode(t *testing.T) {
	st := apitest.HealthyStatus(time.Unix(0, 0))
	st.Stale, st.Nodes = true, st.Nodes[:2]
	st.Nodes[1].State, st.Nodes[1].Voter = api.NodeUnknown, false
	st.Groups[0].Standbys = []api.StandbyStatus{{Node: "n2", Why: catalog.New(catalog.NoteStandbyUnknown, "node", "n2")}}
	apitest.AddIncident(&st, incident.New(catalog.DiskFailing, incident.Subject{Node: "n1"}))

	v := Validate(st, nil)
	for _, c := range v.Checks {
		if strings.Contains(c.Subject+c.Detail, "n2") {
			t.Errorf("%+v", c)
		}
	}
	if !slices.ContainsFunc(v.Checks, func(c Check) bool { return strings.Contains(c.Detail, "disk-failing") }) {
		t.Errorf("the cause is missing: %+v", v)
	}
}
