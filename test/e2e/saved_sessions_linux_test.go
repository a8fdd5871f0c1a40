//go:build integration

package e2e

import (
	"net/http"
	"testing"
)

// expectSwitchoversKeepLogins moves the group to the standby and back. A user logs in before each move.
func (s *shopSite) expectSwitchoversKeepLogins() {
	s.t.Helper()
	if status, _ := s.requestShop("session", nil); status != http.StatusForbidden {
		s.t.Fatalf("status without a login: %d", status)
	}

	for range members {
		_, cookies := s.requestShop("login", nil)
		s.run(members[0], "hactl switchover --wait")
		s.waitStandbyReady()
		if status, _ := s.requestShop("session", cookies); status != http.StatusOK {
			s.t.Fatalf("the user was logged out: status %d", status)
		}
	}
}

// The switchover of a cold pair takes along the sessions that Tomcat saves when it stops.
func TestSavedSessionsMove(t *testing.T) {
	t.Parallel()
	newShopSite(t, shopOptions{}).expectSwitchoversKeepLogins()
}
