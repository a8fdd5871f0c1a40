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

func TestSpeedOfLargeDeployment(t *testing.T) {
	for _, standby := range []string{"hot", "cold"} {
		t.Run(standby, func(t *testing.T) {
			var sites []*shopSite
			commands := map[*shopSite]string{}
			for _, bin := range versionsToTime() {
				s := newShopSite(t, shopOptions{Hot: standby == "hot", Bin: bin, Assets: shopAssets{Files: 3000, Megabytes: 300}})
				sites, commands[s] = append(sites, s), s.deployCommand(2)
				s.run(members[0], "hactl config drift || true") // The first comparison reads everything.
			}
			timeInTurn(t, "deploy of 300 MB", 1, sites, func(s *shopSite) { s.run(members[0], commands[s]) })

			// The owner stands for a single server.
			s := sites[len(sites)-1]
			s.expectView(s.viewOf(2))
			owner := s.owner()
			file := s.writeVersion(owner, 3)
			s.run(owner, "hactl maintenance on")
			timeInTurn(t, "copy and restart on one server", 1, []*shopSite{s}, func(s *shopSite) {
				s.run(owner, fmt.Sprintf("systemctl stop %s && cp %s %s && systemctl start %[1]s", s.Layout.Unit, file, s.Layout.Archive))
				s.within(shopWaitLimit, "the restarted server responds", func() (bool, string) {
					_, err := s.viewAt(s.addr(owner))
					return err == nil, fmt.Sprint(err)
				})
			})
		})
	}
}
