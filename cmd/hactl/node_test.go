package main

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

func TestDrainExtendsWaitTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const finish = 30 * time.Minute
		w := healthyBackend() // The drain never finishes.
		w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) { return api.Reply{DrainTimeout: finish}, nil }
		d := newPipeFixture(t, w)
		e := d.env()
		e.PollInterval = time.Minute
		started := time.Now()
		code := e.run(t.Context(), strings.Fields("node drain n1 --wait --drain-timeout 1m"))
		if took := time.Since(started); code == exitOK || took != defaultWaitTimeout+time.Minute+finish {
			t.Errorf("exit code %d after %s: %s", code, took, d.Err)
		}
	})
}

// A script stops the node next and does not read the progress text.
func TestDrainWarnsInJSONWhenVoteIsNeeded(t *testing.T) {
	for alive, want := range map[int]int{3: 0, 2: 1} {
		d := newFixture(t, &stagedBackend{Backend: healthyBackend(), stages: []func(*api.Status){func(s *api.Status) {
			s.Nodes[0].State, s.Nodes[0].Groups, s.Groups[0].Owner, s.Quorum.Alive = "paused", nil, "n2", alive
		}}})
		code := d.hactl(testContext(t), strings.Fields("node drain n1 --wait -o json")...)
		var reply api.Reply
		if err := json.Unmarshal([]byte(d.Out.String()), &reply); err != nil || code != exitOK {
			t.Fatalf("exit code %d, %v: %s", code, err, d.Err)
		}
		if got := strings.Count(strings.Join(reply.Warnings, "\n"), "must not be stopped"); got != want {
			t.Errorf("%d voters live: %q", alive, reply.Warnings)
		}
	}
}

// A script would otherwise continue with the next node.
func TestResumeWaitsForOwnedGroups(t *testing.T) {
	st, err := healthyBackend().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	v := nodeCmd{Action: nodeResume, Node: st.Groups[0].Owner}
	for state, want := range map[string]bool{"online": true, "pending": false, "failed": false} {
		setState(&st.Groups[0], state)
		if progress, done, _ := v.goal(st); done != want {
			t.Errorf("%s: %s", state, progress)
		}
	}
}
