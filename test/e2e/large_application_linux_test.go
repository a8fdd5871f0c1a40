//go:build release

package e2e

import (
	"context"
	"flag"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
)

var (
	largeFilesFlag     = flag.Int("large.files", 50_000, "number of files in the WAR file of TestCostOfLargeApplication")
	largeMegabytesFlag = flag.Int("large.mb", 500, "size of that WAR file in MB")
	largeIdleFlag      = flag.Duration("large.idle", 6*time.Minute, "how long to measure the idle usage. It should cover two scans")
	largeDebFlag       = flag.String("large.deb", "", "absolute path of a .deb to measure instead of this source tree")
)

// Two hot pairs run side by side, one with a large application and one with a tiny one. The figures are for people. The test
// fails only if a comparison has no result or a wrong one, or if the idle usage is far higher than with the tiny application.
func TestCostOfLargeApplication(t *testing.T) {
	tiny := newShopSite(t, shopOptions{Hot: true, Package: *largeDebFlag})
	large := newShopSite(t, shopOptions{Hot: true, Package: *largeDebFlag,
		Assets: shopAssets{Files: *largeFilesFlag, Megabytes: *largeMegabytesFlag}})
	t.Logf("FIGURE application: %d MB in %d files, unpacked on both members", *largeMegabytesFlag, *largeFilesFlag)

	unpacked := strings.TrimSuffix(large.Layout.Archive, ".war")
	lastAsset := path.Join(unpacked, assetName(*largeFilesFlag-1))
	for _, node := range members {
		large.runScript(node, "test -f "+lastAsset)
	}

	// The first comparison has to read everything, which is not idle work.
	large.measureSwitchover("first move after the setup", "", false)
	tiny.run(members[0], "hactl switchover --yes --wait")
	clock.Sleep(t.Context(), min(time.Minute, *largeIdleFlag))
	compareIdleUsage(t, tiny, large)

	for _, restartsAgent := range []bool{false, true} {
		state := "warm"
		if restartsAgent {
			state = "after a restart of the standby's agent"
		}
		large.measureSwitchover("refusal for server.xml, "+state, large.confPath("server.xml"), restartsAgent)
		large.measureSwitchover("refusal for an unpacked file, "+state, lastAsset, restartsAgent)
		large.measureSwitchover("move with equal files, "+state, "", restartsAgent)
	}

	files := large.Layout.Archive + " " + unpacked
	for _, tool := range []struct{ name, action string }{{"find", `-printf '%s %C@\n'`}, {"sha256sum", "-exec sha256sum {} +"}} {
		started := time.Now()
		large.runScript(members[0], fmt.Sprintf("find %s -type f %s >/dev/null", files, tool.action))
		t.Logf("FIGURE %s on one member: %.1f s", tool.name, time.Since(started).Seconds())
	}
}

// compareIdleUsage compares only the sums over all nodes, because the clusters may elect different leaders.
func compareIdleUsage(t *testing.T, tiny, large *shopSite) {
	readCPU := func(s *shopSite) (times []time.Duration) {
		for _, node := range Nodes {
			times = append(times, s.cgroupCPU(node, agentCgroup))
		}
		return times
	}
	started, tinyBefore, largeBefore := time.Now(), readCPU(tiny), readCPU(large)
	clock.Sleep(t.Context(), *largeIdleFlag)
	elapsed, tinyAfter, largeAfter := time.Since(started), readCPU(tiny), readCPU(large)

	var tinySum, largeSum float64
	for i, node := range Nodes {
		withTiny := 100 * float64(tinyAfter[i]-tinyBefore[i]) / float64(elapsed)
		withLarge := 100 * float64(largeAfter[i]-largeBefore[i]) / float64(elapsed)
		t.Logf("FIGURE idle %s over %s: %.2f %% of a core, and %.2f %% with a tiny application (%+.0f %%)", node,
			elapsed.Round(time.Second), withLarge, withTiny, 100*(withLarge/withTiny-1))
		tinySum, largeSum = tinySum+withTiny, largeSum+withLarge
	}
	if largeSum > maxIdleGrowth*tinySum {
		t.Errorf("the idle nodes use %.2f %% of a core, but only %.2f %% with a tiny application", largeSum, tinySum)
	}
}

// measureSwitchover prints how long a switchover takes. If a file is named, it is edited on the owner for that time, and the
// switchover must be refused. The time after a restart includes the wait until the agent has rejoined.
func (s *shopSite) measureSwitchover(what, edited string, restartsAgent bool) {
	s.t.Helper()
	s.waitIdle()
	owner := s.owner()
	if edited != "" {
		// The size and the time stay the same. In server.xml, the edit changes connectionTimeout.
		edit := "printf edit | dd conv=notrunc status=none of=" + edited
		if path.Ext(edited) == ".xml" {
			edit = "sed s/20000/30000/ /root/original >" + edited
		}
		s.runScript(owner, fmt.Sprintf("cp -p %s /root/original && %s && touch -r /root/original %[1]s && ! cmp -s /root/original %[1]s",
			edited, edit))
		defer s.runScript(owner, "cp -p /root/original "+edited)
	}

	if restartsAgent {
		s.run(OtherMember(owner), "systemctl restart "+AgentUnit)
	}
	started := time.Now()
	if restartsAgent {
		s.waitRejoined(OtherMember(owner))
		what += fmt.Sprintf(" (rejoined after %.1f s)", time.Since(started).Seconds())
	}
	ctx, cancel := context.WithTimeout(s.ctx, shopWaitLimit)
	defer cancel()
	out, err := s.Shell(ctx, owner, "timeout", "3m", "hactl", "switchover", "--yes", "--wait")
	elapsed := time.Since(started).Seconds()
	s.t.Log(out)

	isRight := err == nil && !strings.Contains(out, "warning")
	if edited != "" {
		isRight = err != nil && namesAny(out, []string{edited})
	}
	if isRight {
		s.t.Logf("FIGURE %s: %.1f s", what, elapsed)
		return
	}
	s.t.Errorf("FIGURE %s: no result or a wrong one after %.1f s (the command succeeded: %v)", what, elapsed, err == nil)
}
