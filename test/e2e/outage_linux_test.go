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

// TestABlackoutIsTold: all machines lose their power, and the history says for how long clients were without the group,
// whichever machine is back first (E1). The start of the service is a part of it.
func TestABlackoutIsTold(t *testing.T) {
	beside(t)
	r := rescued(t, Options{})
	r.slowly(t, "4s")
	for _, last := range []string{"owner", "standby"} {
		owner, _ := r.apart()
		order := []string{"witness", Other(owner), owner}
		if last == "standby" {
			order = []string{owner, "witness", Other(owner)}
		}
		newest, since := r.newest(), r.Client.Mark()
		for _, n := range Nodes {
			r.must(r.Lab.Node(n).PowerCut())
		}
		time.Sleep(3 * time.Second) // while the machines are off
		for _, n := range order {
			r.must(r.PowerOn(n))
			time.Sleep(2 * time.Second) // one boots faster than another
		}
		r.must(r.WaitReady(r.ctx))
		if text := r.outageOf(newest, since); !strings.Contains(text, "service needed ") {
			t.Errorf("%s last: the start of the service is not told: %s", last, text)
		}
	}
}

// TestAnOutageGoesOnThroughConfigurations: a command that does not work waits on the owner until its service is killed.
// Then a correct one follows, and clients were without the group all the time (E1).
func TestAnOutageGoesOnThroughConfigurations(t *testing.T) {
	beside(t)
	r := rescued(t, Options{})
	owner, _ := r.apart()
	r.Hactl(r.ctx, Nodes[0], "apply", "--allow-outage", r.edited(t, "command = [", "dir = \"/nonexistent\"\ncommand = ["))
	newest, since := r.newest(), r.Client.Mark()
	r.must(r.signalService(owner, (*lab.Node).Kill9))
	time.Sleep(5 * time.Second) // until the administrator understands
	_, err := r.Hactl(r.ctx, Nodes[0], "apply", "--allow-outage", r.edited(t))
	r.must(err)
	r.must(r.WaitReady(r.ctx))
	now, err := r.Owner(r.ctx)
	r.must(err)
	if now == owner {
		r.outageOf(newest, since)
		return
	}
	// Both nodes start the service at once, and the standby was faster. Then the failover tells the outage.
	report, err := r.Client.Report(since)
	r.must(err)
	r.until("the failover has the length of the outage", func() (bool, string) {
		var told time.Duration
		for _, e := range r.events("witness") {
			if e.Seq > newest && e.IsFailover() {
				told = e.Took.Detected
			}
		}
		return (told - report.Gap).Abs() <= 3*time.Second, "it was " + report.Gap.String() + ", told is " + told.String()
	})
	t.Log("a failover has ended it")
}

// newest is the number of the newest event.
func (r *rescue) newest() uint64 {
	r.t.Helper()
	all := r.events("witness")
	return all[len(all)-1].Seq
}

var length = regexp.MustCompile(`(?:\(|after )([0-9.ms]+)`)

// outageOf returns the only event about an outage of the group since then, which must have the length that the client
// has measured.
func (r *rescue) outageOf(newest uint64, since time.Time) string {
	r.t.Helper()
	report, err := r.Client.Report(since)
	r.must(err)
	var told []string
	for _, e := range r.events("witness") {
		if e.Seq > newest {
			r.t.Logf("%d %s %s %s", e.Seq, e.Group, e.Reason.Rule, e.Reason.Text)
		}
		if e.Seq > newest && e.Group == Group && e.Reason.Cause == cluster.CauseOutage {
			told = append(told, e.Reason.Text)
		}
	}
	r.t.Logf("clients were without an answer for %s", report.Gap.Round(time.Millisecond))
	if len(told) != 1 {
		r.t.Fatalf("%d outages are told: %q", len(told), told)
	}
	found := length.FindStringSubmatch(told[0])
	if found == nil {
		r.t.Fatalf("it has no length: %s", told[0])
	}
	if lasted, err := time.ParseDuration(found[1]); err != nil || (lasted-report.Gap).Abs() > 3*time.Second {
		r.t.Errorf("it was %s, and is told as %s", report.Gap, told[0])
	}
	return told[0]
}
