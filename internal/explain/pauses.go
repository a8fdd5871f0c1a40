package explain

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

const (
	// decisionDelay is how long after the end of a pause the leader may still record the failover that it caused.
	decisionDelay = 5 * time.Second
	// incidentSpan is how far apart the records of one incident can be, such as a kill and the end of the restart.
	incidentSpan = 5 * time.Minute
)

// pauseAndKill returns sentences about the pause and the kill that belong to an event, as far as there are any.
func (x explainer) pauseAndKill(story *cluster.Event) (sentences []string) {
	if p, found := x.findPause(story); found {
		sentences = append(sentences, p.String()+" at "+timefmt.Timestamp(p.Start()))
	}
	if kill := x.findKill(story); kill != nil {
		sentences = append(sentences, kill.Reason.Message.String())
	}
	return sentences
}

// findPause returns the latest pause that was too long for the timing and may have caused an event. A change of owner is
// explained only by a pause of the previous owner, and the loss of a node only by a pause of that node.
func (x explainer) findPause(story *cluster.Event) (latest cluster.Pause, found bool) {
	nodes, delay := x.st.Nodes, incidentSpan
	if story.ChangesOwner() || story.Kind == string(cluster.CmdNodeSeen) {
		nodes, delay = []api.NodeStatus{x.node(cmp.Or(story.From, story.Node))}, decisionDelay
	}
	for _, n := range nodes {
		for _, p := range n.Pauses {
			coincides := story.Time.After(p.Start()) && story.Time.Before(p.End.Add(delay))
			if coincides && p.Length > x.st.Timing.PauseTolerance() && p.End.After(latest.End) {
				latest, found = p, true
			}
		}
	}
	return latest, found
}

// findKill returns the record of a kill by had that belongs to an event, or nil. It prefers a record that names the
// service to that of the supervisor, which does not know what was running.
func (x explainer) findKill(story *cluster.Event) (found *cluster.Event) {
	nodes := []string{story.From, story.Node}
	if m := x.g.Move; m != nil && story.Reason.Rule == cluster.RuleConflict { // the previous owner has resumed
		nodes = append(nodes, m.From)
	}
	from, until := story.Time.Add(-incidentSpan), x.reachableAgain(story).Add(incidentSpan)
	for i, e := range slices.Backward(x.events) {
		endsEarlierIncident := e.Impact() == cluster.ImpactResolved || e.ChangesOwner() && slices.Contains(nodes, e.To)
		switch {
		case e.Time.Before(from), e.Seq < story.Seq && e.Group == x.g.Name && endsEarlierIncident:
			return found
		case e.Reason.Cause != cluster.CauseKilled, e.Time.After(until), !slices.Contains(nodes, e.Node):
		case e.Group == x.g.Name:
			return &x.events[i]
		case e.Group == "":
			found = &x.events[i]
		}
	}
	return found
}

// reachableAgain returns when a lost owner came back and could report what it had done. For other events it returns
// their own time.
func (x explainer) reachableAgain(story *cluster.Event) time.Time {
	if story.Reason.Rule != cluster.RuleNodeLost {
		return story.Time
	}
	for _, e := range x.events {
		back := e.Kind == string(cluster.CmdNodeSeen) && e.Reason.Cause == cluster.CauseReady
		if back && e.Node == story.From && e.Seq > story.Seq {
			return e.Time
		}
	}
	return story.Time
}
