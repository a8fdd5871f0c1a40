package explain

import (
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/tomcatlint"
)

// Result is the outcome of one check.
type Result string

const (
	OK    Result = "ok"
	Warn  Result = "warn"  // The cluster works, but would not survive every failure that it should.
	Fault Result = "fault" // Something does not work now.
)

// Check is one checked property (WSFC: a test of Test-Cluster).
type Check struct {
	Check   string `json:"check"`   // A stable identifier.
	Subject string `json:"subject"` // A node or group, or empty for the cluster.
	Verdict Result `json:"verdict"`
	Detail  string `json:"detail"` // The observation, with advice unless the result is OK.
}

// Validation is the output of `hactl validate`.
type Validation struct {
	Cluster string  `json:"cluster"`
	Verdict Result  `json:"verdict"` // The worst result of all checks.
	Checks  []Check `json:"checks"`
}

// Validate checks the status of a running cluster and adds the nodes' findings. Every check yields at least
// one entry, even if it passes.
func Validate(st api.Status, found []tomcatlint.Finding) Validation {
	if text := st.EvictionWarning(); text != "" {
		return Validation{Cluster: st.Cluster, Verdict: Fault, Checks: []Check{finding(Fault, "member", st.Node, "%s", text)}}
	}
	v := Validation{Cluster: st.Cluster, Verdict: OK}
	for _, check := range []func(api.Status) []Check{checkLeader, checkNodes, checkQuorum, checkVersions, checkKernelLease,
		checkConfig, checkGroups, checkMaintenance, checkStandbys, checkPauses, checkReports} {
		v.Checks = append(v.Checks, check(st)...)
	}
	for _, f := range found {
		c := Check{Check: f.Check, Subject: f.Subject, Verdict: OK, Detail: f.Text}
		if f.IsProblem {
			c.Verdict = Warn
		}
		v.Checks = append(v.Checks, c)
	}
	for _, c := range v.Checks {
		switch {
		case c.Verdict == Fault:
			v.Verdict = Fault
		case c.Verdict == Warn && v.Verdict == OK:
			v.Verdict = Warn
		}
	}
	return v
}

func finding(v Result, check, subject, format string, args ...any) Check {
	return Check{Check: check, Subject: subject, Verdict: v, Detail: fmt.Sprintf(format, args...)}
}

func checkLeader(st api.Status) []Check {
	switch {
	case st.Stale:
		return []Check{finding(Fault, "leader", "",
			"%s answers from its own copy: it cannot reach a leader, and what follows may be old", st.Node)}
	case st.Leader == "":
		return []Check{finding(Fault, "leader", "", "there is none")}
	}
	return []Check{finding(OK, "leader", "", "%s", st.Leader)}
}

// checkNodes checks whether every member responds.
func checkNodes(st api.Status) (out []Check) {
	voters := 0
	for _, n := range st.Nodes {
		if n.Voter {
			voters++
		}
	}
	for _, n := range st.Nodes {
		flags := ""
		if len(n.Flags) > 0 {
			flags = " (" + strings.Join(n.Flags, ", ") + ")"
		}
		switch n.State {
		case api.NodeUp:
			out = append(out, finding(OK, "member", n.Name, "responds%s", flags))
		case api.NodePaused:
			state := n.State
			if slices.ContainsFunc(n.Flags, api.IsDrainFlag) { // it is also paused
				state, flags = strings.Join(n.Flags, ", "), ""
			}
			out = append(out, finding(Warn, "member", n.Name,
				"is %s%s: `hactl node resume %s` when the work on it is done", state, flags, n.Name))
		case api.NodeJoining:
			out = append(out, finding(Warn, "member", n.Name, "has joined and has not responded yet: start had there; "+
				"if it runs, its firewall must let in (inbound) TCP %s", strings.Join(n.Addresses, " and ")))
		default:
			if slices.Contains(n.Flags, api.FlagMustRejoin) {
				out = append(out, finding(Fault, "member", n.Name, "%s", api.RejoinAdvice(n.Name)))
				break
			}
			out = append(out, finding(Fault, "member", n.Name,
				"is %s%s: start had there, and look at the network between the nodes", n.State, flags))
		}
		switch {
		case n.Voter || n.State == api.NodeJoining:
		case st.Quorum.Dynamic && st.Quorum.OnlyVoter != "": // checkQuorum explains it
		case voters >= 3 && n.Role == cluster.RoleWitness:
			out = append(out, finding(OK, "member", n.Name, "does not vote now: one witness does at most"))
		case voters >= 3 && voters%2 == 1: // the same rule by which package raft assigns votes
			out = append(out, finding(OK, "member", n.Name,
				"does not vote: %d others do, and it takes the place of one that stays away", voters))
		default:
			out = append(out, finding(Warn, "member", n.Name, "does not vote"))
		}
	}
	return out
}

func checkQuorum(st api.Status) []Check {
	q := st.Quorum
	v := OK
	switch spare := q.FailureTolerance(); {
	case spare < 0:
		v = Fault
	case spare == 0:
		v = Warn
	}
	text := q.Summary()
	if q.FaultTolerance != "" {
		text += ". " + q.FaultTolerance
	}
	if advice := st.LostVoterAdvice(); advice != "" {
		text += ". " + advice
	} else if q.FaultTolerance != "" && q.Dynamic && len(st.Nodes) == 2 {
		text += " For automatic failover after a crash, add a witness: `hactl token --role witness`"
	}
	return []Check{finding(v, "quorum", "", "%s", text)}
}

func checkVersions(st api.Status) []Check {
	var versions []string
	for _, n := range st.Nodes {
		if n.Version != "" && !slices.Contains(versions, n.Version) {
			versions = append(versions, n.Version)
		}
	}
	if len(versions) < 2 {
		return []Check{finding(OK, "version", "", "every node that responds runs %s", strings.Join(versions, ""))}
	}
	var out []Check
	for _, n := range st.Nodes {
		if n.Version != "" {
			out = append(out, finding(Warn, "version", n.Name, "runs %s: finish the upgrade", n.Version))
		}
	}
	return out
}

// checkKernelLease reports which layer is used, and which nodes do not support the shorter one.
func checkKernelLease(st api.Status) []Check {
	var without []api.NodeStatus
	var slower []Check
	unheard := 0
	for _, n := range st.Nodes {
		switch {
		case n.Role == cluster.RoleWitness:
		case !n.Responds():
			unheard++
		case n.TakeoverWait > 0:
			slower = append(slower, finding(OK, "kernel-lease", n.Name,
				"%s: %s; when it is silent it is replaced after %v",
				n.NoFilterReason, n.Enforcement, n.TakeoverWait))
		case !n.HasFilter:
			without = append(without, n)
		}
	}
	why := func(n api.NodeStatus) string {
		if n.NoFilterReason == "" {
			return "its agent does not say that its kernel carries the gate"
		}
		return n.NoFilterReason
	}
	if st.Timing.Layer == lease.Filter {
		out := []Check{finding(OK, "kernel-lease", "", "gate: a silent node is replaced after %v",
			st.Timing.TakeoverWait(0))}
		for _, n := range without {
			out = append(out, finding(Fault, "kernel-lease", n.Name,
				"owns nothing, its kernel does not carry the gate: %s", why(n)))
		}
		return append(out, slower...)
	}
	out := []Check{finding(OK, "kernel-lease", "", "address lifetime: a silent node is replaced after %v",
		st.Timing.TakeoverWait(0))}
	if len(without)+len(slower) == 0 && unheard == 0 {
		out[0].Detail += `; every node carries the gate: with lease_enforcement = "auto" the next apply takes it`
	}
	for _, n := range without {
		out = append(out, finding(OK, "kernel-lease", n.Name, "could not carry the gate: %s", why(n)))
	}
	return append(out, slower...)
}

// checkConfig checks whether the configuration is applied everywhere.
func checkConfig(st api.Status) []Check {
	var out []Check
	for _, n := range st.Nodes {
		switch {
		case !n.Responds():
		case n.Config == 0 && st.Config > 0:
			out = append(out, finding(Warn, "config", n.Name,
				"does not say that it follows version %d: is its agent older?", st.Config))
		case n.Config != st.Config:
			out = append(out, finding(Warn, "config", n.Name, "follows version %d, not %d", n.Config, st.Config))
		}
	}
	if len(out) == 0 {
		out = append(out, finding(OK, "config", "", "every node that responds follows version %d", st.Config))
	}
	return out
}

func checkGroups(st api.Status) []Check {
	if len(st.Groups) == 0 && st.Stale {
		return []Check{finding(Warn, "group", "", "not known before this node has heard a leader: %s",
			st.Quorum.Description)}
	}
	if len(st.Groups) == 0 {
		return []Check{finding(Warn, "group", "",
			"there are none yet: describe them in a cluster.toml, then hactl apply")}
	}
	var out []Check
	for _, g := range st.Groups {
		r, sick := g.FailingOnOwner()
		keptOut := slices.IndexFunc(st.Warnings,
			func(w string) bool { return strings.HasPrefix(w, cluster.VIPUnreachablePrefix+g.Name+" ") })
		switch {
		case g.State == api.GroupOnline && sick:
			out = append(out, finding(Fault, "group", g.Name, "%s is %s on %s: see hactl why %s", r.Name, r.Health, r.Node,
				g.Name))
		case g.State == api.GroupOnline && keptOut >= 0:
			out = append(out, finding(Warn, "group", g.Name, "%s", st.Warnings[keptOut]))
		case g.State == api.GroupOnline:
			out = append(out, finding(OK, "group", g.Name, "online on %s", g.Owner))
		case g.IsOfflineAsRequested():
			out = append(out, finding(OK, "group", g.Name, "offline, until hactl group online %s", g.Name))
		case !g.IsDown(st.At):
			out = append(out, finding(Warn, "group", g.Name, "%s: look again in a moment, or hactl group show %s",
				g.State, g.Name))
		case len(g.Notes) > 0: // their text contains reason and advice
			out = append(out, finding(Fault, "group", g.Name, "%s: %s", g.State, strings.Join(g.Notes, "; ")))
		default:
			out = append(out, finding(Fault, "group", g.Name, "%s: see hactl group show %s", g.State, g.Name))
		}
	}
	return out
}

// checkMaintenance names what does not fail over because somebody works on it.
func checkMaintenance(st api.Status) (out []Check) {
	for _, m := range st.Maintenance {
		out = append(out, finding(Warn, "standby", "", "%s is in maintenance: nothing of it is restarted or fails "+
			"over until hactl maintenance off", m.Scope))
	}
	return out
}

// checkStandbys checks whether every group that should be online could fail over now.
func checkStandbys(st api.Status) (out []Check) {
	for _, g := range st.Groups {
		if g.State == api.GroupOffline {
			continue
		}
		for _, note := range g.Notes {
			if strings.HasPrefix(note, api.FailedOn) {
				out = append(out, finding(Warn, "standby", g.Name, "%s", note))
			}
		}
		var ready, not []string
		for _, s := range g.Standbys {
			if s.Ready {
				ready = append(ready, s.Node)
			} else {
				not = append(not, s.Node+" ("+s.Why.String()+")")
			}
		}
		switch {
		case len(ready) == 0 && len(not) == 0:
			out = append(out, finding(Warn, "standby", g.Name, "no other node may own it"))
		case len(ready) == 0:
			out = append(out, finding(Warn, "standby", g.Name, "none is ready: %s", strings.Join(not, ", ")))
		default:
			out = append(out, finding(OK, "standby", g.Name, "%s can take it", strings.Join(ready, ", ")))
		}
	}
	return out
}

// checkReports includes the warnings of the nodes, except those that another check reports.
func checkReports(st api.Status) (out []Check) {
	for _, w := range st.Warnings {
		name, text, ok := strings.Cut(w, ": ")
		known := slices.ContainsFunc(st.Nodes, func(n api.NodeStatus) bool { return n.Name == name })
		if ok && known && !strings.HasPrefix(text, api.NoGateWarning) {
			out = append(out, finding(Warn, "report", name, "%s", text))
		}
	}
	if len(out) == 0 {
		out = append(out, finding(OK, "report", "", "no node warns of its settings"))
	}
	return out
}
