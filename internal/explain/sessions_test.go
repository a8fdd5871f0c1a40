package explain

import (
	"slices"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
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
