package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/internal/testutil"
)

// A group is not released until the resources of its previous configuration are known to have stopped (S2).
func TestReleaseWaitsForRetiredResources(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	d.advance(d.raft.State().Policy.GroupWaitDelay) // the preferred owners never appear
	d.reportHealthy()
	d.controller.RunOnce(t.Context())
	gs := d.raft.State().Groups["web"]
	if gs.Owner != "a" {
		t.Fatalf("owner %q", gs.Owner)
	}
	runs := filepath.Join(t.TempDir(), "runs") // the old service counts as running while this file exists
	if err := os.WriteFile(runs, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	snapshot := func(name string) reconcile.Resource {
		for _, r := range d.reconciler.runners.All() {
			if r.Resource.Name == name {
				return r.Snapshot()
			}
		}
		return reconcile.Resource{}
	}
	apply := func(config string) {
		t.Helper()
		if _, err := d.Node.backend.Leader.Apply(t.Context(), api.ApplyRequest{Config: config}); err != nil {
			t.Fatal(err)
		}
		d.reconciler.runPass()
	}
	d.reconciler.runPass() // applies the first configuration
	config := d.raft.State().ConfigText
	apply(config + fmt.Sprintf("\n[[group.resource]]\nname = \"former\"\ntype = \"script\"\nstart = [\"/bin/true\"]\n"+
		"stop = [\"/bin/false\"]\nstatus = [\"/bin/sh\", \"-c\", \"test -e %s || exit 3\"]\n", runs))
	testutil.EventuallySucceeds(t, "it is known to run", func() error {
		if lr := snapshot("former"); lr.State != cluster.StateOnline {
			return fmt.Errorf("%+v", lr)
		}
		return nil
	})
	apply(config)
	d.commit(cluster.Proposal{Command: cluster.SetGroupAdmin{Group: "web", Offline: true}})
	d.commit(cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: gs.Epoch}})
	testutil.EventuallySucceeds(t, "what is configured now is offline", func() error {
		d.reconciler.runPass()
		if got := snapshot("svc").State; got != cluster.StateOffline {
			return errors.New("it is " + string(got))
		}
		return nil
	})
	d.reconciler.runPass()
	if r := d.leases.Reports.Get(d.id.Name).Content().Groups["web"]; r.Released != 0 || !r.Holding {
		t.Errorf("promised while its former service runs: %+v", r)
	}
	if err := os.Remove(runs); err != nil {
		t.Fatal(err)
	}
	testutil.EventuallySucceeds(t, "it is promised when the former service is gone", func() error {
		d.advance(100 * time.Millisecond) // an unconfirmed kill is retried after a delay
		for _, s := range d.reconciler.runners.Retiring() {
			s.Refresh()
		}
		d.reconciler.runPass()
		if d.leases.Reports.Get(d.id.Name).Content().Groups["web"].Released != gs.Epoch {
			return errors.New("not yet")
		}
		return nil
	})
}

// A machine that has lost its disk rejoins with a new identity. Unless the old identity is known to be gone,
// two nodes could have the same name (S1, S4).
func TestRejoinWaitsUntilOldIdentityIsGone(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	d.assignToB()
	limit := 2 * d.reconciler.timing.Current().Suspect
	tokens := map[string]string{}
	for _, node := range []string{"b", "c"} {
		r, err := d.backend.Joins.CreateToken(t.Context(), api.TokenRequest{Rejoin: node})
		if err != nil {
			t.Fatal(err)
		}
		tokens[node] = r.Token
	}
	refused := func(when, node, want string) {
		t.Helper()
		got := ""
		if _, e := d.backend.Joins.Admit(d.raft.State(), api.JoinRequest{Token: tokens[node], Name: node, ID: "new",
			Role: cluster.RoleMember}); e != nil {
			got = e.Message
		}
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s, %s: %q, want %q", when, node, got, want)
		}
	}
	d.advance(time.Second)
	d.sendHeartbeat("c")
	refused("while it speaks", "c", "may be up under its former identity")
	d.advance(limit - 1)
	refused("a moment too early", "c", "may be up under its former identity")
	d.advance(1)
	refused("when it has been silent", "c", "")
	refused("while it owns something", "b", "still owns group web")
	// A time that cannot be encoded makes the proposal fail with an unknown outcome, so the controller stops
	// acting as leader.
	never := time.Date(100_000, 1, 1, 0, 0, 0, 0, time.UTC)
	if _, err := d.controller.Propose(t.Context(), cluster.Proposal{Command: cluster.RecordEvent{}, At: never}); err == nil {
		t.Fatal("the proposal was to fail")
	}
	refused("without a leader", "c", "has just been elected")
	d.controller.RunOnce(t.Context())
	if !d.isLeader() {
		t.Fatal("it does not lead again")
	}
	refused("by a leader that has just been elected", "c", "cannot know before")
	d.advance(limit)
	refused("by a leader that has waited for it", "c", "")
}
