//go:build release

package e2e

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/test/lab"
)

// All nodes lose power. Whichever node boots first, an event must report the length of the outage, including
// the start of the service (E1).
func TestClusterWidePowerFailureIsRecorded(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{})
	r.setStartDelay(t, "4s")
	for _, last := range []string{"owner", "standby"} {
		owner, _ := r.waitDistinctOwnerAndLeader()
		order := []string{"witness", OtherMember(owner), owner}
		if last == "standby" {
			order = []string{owner, "witness", OtherMember(owner)}
		}
		lastSeq, since := r.newest(), r.Client.Mark()
		for _, n := range Nodes {
			r.must(r.Lab.Node(n).PowerCut())
		}
		time.Sleep(3 * time.Second)
		for _, n := range order {
			r.must(r.PowerOn(n))
			time.Sleep(2 * time.Second) // The machines boot at different speeds.
		}
		r.must(r.WaitReady(r.ctx))
		if text := r.expectOutageEvent(lastSeq, since); !strings.Contains(text, "service needed ") {
			t.Errorf("%s last: the start of the service is not told: %s", last, text)
		}
	}
}

// A broken configuration takes effect when the owner's service is killed, and is then corrected. The recorded
// outage must cover the whole time (E1).
func TestRecordedOutageSpansConfigChanges(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{})
	owner, _ := r.waitDistinctOwnerAndLeader()
	r.Hactl(r.ctx, Nodes[0], "apply", "--allow-outage", r.writeEditedConfig(t, "command = [", "dir = \"/nonexistent\"\ncommand = ["))
	lastSeq, since := r.newest(), r.Client.Mark()
	r.must(r.signalService(owner, (*lab.Node).Kill9))
	time.Sleep(5 * time.Second) // The administrator needs time to react.
	_, err := r.Hactl(r.ctx, Nodes[0], "apply", "--allow-outage", r.writeEditedConfig(t))
	r.must(err)
	r.must(r.WaitReady(r.ctx))
	now, err := r.Owner(r.ctx)
	r.must(err)
	if now == owner {
		r.expectOutageEvent(lastSeq, since)
		return
	}
	// Both nodes started the service, and the standby was faster. The failover event then reports the outage.
	report, err := r.Client.Report(since)
	r.must(err)
	r.eventually("the failover has the length of the outage", func() (bool, string) {
		var reported time.Duration
		for _, e := range r.events("witness") {
			if e.Seq > lastSeq && e.IsFailover() {
				reported = e.Took.Detected
			}
		}
		return (reported - report.Gap).Abs() <= 3*time.Second, "it was " + report.Gap.String() + ", told is " + reported.String()
	})
	t.Log("a failover has ended it")
}

func (r *fixture) newest() uint64 {
	r.t.Helper()
	all := r.events("witness")
	return all[len(all)-1].Seq
}

var outageLength = regexp.MustCompile(`(?:\(|after )([0-9.ms]+)`)

// expectOutageEvent checks that exactly one event after lastSeq reports an outage, with the length that the
// client measured. It returns the text of the event.
func (r *fixture) expectOutageEvent(lastSeq uint64, since time.Time) string {
	r.t.Helper()
	report, err := r.Client.Report(since)
	r.must(err)
	var reported []string
	for _, e := range r.events("witness") {
		if e.Seq > lastSeq {
			r.t.Logf("%d %s %s %s", e.Seq, e.Group, e.Reason.Rule, e.Reason.Text)
		}
		if e.Seq > lastSeq && e.Group == Group && e.Reason.Cause == cluster.CauseOutage {
			reported = append(reported, e.Reason.Text)
		}
	}
	r.t.Logf("clients were without an answer for %s", report.Gap.Round(time.Millisecond))
	if len(reported) != 1 {
		r.t.Fatalf("%d outages are told: %q", len(reported), reported)
	}
	found := outageLength.FindStringSubmatch(reported[0])
	if found == nil {
		r.t.Fatalf("it has no length: %s", reported[0])
	}
	if lasted, err := time.ParseDuration(found[1]); err != nil || (lasted-report.Gap).Abs() > 3*time.Second {
		r.t.Errorf("it was %s, and is told as %s", report.Gap, reported[0])
	}
	return reported[0]
}
