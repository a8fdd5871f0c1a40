//go:build release

package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// The tests in this file come from the ways in which administrators deploy to, patch and edit a single server.

// A change that only the owner has causes a warning, and delays the owner's patch turn until hactl sync has copied it.
func TestPatchKeepsChangesOfOwner(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Apache: true})
	want := s.viewOf(1)

	for _, habit := range []struct {
		name, file string
		change     func(owner string)
	}{
		{"copied-war", "shop.war", func(owner string) {
			s.copyVersion(owner, 2)
			want.Classes, want.JSP = 2, 2
		}},
		{"edited-after-unpacking", "web.xml", func(owner string) {
			s.run(owner, "sed -i 's/>0</>7</' "+siteAppDir+"shop/WEB-INF/web.xml && systemctl restart tomcat10")
			want.Descriptor = 7
		}},
		// The standby is changed last, so only the expiry shows which certificate users must keep.
		{"certbot-links", "fullchain.pem", func(owner string) { s.renewCertificate(-1, OtherMember(owner)) }},
	} {
		hasPassed := t.Run(habit.name, func(t *testing.T) {
			s.t = t
			owner := s.owner()
			habit.change(owner)
			s.waitView(want)
			defer s.watchClients(want, want)()

			s.within(shopWaitLimit, "a warning names the file and the remedy", func() (bool, string) {
				st, err := s.Status(s.ctx)
				return slices.ContainsFunc(st.Incidents, func(in incident.Description) bool {
					return in.Code == catalog.FilesDiffer && strings.Contains(in.Cause, habit.file) && findRemedy(in.Remedy) != ""
				}), fmt.Sprint(err)
			})

			job := s.startPatch(owner, "--owner-delay=0s", "--", "true")
			refusal := job.waitRefusal()
			s.expectView(want)
			s.followRemedy(owner, refusal, []string{habit.file})
			job.waitSuccess()

			s.waitHealthy()
			s.expectView(want)
			if s.owner() == owner {
				t.Error("the group has not moved")
			}
			s.run(s.owner(), "test -L "+shopCertificate)
		})
		s.t = t
		if !hasPassed {
			return
		}
	}
}

// Debian's package installs its welcome page if webapps/ROOT is missing, and that directory would hide ROOT.war.
func TestRootWARSurvivesPackageUpdate(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Layout: layoutRootWAR})
	s.run("tomcat1", "cp "+s.writeVersion("tomcat1", 2)+" /root/shop.war && hactl deploy /root/shop.war --to ROOT.war --yes")

	s.patchBothMembers("--reboot", "--", s.prepareUpdate(1))
	s.expectView(s.viewOf(2))
	s.waitHealthy()
}

// Both members have compiled the old JSP, which has the same date as the new one.
func TestDeployReplacesWhatTomcatLoads(t *testing.T) {
	t.Parallel()
	for name, layout := range map[string]shopLayout{"red-hat-layout": layoutRedHat, "war-outside-webapps": layoutDocBase} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShopSite(t, shopOptions{Layout: layout})
			expectOnBothMembers := func(version int) {
				s.expectView(s.viewOf(version))
				s.run("tomcat1", "hactl switchover --yes --wait")
				s.expectView(s.viewOf(version))
				s.waitIdle()
			}

			session := s.get("/shop/login").Cookies
			expectOnBothMembers(1)
			s.run("tomcat1", "hactl deploy --yes "+s.writeVersion("tomcat1", 2))
			expectOnBothMembers(2)
			s.run("tomcat1", "hactl deploy --rollback --yes")
			expectOnBothMembers(1)

			if response := s.get("/shop/session", session...); response.Status != http.StatusOK {
				t.Errorf("the session has not survived: %+v", response)
			}
		})
	}
}

// Tomcat loads every numbered version at each start, so they must not pile up.
func TestDeployReplacesNumberedWARs(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Prepare: func(s *shopSite) {
		for _, node := range members {
			s.run(node, "cd "+siteAppDir+` && for n in 1 2 3 4; do cp -p shop.war "shop##00$n.war"; done && rm shop.war`)
		}
	}})

	s.run("tomcat1", fmt.Sprintf("hactl deploy %s --to 'shop##005.war' --yes", s.writeVersion("tomcat1", 2)))
	s.expectView(s.viewOf(2))
	for _, node := range members {
		if old := s.runScript(node, "find "+siteAppDir+" -maxdepth 1 -name 'shop##00[1-4]*'"); old != "" {
			t.Errorf("%s still has:\n%s", node, old)
		}
	}

	s.waitIdle()
	s.run("tomcat1", "hactl deploy --rollback --yes")
	s.expectView(s.viewOf(1))
}
