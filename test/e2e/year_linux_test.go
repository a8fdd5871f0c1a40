//go:build year

package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/netip"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/test/lab"
	"hacluster/test/year"
)

var (
	yearSystemsFlag = flag.String("systems", "", "measure only the systems that match this regular expression")
	yearEventsFlag  = flag.String("events", "", "measure only the events that match this regular expression")
	yearLimitFlag   = flag.Duration("for", 5*time.Hour, "start no event after this time")
	yearTrialFlag   = flag.Bool("trial", false, "try the procedures with short starts and short faults, and save nothing")
)

const yearResultsDir = "../year/results"

// TestYear measures the missing results of the benchmark of a year. It belongs to no test tier: ./scripts/bench year runs it.
func TestYear(t *testing.T) {
	deadline := time.Now().Add(*yearLimitFlag)
	systems, events := regexp.MustCompile(*yearSystemsFlag), regexp.MustCompile(*yearEventsFlag)
	commit := describeCommit(t)
	results, err := year.ReadResults(yearResultsDir)
	if err != nil {
		t.Fatal(err)
	}
	if *yearTrialFlag {
		clear(results)
	}

	for _, system := range year.Systems {
		queue := slices.DeleteFunc(results.Missing(system), func(k year.Key) bool {
			return !systems.MatchString(k.System) || !events.MatchString(k.Event) || *yearTrialFlag && k.Run > 1
		})
		if len(queue) > 0 {
			t.Run(system.Name, func(t *testing.T) {
				t.Parallel()
				measureSystem(t, system, queue, commit, deadline)
			})
		}
	}
}

func describeCommit(t *testing.T) string {
	const script = `git rev-parse --short=8 HEAD && { git diff --quiet HEAD -- :/ :/!docs :/!test/year/results || echo modified; }`
	out, err := exec.Command("sh", "-c", script).Output()
	if err != nil {
		t.Fatal("reading the Git commit: ", err)
	}
	return strings.Join(strings.Fields(string(out)), "-")
}

// measureSystem uses one site for the runs without Apache, and one for the others. A run that ends with an error has no result,
// and the next run gets a new site.
func measureSystem(t *testing.T, system year.System, queue []year.Key, commit string, deadline time.Time) {
	hasWork := func() bool { return len(queue) > 0 && time.Now().Before(deadline) }
	repeated := map[year.Key]bool{}
	for setupWorks := true; setupWorks && hasWork(); {
		setupWorks = false
		t.Run("site", func(t *testing.T) {
			hasApache := queue[0].HasApache()
			s := newYearSite(t, system, hasApache)
			setupWorks = true

			for hasWork() && !t.Failed() && queue[0].HasApache() == hasApache {
				key := queue[0]
				queue = queue[1:]
				cell := s.measure(key)
				cell.Commit = commit
				t.Logf("FIGURE %s: %.1f s without service, %.2f logouts, %.2f s with two active nodes, %d failed visitors, %+v, skipped wait %+v, %+v",
					key, cell.DowntimeSeconds, cell.LogoutsPerUser, cell.TwoActiveSeconds, cell.FailedVisitors, cell.Requests, cell.SkippedWait, cell.Load)
				if *yearTrialFlag || t.Failed() {
					continue
				}

				err := cell.Save(yearResultsDir)
				if !errors.Is(err, year.ErrOverloaded) {
					s.must(err)
					continue
				}
				t.Logf("discarded %s: %v", key, err)
				if !repeated[key] {
					repeated[key] = true
					queue = append(queue, key)
				}
				if key.Event == "migration" {
					return // The database of this site is migrated now, so a second run would be an ordinary deployment.
				}
			}
		})
	}
}

// shortenInTrial returns the duration, or a fraction of it with -trial.
func shortenInTrial(d time.Duration) time.Duration {
	if *yearTrialFlag {
		return min(d/3, 25*time.Second)
	}
	return d
}

// measure lets one event happen to a healthy site, and returns when the site is healthy again.
func (s *yearSite) measure(key year.Key) year.Cell {
	s.must(s.follow(s.runbook.Reset))
	s.waitHealthy()
	var err error
	s.active, err = s.findActive()
	s.must(err)
	s.checkReplication()

	prober, err := s.Lab.Probe(lab.ProbeOptions{Addrs: []netip.Addr{s.VIP.Addr()}, Interval: 20 * time.Millisecond})
	s.must(err)
	defer prober.Close()
	ctx, cancel := context.WithCancel(s.ctx)
	var instruments sync.WaitGroup
	defer instruments.Wait()
	defer cancel()

	users := make([]yearUser, year.Users)
	for i := range users {
		users[i] = s.logInUser()
	}
	for i := range users {
		instruments.Go(func() { users[i].browse(ctx, &s.pageDelay) })
		time.Sleep(year.ThinkTime / time.Duration(len(users)))
	}
	var load year.Load
	instruments.Go(func() { load = watchLoad(ctx) })

	s.cell = year.Cell{Key: key, Date: time.Now().UTC()}
	s.t.Logf("%s %s begins on %s", s.cell.Date.Format(time.TimeOnly), key, s.active)
	s.causeEvent(strings.TrimSuffix(key.Event, year.ApacheSuffix))
	s.waitForRecovery()
	cancel()
	instruments.Wait()

	var lost time.Duration
	var logouts int
	for _, user := range users {
		s.must(user.err)
		lost += user.lost
		logouts += user.logouts
		s.cell.Requests.Failed += user.failed
		s.cell.Requests.Uploads += len(user.uploads)
		s.cell.Requests.LostUploads += s.countLostUploads(user)
	}
	orders := s.ledger.TakeReport()
	s.cell.Requests.Total, s.cell.Requests.StoredTwice = len(orders.Orders), len(orders.StoredTwice)
	answers, err := prober.Report(s.cell.Date)
	s.must(err)
	if len(answers.Runs) == 0 {
		s.t.Fatal("the prober has seen no active node, so it would also miss a second one")
	}

	load.TomcatInitSeconds = s.longestTomcatInit(s.cell.Date).Seconds()
	s.cell.DowntimeSeconds = (lost / time.Duration(len(users))).Seconds()
	s.cell.LogoutsPerUser = float64(logouts) / float64(len(users))
	s.cell.TwoActiveSeconds = answers.TotalOverlap.Seconds()
	s.cell.Load = load
	return s.cell
}

// hangScript freezes the JVM, so that only SIGKILL ends it. SIGSTOP would not do, because systemd sends SIGCONT when it
// stops a unit, and Tomcat would then save its sessions.
const hangScript = "cd /sys/fs/cgroup/system.slice/" + TomcatUnit +
	" && mkdir hung && pgrep java >hung/cgroup.procs && echo 1 >hung/cgroup.freeze"

// causeEvent returns when the planned work is done, or when nothing outside the system prevents a recovery any more.
func (s *yearSite) causeEvent(event string) {
	switch event {
	case "pause":
		s.must(s.pause(s.ctx, 5*time.Second, s.active))
	case "deployment":
		s.deployVersion(false)
	case "broken-deployment":
		s.deployVersion(true)
	case "migration":
		s.app.MigrationTime = shortenInTrial(200 * time.Second)
		s.deployVersion(false)
		s.app.MigrationTime = 0
	case "crowd":
		_, s.cell.FailedVisitors = s.sendCrowd(protectedURL+"report", year.CrowdSize)
	case "patch-night":
		s.must(s.administer(s.runbook.Patch))
	case "crash":
		s.must(killService(s.ctx, s.Cluster, s.active))
	case "hang":
		s.runScript(s.active, hangScript)
	case "slow-database":
		const delay = 8 * time.Second
		s.pageDelay.Store(int64(delay))
		s.delayPages(delay)
		time.Sleep(shortenInTrial(databaseOutage))
		s.delayPages(0)
		s.pageDelay.Store(0)
	case "database-outage":
		s.stopDatabase()
		time.Sleep(shortenInTrial(databaseOutage))
		s.startDatabase()
	case "switch-reboot":
		s.must(s.disrupt(s.ctx, shortenInTrial(90*time.Second), s.machines,
			func(n *lab.Node) error { return n.Silence() },
			func(n *lab.Node) error { return n.Unsilence() }))
	case "dead-server":
		s.must(s.Lab.Node(s.active).PowerCut())
		if err := s.waitSteady(s.runbook.RecoveryLimit, 3*time.Second, s.checkService); err != nil {
			s.cell.SkippedWait = &year.SkippedWait{AfterSeconds: time.Since(s.cell.Date).Seconds(), NeedsRepair: true}
		}
		s.must(s.PowerOn(s.active))
	default:
		s.t.Fatalf("unknown event %q", event)
	}
}

func (s *yearSite) deployVersion(broken bool) {
	const checksum = "sha256sum <" + siteAppDir + "ROOT.war"
	previous := s.runScript(s.active, checksum)
	want := s.writeNextVersion(s.active, broken)
	s.must(s.System(OtherMember(s.active)).CopyIn(s.hostPath(s.active, "/root/ROOT.war"), "/root/ROOT.war"))

	err := s.administer(s.runbook.Deploy)
	if (err != nil) != broken {
		s.t.Fatalf("unexpected result of the deployment: %v", err)
	}
	if broken {
		// A refusal is also an error, and would count as a rollback without downtime.
		if s.system.Software == "had" && !strings.Contains(unwrapLines(err.Error()), "a required property is missing") {
			s.t.Fatalf("the deployment has not failed with the application's exception: %v", err)
		}
		want = previous
		s.must(s.administer(s.runbook.Rollback))
	}

	for _, node := range s.resolveRole("members") {
		if got := s.runScript(node, checksum); !strings.HasPrefix(got, want) {
			s.t.Fatalf("%s has version %s, want %s", node, got, want)
		}
	}
}

// waitForRecovery calls the administrator if the system does not become healthy by itself.
func (s *yearSite) waitForRecovery() {
	// A system can still react after the fault has ended, so a single good check proves too little.
	const steady = 12 * time.Second
	check := func() error {
		s.bootFencedNodes()
		return s.checkHealth()
	}
	err := s.waitSteady(s.runbook.RecoveryLimit, steady, check)
	if err == nil {
		return
	}

	// The administrator's reaction time costs the users nothing if only the standby is broken.
	s.t.Log("the system needs an administrator: ", err)
	if len(s.runbook.Repair) == 0 || s.cell.SkippedWait != nil {
		s.t.Fatal("the runbook has no procedure for this case")
	}
	if s.checkService() != nil {
		s.cell.SkippedWait = &year.SkippedWait{AfterSeconds: time.Since(s.cell.Date).Seconds()}
	}
	s.must(s.administer(s.runbook.Repair))
	s.must(s.waitSteady(yearStepLimit, steady, check))
}

func expectStatusOK(status int, err error) error {
	if err == nil && status != http.StatusOK {
		return fmt.Errorf("the page has status %d", status)
	}
	return err
}

// watchLoad samples the load of the machine until ctx is done.
func watchLoad(ctx context.Context) year.Load {
	const interval = 100 * time.Millisecond
	load := year.Load{Processors: runtime.NumCPU()}
	for samples, last := 1.0, time.Now(); clock.Sleep(ctx, interval); samples++ {
		load.TimerDelaySeconds = max(load.TimerDelaySeconds, (time.Since(last) - interval).Seconds())
		last = time.Now()

		var info unix.Sysinfo_t
		_ = unix.Sysinfo(&info) // It fails only for an invalid pointer.
		load.Average += (float64(info.Loads[0])/(1<<unix.SI_LOAD_SHIFT) - load.Average) / samples
	}
	return load
}

var tomcatInitLine = regexp.MustCompile(`Server initialization in \[(\d+)\] milliseconds`)

func (s *yearSite) longestTomcatInit(since time.Time) (longest time.Duration) {
	for _, node := range s.resolveRole("members") {
		journal := s.runScript(node, fmt.Sprintf("journalctl --output=cat --identifier=tomcat10 --since=@%d", since.Unix()))
		for _, match := range tomcatInitLine.FindAllStringSubmatch(journal, -1) {
			milliseconds, err := strconv.Atoi(match[1])
			s.must(err)
			longest = max(longest, time.Duration(milliseconds)*time.Millisecond)
		}
	}
	return longest
}
