package main

import (
	"testing"

	"hacluster/internal/manage/api"
)

func TestWitnessSetWaitsUntilBothMembersCanUseTheNewStore(t *testing.T) {
	both := []string{"a", "b"}
	for name, c := range map[string]struct {
		store *api.WitnessStatus
		want  bool
	}{
		"no store":       {nil, false},
		"previous store": {&api.WitnessStatus{Location: "/old", Voter: true, UsableBy: both}, false},
		"no vote":        {&api.WitnessStatus{Location: "/new", UsableBy: both}, false},
		"one member":     {&api.WitnessStatus{Location: "/new", Voter: true, UsableBy: both[:1]}, false},
		"ready":          {&api.WitnessStatus{Location: "/new", Voter: true, UsableBy: both}, true},
	} {
		var st api.Status
		st.Quorum.Witness = c.store
		if _, done, err := witnessStoreGoal("/new")(st); done != c.want || err != nil {
			t.Errorf("%s: done is %v, error %v", name, done, err)
		}
	}
}
