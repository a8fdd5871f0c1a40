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
		if text := f.expectOutageEvent(lastSeq, since); !strings.Contains(text, "service needed ") {
			t.Errorf("%s last: the start of the service is not reported: %s", last, text)
		}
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
	now, err := f.Owner(f.ctx)
	f.must(err)
	if now == owner {
		f.expectOutageEvent(lastSeq, since)
		return
	}
	// Both nodes started the service, and the standby was faster. The failover event then reports the outage.
	report, err := f.Client.Report(since)
	f.must(err)
	f.eventually("the failover has the length of the outage", func() (bool, string) {
		var reported time.Duration
		for _, e := range f.events("witness") {
			if e.Seq > lastSeq && e.IsFailover() {
				reported = e.Took.Detected
			}
		}
		return (reported - report.Gap).Abs() <= 3*time.Second, "it was " + report.Gap.String() + ", reported is " + reported.String()
	})
	t.Log("a failover has ended it")
}

var outageLength = regexp.MustCompile(`(?:\(|after )([0-9.ms]+)`)

// expectOutageEvent checks that exactly one event after lastSeq reports an outage, with the length that the
// client measured. It returns the text of the event.
func (f *fixture) expectOutageEvent(lastSeq uint64, since time.Time) string {
	f.t.Helper()
	report, err := f.Client.Report(since)
	f.must(err)
	var reported []string
	for _, e := range f.events("witness") {
		if e.Seq > lastSeq {
			f.t.Logf("%d %s %s %s", e.Seq, e.Group, e.Reason.Rule, e.Reason.Message.String())
		}
		if e.Seq > lastSeq && e.Group == Group && e.Reason.Cause == cluster.CauseOutage {
			reported = append(reported, e.Reason.Message.String())
		}
	}
	f.t.Logf("clients were without an answer for %s", report.Gap.Round(time.Millisecond))
	if len(reported) != 1 {
		f.t.Fatalf("%d outages are reported: %q", len(reported), reported)
	}
	found := outageLength.FindStringSubmatch(reported[0])
	if found == nil {
		f.t.Fatalf("it has no length: %s", reported[0])
	}
	if lasted, err := time.ParseDuration(found[1]); err != nil || (lasted-report.Gap).Abs() > 3*time.Second {
		f.t.Errorf("it was %s, and is reported as %s", report.Gap, reported[0])
	}
	return reported[0]
}
