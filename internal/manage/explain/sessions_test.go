package explain

import (
	"slices"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

func TestValidateAdvisesColdTomcatToSaveSessions(t *testing.T) {
	for _, c := range []struct {
		sessions   cluster.Sessions
		cold, want bool
	}{{cluster.SessionsLost, true, true}, {cluster.SessionsLost, false, false}, {cluster.SessionsMoved, true, false}} {
		g := api.GroupStatus{Name: "web", Sessions: c.sessions, Standbys: []api.StandbyStatus{{Node: "b", Cold: c.cold}}}
		checks := Validate(api.Status{Groups: []api.GroupStatus{g}}, nil).Checks
		if slices.ContainsFunc(checks, func(c Check) bool { return c.Code == catalog.SessionsNotSaved }) != c.want {
			t.Errorf("%+v: got %+v", c, checks)
		}
	}
}

func TestValidateNamesTheSelftestInsteadOfTheManager(t *testing.T) {
	g := api.GroupStatus{Name: "web", Sessions: cluster.SessionsLost, SessionsNeedSelftest: []string{"b"},
		Standbys: []api.StandbyStatus{{Node: "b", Cold: true}}}
	checks := describeSessions(api.Status{Groups: []api.GroupStatus{g}})
	if len(checks) != 1 || checks[0].Code != catalog.SessionsNeedSelftest || checks[0].Result != Warn {
		t.Errorf("got %+v", checks)
	}
}
