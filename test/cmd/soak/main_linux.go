// Command soak runs a cluster of three systemd nodes through simulated months of faults and maintenance, in
// random order and with active users. It fails if an agent leaks resources, or if the impact on clients
// exceeds what docs/concepts/timing.md describes. Run it with scripts/soak.
//
// The instruments and most scenarios come from test/e2e. This package adds the schedule, the leak detection
// and the evaluation.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/manage/forecast"
	"hacluster/test/e2e"
	"hacluster/test/lab"
)

var (
	durationFlag = flag.Duration("for", time.Hour, "duration of the test; all events run once per hour, or once in a shorter test")
	seedFlag     = flag.Uint64("seed", uint64(time.Now().UnixNano())%1_000_000, "`number` that determines the order of the events")
	logFlag      = flag.String("log", "", "append a summary of the run to this `FILE`")
	onlyFlag     = flag.String("only", "", "run only these comma-separated `EVENTS`")
	binFlag      = flag.String("bin", "", "`DIR` that contains the had and hactl binaries to test")
	otherFlag    = flag.String("other", "", "`DIR` that contains a second build of had and hactl, which is used to test upgrades")
)

// soak is the state of one soak test.
type soak struct {
	afterDisruption bool // the previous event was allowed to fail requests
	cluster         *e2e.Cluster
	users           *lab.Users
	ledger          *lab.Ledger
	files           *e2e.FileAudit
	stopBuyers      func()
	stalls          *lab.StallMeter // nil if the host does not permit real-time priority
	timing          forecast.TimingReport
	worstOutages    map[forecast.Scenario]time.Duration
	measuredUntil   time.Time     // end of the period that the outcomes so far cover
	cpuWait         time.Duration // value of readCPUWait at measuredUntil
	upgrades        int           // number of upgrades so far
	record          record
}

func main() {
	code, done, err := lab.Reexec()
	if done {
		os.Exit(code)
	}
	if err == nil && os.Getuid() != 0 {
		err = errors.New("the soak test must run as root, because it boots nodes with systemd")
	}
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var problems []string
	if err == nil {
		problems, err = new(soak).run(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
	}
	if err != nil || len(problems) > 0 {
		os.Exit(1)
	}
}

func (s *soak) logf(format string, args ...any) {
	fmt.Printf(time.Now().Format("15:04:05 ")+format+"\n", args...)
}

// selectEvents returns the events that -only names, or all events.
func selectEvents() (out []event, err error) {
	if *onlyFlag == "" {
		return events, nil
	}
	for name := range strings.SplitSeq(*onlyFlag, ",") {
		i := slices.IndexFunc(events, func(e event) bool { return e.Name == name })
		if i < 0 {
			var all []string
			for _, e := range events {
				all = append(all, e.Name)
			}
			return nil, fmt.Errorf("unknown event %q. The events are: %s", name, strings.Join(all, ", "))
		}
		out = append(out, events[i])
	}
	return out, nil
}

// run starts the cluster, runs the events and returns the problems found. After an interrupt it evaluates the
// time so far.
func (s *soak) run(ctx context.Context) (problems []string, err error) {
	month, err := selectEvents()
	if err != nil {
		return nil, err
	}
	if err := s.startCluster(ctx); err != nil {
		return nil, errors.Join(err, s.close())
	}
	defer func() { err = errors.Join(err, s.close()) }()
	s.record.start = time.Now()
	s.record.seed = *seedFlag
	s.logf("the cluster runs version %s, seed %d", s.record.version, *seedFlag)

	var samples seriesSet
	var sampler sync.WaitGroup
	samplerCtx, stopSampler := context.WithCancel(ctx)
	sampler.Go(func() { samples = s.collectSamples(samplerCtx) })
	outcomes := s.runMonths(ctx, month)
	stopSampler()
	sampler.Wait()

	s.record.duration = time.Since(s.record.start)
	s.record.problems = findProblems(outcomes, samples)
	problems = s.record.problems
	fmt.Printf("\nResource usage (median in the second quarter of the test -> median in the last quarter):\n%s\n", samples.table())
	for _, w := range problems {
		fmt.Println("FAIL", w)
	}
	fmt.Printf("%d events in %s: %d problems found\n", s.record.events, s.record.duration.Round(time.Second),
		len(problems))
	if len(problems) > 0 {
		err = s.saveJournals()
	}
	return problems, errors.Join(err, s.appendRecord())
}

// startCluster starts the cluster of examples/tomcat-sessions with metrics enabled, and adds a mirrored directory.
func (s *soak) startCluster(ctx context.Context) error {
	base, err := lab.SystemdBase(ctx, lab.BaseOptions{Packages: lab.ServicePackages})
	if err != nil {
		return err
	}
	if s.cluster, err = e2e.StartSystemdCluster(ctx, base, e2e.Options{Example: "tomcat-sessions", Bin: *binFlag,
		Prepare: mountSmallDisk, RequestInterval: requestInterval, Log: s.logf}); err != nil {
		return err
	}
	for _, name := range e2e.Nodes {
		const root = "/var/lib/tomcat10/webapps/ROOT/" // Its start page tells the client which node responded.
		if err := errors.Join(s.cluster.System(name).WriteFile(root+"index.html", []byte("node="+name+"\n"), 0o644),
			s.cluster.System(name).WriteFile(root+"order.jsp", []byte(lab.OrderPage), 0o644)); err != nil {
			return err
		}
		if _, err := s.cluster.Shell(ctx, name, "sh", "-c", fmt.Sprintf("printf '\\n[metrics]\\nlisten = \"%s:%s\"\\n' >> "+
			"/etc/had/had.toml && systemctl restart had", s.cluster.Lab.Node(name).Addr(0), metricsPort)); err != nil {
			return err
		}
		if err := s.cluster.WaitReady(ctx); err != nil {
			return err
		}
	}
	if err := s.startFileWriter(ctx); err != nil {
		return err
	}
	st, err := s.cluster.Status(ctx)
	if err != nil {
		return err
	}
	s.record.version = st.Nodes[0].Version
	text, err := s.cluster.Hactl(ctx, e2e.Nodes[0], "timing", "-o", "json")
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(text), &s.timing); err != nil {
		return fmt.Errorf("reading hactl timing: %w: %s", err, text)
	}
	if s.worstOutages, err = findWorstOutages(s.timing, e2e.MainGroup(st).Name); err != nil {
		return fmt.Errorf("%w: %s", err, text)
	}
	return s.startInstruments(ctx)
}

// startInstruments starts the instruments and the simulated users, and warms up both members.
func (s *soak) startInstruments(ctx context.Context) (err error) {
	if s.stalls, err = lab.StartStallMeter(); err != nil && !errors.Is(err, lab.ErrNoRealTime) {
		return err
	}
	s.users = lab.StartUsers(lab.UserOptions{From: s.cluster.Lab.Client(), URL: fmt.Sprintf("http://%s:%d/idm/",
		s.cluster.VIP.Addr(), e2e.Port)})
	if s.ledger, err = lab.StartLedger(s.cluster.Lab.Client()); err != nil {
		return err
	}
	s.stopBuyers = s.ledger.StartBuyers(fmt.Sprintf("http://%s:%d/order.jsp", s.cluster.VIP.Addr(), e2e.Port), 8)
	if err := s.cluster.StartInstruments(); err != nil {
		return err
	}
	for range 2 { // Each Tomcat compiles the page on its first request.
		for !s.users.Answered(3 * time.Second) {
			if err := sleepAction(time.Second)(ctx, nil, ""); err != nil {
				return err
			}
		}
		if _, err := s.cluster.Run(ctx, mustFindScenario("planned move")); err != nil {
			return err
		}
		s.users.Mark()
	}
	s.measuredUntil, s.cpuWait = time.Now(), readCPUWait()
	return nil
}

// readCPUWait returns the total time during which some task on the host waited for a processor (Linux,
// Documentation/accounting/psi.rst). It returns 0 if the kernel does not track this.
func readCPUWait() time.Duration {
	text, _ := os.ReadFile("/proc/pressure/cpu")
	_, total, _ := strings.Cut(string(text), "total=")
	var us int64
	fmt.Sscan(total, &us)
	return time.Duration(us) * time.Microsecond
}

func (s *soak) close() (err error) {
	if s.users != nil {
		err = s.users.Close()
	}
	if s.ledger != nil {
		s.stopBuyers()
		err = errors.Join(err, s.ledger.Close())
	}
	if s.stalls != nil {
		_ = s.stalls.Close() // Close fails if an interrupt has already stopped the meter.
	}
	if s.cluster != nil {
		err = errors.Join(err, s.cluster.Close())
	}
	return err
}

// collectSamples samples all nodes until ctx is canceled: every minute, or more often in a short run.
func (s *soak) collectSamples(ctx context.Context) seriesSet {
	samples := seriesSet{}
	tick := time.NewTicker(min(time.Minute, max(5*time.Second, *durationFlag/60)))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return samples
		case <-tick.C:
		}
		for _, n := range s.cluster.Lab.Nodes() {
			for _, r := range sampleNode(ctx, s.cluster.Lab, n) {
				samples.add(r)
			}
		}
	}
}

// runMonths repeats the events of a month in random order, with a quiet period before each event, until the
// time is up. It stops early if the cluster does not recover.
func (s *soak) runMonths(ctx context.Context, month []event) (out []outcome) {
	rng := rand.New(rand.NewPCG(*seedFlag, 0))
	quiet := min(*durationFlag, time.Hour) / time.Duration(2*len(month))
	end := time.Now().Add(*durationFlag)
	for {
		for _, i := range rng.Perm(len(month)) {
			pause := quiet/2 + time.Duration(rng.Int64N(int64(quiet)))
			for _, e := range []event{{Scenario: e2e.Scenario{Name: "quiet time", Inject: sleepAction(pause)}}, month[i]} {
				if ctx.Err() != nil || !time.Now().Before(end) {
					return out
				}
				got := s.runEvent(ctx, e)
				out = append(out, got)
				if got.unhealthy != "" || ctx.Err() != nil {
					return out
				}
			}
			s.record.events++
		}
	}
}

func sleepAction(d time.Duration) func(context.Context, *e2e.Cluster, string) error {
	return func(ctx context.Context, _ *e2e.Cluster, _ string) error {
		clock.Sleep(ctx, d)
		return ctx.Err()
	}
}

// runEvent runs an event and returns what clients have seen since the previous one. If it is interrupted, it
// measures only split brain.
func (s *soak) runEvent(ctx context.Context, e event) outcome {
	if e.Name == upgradeEvent {
		nextBuild := *otherFlag
		if s.upgrades%2 == 1 {
			nextBuild = *binFlag
		}
		e.Scenario = e2e.UpgradeScenario(nextBuild)
		s.upgrades++
	}
	out := outcome{name: fmt.Sprintf("%s (%s)", e.Name, time.Now().Format("15:04:05")), seamless: e.isSeamless()}
	out.expectedOutage = s.worstOutages[e.fault]
	s.users.Mark()
	got, runErr := s.cluster.Run(ctx, e.Scenario)
	// Include the time before the event, and measure even if the event failed.
	got, proberErr := s.cluster.MeasureSplitBrain(got, string(s.timing.Timing.Layer), s.measuredUntil)
	out.splitBrain = got.Violation()
	if ctx.Err() != nil {
		return out
	}
	report, clientErr := s.cluster.Client.Report(s.measuredUntil)
	if err := errors.Join(runErr, proberErr, clientErr); err != nil {
		out.unhealthy = err.Error()
	}
	users, orders := s.users.Report(), s.ledger.TakeReport()
	now := time.Now()
	if s.stalls != nil {
		out.stall = s.stalls.Longest(s.measuredUntil, now).Length()
	}
	cpuWait := readCPUWait()
	out.cpuPressure = int(100 * (cpuWait - s.cpuWait) / now.Sub(s.measuredUntil))
	s.measuredUntil, s.cpuWait = now, cpuWait
	out.outage, out.failedRequests = report.Gap, report.Failed
	if out.seamless && !s.afterDisruption { // Requests that a fault left hanging fail in the next quiet period.
		out.failedRequests += users.Failed
	}
	out.repeated, out.lostSessions, out.lostOrders = users.Repeated, users.Lost, len(orders.Lost)
	if e.mustRunRequestsOnce() && !s.afterDisruption {
		out.repeated += len(orders.StoredTwice)
	}
	s.afterDisruption = !out.seamless
	if out.unhealthy == "" {
		var err error
		if out.files, err = s.files.Check(ctx); err != nil && ctx.Err() == nil {
			out.unhealthy = err.Error()
		}
	}
	s.logf("%-22s %s -> %s; %s; users: %s; %s; %s", e.Name, got.From, got.To, report, users, orders, out.files)
	if w := out.problem(); w != "" {
		s.logf("FAIL %s", w)
	}
	return out
}

// saveJournals writes the journal, status and events of each node to a temporary directory.
func (s *soak) saveJournals() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	dir := filepath.Join(os.TempDir(), "had-soak", s.record.start.Format("20060102-150405"))
	err := os.MkdirAll(dir, 0o755)
	for _, name := range e2e.Nodes {
		text, _ := s.cluster.Shell(ctx, name, "sh", "-c", "journalctl --no-pager --output=short-precise --unit=had; "+
			"hactl status; hactl events --long")
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name+".log"), []byte(text), 0o644))
	}
	fmt.Println("the journals are in", dir)
	return err
}

// appendRecord appends a line about the run to the file named by -log, if any.
func (s *soak) appendRecord() error {
	if *logFlag == "" {
		return nil
	}
	f, err := os.OpenFile(*logFlag, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = io.WriteString(f, s.record.String())
	return errors.Join(err, f.Close())
}
