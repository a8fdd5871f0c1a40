//go:build release

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/test/lab"
)

// Events must record the failure and recovery of a standby, and who requested a switchover. An unplugged
// standby must point to its cable instead of suggesting to force quorum (E1).
func TestStandbyEventsAndStatus(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{})
	f.mustBeReady()
	owner, err := f.Owner(f.ctx)
	f.must(err)
	standby := OtherMember(owner)
	since := f.lastEventSeq()
	f.must(f.signalService(standby, (*lab.Node).Kill9))
	reported := func(transition incident.Transition) func() (bool, string) {
		return func() (bool, string) {
			events := f.events("witness")
			return slices.ContainsFunc(events, func(e cluster.Event) bool {
				return e.Seq > since && e.Node == standby && e.Incident != nil &&
					e.Incident.Incident.Code == catalog.StandbyFailed && e.Incident.Transition == transition
			}), fmt.Sprint(events)
		}
	}
	f.eventually("the failure is reported", reported(incident.Opened))
	f.eventually("the return is reported", reported(incident.Resolved))
	out, err := f.Hactl(f.ctx, "witness", "events")
	f.must(err)
	t.Log(out)
	f.must(f.Lab.Node(standby).CableOut())
	f.eventually("the standby says that it is cut off", func() (bool, string) {
		out, _ = f.Hactl(f.ctx, standby, "status") // The exit code is 2.
		text := unwrapLines(out)
		return strings.Contains(text, "interface eth0 has no carrier") && !strings.Contains(text, "force-quorum"), out
	})
	t.Log(out)
	f.must(f.Lab.Node(standby).CableIn())
	f.mustBeReady()
	for _, node := range members { // At least one of the members forwards the request to the leader.
		since = f.lastEventSeq()
		_, err = f.Hactl(f.ctx, node, "group", "move", Group, "--wait")
		f.must(err)
		if !slices.ContainsFunc(f.events(node), func(e cluster.Event) bool {
			return e.Seq > since && slices.Contains(catalog.Strings(e.Reason.Evidence), "requested by root on "+node)
		}) {
			t.Errorf("who moved the group from %s is not reported: %v", node, f.events(node))
		}
	}
}
