// Package diagnostics keeps what a service was doing while it did not answer: thread dumps of a JVM, its heap, its
// connections, the load of the machine and the newest lines of its log. It is collected beside everything else, as soon
// as a probe fails, so that it delays no move; a kill only ends it sooner.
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

	"hacluster/internal/clock"
	"hacluster/internal/java"
	"hacluster/internal/proc"
	"hacluster/internal/secret"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// What one collection may take.
const (
	dumpCount       = 3
	dumpInterval    = time.Second          // between two dumps: a thread that is in the same place in all of them is stuck
	collectTimeout  = 30 * time.Second     // for everything
	maxSectionBytes = java.MaxResponseSize // of one part
	maxFiles        = 10                   // on this node; the oldest are removed
	logLines        = 200

	extension = ".txt"
)

// Collector keeps the evidence of all services of this node.
type Collector struct {
	dir        string // is made when it is needed
	log        *slog.Logger
	slots      chan struct{}
	isDiskFull func(dir string) bool
}

// NewCollector makes a Collector for a node with this data folder. full reports that hardly any room is left in a folder.
func NewCollector(dataDir string, isDiskFull func(dir string) bool, log *slog.Logger) *Collector {
	return &Collector{dir: reportDir(dataDir), log: log, slots: make(chan struct{}, 2), isDiskFull: isDiskFull}
}

func reportDir(dataDir string) string { return filepath.Join(dataDir, "evidence") }

// LastLogLines returns what a service wrote about its end.
func (c *Collector) LastLogLines(ctx context.Context, s resources.Spec, failure string) string {
	return driver.LastErrorLine(ctx, s, failure)
}

// collection is what is known of one service so far.
type collection struct {
	file      string
	spec      resources.Spec
	startedAt time.Time
	sections  []string
	finding   string
}

// Examine looks at a service that does not answer, whose main process is pid; 0: it has none. It passes on what stands
// out, one sentence that replaces the one before, and returns the file with everything. An empty name says that nothing
// could be kept. It takes some seconds, and ends when the service does.
func (c *Collector) Examine(ctx context.Context, s resources.Spec, pid int, onFinding func(found string)) (file string) {
	select { // when hundreds hang at once, as without their database, the machine has other things to do
	case c.slots <- struct{}{}:
	case <-ctx.Done():
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	context.AfterFunc(ctx, func() { <-c.slots }) // not at the return: the logs may be on a file system that hangs
	pids := serviceProcesses(s, pid)
	if len(pids) == 0 || !isAlive(pids[0]) { // it has failed in another way
		return ""
	}
	now := time.Now()
	e := &collection{spec: s, startedAt: now, file: filepath.Join(c.dir, fmt.Sprintf("%s-%s-%s%s",
		now.UTC().Format("20060102-150405"), s.Group, s.Name, extension))}
	e.collect(ctx, pids, func() {
		onFinding(e.finding)
		if err := c.save(e); err != nil {
			c.log.Warn("evidence of a service that does not answer cannot be kept", "err", err)
			file = ""
			return
		}
		file = e.file
	})
	return file
}

// collect collects, and calls kept whenever there is more: the service may be killed at any time.
func (e *collection) collect(ctx context.Context, pids []int, kept func()) {
	known, logs := e.addKernelSections(pids), openLogs(pids)
	defer func() { logs.close() }()
	var j *java.JVM
	if !known.isStopped() { // else it would not answer
		j = java.FindJVM(pids)
	}
	age := maxLogAge
	if id, err := proc.Identify(pids[0]); err == nil { // what it ran out of before its last start explains nothing
		age = min(age, clock.Now().Sub(id.StartTime()))
	}
	since := time.Now().Add(-age)
	newest, heap := threadDump{}, ""
	for i := 1; i <= dumpCount && j != nil && (i == 1 || clock.Sleep(ctx, dumpInterval) && j.Running()); i++ {
		text, err := j.Execute(ctx, "threaddump")
		if err == nil {
			newest = parseThreadDump(text)
		} else {
			text = err.Error()
		}
		known.dumpFailed = err != nil && j.Running()
		e.addSection(fmt.Sprintf("thread dump %d", i), text)
		if text, err = j.Execute(ctx, "jcmd", "GC.heap_info"); err == nil {
			heap = text
			e.addSection("heap", heap)
		}
		e.updateFinding(newest, describeFullHeap(heap), known)
		kept()
	}
	lines := logLines
	if known.dumpFailed { // such a JVM writes the dump there
		lines *= 20
	}
	text, parts := e.readLogs(ctx, pids, &logs, lines)
	for describeFullHeap(heap) != "" && findExhaustion(text, since, time.Now()) == "" && j.Running() && clock.Sleep(ctx, 2*dumpInterval) {
		text, parts = e.readLogs(ctx, pids, &logs, lines) // it will soon say what it needed the memory for
	}
	e.sections = append(e.sections, parts...)
	if known.dumpFailed && len(newest.threads) == 0 {
		newest = parseThreadDump(text)
	}
	e.updateFinding(newest, cmp.Or(findExhaustion(text, since, time.Now()), describeFullHeap(heap)), known)
	kept()
}

// readLogs returns the end of all that the service has logged. Its files are kept open, for when it is killed.
func (e *collection) readLogs(ctx context.Context, pids []int, logs *logFiles, lines int) (all string, sections []string) {
	if isAlive(pids[0]) { // it may have opened more
		logs.close()
		*logs = openLogs(pids)
	}
	all = latestLogLines(ctx, e.spec, lines)
	sections = []string{formatSection("log", all)}
	for _, f := range *logs {
		// a log that was emptied while it was open begins with zeros; the shared memory of mod_jk, beside its log, is full
		// of them
		text := driver.MaskSecrets(strings.ReplaceAll(f.tail(), "\x00", ""), e.spec)
		sections = append(sections, formatSection(f.name, text))
		all += "\n" + text
	}
	return all, sections
}

// updateFinding replaces what was found by what the newest knowledge says, if it says anything.
func (e *collection) updateFinding(dump threadDump, outOfMemory string, facts processFacts) {
	e.finding = cmp.Or(likelyCause(dump, outOfMemory, facts), e.finding)
}

func (e *collection) addSection(name, text string) {
	e.sections = append(e.sections, formatSection(name, text))
}

// formatSection is a part of the file. The beginning of a long one is kept.
func formatSection(name, text string) string {
	if len(text) > maxSectionBytes {
		text = text[:maxSectionBytes] + "\n(cut)"
	}
	return fmt.Sprintf("== %s, at %s\n%s\n", name, time.Now().Format(time.TimeOnly), strings.TrimSpace(secret.Redact(text)))
}

// save writes all that is known, and removes the oldest files.
func (c *Collector) save(e *collection) error {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return err
	}
	head := fmt.Sprintf("%s of group %s did not answer at %s.\n", e.spec.Name, e.spec.Group, e.startedAt.Format(time.RFC3339))
	if e.finding != "" {
		head += "What stands out: " + e.finding + "\n"
	}
	text := strings.Join(e.sections, "\n")
	if c.isDiskFull(c.dir) { // perhaps that is why it hangs
		text = "The rest is not kept, because the disk is almost full.\n"
	}
	err := os.WriteFile(e.file, []byte(head+"\n"+text), 0o600)
	all, _ := filepath.Glob(filepath.Join(c.dir, "*"+extension)) // sorted, so by time
	for _, old := range all[:max(0, len(all)-maxFiles)] {
		err = errors.Join(err, os.Remove(old))
	}
	return err
}

// Discard removes the evidence of a trouble that was none.
func (c *Collector) Discard(file string) {
	if err := os.Remove(file); err != nil {
		c.log.Debug("evidence cannot be removed", "err", err)
	}
}

// LatestReports returns the newest files of a node by name, with no more than most bytes together. The newest one is
// cut if it is larger: what stands out comes first.
func LatestReports(dataDir string, maxBytes int) map[string]string {
	out := map[string]string{}
	all, _ := filepath.Glob(filepath.Join(reportDir(dataDir), "*"+extension))
	for i := len(all) - 1; i >= 0; i-- {
		text, err := os.ReadFile(all[i])
		if len(out) == 0 && len(text) > maxBytes {
			text = append(text[:max(0, maxBytes-len(truncationNote))], truncationNote...)
		}
		if maxBytes -= len(text); err != nil || maxBytes < 0 {
			break
		}
		out[filepath.Base(all[i])] = string(text)
	}
	return out
}

const truncationNote = "\n(the rest is on the node)\n"

// maxReadBytes bounds what is read of a file for a page; what stands out comes first.
const maxReadBytes = 1 << 20

// readReport returns one file. Its name may come from anybody.
func readReport(dataDir, file string) (string, error) {
	root, err := os.OpenRoot(reportDir(dataDir))
	if err == nil {
		defer root.Close()
		var f *os.File
		if f, err = root.Open(file); err == nil {
			defer f.Close()
			var text []byte
			text, err = io.ReadAll(io.LimitReader(f, maxReadBytes))
			return strings.ToValidUTF8(string(text), "\uFFFD"), err
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("there is no file %q any more: each node keeps the newest %d", file, maxFiles)
	}
	return "", err
}

// isAlive reports whether a process has not ended.
func isAlive(pid int) bool {
	id, err := proc.Identify(pid)
	if err != nil {
		return false
	}
	alive, err := id.Alive()
	return alive && err == nil
}
