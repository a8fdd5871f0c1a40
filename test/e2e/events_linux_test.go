//go:build release

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/test/lab"
)

// Events must record the failure and recovery of a standby, and who requested a switchover. An unplugged
// standby must point to its cable before it suggests forcing quorum (E1).
func TestStandbyEventsAndStatus(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{})
	f.mustBeReady()
	owner, err := f.Owner(f.ctx)
	f.must(err)
	standby := OtherMember(owner)
	since := f.lastEventSeq()
	f.must(f.signalService(standby, (*lab.Node).Kill9))
	reported := func(cause cluster.Cause) func() (bool, string) {
		return func() (bool, string) {
			events := f.events("witness")
			return slices.ContainsFunc(events, func(e cluster.Event) bool {
				return e.Seq > since && e.Reason.Rule == cluster.RuleStandby && e.Node == standby && e.Reason.Cause == cause
			}), fmt.Sprint(events)
		}
	}
	f.eventually("the failure is reported", reported(cluster.CauseOther))
	f.eventually("the return is reported", reported(cluster.CauseReady))
	out, err := f.Hactl(f.ctx, "witness", "events")
	f.must(err)
	t.Log(out)
	f.must(f.Lab.Node(standby).CableOut())
	f.eventually("the standby says that it is cut off", func() (bool, string) {
		out, _ = f.Hactl(f.ctx, standby, "status") // The exit code is 2.
		text := unwrapLines(out)
		return strings.Contains(text, "this node is cut off: eth0 has no carrier") &&
			strings.Index(text, "look at the cable") < strings.Index(text, "cluster force-quorum"), out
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
