package explain

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

// Result is the outcome of one check.
type Result string

const (
	OK    Result = "ok"
	Warn  Result = "warn"  // The cluster works, but would not survive every failure that it should.
	Error Result = "error" // Something does not work now.
	// NotChecked means that the check could not be performed. It does not affect the result of the validation.
	NotChecked Result = "not checked"
)

// Check is one checked property (WSFC: a test of Test-Cluster).
type Check struct {
	Check   string `json:"check"`   // A stable identifier.
	Subject string `json:"subject"` // A node or group, or empty for the cluster.
	Result  Result `json:"result"`
	Detail  string `json:"detail"` // The observation, with advice unless the result is OK.

	Code catalog.Code `json:"code,omitempty"` // The catalog entry of an incident or of advice.
}

// Validation is the output of `hactl validate`.
type Validation struct {
	Cluster string  `json:"cluster"`
	Result  Result  `json:"result"` // The worst result of all checks.
	Checks  []Check `json:"checks"`
}

// Validate lists the health and the incidents of a status, advice about risks that are not incidents, and the nodes'
// findings. It does not judge nodes and groups itself, so it cannot contradict `hactl status`.
func Validate(st api.Status, found []tomcatlint.Finding) Validation {
	health := st.AssessHealth()
	results := map[api.Health]Result{api.HealthOK: OK, api.HealthDegraded: Warn, api.HealthDown: Error}
	v := Validation{Cluster: st.Cluster, Result: OK}

	// An incident says more than the health, but is recorded only a moment after its cause is visible.
	for _, in := range st.Incidents {
		c := finding(Warn, "incident", cmp.Or(in.Subject.Node, in.Subject.Group), "%s (%s). %s %s", in.Summary, in.Code, in.Cause, in.Remedy)
		c.Code = in.Code
		if in.Severity == catalog.Critical {
			c.Result = Error
		}
		v.Checks = append(v.Checks, c)
	}
	if !slices.ContainsFunc(v.Checks, func(c Check) bool { return c.Result == Error || c.Result == results[health] }) {
		v.Checks = append(v.Checks, finding(results[health], "health", "", "`hactl status` shows the cluster as %s", health))
	}

	if st.Stale {
		v.Checks = append(v.Checks, finding(NotChecked, "advice", "", "%s", catalog.New(catalog.UncheckedStale)))
	} else {
		for _, m := range advise(st) {
			v.Checks = append(v.Checks, Check{Check: "advice", Subject: cmp.Or(m.Args["node"], m.Args["group"]), Result: Warn,
				Code: m.Code, Detail: m.Explain(nil)})
		}
		v.Checks = slices.Concat(v.Checks, describeLeaseEnforcement(st), describeVerification(st), describeSessions(st),
			describeHolding(st), checkPauses(st))
	}

	for _, f := range slices.Concat(found, missingTomcats(st, found)) {
		c := Check{Check: f.Check, Subject: f.Subject, Result: OK, Detail: f.Text}
		switch {
		case f.IsProblem:
			c.Result = Warn
		case f.NotChecked:
			c.Result = NotChecked
		}
		v.Checks = append(v.Checks, c)
	}
	for _, c := range v.Checks {
		switch {
		case c.Result == Error:
			v.Result = Error
		case c.Result == Warn && v.Result == OK:
			v.Result = Warn
		}
	}
	return v
}

// describeSessions says how a cold Tomcat can keep its sessions. A Tomcat that saves none gets no warning, because the
// application may have no sessions or store them itself.
func describeSessions(st api.Status) (checks []Check) {
	for _, g := range st.Groups {
		if nodes := strings.Join(g.SessionsNeedSelftest, ", "); nodes != "" {
			m := catalog.New(catalog.SessionsNeedSelftest, "group", g.Name, "nodes", nodes)
			checks = append(checks, Check{Check: "session", Subject: g.Name, Result: Warn, Code: m.Code, Detail: m.Explain(nil)})
			continue
		}
		if g.Sessions == cluster.SessionsLost && slices.ContainsFunc(g.Standbys, func(s api.StandbyStatus) bool { return s.Cold }) {
			m := catalog.New(catalog.SessionsNotSaved, "group", g.Name)
			checks = append(checks, Check{Check: "session", Subject: g.Name, Result: OK, Code: m.Code, Detail: m.Explain(nil)})
		}
	}
	return checks
}

// describeHolding names the members on which the clients of a cold group cannot wait for its start.
func describeHolding(st api.Status) (checks []Check) {
	for _, g := range st.Groups {
		for _, node := range slices.Sorted(maps.Keys(g.Hold.Unavailable)) {
			m := catalog.New(catalog.HoldUnavailable, "group", g.Name, "node", node).With(catalog.Quote(g.Hold.Unavailable[node]))
			checks = append(checks, Check{Check: "hold", Subject: g.Name, Result: OK, Code: m.Code, Detail: m.Explain(nil)})
		}
	}
	return checks
}

// missingTomcats returns a finding for each node that can run a resource of type tomcat, but has no finding about one.
func missingTomcats(st api.Status, found []tomcatlint.Finding) (missing []tomcatlint.Finding) {
	covered := map[string]bool{"": true} // A group may have no owner.
	for _, f := range found {
		covered[f.Subject] = covered[f.Subject] || f.Check == "tomcat"
	}
	for _, g := range st.Groups {
		if !slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool { return r.Type == "tomcat" }) {
			continue
		}
		nodes := []string{g.Owner}
		for _, s := range g.Standbys {
			nodes = append(nodes, s.Node)
		}
		for _, node := range nodes {
			if !covered[node] {
				covered[node] = true
				missing = append(missing, tomcatlint.Unchecked("tomcat", node, catalog.New(catalog.UncheckedNoTomcat)))
			}
		}
	}
	return missing
}

func finding(v Result, check, subject, format string, args ...any) Check {
	return Check{Check: check, Subject: subject, Result: v, Detail: fmt.Sprintf(format, args...)}
}

// advise returns the notes of the status that ask for an action, and the risks of the cluster's setup.
func advise(st api.Status) []catalog.Message {
	advice := slices.DeleteFunc(Notes(st, st.Groups...), func(m catalog.Message) bool { return m.Remedy(nil, nil) == "" })
	for _, m := range st.Maintenance {
		advice = append(advice, api.MaintenanceNote(m))
	}

	switch q := st.Quorum; {
	case q.Dynamic && len(st.Nodes) == 2 && q.Witness == nil:
		advice = append(advice, catalog.New(catalog.AdviceNoWitness))
	case q.FailureTolerance() == 0 && !st.HasIncident(catalog.TwoVoters):
		advice = append(advice, catalog.New(catalog.AdviceNoSpareVoter))
	}

	var versions []string
	for _, n := range st.Nodes {
		if n.Version != "" && !slices.Contains(versions, n.Version) {
			versions = append(versions, n.Version)
		}
	}
	if len(versions) > 1 {
		advice = append(advice, catalog.New(catalog.AdviceMixedVersions, "versions", versions))
	}

	if len(st.Groups) == 0 {
		advice = append(advice, catalog.New(catalog.AdviceNoGroups))
	}
	for _, g := range st.Groups {
		if len(g.Standbys) == 0 && !g.Offline {
			advice = append(advice, catalog.New(catalog.AdviceSingleOwner, "group", g.Name))
		}
		if summary := g.Verification.Summary; summary.Contains(catalog.VerifyURLFails) {
			advice = append(advice, catalog.New(catalog.AdviceVerifyURL, "group", g.Name).With(summary))
		}
	}
	return advice
}

// describeLeaseEnforcement states which layer is used, and which members work without the nftables filter.
func describeLeaseEnforcement(st api.Status) []Check {
	layer := "address lifetime"
	if st.Timing.Layer == lease.Filter {
		layer = "nftables filter"
	}
	out := []Check{finding(OK, "split-brain", "", "%s. If a node becomes unreachable, failover starts after %s",
		layer, timefmt.Duration(st.Timing.TakeoverWait(0)))}

	allHaveFilter := true
	for _, n := range st.Nodes {
		if n.Role == cluster.RoleWitness || n.Abilities.Has(cluster.AbilityFilter) {
			continue
		}
		allHaveFilter = false
		switch {
		case n.TakeoverWait > 0:
			out = append(out, finding(OK, "split-brain", n.Name, "%s: %s. If this node becomes unreachable, failover starts after %s",
				n.Abilities.WhyNot(cluster.AbilityFilter), n.Enforcement, timefmt.Duration(n.TakeoverWait)))
		case n.Abilities.Lacks(cluster.AbilityFilter) && st.Timing.Layer != lease.Filter:
			out = append(out, finding(OK, "split-brain", n.Name, "the nftables filter is not available: %s", n.Abilities.WhyNot(cluster.AbilityFilter)))
		}
	}
	if allHaveFilter && st.Timing.Layer != lease.Filter {
		out[0].Detail += `. All nodes support the faster nftables filter. To use it, apply the configuration with lease_enforcement = "auto"`
	}
	return out
}

// describeVerification states which groups other nodes reach, and which they cannot check. A failed check is an incident.
func describeVerification(st api.Status) (out []Check) {
	for _, g := range st.Groups {
		switch v := g.Verification; {
		case v.State == cluster.Verified:
			out = append(out, finding(OK, "outside", g.Name, "%s", v.Summary))
		case v.State == cluster.NotVerified && !g.Offline && !v.Summary.Contains(catalog.VerifyURLFails):
			out = append(out, finding(NotChecked, "outside", g.Name, "%s", v.Summary))
		}
	}
	return out
}
