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

	"hacluster/internal/base/proc"
)

// runTracker tracks when the current run of a unit started and who stopped the previous run. A run lasts from
// one activation of the unit until it stops.
type runTracker struct {
	unit string
	dir  string // Spec.RunDir; if empty, nothing is saved for the next agent
	log  *slog.Logger

	clusterStops atomic.Int32 // number of stops by the cluster that are racing with another job

	mu           sync.Mutex
	start        runStart     // start of the latest observed run
	lastStop     stopRecord   // zero if it is unknown who stopped the latest run
	deactivation deactivation // latest transition out of the active state
	signals      *dbus.Conn   // connection on which Watch receives signals, or nil
}

// runStart is a start time by systemd's monotonic clock and by the boot-time clock. It is converted only
// once, because a later suspend would shift the result.
type runStart struct {
	micros uint64
	at     time.Time
}

// startTime returns when the current run started, by the boot-time clock, or zero if that is unknown. When it
// first sees a new run, it deletes the stop record of the previous run.
func (r *runTracker) startTime(p unitProps) time.Time {
	if p.RunStart == 0 {
		return time.Time{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.start.micros != p.RunStart && p.RunStart >= r.lastStop.RunStart {
		r.start = runStart{micros: p.RunStart, at: bootTime(p.RunStart)}
		r.clearStaleStop(p)
	}
	return r.start.at
}

// stopRecord records who stopped one run of a unit. It is also saved in RunDir/UNIT.stop, because the agent
// may restart, the supervisor kills without informing the agent, and systemd unloads inactive units. The file
// is named after the unit, so it survives a rename of the resource.
type stopRecord struct {
	Boot     string `json:"boot"`  // from proc.SystemdBootID
	RunStart uint64 `json:"begun"` // identifies the run; see unitProps.RunStart
	// Manual is true if an administrator, a package upgrade or another unit stopped the unit. It is false if
	// the cluster stopped it or the service exited by itself.
	Manual bool `json:"hand"`
}

// deactivation records when a unit left the active state (unitProps.ActiveExit), and whether a job caused
// that.
type deactivation struct {
	at    uint64
	byJob bool
}

func (r *runTracker) stopFile() string { return filepath.Join(r.dir, r.unit+".stop") }

// clearStaleStop deletes a stop record that does not belong to the run in p. After systemd has unloaded the
// unit and lost its timestamps, that record would be attributed to the newer run. The caller must hold mu.
func (r *runTracker) clearStaleStop(p unitProps) {
	if r.lastStop.RunStart != p.RunStart {
		r.lastStop = stopRecord{}
	}
	record, saved := r.loadStop()
	sameRun := p.RunStart > 0 && record.RunStart == p.RunStart
	if !saved || sameRun {
		return
	}
	if err := os.Remove(r.stopFile()); err != nil {
		r.log.Warn("failed to remove the record of the unit's previous stop", "err", err)
	}
}

// loadStop reads the stop record from its file. A damaged file yields an empty record.
func (r *runTracker) loadStop() (record stopRecord, saved bool) {
	if r.dir == "" {
		return record, false
	}
	b, err := os.ReadFile(r.stopFile())
	if err != nil {
		return stopRecord{}, false
	}
	if err := json.Unmarshal(b, &record); err != nil {
		return stopRecord{}, true
	}
	return record, true
}

// resetForStart deletes the stop record, so that a failure of the coming start is not mistaken for a manual
// stop.
func (r *runTracker) resetForStart(p unitProps) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clearStaleStop(unitProps{})
	r.deactivation = deactivation{at: p.ActiveExit}
}

// findStop returns the stop record for the run in p. If p has no timestamps, any record of this boot matches.
func (r *runTracker) findStop(p unitProps) (record stopRecord, known bool) {
	boot, err := proc.SystemdBootID()
	if err != nil {
		return stopRecord{}, false
	}
	r.mu.Lock()
	record = r.lastStop
	r.mu.Unlock()
	saved, _ := r.loadStop()
	for _, record := range []stopRecord{record, saved} {
		if record.Boot == boot && (record.RunStart == p.RunStart || p.RunStart == 0) {
			return record, true
		}
	}
	return stopRecord{}, false
}

// recordStop records who stops the run in p, unless that is already known.
func (r *runTracker) recordStop(p unitProps, manual bool) {
	if _, known := r.findStop(p); known || p.RunStart == 0 {
		return
	}
	boot, err := proc.SystemdBootID()
	record := stopRecord{Boot: boot, RunStart: p.RunStart, Manual: manual}
	r.mu.Lock()
	stale := p.RunStart < r.lastStop.RunStart // p is a late reply about an earlier run.
	if !stale {
		r.lastStop = record
	}
	r.mu.Unlock()
	if stale || r.dir == "" {
		return
	}
	b, _ := json.Marshal(record)
	if err == nil {
		err = os.MkdirAll(r.dir, 0o755)
	}
	if err == nil {
		err = os.WriteFile(r.stopFile(), b, 0o644)
	}
	if err != nil {
		r.log.Warn("failed to record the cause of the unit's stop", "err", err)
	}
}

// beginClusterStop records that the cluster is stopping the unit. The caller must call done after the stop. A
// queued job may start a newer run than the one in p, which done then records as well.
func (r *runTracker) beginClusterStop(ctx context.Context, p unitProps) (done func()) {
	r.recordStop(p, false)
	if p.Job == 0 {
		return func() {}
	}
	r.clusterStops.Add(1)
	return func() {
		defer r.clusterStops.Add(-1)
		if _, p, err := showUnit(ctx, r.unit); err == nil && p.isStopped() {
			r.recordStop(p, false)
		}
	}
}

// isManualStop reports whether the unit is stopped or stopping at a request that did not come from the
// cluster. It records the result, because the evidence in systemd is short-lived.
func (r *runTracker) isManualStop(ctx context.Context, p unitProps) bool {
	if p.ActiveState == "active" || p.ActiveState == "reloading" || p.ActiveState == "refreshing" {
		return false
	}

	// A start that fails in ExecStartPre= begins no new run, but it shows that the unit was not meant to stay stopped.
	record, known := r.findStop(p)
	if record.Manual && p.ActiveState == "failed" && p.InactiveExit > p.ActiveEnter {
		r.resetForStart(p)
		return false
	}
	if known {
		return record.Manual
	}

	if !p.looksLikeRequestedStop() {
		return false
	}
	manual := r.clusterStops.Load() == 0 && r.wasStoppedByJob(ctx, p) && !wasStoppedByBinding(ctx, p)
	r.recordStop(p, manual)
	return manual
}

// setSignalConn stores the connection on which the unit's signals arrive.
func (r *runTracker) setSignalConn(c *dbus.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.signals = c
}

// isWatched reports whether the unit's signals arrive.
func (r *runTracker) isWatched() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.signals != nil
}

// handleSignal takes the body of a PropertiesChanged signal and records whether the unit had a job when it
// left the active state.
func (r *runTracker) handleSignal(body []any) {
	if len(body) < 2 {
		return
	}
	changed, _ := body[1].(map[string]dbus.Variant)
	activeExit, ok := changed["ActiveExitTimestampMonotonic"].Value().(uint64)
	job, _ := changed["Job"].Value().([]any)
	if ok && len(job) > 0 {
		r.recordDeactivation(activeExit, job[0] != uint32(0))
	}
}

// recordDeactivation records a deactivation and reports whether a job caused it. The first observation wins,
// because a later one may see a job that starts the unit again.
func (r *runTracker) recordDeactivation(at uint64, job bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.deactivation.at != at {
		r.deactivation = deactivation{at, job}
	}
	return r.deactivation.byJob
}

// wasStoppedByJob reports whether a systemd job stopped the unit. The state alone does not show that, because
// a program may also send STOPPING=1 by itself.
func (r *runTracker) wasStoppedByJob(ctx context.Context, p unitProps) bool {
	r.mu.Lock()
	signals := r.signals
	r.mu.Unlock()
	if signals != nil { // The reply arrives after all signals about the state in p have been handled.
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = ping(ctx, signals, false) // Without a reply, p must suffice.
	}
	return r.recordDeactivation(p.ActiveExit, p.Job != 0)
}

// wasStoppedByBinding reports whether systemd stopped the unit because a unit in its BindsTo= had stopped
// first.
func wasStoppedByBinding(ctx context.Context, p unitProps) bool {
	return slices.ContainsFunc(p.BindsTo, func(unit string) bool {
		_, other, err := showUnit(ctx, unit)
		return err == nil && other.ActiveExit >= p.ActiveEnter && other.ActiveExit <= p.ActiveExit
	})
}

// hasRestartJob reports whether the unit's current job will start it again. systemctl restart queues a job of
// type restart, which later becomes a start job.
func hasRestartJob(ctx context.Context, unit string, p unitProps) bool {
	if p.Job == 0 {
		return false
	}
	conn, err := Connect(ctx)
	if err != nil {
		return false
	}
	jobs, _ := conn.ListJobsContext(ctx)
	if i := slices.IndexFunc(jobs, func(j sdbus.JobStatus) bool { return j.Id == p.Job }); i >= 0 {
		return jobs[i].JobType != "stop"
	}

	// The job has finished since p was read, so its result shows what it was.
	state, err := conn.GetUnitPropertyContext(ctx, unit, "ActiveState")
	return err == nil && state.Value.Value() == "active"
}

// looksLikeRequestedStop reports whether an active unit began to stop before its main process exited, and
// stopped cleanly. If the process exits, crashes or is killed, the order is reversed.
func (p unitProps) looksLikeRequestedStop() bool {
	becameActive := p.ActiveEnter >= p.InactiveExit
	beganToStop := p.ActiveExit != 0 && p.ActiveExit >= p.ActiveEnter
	if !becameActive || !beganToStop {
		return false
	}
	// A JVM exits with 143 after SIGTERM, which is a failure unless the unit sets SuccessExitStatus=143.
	exitedOnSIGTERM := p.Result == "exit-code" && p.ExitStatus == 128+int32(unix.SIGTERM)
	if p.Result != "success" && !exitedOnSIGTERM {
		return false
	}
	if p.RemainAfterExit {
		return true
	}
	mainRunning := p.MainExit < p.MainStart
	mainExitedLater := p.MainExit > p.ActiveExit
	return p.MainStart > 0 && (mainRunning || mainExitedLater)
}
