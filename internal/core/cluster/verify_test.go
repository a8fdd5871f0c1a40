package cluster_test

import (
	"slices"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// observe builds a report from words such as "vip=failed", "n2=passed" and "n2=connects".
func observe(words string) cluster.Report {
	var all []cluster.Observation
	for word := range strings.FieldsSeq(words) {
		node, result, _ := strings.Cut(word, "=")
		all = append(all, cluster.Observation{Node: strings.TrimPrefix(node, "vip"), Result: cluster.OutsideResult(result),
			Epoch: 2, Connects: result == "connects"})
	}
	return cluster.Report{Outside: map[string][]cluster.Observation{"web": all}}
}

func TestVerify(t *testing.T) {
	alerted := func(s *cluster.State) {
		s.Incidents.Open = []incident.Incident{{Condition: incident.New(catalog.GroupUnreachable, incident.Subject{Group: "web"})}}
	}
	moved := func(s *cluster.State) { s.Groups["web"] = cluster.GroupState{Owner: "n1", Epoch: 3} }
	for name, c := range map[string]struct {
		owner, standby, witness string
		edit                    func(*cluster.State)
		want                    cluster.VerificationState
		why                     catalog.Code
		cutOff                  string
		move, standbyLost       bool
	}{
		"all pass":        {standby: "vip=passed", witness: "vip=passed n2=passed", want: cluster.Verified},
		"no observer":     {want: cluster.NotVerified, why: catalog.VerifyNoObserver},
		"never reachable": {standby: "vip=never-passed", want: cluster.NotVerified, why: catalog.VerifyNeverPassed},
		"a short pause":   {standby: "vip=failing", want: cluster.NotVerified, why: catalog.VerifyFailing},
		"the first check": {standby: "vip=pending", want: cluster.NotVerified, why: catalog.VerifyPending},
		"results of the previous owner": {standby: "vip=failed", edit: moved,
			want: cluster.NotVerified, why: catalog.VerifyNoObserver},
		"a firewall on the owner": {owner: "n2=passed", standby: "vip=failed", want: cluster.Unreachable, move: true},
		"the owner has no default route": {standby: "vip=passed", witness: "vip=failed n1=failed n2=passed",
			want: cluster.Unreachable, move: true},
		"the same with a cold standby": {standby: "vip=passed", witness: "vip=failed n2=connects",
			want: cluster.Unreachable, move: true},
		"only the word of the witness": {standby: "vip=passed", witness: "vip=failed", want: cluster.Unreachable},
		"both members block the clients": {standby: "vip=passed", witness: "vip=failed n1=connects n2=failed",
			want: cluster.Unreachable, standbyLost: true},
		"the witness is cut off": {standby: "vip=passed", witness: "vip=failed n1=failed n2=failed",
			want: cluster.Verified, cutOff: "w"},
		"the standby is cut off": {owner: "n2=failed", standby: "vip=failed", witness: "vip=passed n2=failed",
			want: cluster.Verified, cutOff: "n2", standbyLost: true},
		"the owner is cut off": {owner: "n2=failed", standby: "vip=failed", witness: "vip=failed n2=passed",
			want: cluster.Unreachable, move: true},
		"one of two members is cut off": {owner: "n2=failed", standby: "vip=failed", want: cluster.Unreachable, standbyLost: true},
		"the standby has no default route": {owner: "n2=passed", standby: "vip=passed", witness: "vip=passed n2=failed",
			want: cluster.Verified, standbyLost: true},
		"an alert outlasts its observer": {edit: alerted, want: cluster.Unreachable},
		"an alert awaits all results":    {standby: "vip=passed", witness: "vip=pending", edit: alerted, want: cluster.Unreachable},
		"an alert is disproved":          {standby: "vip=passed", edit: alerted, want: cluster.Verified},
	} {
		g := cluster.GroupPolicy{Name: "web", HasOutsideCheck: true}
		s := cluster.State{
			Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember},
				"w": {Role: cluster.RoleWitness}},
			Groups: map[string]cluster.GroupState{"web": {Owner: "n1", Epoch: 2}},
		}
		if c.edit != nil {
			c.edit(&s)
		}
		words := map[string]string{"n1": c.owner, "n2": c.standby, "w": c.witness}
		observers := s.Observers(func(node string) (cluster.Report, bool) { return observe(words[node]), true })
		reports := reportsByNode{"n1": {Steady: true}}

		v := cluster.Verify(g, &s, cluster.Assessment{Availability: cluster.Up, Node: "n1"}, reports, observers)
		if v.State == cluster.Unreachable && len(v.By) == 0 {
			t.Errorf("%s: the result for decisions depends on an incident", name)
		}
		v = v.WithOpenAlert("web", &s)
		if v.State != c.want || v.Why.Code != c.why || !slices.Equal(v.CutOff, strings.Fields(c.cutOff)) || v.JustifiesMoveTo("n2") != c.move {
			t.Errorf("%s: got %+v", name, v)
		}
		if why := cluster.VerifyStandby("web", "n2", &s, observers); why.IsZero() == c.standbyLost {
			t.Errorf("%s: the standby is unreachable: %q", name, why)
		}
		v = cluster.Verify(g, &s, cluster.Assessment{Availability: cluster.Down, Node: "n1"}, reports, observers)
		if v.State != cluster.NotVerified {
			t.Errorf("%s: a group that is down on its owner is %s", name, v.State)
		}
	}
}

// The checks from outside can reach their threshold before the probes on the owner do, as when the database is down.
func TestFailingProbeOnOwnerExplainsFailedChecks(t *testing.T) {
	g := cluster.GroupPolicy{Name: "web", HasOutsideCheck: true, Resources: []cluster.ResourcePolicy{{Name: "tomcat"}}}
	s := cluster.State{
		Nodes:  map[string]cluster.NodeState{"n2": {Role: cluster.RoleMember}},
		Groups: map[string]cluster.GroupState{"web": {Owner: "n1", Epoch: 2}},
	}
	observers := s.Observers(func(string) (cluster.Report, bool) { return observe("vip=failed"), true })
	for probes, want := range map[string]cluster.VerificationState{
		"":     cluster.Unreachable,
		"http": cluster.NotVerified,
	} {
		reports := reportsByNode{"n1": {Steady: true, Resources: map[string]cluster.ResourceReport{"tomcat": {SuspectProbes: strings.Fields(probes)}}}}
		v := cluster.Verify(g, &s, cluster.Assessment{Availability: cluster.Up, Node: "n1"}, reports, observers)
		if v.State != want {
			t.Errorf("the suspect probes are %q: got %s, want %s", probes, v.State, want)
		}
	}
}

func TestVerifyURLThatNeverPassed(t *testing.T) {
	g := cluster.GroupPolicy{Name: "web", HasOutsideCheck: true, HasVerifyURL: true}
	s := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1"}}}
	for want, o := range map[catalog.Code]cluster.Observation{
		catalog.OutsideHTTPStatus:      {Result: cluster.OutsideNeverPassed, HTTPStatus: 404},
		catalog.OutsideNameNotResolved: {Result: cluster.OutsideSkipped, Error: cluster.CheckNameNotResolved},
	} {
		observers := []cluster.Observer{{Node: "n2", Report: &cluster.Report{Outside: map[string][]cluster.Observation{"web": {o}}}}}
		v := cluster.Verify(g, &s, cluster.Assessment{Availability: cluster.Up, Node: "n1"}, reportsByNode{}, observers)
		if v.Why.Code != catalog.VerifyURLFails || !v.Why.Contains(want) {
			t.Errorf("got %q, want %s", v.Why, want)
		}
	}
}

func TestFailedChecksThatOnlyAlert(t *testing.T) {
	g := cluster.GroupPolicy{Name: "web", HasOutsideCheck: true}
	s := cluster.State{
		Nodes:  map[string]cluster.NodeState{"n2": {Role: cluster.RoleMember}},
		Groups: map[string]cluster.GroupState{"web": {Owner: "n1"}},
	}
	for name, c := range map[string]struct {
		seen       cluster.Observation
		hasClients bool
		want       cluster.VerificationState
	}{
		"nobody connects":     {cluster.Observation{}, false, cluster.Unreachable},
		"clients connect":     {cluster.Observation{}, true, cluster.Doubtful},
		"clients get errors":  {cluster.Observation{WrongResponse: true}, true, cluster.Unreachable},
		"a DNS error":         {cluster.Observation{Error: cluster.CheckNameNotResolved}, false, cluster.Doubtful},
		"a certificate error": {cluster.Observation{Error: cluster.CheckCertificateRejected, WrongResponse: true}, false, cluster.Doubtful},
	} {
		c.seen.Result = cluster.OutsideFailed
		observers := []cluster.Observer{{Node: "n2", Report: &cluster.Report{Outside: map[string][]cluster.Observation{"web": {c.seen}}}}}
		reports := reportsByNode{"n1": {Steady: true, HasNewClients: c.hasClients}}
		v := cluster.Verify(g, &s, cluster.Assessment{Availability: cluster.Up, Node: "n1"}, reports, observers)
		if v.State != c.want || v.JustifiesMove() != (c.want == cluster.Unreachable) {
			t.Errorf("%s: got %+v", name, v)
		}
	}
}

func TestChecksArePendingJustAfterAMove(t *testing.T) {
	g := cluster.GroupPolicy{Name: "web", HasOutsideCheck: true}
	v := cluster.Verify(g, &cluster.State{}, cluster.Assessment{Availability: cluster.Up, Node: "n1"}, reportsByNode{"n1": {}}, nil)
	if v.Why.Code != catalog.VerifyPending {
		t.Errorf("got %s", v.Why)
	}
}
