// Package diagnostics records data that helps administrators understand a failure. No decision of the cluster
// depends on it, except on Collector.Inspect.
//   - Collector writes a report about a service that stops responding: thread dumps, heap usage, connections,
//     system load and logs. It runs in the background as soon as a probe fails, and delays neither a failover
//     nor a kill.
//   - Excerpts keeps the end of the log and the error page from the latest failure of each service.
//   - Latencies keeps one day of probe latencies.
//   - Service makes the reports, excerpts and latencies of all nodes available on each node.
//   - PauseRecorder records when other nodes were paused.
package diagnostics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"hacluster/internal/app/java"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/secret"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// These constants limit the time and space that reports take.
const (
	dumpCount       = 3
	dumpInterval    = time.Second      // A thread that is at the same place in all dumps is stuck.
	collectTimeout  = 30 * time.Second // for the whole report
	maxSectionBytes = 2 << 20
	maxFiles        = 10 // reports per node; the oldest are removed
	logLines        = 200

	extension = ".txt"
)

// Collector writes reports about the unresponsive services of this node. It is safe for concurrent use.
type Collector struct {
	*Excerpts

	dir        string // created on first use
	log        *slog.Logger
	slots      chan struct{} // semaphore for concurrent collections
	waitSlots  chan struct{} // the same for Inspect, which must not queue behind collections
	isDiskFull func(dir string) bool

	isUnreachable func(group, dependency string) bool
}

// NewCollector returns a Collector that stores its reports below dataDir. While isDiskFull reports true for
// the directory, only the summary of a report is written. isUnreachable reports whether this node's latest check of an
// external dependency has failed.
func NewCollector(dataDir string, excerpts *Excerpts, isDiskFull func(dir string) bool,
	isUnreachable func(group, dependency string) bool, log *slog.Logger) *Collector {
	return &Collector{dir: reportDir(dataDir), log: log, slots: make(chan struct{}, 2), waitSlots: make(chan struct{}, 4),
		Excerpts: excerpts, isDiskFull: isDiskFull, isUnreachable: isUnreachable}
}

func reportDir(dataDir string) string { return filepath.Join(dataDir, "evidence") }

// collection is a report that is being collected.
type collection struct {
	file      string
	spec      resources.Spec
	user      string // configured user of the service
	startedAt time.Time
	sections  []string
	finding   string
}

// Examine collects a report about an unresponsive service. pid is the service's main process, or 0 if it has
// none. Whenever more is known, Examine calls onFinding with the most likely cause so far, which may be
// empty.
//
// It returns the path of the report, or "" if none was written. It takes several seconds, and returns early
// if the service exits.
func (c *Collector) Examine(ctx context.Context, s resources.Spec, pid int, onFinding func(found string)) (file string) {
	select { // Limit concurrency, because hundreds of services may hang together, for example without their database.
	case c.slots <- struct{}{}:
	case <-ctx.Done():
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	// This is not deferred, because reading a log on a hung file system may never return.
	context.AfterFunc(ctx, func() { <-c.slots })
	pids := serviceProcesses(ctx, s, pid)
	if len(pids) == 0 || !isAlive(pids[0]) { // The service has exited, so it is not hung.
		return ""
	}
	now := time.Now()
	e := &collection{spec: s, startedAt: now, file: filepath.Join(c.dir, fmt.Sprintf("%s-%s-%s%s",
		now.UTC().Format("20060102-150405"), s.Group, s.Name, extension))}
	e.user = configuredUser(ctx, s)
	e.collect(ctx, pids, func() {
		onFinding(e.finding)
		if err := c.save(e); err != nil {
			c.log.Warn("failed to save diagnostics of the unresponsive service", "err", err)
			file = ""
			return
		}
		file = e.file
	})
	return file
}

// configuredUser returns "" if systemd does not respond quickly. The IDs of each process still apply then.
func configuredUser(ctx context.Context, s resources.Spec) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	user, _ := driver.ConfiguredUser(ctx, s)
	return user.Name
}

// collect gathers the sections of the report. It calls checkpoint after each step, because the service may be
// killed at any time.
func (c *collection) collect(ctx context.Context, pids []int, checkpoint func()) {
	facts := c.addKernelSections(pids)
	facts.peers = listConnections(pids).peers
	logs := openLogs(pids, c.user)
	defer func() { logs.close() }() // readLogs replaces logs.
	since := relevantLogStart(pids[0])

	var jvm *java.JVM
	if !facts.isStopped() { // A stopped JVM would not respond.
		jvm = java.FindJVM(pids, c.user)
	}
	var dump threadDump
	var heapFinding string
	if jvm != nil {
		dump, heapFinding = c.addJVMSections(ctx, jvm, &facts, checkpoint)
	}

	lines := logLines
	if facts.dumpFailed { // Such a JVM may write the thread dump to its log instead.
		lines *= 20
	}
	text, sections := c.readLogs(ctx, pids, &logs, lines)
	// A JVM with a full heap will soon log an OutOfMemoryError, which shows what needed the memory.
	for heapFinding != "" && findExhaustion(text, since, time.Now()) == "" {
		if !jvm.Running() || !clock.Sleep(ctx, 2*dumpInterval) {
			break
		}
		text, sections = c.readLogs(ctx, pids, &logs, lines)
	}
	c.sections = append(c.sections, sections...)
	if facts.dumpFailed && len(dump.threads) == 0 {
		dump = parseThreadDump(text)
	}
	c.updateFinding(dump, cmp.Or(findExhaustion(text, since, time.Now()), heapFinding), facts)
	checkpoint()
}

// relevantLogStart returns the time from which log lines can explain a hang of the process. Lines from before the
// process started cannot.
func relevantLogStart(pid int) time.Time {
	age := maxLogAge
	if id, err := proc.Identify(pid); err == nil {
		age = min(age, clock.Now().Sub(id.StartTime()))
	}
	return time.Now().Add(-age)
}

// addJVMSections adds up to dumpCount thread dumps and heap summaries, and sets facts.dumpFailed. It returns the last
// successful dump, and a finding if the heap is full.
func (c *collection) addJVMSections(ctx context.Context, jvm *java.JVM, facts *processFacts,
	checkpoint func()) (dump threadDump, heapFinding string) {
	for i := 1; i <= dumpCount; i++ {
		if i > 1 {
			canceled := !clock.Sleep(ctx, dumpInterval)
			if canceled || !jvm.Running() {
				break
			}
		}
		text, err := jvm.Execute(ctx, "threaddump")
		if err == nil {
			dump = parseThreadDump(text)
		} else {
			text = err.Error()
		}
		facts.dumpFailed = err != nil && jvm.Running()
		c.addSection(fmt.Sprintf("thread dump %d", i), text)
		if heap, err := jvm.Execute(ctx, "jcmd", "GC.heap_info"); err == nil {
			heapFinding = describeFullHeap(heap)
			c.addSection("heap", heap)
		}
		c.updateFinding(dump, heapFinding, *facts)
		checkpoint()
	}
	return dump, heapFinding
}

// readLogs returns the ends of the service's logs, both as one text and as report sections. The files stay
// open in logs, so that they remain readable after the service is killed.
func (c *collection) readLogs(ctx context.Context, pids []int, logs *logFiles, lines int) (all string, sections []string) {
	if isAlive(pids[0]) { // The service may have opened more files.
		logs.close()
		*logs = openLogs(pids, c.user)
	}
	all = latestLogLines(ctx, c.spec, lines)
	sections = []string{formatSection("log", all)}
	for _, f := range *logs {
		// A log that was truncated while open starts with NUL bytes. The shared memory file next to the log
		// of mod_jk is full of them.
		text := driver.MaskSecrets(strings.ReplaceAll(f.tail(), "\x00", ""), c.spec)
		sections = append(sections, formatSection(f.name, text))
		all += "\n" + text
	}
	return all, sections
}

// updateFinding determines the likely cause again. It keeps the previous finding if the new data shows none.
func (c *collection) updateFinding(dump threadDump, outOfMemory string, facts processFacts) {
	c.finding = cmp.Or(likelyCause(dump, outOfMemory, facts), c.finding)
}

func (c *collection) addSection(name, text string) {
	c.sections = append(c.sections, formatSection(name, text))
}

// formatSection formats one section of a report. It truncates long text and redacts secrets.
func formatSection(name, text string) string {
	if len(text) > maxSectionBytes {
		text = text[:maxSectionBytes] + "\n(truncated)"
	}
	return fmt.Sprintf("== %s, at %s\n%s\n", name, time.Now().Format(time.TimeOnly), strings.TrimSpace(secret.Redact(text)))
}

// save writes the report as collected so far, and removes the oldest reports.
func (c *Collector) save(e *collection) error {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return err
	}
	head := fmt.Sprintf("Resource %s of group %s was not responding at %s.\n", e.spec.Name, e.spec.Group,
		e.startedAt.Format(time.RFC3339))
	if e.finding != "" {
		head += "Likely cause: " + e.finding + "\n"
	}
	text := strings.Join(e.sections, "\n")
	if c.isDiskFull(c.dir) { // That may be the reason why the service hangs.
		text = "Further diagnostics were not saved because the disk is almost full.\n"
	}
	err := os.WriteFile(e.file, []byte(secret.RedactJavaLog(head+"\n"+text)), 0o600)
	all, _ := filepath.Glob(filepath.Join(c.dir, "*"+extension)) // The names sort by time.
	for _, old := range all[:max(0, len(all)-maxFiles)] {
		err = errors.Join(err, os.Remove(old))
	}
	return err
}

// Discard removes a report after a false alarm. file is the result of Examine.
func (c *Collector) Discard(file string) {
	if err := os.Remove(file); err != nil {
		c.log.Debug("failed to remove diagnostics file", "err", err)
	}
}

// LatestReports returns the contents of this node's latest reports by file name, up to maxBytes in total. If
// the latest report alone is larger, it is truncated, which preserves the summary at its top.
func LatestReports(dataDir string, maxBytes int) map[string]string {
	out := map[string]string{}
	all, _ := filepath.Glob(filepath.Join(reportDir(dataDir), "*"+extension))
	for i := len(all) - 1; i >= 0; i-- {
		text, err := os.ReadFile(all[i])
		if len(out) == 0 && len(text) > maxBytes {
			text = append(text[:max(0, maxBytes-len(truncationNote))], truncationNote...)
		}
		maxBytes -= len(text)
		if err != nil || maxBytes < 0 {
			break
		}
		out[filepath.Base(all[i])] = string(text)
	}
	return out
}

const truncationNote = "\n(truncated; the complete file is on the node)\n"

// maxReadBytes limits how much of a report readReport returns.
const maxReadBytes = 1 << 20

// readReport returns the contents of one report. The file name is untrusted and cannot escape the report
// directory.
func readReport(dataDir, file string) (string, error) {
	f, err := os.OpenInRoot(reportDir(dataDir), file)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("diagnostics file %q does not exist; each node keeps only the latest %d files",
			file, maxFiles)
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxReadBytes))
	return secret.RedactJavaLog(strings.ToValidUTF8(string(text), "\uFFFD")), err // An earlier version may have written the report.
}

// isAlive reports whether the process exists and has not exited.
func isAlive(pid int) bool {
	id, err := proc.Identify(pid)
	if err != nil {
		return false
	}
	alive, err := id.Alive()
	return alive && err == nil
}
