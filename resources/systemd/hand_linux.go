package systemd

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"
	"golang.org/x/sys/unix"

	"hacluster/internal/clock"
	"hacluster/internal/proc"
)

// unitRuns follows the runs of one unit: when the present one began, and who ended the last one.
type unitRuns struct {
	unit string
	dir  string // Spec.RunDir; empty: nothing is kept for the next agent
	log  *slog.Logger

	stops atomic.Int32 // of the cluster that are under way

	mu      sync.Mutex
	begin   beginning  // of the current run, as last seen
	ended   ending     // about the end of the last run; zero: nothing is known
	exit    departure  // when and why it last began to stop
	signals *dbus.Conn // of Watch, on which the unit's signals arrive; nil: there is none
}

// beginning is the time of a start by systemd's clock and by ours. It is converted once, because a suspend in between
// would shift the result.
type beginning struct {
	micros uint64
	at     time.Time
}

// since returns when the current run was started. systemd's clock does not count the time in suspend. The first look
// at a new run deletes the records of earlier ones.
func (r *unitRuns) since(p unitProps) time.Time {
	if p.Begun == 0 {
		return time.Time{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.begin.micros != p.Begun && p.Begun >= r.ended.Begun {
		r.begin = beginning{p.Begun, clock.FromBoot(time.Duration(p.Begun)*time.Microsecond + clock.TotalSuspended())}
		r.forgetEnding(p)
	}
	return r.begin.at
}

// ending records who stopped a unit. It is valid for one run of the unit in one boot. It is also stored in
// RunDir/UNIT.stop, under the name of the unit and not of its group or resource: the agent may have been restarted
// since, the supervisor kills without informing the agent, and systemd forgets an inactive unit that no other unit
// needs.
type ending struct {
	Boot  string `json:"boot"`  // proc.SystemBoot
	Begun uint64 `json:"begun"` // unitProps.Begun of the run that ended
	// true: an administrator, a package upgrade or another unit; false: the cluster, or the unit itself
	Hand bool `json:"hand"`
}

// departure is when a unit left its active state (unitProps.Left), and whether a job of systemd caused it.
type departure struct {
	at  uint64
	job bool
}

func (r *unitRuns) endingFile() string { return filepath.Join(r.dir, r.unit+".stop") }

// forgetEnding deletes the record of an earlier run when another run has begun. Otherwise, if systemd has forgotten
// the times of the new run when it is asked, the record would be taken for that run. The caller holds mu.
func (r *unitRuns) forgetEnding(p unitProps) {
	if r.ended.Begun != p.Begun {
		r.ended = ending{}
	}
	if e, kept := r.keptEnding(); !kept || e.Begun == p.Begun && p.Begun > 0 {
		return
	}
	if err := os.Remove(r.endingFile()); err != nil {
		r.log.Warn("who stopped the unit before cannot be forgotten", "err", err)
	}
}

// keptEnding reads the file. A damaged file counts as a record without content.
func (r *unitRuns) keptEnding() (e ending, kept bool) {
	if r.dir == "" {
		return e, false
	}
	b, err := os.ReadFile(r.endingFile())
	if err == nil && json.Unmarshal(b, &e) != nil {
		e = ending{}
	}
	return e, err == nil
}

// startAnew deletes the record of who stopped the unit: a start that fails from now on has failed, and was not stopped.
func (r *unitRuns) startAnew(p unitProps) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forgetEnding(unitProps{})
	r.exit = departure{at: p.Left}
}

// lastEnding returns what is known about the end of the run that p describes.
func (r *unitRuns) lastEnding(p unitProps) (e ending, known bool) {
	boot, err := proc.SystemdBootID()
	if err != nil {
		return ending{}, false
	}
	r.mu.Lock()
	e = r.ended
	r.mu.Unlock()
	kept, _ := r.keptEnding()
	for _, e := range []ending{e, kept} {
		if e.Boot == boot && (e.Begun == p.Begun || p.Begun == 0) {
			return e, true
		}
	}
	return ending{}, false
}

// noteEnding records who ends the present run. The first record counts.
func (r *unitRuns) noteEnding(p unitProps, hand bool) {
	if _, known := r.lastEnding(p); known || p.Begun == 0 {
		return
	}
	boot, err := proc.SystemdBootID()
	e := ending{boot, p.Begun, hand}
	r.mu.Lock()
	if p.Begun >= r.ended.Begun { // else p is a late answer about an earlier run
		r.ended = e
	}
	late := r.ended != e
	r.mu.Unlock()
	if late || r.dir == "" {
		return
	}
	b, _ := json.Marshal(e)
	if err == nil {
		err = os.MkdirAll(r.dir, 0o755)
	}
	if err == nil {
		err = os.WriteFile(r.endingFile(), b, 0o644)
	}
	if err != nil {
		r.log.Warn("who stops the unit cannot be noted for the next agent", "err", err)
	}
}

// stopping records that the cluster ends the present run. If a start is under way, that is a run which p does not show.
func (r *unitRuns) stopping(ctx context.Context, p unitProps) (done func()) {
	r.noteEnding(p, false)
	if p.Job == 0 {
		return func() {}
	}
	r.stops.Add(1)
	return func() {
		defer r.stops.Add(-1)
		if _, p, err := showUnit(ctx, r.unit); err == nil && p.settled() {
			r.noteEnding(p, false)
		}
	}
}

// byHand reports that the unit is stopped or stopping because somebody other than the cluster asked systemd for it.
func (r *unitRuns) byHand(ctx context.Context, p unitProps) bool {
	if p.Active == "active" || p.Active == "reloading" || p.Active == "refreshing" {
		return false
	}
	if e, known := r.lastEnding(p); known {
		return e.Hand
	}
	if !p.inOrder() {
		return false
	}
	hand := r.stops.Load() == 0 && r.stoppedByJob(ctx, p) && !dragged(ctx, p)
	r.noteEnding(p, hand)
	return hand
}

// listen stores the connection on which the unit's signals arrive.
func (r *unitRuns) listen(c *dbus.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.signals = c
}

// noteSignal reads from the first signal about a departure whether the unit had a job at that time.
func (r *unitRuns) noteSignal(body []any) {
	if len(body) < 2 {
		return
	}
	changed, _ := body[1].(map[string]dbus.Variant)
	left, ok := changed["ActiveExitTimestampMonotonic"].Value().(uint64)
	job, _ := changed["Job"].Value().([]any)
	if ok && len(job) > 0 {
		r.depart(left, job[0] != uint32(0))
	}
}

// depart records a departure, and reports whether a job caused it. The first record is the most reliable: later
// callers may see a job that starts the unit again.
func (r *unitRuns) depart(at uint64, job bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.exit.at != at {
		r.exit = departure{at, job}
	}
	return r.exit.job
}

// stoppedByJob reports that a job of systemd stopped the unit. This is not certain from the state alone, because a
// program may also send STOPPING=1 itself.
func (r *unitRuns) stoppedByJob(ctx context.Context, p unitProps) bool {
	r.mu.Lock()
	signals := r.signals
	r.mu.Unlock()
	if signals != nil { // the answer on that connection arrives after the signals about everything in p
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = Ping(ctx, signals, false) // without an answer, p has to be enough
	}
	return r.depart(p.Left, p.Job != 0)
}

// dragged reports that systemd stopped the unit because a unit to which it is bound had stopped (BindsTo=).
func dragged(ctx context.Context, p unitProps) bool {
	return slices.ContainsFunc(p.BindsTo, func(unit string) bool {
		_, other, err := showUnit(ctx, unit)
		return err == nil && other.Left >= p.Entered && other.Left <= p.Left
	})
}

// restarts reports that the current job starts the unit again: systemctl restart queues a job of type restart, which
// becomes a start.
func restarts(ctx context.Context, p unitProps) bool {
	if p.Job == 0 {
		return false
	}
	s, err := Connect(ctx)
	if err != nil {
		return false
	}
	jobs, _ := s.ListJobsContext(ctx)
	return slices.ContainsFunc(jobs, func(j sdbus.JobStatus) bool { return j.Id == p.Job && j.JobType != "stop" })
}

// inOrder reports that a job of systemd stopped an active unit: the unit began to stop before its main process ended.
// When the process exits, crashes or is killed, the order is reversed.
func (p unitProps) inOrder() bool {
	if p.Left == 0 || p.Entered < p.Came || p.Left < p.Entered {
		return false
	}
	sigterm := p.Result == "exit-code" && p.ExitStatus == 128+int32(unix.SIGTERM) // a JVM, without SuccessExitStatus=143
	if p.Result != "success" && !sigterm {
		return false
	}
	running := p.MainExit < p.MainStart // main has not ended yet
	return p.RemainAfterExit || p.MainStart > 0 && (running || p.MainExit > p.Left)
}
