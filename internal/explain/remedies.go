package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// remedies are what is left to do.
func (x explainer) remedies() (out []string) {
	if x.alone() {
		return x.st.Warnings
	}
	if x.g.Offline {
		return []string{"`hactl group online " + x.g.Name + "` brings it back"}
	}
	t, what := x.trouble(), api.ResourceStatus{Node: x.g.Owner} // of a lost owner no resource is known to be in trouble
	if t != nil {
		what = *t
	}
	m := x.st.Maintenance.Covering(x.g.Name, what.Name, what.Node)
	if m != nil && (t != nil || x.node(x.g.Owner).State == api.NodeDown) {
		out = append(out, api.DescribeMaintenance(*m))
	}
	if t != nil {
		out = append(out, x.repair(*t)...)
	} else if x.g.State == api.GroupPending && x.g.Why.Rule == cluster.RuleNodeLost &&
		x.node(x.g.Owner).State == api.NodeUp {
		out = append(out, "wait: "+x.g.Owner+" takes it over; an exclusive service starts after its kill_timeout")
	}
	for _, n := range x.g.Notes {
		if text, blocked := strings.CutPrefix(n, api.BlockedOn); blocked {
			where, _, _ := strings.Cut(text, ":")
			out = append(out,
				fmt.Sprintf("end what is left of it on %s by hand, or reset that machine: then the group goes on",
					where))
		}
	}
	out = append(out, x.others()...)
	for _, r := range x.g.Resources {
		if t == nil && r.Node == x.g.Owner && r.Health == string(health.Degraded) {
			out = append(out, fmt.Sprintf("%s on %s serves, but: %s", r.Name, r.Node, r.Detail))
		}
	}
	for _, w := range x.st.Warnings {
		if !strings.HasPrefix(w, "group ") && !slices.Contains(out, w) { // of a standby, as above, or of another group
			out = append(out, w)
		}
	}
	if len(out) == 0 && x.g.State != api.GroupOnline {
		if m := x.st.Maintenance.Overlapping(x.g.Name, x.g.Owner); m != nil && len(x.g.Notes) > 0 {
			return []string{api.DescribeMaintenance(*m)}
		}
		if slices.ContainsFunc(x.g.Notes, func(note string) bool { return strings.Contains(note, "hactl ") }) {
			return []string{"read the note: it says what the group waits for, and which command ends that"}
		}
		return []string{"wait: the cluster is at work; `hactl status` shows what each resource does"}
	}
	return out
}

// others is what to do about nodes that are not as they should be, and about standbys that are not ready.
func (x explainer) others() (out []string) {
	for _, n := range x.st.Nodes {
		if text := n.Remedy(); text != "" {
			if n.State == api.NodeDown && n.Name != x.g.Owner && x.st.Maintenance.Covering("", "", n.Name) != nil {
				text = n.Name + " is down in a maintenance, as for a reboot: see that it comes back"
			}
			if n.Voter && n.State == api.NodeDown && x.st.Quorum.Alive <= x.st.Quorum.Needed {
				text += "; until then no further voter may fail"
			}
			out = append(out, text)
		}
	}
	for _, s := range x.g.Standbys {
		// what troubles the owner as well is said above
		if !s.Ready && x.node(s.Node).Remedy() == "" && !(x.trouble() != nil && strings.HasPrefix(s.Why.String(),
			x.trouble().Name+" ")) {
			text := s.Node + " cannot take it over: " + s.Why.String()
			if slices.ContainsFunc(x.g.Resources, func(r api.ResourceStatus) bool {
				return r.Node == s.Node && r.Health == cluster.HealthHung
			}) {
				text += "; if it goes on, the cluster restarts it (hung_timeout)"
			}
			out = append(out, text)
		}
	}
	return out
}

// repair is what to do about a resource on the owner.
func (x explainer) repair(r api.ResourceStatus) (out []string) {
	text := fmt.Sprintf("%s on %s: %s", r.Name, r.Node, r.Detail)
	if stoppedByHand(r) {
		return []string{text}
	}
	for _, o := range x.g.Resources {
		if o.Name == r.Name && o.Node != r.Node && o.Health == r.Health && o.State == r.State &&
			!strings.Contains(r.Detail, health.NeverPassed) { // then it is the probe, or a port that nobody has opened
			text = fmt.Sprintf("%s is not well on %s either: look at what both need, as a database, or got, as a new "+
				"version: %s", r.Name, o.Node, r.Detail)
		}
	}
	out = append(out, text)
	// A start that answers wrongly for long may have a broken new version, which the former owner has not got.
	u := (cluster.State{Events: x.events}).OpenIncidents()[x.g.Name]
	ready := slices.IndexFunc(x.g.Standbys, func(s api.StandbyStatus) bool { return s.Ready })
	if r.Health == cluster.HealthStarting && u.Impact() == cluster.ImpactOutage && !u.Moved && !firstStart(&u.Event) &&
		ready >= 0 {
		out = append(out, fmt.Sprintf("if %s would do better: `hactl group move %s %[1]s`", x.g.Standbys[ready].Node,
			x.g.Name))
	}
	config := x.newest(func(e *cluster.Event) bool { return e.Kind == string(cluster.CmdConfig) })
	if config == nil || x.st.Config <= 1 || x.st.At.Sub(config.Time) >= soon {
		return out
	}
	// It has been well with that configuration. The one before may be what an administrator has just got rid of.
	if m := x.g.Move; !strings.Contains(r.Detail, health.NeverPassed) && (m != nil && m.Done && m.Seq > config.Seq ||
		x.newest(func(e *cluster.Event) bool {
			return e.Group == x.g.Name && e.Seq > config.Seq && e.Impact() == cluster.ImpactResolved
		}) != nil) {
		return out
	}
	for _, change := range config.Reason.Evidence {
		if strings.HasPrefix(change.String(), "group "+x.g.Name+":") {
			back := fmt.Sprintf("if it began at %s with %s (%s, ...): `hactl config rollback`", timefmt.Timestamp(config.Time),
				config.Reason.Message.String(), change)
			if strings.Contains(r.Detail, health.NeverPassed) { // only the first remedy is sure to fit on the screen
				return append([]string{back}, out...)
			}
			return append(out, back)
		}
	}
	return out
}

// soon is how long after a new configuration a trouble may come from it.
const soon = time.Hour
