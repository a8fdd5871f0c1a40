//go:build release

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/cluster"
	"hacluster/test/lab"
)

// Events must record the failure and recovery of a standby, and who requested a switchover. An unplugged
// standby must point to its cable before it suggests forcing quorum (E1).
func TestStandbyEventsAndStatus(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{})
	r.mustBeReady()
	owner, err := r.Owner(r.ctx)
	r.must(err)
	standby, since := OtherMember(owner), r.lastEventSeq()
	r.must(r.signalService(standby, (*lab.Node).Kill9))
	reported := func(cause cluster.Cause) func() (bool, string) {
		return func() (bool, string) {
			events := r.events("witness")
			return slices.ContainsFunc(events, func(e cluster.Event) bool {
				return e.Seq > since && e.Reason.Rule == cluster.RuleStandby && e.Node == standby && e.Reason.Cause == cause
			}), fmt.Sprint(events)
		}
	}
	r.eventually("the failure is told", reported(cluster.CauseOther))
	r.eventually("the return is told", reported(cluster.CauseReady))
	out, err := r.Hactl(r.ctx, "witness", "events")
	r.must(err)
	t.Log(out)
	r.must(r.Lab.Node(standby).CableOut())
	r.eventually("the standby says that it is cut off", func() (bool, string) {
		out, _ = r.Hactl(r.ctx, standby, "status") // The exit code is 2.
		text := strings.Join(strings.Fields(out), " ")
		return strings.Contains(text, "this node is cut off: eth0 has no carrier") &&
			strings.Index(text, "look at the cable") < strings.Index(text, "quorum force"), out
	})
	t.Log(out)
	r.must(r.Lab.Node(standby).CableIn())
	r.mustBeReady()
	for _, node := range Nodes[:2] { // At least one of the members forwards the request to the leader.
		since = r.lastEventSeq()
		_, err = r.Hactl(r.ctx, node, "group", "move", Group, "--wait")
		r.must(err)
		if !slices.ContainsFunc(r.events(node), func(e cluster.Event) bool {
			return e.Seq > since && slices.Contains(e.Reason.Evidence, "ordered by root on "+node)
		}) {
			t.Errorf("who moved the group from %s is not told: %v", node, r.events(node))
		}
	}
}
