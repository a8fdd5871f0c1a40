//go:build release

package e2e

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/test/lab"
)

// All nodes lose power. Whichever node boots first, an incident must report the length of the outage, including
// the start of the service (E1).
func TestClusterWidePowerFailureIsRecorded(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{})
	f.setStartDelay(t, "4s")
	for _, last := range []string{"owner", "standby"} {
		owner, _ := f.waitDistinctOwnerAndLeader()
		order := []string{"witness", OtherMember(owner), owner}
		if last == "standby" {
			order = []string{owner, "witness", OtherMember(owner)}
		}
		lastSeq := f.lastEventSeq()
		since := f.Client.Mark()
		for _, n := range Nodes {
			f.must(f.Lab.Node(n).PowerCut())
		}
		time.Sleep(3 * time.Second)
		for _, n := range order {
			f.must(f.PowerOn(n))
			time.Sleep(2 * time.Second) // The machines boot at different speeds.
		}
		f.mustBeReady()
		f.expectOutage(lastSeq, since)
	}
}

// A broken configuration takes effect when the owner's service is killed, and is then corrected. The recorded
// outage must cover the whole time (E1).
func TestRecordedOutageSpansConfigChanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{})
	owner, _ := f.waitDistinctOwnerAndLeader()
	f.Hactl(f.ctx, Nodes[0], "apply", "--yes", f.writeEditedConfig(t, "command = [", "dir = \"/nonexistent\"\ncommand = ["))
	lastSeq := f.lastEventSeq()
	since := f.Client.Mark()
	f.must(f.signalService(owner, (*lab.Node).Kill9))
	time.Sleep(5 * time.Second) // The administrator needs time to react.
	_, err := f.Hactl(f.ctx, Nodes[0], "apply", "--yes", f.writeEditedConfig(t))
	f.must(err)
	f.mustBeReady()
	f.expectOutage(lastSeq, since)
}

// expectOutage checks that exactly one outage was recorded after the event lastSeq, with the length that the client
// measured. It returns that incident.
func (f *fixture) expectOutage(lastSeq uint64, since time.Time) incident.Incident {
	f.t.Helper()
	report, err := f.Client.Report(since)
	f.must(err)
	var outages []incident.Incident
	f.eventually("the outage is resolved", func() (bool, string) {
		outages = resolvedOutages(f.eventsSince(lastSeq))
		return len(outages) > 0, ""
	})
	recorded := outages[0].Downtime.Total(time.Now())
	f.t.Logf("clients got no response for %s, and %s are recorded", report.Gap.Round(time.Millisecond), recorded)
	if len(outages) != 1 || (recorded-report.Gap).Abs() > 3*time.Second {
		f.t.Errorf("got %+v", outages)
	}
	return outages[0]
}

func resolvedOutages(events []cluster.Event) (outages []incident.Incident) {
	for _, e := range events {
		if c := e.Incident; c != nil && c.Transition == incident.Resolved && c.Incident.Code == catalog.GroupDown {
			outages = append(outages, c.Incident)
		}
	}
	return outages
}
