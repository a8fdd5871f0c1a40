//go:build integration

package e2e

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

// A database outage that affects both nodes causes a critical alert. It moves nothing and ends no session (L5).
func TestSiteKeepsSessionsDuringDatabaseOutage(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{})
	session := s.logIn()
	s.setFlag(flagDatabaseDown, "tomcat2", "tomcat1")
	if alert := s.waitAlertOfSeverity(catalog.Critical, 2*time.Minute); alert.Code != catalog.GroupDown {
		t.Errorf("unexpected alert: %s", alert.Title)
	}
	s.clearFlag(flagDatabaseDown, members...)
	s.waitAvailableOn("tomcat1", time.Minute)
	s.expectSession(session)
}
