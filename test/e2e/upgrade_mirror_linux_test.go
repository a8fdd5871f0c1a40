//go:build release

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

// The previous release refuses to move a group with uploads. After the upgrade, the printed command makes them follow.
func TestUpgradeLetsFoundDirectoryBeMirrored(t *testing.T) {
	t.Parallel()
	older, newer := buildUpgradePackages(t)
	s := &upgradeSite{shopSite: newShopSite(t, shopOptions{Package: older.file, Uploads: uploadsLocal})}
	owner := s.owner()
	s.must(s.upload("before"))
	s.within(shopWaitLimit, "the previous release finds the uploads", func() (bool, string) {
		out, _ := s.try(owner, "hactl validate")
		return strings.Contains(out, shopUploadDir), out
	})
	s.startUsers()
	s.install(newer, "witness", OtherMember(owner))

	s.expectUnnoticed("declaring the mirror too early", func() {
		if out, err := s.try(OtherMember(owner), "hactl group data "+Group+" --yes --mirrored "+shopUploadDir); err == nil {
			t.Fatal("the mirror was accepted beside the previous release:", out)
		}
	})
	s.install(newer, owner)
	s.waitUpgradeStatus(newer.version, "")

	s.expectUnnoticed("declaring the mirror", func() {
		refusal, err := s.try(owner, "hactl switchover --yes --wait")
		remedy := regexp.MustCompile("hactl group data [^`]*--mirrored [^`]*").FindString(unwrapLines(refusal))
		if err == nil || remedy == "" {
			t.Fatal("the switchover was not refused with the command for the mirror:", refusal)
		}
		s.run(owner, remedy)
		s.waitStandbyReady()
	})
	s.expectSessionsKept("switchover with the mirror", func() {
		s.expectNoUploadLost("after", func() { s.run(owner, "hactl switchover --yes --wait") })
	})
	s.waitDownload("before")
}
