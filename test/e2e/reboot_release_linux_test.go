//go:build release

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

func TestRebootOfAnOwnerWithUploads(t *testing.T) {
	t.Parallel()
	for name, noWitness := range map[string]bool{"witness": false, "two servers": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShopSite(t, shopOptions{Uploads: uploadsLocal, NoWitness: noWitness})
			owner := s.owner()
			standby, system := OtherMember(owner), s.System(owner)
			s.must(s.upload("first"))
			s.expectCommandRefused("hactl switchover --yes", "--shared "+shopUploadDir)
			moveNow := "hactl switchover " + Group + " --allow-older"

			// reboot returns while the owner is off. It stays off for longer than a failover takes.
			reboot := func() (boots int) {
				system.RebootDelay, boots = 30*time.Second, system.Boots()
				_, _ = s.try(owner, "systemctl reboot") // The reboot may end the command.
				s.within(shopWaitLimit, "the status names the command that moves the group", func() (bool, string) {
					out, _ := s.try(standby, "hactl status")
					return strings.Contains(unwrapLines(out), moveNow) && !s.hasServiceProcess(owner), out
				})
				return boots
			}
			waitServed := func(check func() error) {
				s.within(shopWaitLimit, "users are served", func() (bool, string) {
					err := check()
					return err == nil, fmt.Sprint(err)
				})
			}

			_, session := s.requestShop("login", nil)
			standbyStarts, began := s.serviceStarts(standby), time.Now()
			boots := reboot()
			alert := s.waitAlert(catalog.GroupDown, shopWaitLimit).Text
			if text := unwrapLines(alert); !strings.Contains(text, moveNow) || !strings.Contains(text, shopUploadDir) {
				t.Errorf("the alert is:\n%s", alert)
			}
			t.Log(alert, s.runScript(standby, "hactl status; hactl why; true"))
			if out := s.runScript(standby, "hactl simulate '"+owner+" returns'; true"); !strings.Contains(unwrapLines(out), "starts on "+owner+" again") {
				t.Errorf("the forecast is:\n%s", out)
			}
			s.must(system.WaitBooted(s.ctx, boots+1))
			waitServed(func() error { return s.download("first") })
			t.Logf("FIGURE users have their uploads again %s after a reboot that takes 30 s", time.Since(began).Round(time.Second))
			if starts := s.serviceStarts(standby); starts != standbyStarts {
				t.Errorf("the application has started without its uploads: %s", starts)
			}
			if status, _ := s.requestShop("session", session); status != http.StatusOK {
				t.Errorf("the session was lost at the reboot: status %d", status)
			}
			s.waitRejoined(owner)
			t.Log(s.runScript(standby, "hactl status; hactl events | tail -30"))

			// An administrator does not want to wait. Afterward, the group may return to its data.
			boots = reboot()
			if out, err := s.try(standby, "hactl switchover --yes"); err == nil || !strings.Contains(unwrapLines(out), moveNow) {
				t.Fatalf("a switchover without the override was not refused: %s", out)
			}
			s.run(standby, moveNow+" --yes --wait")
			waitServed(func() error { return s.upload("second") })
			s.must(system.WaitBooted(s.ctx, boots+1))
			s.waitRejoined(owner)
			s.waitStandbyReady()
			s.run(standby, "hactl switchover --yes --wait")
			s.must(s.download("first"))

			// After a power-off, nothing is worth waiting for.
			s.waitRejoined(standby)
			_, _ = s.try(owner, "systemctl poweroff")
			s.within(2*time.Minute, "the standby takes over", func() (bool, string) {
				err := s.download("second")
				return err == nil, fmt.Sprint(err)
			})
		})
	}
}
