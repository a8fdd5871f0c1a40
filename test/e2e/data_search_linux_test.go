//go:build release

package e2e

import (
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
)

// The directories are empty when the service is protected, and get their first files later.
func TestUndeclaredDataPreventsPlannedMoves(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Apache: true, Uploads: uploadsLocal})
	first := members[0]
	dirs := []string{shopUploadDir, siteAppDir + "shop/avatars", "/var/www/html/uploads"}
	expectDirs := func(text string) {
		t.Helper()
		if want := "in " + strings.Join(dirs, ", ") + " "; !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}

	if out, _ := s.try(first, "hactl validate"); strings.Contains(out, "--local") {
		t.Error("data was found before the first upload")
	}
	s.must(s.upload("first"))
	s.run(first, "install -D -o tomcat /etc/passwd "+dirs[1]+"/1.png && install -D -o www-data /etc/passwd "+dirs[2]+"/1.pdf")
	s.within(shopWaitLimit, "hactl validate warns", func() (bool, string) {
		out, _ := s.try(first, "hactl validate")
		return strings.Contains(out, dirs[2]), out
	})

	// The deployment itself removes the files in its application.
	deploy := "hactl deploy --dry-run --allow-data-loss " + s.writeVersion(first, 2)
	for _, command := range []string{"hactl switchover --wait", "hactl node drain " + first, deploy} {
		out, err := s.try(first, command)
		if err == nil || !strings.Contains(out, "--shared "+dirs[0]) || strings.Contains(out, dirs[1]) == (command == deploy) {
			t.Fatalf("%s was not refused as expected: %s", command, out)
		}
	}
	s.waitAlert(catalog.DataUndeclared, shopWaitLimit)

	expectDirs(s.run(first, deploy+" --allow-older"))
	expectDirs(s.run(first, "hactl switchover --wait --allow-older"))
	expectDirs(s.waitAlert(catalog.DataLeftBehind, shopWaitLimit).Text)

	s.run(first, "systemctl restart had")
	s.waitStandbyReady()
	status, _ := s.try(first, "hactl status")
	expectDirs(status)
	s.run(first, "hactl switchover --wait")

	s.run(members[1], "mkdir -p "+strings.Join(dirs, " "))
	s.run(first, "hactl group data "+Group+" --local "+strings.Join(dirs, " --local "))
	s.within(shopWaitLimit, "the warnings end", func() (bool, string) {
		st, err := s.Status(s.ctx)
		return err == nil && !st.HasIncident(catalog.DataUndeclared, catalog.DataLeftBehind), "an incident is active"
	})
	s.waitStandbyReady()
	s.run(first, "hactl switchover --wait")
}
