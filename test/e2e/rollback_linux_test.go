//go:build release

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
)

// The run either finds the standby not ready, or moves the group there and back. It must never patch the intact node.
func TestSiteRollingRunRemovesJavaFromColdStandby(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true})
	// The run is started on the standby, so that its command can break that node without SSH.
	const patch = `echo {node} >>/tmp/patched; mount -t tmpfs none /usr/lib/jvm`
	out := s.runScript("tomcat2",
		"hactl --timeout 4m rolling run --nodes tomcat1,tomcat2 --ready-within 45s -- sh -c '"+patch+"' 2>&1; echo exit=$?")
	t.Log(out)
	if strings.Contains(out, "exit=0") {
		t.Error("the run has succeeded")
	}
	if patched := s.runScript("tomcat2", "cat /tmp/patched"); patched != "tomcat2" {
		t.Errorf("the command ran for %q", patched)
	}
	st, err := s.Status(s.ctx)
	s.must(err)
	if st.Rolling == nil || st.Rolling.Stopped.IsZero() {
		t.Errorf("the run has not stopped: %+v", st.Rolling)
	}
	s.waitAvailableOn("tomcat1", 2*time.Minute)
	s.within(2*time.Minute, "an alert names the standby", func() (bool, string) {
		for _, m := range s.notifications() {
			if m.Subject.Node == "tomcat2" && !m.Resolved {
				t.Log(m.Title, "\n", m.Text)
				return true, ""
			}
		}
		return false, "no such notification"
	})
}

func TestSiteDrainTowardBrokenWARIsRolledBack(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true})
	s.breakWAR("tomcat2")
	out := s.runScript("tomcat1", "hactl node drain tomcat1 --wait 2>&1; echo exit=$?")
	t.Log(out)
	if strings.Contains(out, "exit=0") || !strings.Contains(out, "ZipException") {
		t.Error("the drain must fail with the cause")
	}
	t.Log(s.waitAlert(catalog.MoveRolledBack, time.Minute).Text)
	s.waitAvailableOn("tomcat1", 2*time.Minute)
	st, err := s.Status(s.ctx)
	s.must(err)
	if n, _ := st.FindNode("tomcat1"); slices.ContainsFunc(n.Flags, api.IsDrainFlag) {
		t.Error("tomcat1 is still drained, so the group would move again")
	}
	t.Log(s.runScript("tomcat1", "hactl status || true"), "\n", s.notificationTitles())

	s.repairWAR("tomcat2")
	t.Log(s.runScript("tomcat1", "hactl node drain tomcat1 --wait 2>&1"))
	if r := s.get("/health"); r.Node != "tomcat2" {
		t.Errorf("the drain has succeeded, but a client gets %+v", r)
	}
}

func TestSiteWarnsOfForgottenMaintenanceMode(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true})
	s.runCommand("tomcat1", "hactl", "maintenance", "on")
	s.runScript("tomcat1", "systemctl kill --signal=KILL "+TomcatUnit)
	alert := s.waitAlert(catalog.GroupDownInMaintenance, 2*time.Minute)
	t.Log(alert.Title, "\n", alert.Text)
	if r := s.get("/health"); r.Status != 0 || s.owner() != "tomcat1" || len(s.notifications()) != 1 {
		t.Errorf("response %+v, owner %s, notifications:\n%s", r, s.owner(), s.notificationTitles())
	}
	s.runCommand("tomcat1", "hactl", "maintenance", "off", "--all")
	s.waitAvailable(2 * time.Minute)
}
