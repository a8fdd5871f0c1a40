//go:build release

package e2e

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	speedBeforeFlag = flag.String("speed.before", "", "directory with the programs of another version, to measure them in turn")
	speedRunsFlag   = flag.Int("speed.runs", 3, "number of measurements of each command, of which the median is shown")
)

// versionsToTime returns the values of Options.Bin. The empty one stands for this source tree, and is the last.
func versionsToTime() []string { return slices.Compact([]string{*speedBeforeFlag, ""}) }

// timeInTurn measures a step on each cluster in turn, because the load of the machine varies. It prints the medians.
func timeInTurn[C any](t *testing.T, what string, runs int, clusters []C, step func(C)) {
	t.Helper()
	took := make([][]time.Duration, len(clusters))
	for range runs {
		for i, c := range clusters {
			started := time.Now()
			step(c)
			took[i] = append(took[i], time.Since(started))
		}
	}

	var medians []string
	for _, all := range took {
		slices.Sort(all)
		medians = append(medians, fmt.Sprintf("%.2f s", all[runs/2].Seconds()))
	}
	load, _ := os.ReadFile("/proc/loadavg")
	t.Logf("FIGURE %s: %s (load %.4s)", what, strings.Join(medians, " -> "), load)
}

const serviceGroup = `
[[group]]
name = "extra%[1]d"
preferred_owners = ["tomcat1"]
resource = [
  { name = "app", type = "process", command = ["/bin/sleep", "1d"], probe = [{ type = "http", url = "http://127.0.0.1:8080/", interval = "10s" }] },
  { name = "vip", type = "address", address = "198.19.0.%[1]d/32", interface = "eth0" },
]
`

// A speedCluster is a cluster with a signed-in browser.
type speedCluster struct {
	*fixture
	configFile string
	browser    consoleClient
}

func newSpeedCluster(t *testing.T, bin string, groups int) *speedCluster {
	c := &speedCluster{fixture: newFixture(t, Options{Bin: bin, Timing: "standard", DefaultProbe: true, Console: true,
		SlowWaits: true, RequestInterval: time.Second})}
	c.configFile = filepath.Join(c.Lab.Dir(), "speed.toml")
	text, err := c.Config()
	c.must(err)
	text += "\n[[group.files]]\npaths = [\"/etc/passwd\"]\n"
	for i := 1; i < groups; i++ {
		if i%10 == 5 { // The lab cannot run a hundred probed services twice on a small machine.
			text += fmt.Sprintf(serviceGroup, i)
		} else {
			text += fmt.Sprintf(addressOnlyGroup, i)
		}
	}
	c.must(os.WriteFile(c.configFile, []byte(text), 0o644))
	c.must(c.apply(c.ctx, text))
	c.mustBeReady()

	c.browser = c.signIn(members[0])
	return c
}

// hactl runs a command line on the first member. The exit codes 1 and 2 of a check are a result too.
func (c *speedCluster) hactl(line string) string {
	c.t.Helper()
	args := strings.Fields(strings.NewReplacer("FILE", c.configFile, "NEW", filepath.Join(c.t.TempDir(), "new")).Replace(line))
	out, err := c.hactlWithNodeConfig(members[0], args...)
	if out == "" && err != nil {
		c.t.Error(err)
	}
	return out
}

// The figures are for people. The tests in this file fail only if a command or a request does. To select a part, use a
// pattern such as '^TestSpeedOfCommands$/^10$/standby-down'.
func TestSpeedOfCommands(t *testing.T) {
	commands := []string{"status", "why " + Group, "explain group-down", "events", "validate", "simulate tomcat1 dies", "timing",
		"group list", "group show " + Group, "resource list", "node list", "maintenance list", "user list", "token list",
		"config show", "config history", "config diff", "config drift", "config check FILE", "apply --dry-run FILE", "apply FILE",
		"deploy --list", "backup NEW", "support-bundle NEW", "cluster upgrade-status", "version", "console",
		"switchover " + Group + " --dry-run", "node drain tomcat1 --dry-run", "maintenance on --dry-run",
		"switchover " + Group + " --wait --drain-timeout 0"}
	pages := []struct{ name, paths string }{ // Each page also gets the status.
		{"overview", "/v1/status /events"}, {"group or resource", "/why/" + Group + " /v1/groups/" + Group + "/latency /v1/groups/" + Group + "/excerpts"},
		{"node", "/v1/resources"}, {"incidents", "/v1/incidents"}, {"events", "/events"}, {"configuration", "/config"}, {"help", "/codes"},
		{"what if", "/simulate?event=tomcat1%20dies"}}

	for _, groups := range []int{10, 100} {
		t.Run(fmt.Sprint(groups), func(t *testing.T) {
			var clusters []*speedCluster
			for _, bin := range versionsToTime() {
				clusters = append(clusters, newSpeedCluster(t, bin, groups))
			}
			timeCommand := func(t *testing.T, situation, line string) {
				timeInTurn(t, situation+line, *speedRunsFlag, clusters, func(c *speedCluster) { c.hactl(line) })
			}
			timePage := func(t *testing.T, situation string, i int) {
				timeInTurn(t, situation+"data of the page "+pages[i].name, *speedRunsFlag, clusters, func(c *speedCluster) {
					for path := range strings.FieldsSeq(pages[i].paths) {
						c.browser.fetch(path)
					}
				})
			}

			t.Run("commands", func(t *testing.T) {
				for _, line := range commands {
					timeCommand(t, "", line)
				}
			})
			t.Run("pages", func(t *testing.T) {
				for i := range pages {
					timePage(t, "", i)
				}
			})
			t.Run("standby-down", func(t *testing.T) {
				for _, c := range clusters {
					c.hactl("switchover " + Group + " --to tomcat1 --wait --drain-timeout 0")
					c.powerOffAndWait(members[1])
				}
				const down = "standby down: "
				timePage(t, down, 1)
				for _, line := range []string{"status", "why " + Group, "config drift", "validate", "timing", "support-bundle NEW"} {
					timeCommand(t, down, line)
				}
			})
		})
	}
}

func TestSpeedAfterManyApplies(t *testing.T) {
	var sites []*shopSite
	for _, bin := range versionsToTime() {
		sites = append(sites, newShopSite(t, shopOptions{Hot: true, Bin: bin, Assets: shopAssets{Files: 5000, Megabytes: 20}}))
	}
	const applies = `hactl config export | grep -v ^failover_threshold >/root/base.toml; for i in $(seq 11 310); do
		sed "/^\[\[group\]\]/a failover_threshold = $i" /root/base.toml >/root/next.toml
		hactl apply --yes /root/next.toml >/dev/null || exit; done`
	const command = "hactl validate; hactl switchover --yes --wait --drain-timeout 0"
	run := func(s *shopSite) { s.run(members[0], command) }
	timeInTurn(t, command, 1, sites, run)
	for i, s := range sites {
		s.waitIdle()
		s.runScript(members[0], applies)
		timeInTurn(t, fmt.Sprintf("version %d of %d, after 300 applies: %s", i+1, len(sites), command), 1, sites[i:i+1], run)
	}
}

// A nodeUsage is what the processes of some nodes have used since their boot.
type nodeUsage struct {
	cpuSeconds float64
	read       float64 // Bytes from files and sockets.
	written    float64 // Bytes to disks.
}

// measureUsage includes the processes that have exited, unless the test itself has started them.
func (s *shopSite) measureUsage(nodes []string) (total nodeUsage) {
	const script = `cat /sys/fs/cgroup/cpu.stat /proc/[0-9]*/io 2>/dev/null |
		awk '/^usage_usec/ { c = $2 / 1e6 } /^rchar/ { r += $2 } /^write_bytes/ { w += $2 } END { printf "%f %f %f", c, r, w }'`
	for _, node := range nodes {
		var u nodeUsage
		_, err := fmt.Sscan(s.runScript(node, script), &u.cpuSeconds, &u.read, &u.written)
		s.must(err)
		total = nodeUsage{total.cpuSeconds + u.cpuSeconds, total.read + u.read, total.written + u.written}
	}
	return total
}

// asUnit returns a command line that measureUsage includes.
func asUnit(command string) string {
	return "systemd-run --quiet --wait --pipe sh -c '" + command + "'"
}

// reportCost prints how long a step takes, and what some nodes use in the meantime.
func (s *shopSite) reportCost(what string, nodes []string, step func()) {
	before := s.measureUsage(nodes)
	timeInTurn(s.t, what, 1, []*shopSite{s}, func(*shopSite) { step() })
	after := s.measureUsage(nodes)
	s.t.Logf("FIGURE %s: %.1f s of CPU, %.2f GB read, %.2f GB written", what, after.cpuSeconds-before.cpuSeconds,
		(after.read-before.read)/1e9, (after.written-before.written)/1e9)
}

// measureSingleServer replaces the application of a member that is not protected yet, and then restores the first version.
func (s *shopSite) measureSingleServer() {
	node := members[0]
	waitStarted := func() {
		s.within(shopWaitLimit, "the single server responds", func() (bool, string) {
			_, err := s.viewAt(s.addr(node))
			return err == nil, fmt.Sprint(err)
		})
	}
	file := s.writeVersion(node, 3)
	s.run(node, "systemctl start "+s.Layout.Unit)
	waitStarted()

	s.reportCost("copy and restart on one server", members[:1], func() {
		s.run(node, asUnit(fmt.Sprintf("systemctl stop %s && cp %s %s && systemctl start %[1]s", s.Layout.Unit, file, s.Layout.Archive)))
		waitStarted()
	})
	s.run(node, "systemctl stop "+s.Layout.Unit)
	s.copyVersion(node, 1)
}

// measureComparison lets one value differ in a properties file, whose lines have 125 bytes.
func (s *shopSite) measureComparison(kilobytes int) {
	s.reportCost(fmt.Sprintf("config drift with a differing file of %d KB", kilobytes), members, func() {
		for i, node := range members {
			s.runScript(node, fmt.Sprintf(`{ seq -f 'shop.text.%%05g=%s' %d; echo shop.limit=%d; } >/etc/tomcat10/texts.properties`,
				strings.Repeat("some text ", 11)[:108], kilobytes*8, i))
		}
		if out, _ := s.try(members[0], asUnit("hactl config drift")); !strings.Contains(out, "texts.properties") {
			s.t.Error("the difference is not reported")
		}
	})
}

// The versions run one after the other, because two such clusters would wait for the same disk.
func TestSpeedWithLargeFiles(t *testing.T) {
	for _, standby := range []string{"hot", "cold"} {
		for i, bin := range versionsToTime() {
			t.Run(fmt.Sprint(standby, "/version-", i+1), func(t *testing.T) {
				options := shopOptions{Hot: standby == "hot", Bin: bin, Assets: shopAssets{Files: 3000, Megabytes: 300}}
				if bin == "" { // A single server is the same for all versions.
					options.Prepare = (*shopSite).measureSingleServer
				}
				s := newShopSite(t, options)
				deploy := s.deployCommand(2)
				compare := func() { s.run(members[0], asUnit("hactl config drift || true")) }
				compare() // The first comparison reads everything.

				s.reportCost("deploy of 300 MB", members, func() { s.run(members[0], asUnit(deploy)) })
				s.reportCost("the next comparison", members, compare)
				s.expectView(s.viewOf(2))

				s.reportCost("a comparison without changes", members, compare)
				s.measureComparison(100)
				s.measureComparison(1000)
			})
		}
	}
}
