// Command soak puts a cluster of three machines with a systemd of their own through busy months: faults and
// maintenance in random order, with quiet times between them, while people work. It says whether a figure of an agent
// only grows, and whether clients lost what docs/failures.md does not explain. scripts/soak builds and runs it.
//
// The client, the judges and most of the faults are those of test/e2e. This package owns the calendar, the
// figures and the verdict.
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

	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/test/e2e"
	"hacluster/test/lab"
)

var (
	length = flag.Duration("for", time.Hour, "how long; a month of faults and maintenance takes an hour, or all of it")
	seed   = flag.Uint64("seed", uint64(time.Now().UnixNano())%1_000_000, "`number` from which the order follows")
	log    = flag.String("log", "", "`FILE` that gets a line about this run")
	only   = flag.String("only", "", "these `EVENTS` only, separated by commas")
	bin    = flag.String("bin", "", "`DIR` with had and hactl")
	other  = flag.String("other", "", "`DIR` with those of another build, to upgrade to and back")
)

// soak is one run.
type soak struct {
	shaken bool // by the newest event
	c      *e2e.Cluster
	users  *lab.Users
	stalls *lab.StallMeter // nil: this machine does not permit it
	timing api.TimingReport
	judged time.Time     // what clients saw until then is in an entry
	waited time.Duration // the function of that name, then
	builds int           // upgrades so far
	record record
}

func main() {
	code, done, err := lab.Reexec()
	if done {
		os.Exit(code)
	}
	if err == nil && os.Getuid() != 0 {
		err = errors.New("machines with a systemd need root")
	}
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var wrong []string
	if err == nil {
		wrong, err = new(soak).run(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
	}
	if err != nil || len(wrong) > 0 {
		os.Exit(1)
	}
}

func (s *soak) say(format string, args ...any) {
	fmt.Printf(time.Now().Format("15:04:05 ")+format+"\n", args...)
}

// calendar is the events of this run.
func (s *soak) calendar() (out []event, err error) {
	if *only == "" {
		return events, nil
	}
	for name := range strings.SplitSeq(*only, ",") {
		i := slices.IndexFunc(events, func(e event) bool { return e.Name == name })
		if i < 0 {
			var all []string
			for _, e := range events {
				all = append(all, e.Name)
			}
			return nil, fmt.Errorf("there is no event %q; there are: %s", name, strings.Join(all, ", "))
		}
		out = append(out, events[i])
	}
	return out, nil
}

// run forms the cluster, lets the time pass and gives the verdict, also when it is interrupted.
func (s *soak) run(ctx context.Context) (wrong []string, err error) {
	month, err := s.calendar()
	if err != nil {
		return nil, err
	}
	if err := s.form(ctx); err != nil {
		return nil, errors.Join(err, s.close())
	}
	defer func() { err = errors.Join(err, s.close()) }()
	s.record.begun, s.record.seed = time.Now(), *seed
	s.say("the cluster runs version %s, seed %d", s.record.version, *seed)

	var seen lines
	var watching sync.WaitGroup
	passing, end := context.WithCancel(ctx)
	watching.Go(func() { seen = s.watch(passing) })
	entries := s.pass(ctx, month)
	end()
	watching.Wait()

	s.record.length, s.record.wrong = time.Since(s.record.begun), verdict(entries, seen)
	wrong = s.record.wrong
	fmt.Printf("\nMedian of the second quarter -> median of the last one:\n%s\n", seen.table())
	for _, w := range wrong {
		fmt.Println("WRONG", w)
	}
	fmt.Printf("%d events in %s: %d things are wrong\n", s.record.events, s.record.length.Round(time.Second),
		len(wrong))
	if len(wrong) > 0 {
		err = s.journals()
	}
	return wrong, errors.Join(err, s.remember())
}

// form builds the cluster of examples/tomcat-sessions with the port for monitoring.
func (s *soak) form(ctx context.Context) error {
	base, err := lab.SystemdBase(ctx, lab.BaseOptions{Packages: lab.ServicePackages})
	if err != nil {
		return err
	}
	if s.c, err = e2e.StartSystemdCluster(ctx, base, e2e.Options{Example: "tomcat-sessions", Bin: *bin, Prepare: prepare,
		RequestInterval: every, Log: s.say}); err != nil {
		return err
	}
	for _, name := range e2e.Nodes {
		page := "/var/lib/tomcat10/webapps/ROOT/index.html" // the client reads there who has answered
		if err := s.c.System(name).WriteFile(page, []byte("node="+name+"\n"), 0o644); err != nil {
			return err
		}
		if _, err := s.c.Shell(ctx, name, "sh", "-c", fmt.Sprintf("printf '\\n[metrics]\\nlisten = \"%s:%s\"\\n' >> "+
			"/etc/had/had.toml && systemctl restart had", s.c.Lab.Node(name).Addr(0), monitoring)); err != nil {
			return err
		}
		if err := s.c.WaitReady(ctx); err != nil {
			return err
		}
	}
	st, err := s.c.Status(ctx)
	if err != nil {
		return err
	}
	s.record.version = st.Nodes[0].Version
	said, err := s.c.Hactl(ctx, e2e.Nodes[0], "timing", "-o", "json")
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(said), &s.timing); err != nil || len(s.timing.Groups) != 1 {
		return fmt.Errorf("reading hactl timing: %w: %s", err, said)
	}
	return s.open(ctx)
}

// open starts the instruments, and lets people work.
func (s *soak) open(ctx context.Context) (err error) {
	if s.stalls, err = lab.StartStallMeter(); err != nil && !errors.Is(err, lab.ErrNoRealTime) {
		return err
	}
	s.users = lab.StartUsers(lab.UserOptions{From: s.c.Lab.Client(), URL: fmt.Sprintf("http://%s:%d/idm/",
		s.c.VIP.Addr(), e2e.Port)})
	if err := s.c.StartInstruments(); err != nil {
		return err
	}
	for range 2 { // each Tomcat compiles the page when it is first asked for it
		for !s.users.Answered(3 * time.Second) {
			if err := wait(time.Second)(ctx, nil, ""); err != nil {
				return err
			}
		}
		if _, err := s.c.Run(ctx, known("planned move")); err != nil {
			return err
		}
		s.users.Mark()
	}
	s.judged, s.waited = time.Now(), waited()
	return nil
}

// waited is for how long something has waited for a processor of this machine (Documentation/accounting/psi.rst of
// Linux); 0 where the kernel does not count it.
func waited() time.Duration {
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
	if s.stalls != nil {
		_ = s.stalls.Close() // an interrupt has ended it too
	}
	if s.c != nil {
		err = errors.Join(err, s.c.Close())
	}
	return err
}

// watch reads all figures each minute, and more often in a short run.
func (s *soak) watch(ctx context.Context) lines {
	seen := lines{}
	tick := time.NewTicker(min(time.Minute, max(5*time.Second, *length/60)))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return seen
		case <-tick.C:
		}
		for _, n := range s.c.Lab.Nodes() {
			for _, r := range read(ctx, s.c.Lab, n) {
				seen.add(r)
			}
		}
	}
}

// pass lets months pass, with about as much quiet time as events. It ends early when the cluster is not healthy again.
func (s *soak) pass(ctx context.Context, month []event) (out []entry) {
	draw := rand.New(rand.NewPCG(*seed, 0))
	quiet := min(*length, time.Hour) / time.Duration(2*len(month))
	end := time.Now().Add(*length)
	for {
		for _, i := range draw.Perm(len(month)) {
			pause := quiet/2 + time.Duration(draw.Int64N(int64(quiet)))
			for _, e := range []event{{Scenario: e2e.Scenario{Name: "quiet time", Inject: wait(pause)}}, month[i]} {
				if ctx.Err() != nil || !time.Now().Before(end) {
					return out
				}
				got := s.event(ctx, e)
				if out = append(out, got); got.sick != "" || ctx.Err() != nil {
					return out
				}
			}
			s.record.events++
		}
	}
}

func wait(d time.Duration) func(context.Context, *e2e.Cluster, string) error {
	return func(ctx context.Context, _ *e2e.Cluster, _ string) error {
		clock.Sleep(ctx, d)
		return ctx.Err()
	}
}

// event has something happen, and says what clients saw since the last one. Of one that is interrupted it only says
// whether there were two owners.
func (s *soak) event(ctx context.Context, e event) entry {
	if e.Name == upgraded {
		e.Scenario = e2e.UpgradeScenario([]string{*other, *bin}[s.builds%2])
		s.builds++
	}
	out := entry{name: fmt.Sprintf("%s (%s)", e.Name, time.Now().Format("15:04:05")),
		unseen: slices.Contains([]string{"", "agent-loss", "planned-move"}, e.fault) && !slices.Contains(abrupt, e.Name)}
	for _, o := range s.timing.Groups[0].Outages {
		if o.Fault == e.fault {
			out.explained = o.Worst
		}
	}
	s.users.Mark()
	got, sick := s.c.Run(ctx, e.Scenario)
	got, blind := s.c.MeasureSplitBrain(got, string(s.timing.Timing.Layer), s.judged) // also before the event, and after a failed one
	out.two = got.Violation()
	if ctx.Err() != nil {
		return out
	}
	report, deaf := s.c.Client.Report(s.judged)
	if err := errors.Join(sick, blind, deaf); err != nil {
		out.sick = err.Error()
	}
	people, now := s.users.Report(), time.Now()
	if s.stalls != nil {
		out.stall = s.stalls.Longest(s.judged, now).Length()
	}
	so := waited()
	out.crowded = int(100 * (so - s.waited) / now.Sub(s.judged))
	s.judged, s.waited = now, so
	out.outage, out.failed = report.Gap, report.Failed
	if out.unseen && !s.shaken { // a request that a fault has left waiting fails in the quiet time after it
		out.failed += people.Failed
	}
	s.shaken = !out.unseen
	out.repeated, out.sessions = people.Repeated, people.Lost
	s.say("%-22s %s -> %s; %s; users: %s", e.Name, got.From, got.To, report, people)
	if w := out.wrong(); w != "" {
		s.say("WRONG %s", w)
	}
	return out
}

// journals keeps what had logged, and what the cluster says of itself.
func (s *soak) journals() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	dir := filepath.Join(os.TempDir(), "had-soak", s.record.begun.Format("20060102-150405"))
	err := os.MkdirAll(dir, 0o755)
	for _, name := range e2e.Nodes {
		text, _ := s.c.Shell(ctx, name, "sh", "-c", "journalctl --no-pager --output=short-precise --unit=had; "+
			"hactl status; hactl events --long")
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name+".log"), []byte(text), 0o644))
	}
	fmt.Println("the journals are in", dir)
	return err
}

// remember appends a line about the run to the file of --log.
func (s *soak) remember() error {
	if *log == "" {
		return nil
	}
	f, err := os.OpenFile(*log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = io.WriteString(f, s.record.String())
	return errors.Join(err, f.Close())
}
