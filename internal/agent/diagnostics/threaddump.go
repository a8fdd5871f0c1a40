package diagnostics

import (
	"regexp"
	"slices"
	"strings"
)

// thread is one thread of a thread dump.
type thread struct {
	name     string
	state    string   // java.lang.Thread.State, such as RUNNABLE; empty for the JVM's internal threads
	frames   []string // package.Class.method, innermost first
	waitsFor string   // address of the monitor that the thread is waiting to enter, if any
	locked   []string // addresses of the monitors that the thread has entered
}

// threadDump is a HotSpot thread dump, as printed by jstack, jcmd Thread.print and SIGQUIT.
type threadDump struct {
	threads    []thread
	deadlocked []string // names of the threads of the first deadlock
	isComplete bool     // No limit has cut off the list of threads.
}

// These texts begin a line. The name of a thread, which can have text from a request, does not.
const (
	dumpHeader     = "Full thread dump"
	dumpFooter     = "JNI global ref"
	deadlockHeader = "Found one Java-level deadlock"
)

var (
	monitorLine  = regexp.MustCompile(`^- (waiting to lock|waiting to re-lock in wait\(\)|locked)\s+<(0x[0-9a-f]+)>`)
	threadHeader = regexp.MustCompile(`^"(.*)" .*\b(?:prio|os_prio|tid|nid)=`)
)

// maxDumpLines limits the memory that a forged dump with very short lines can take.
const maxDumpLines = 100_000

// parseThreadDump parses the last thread dump in text, which may be a log. It ignores unknown lines.
func parseThreadDump(text string) (d threadDump) {
	if i := strings.LastIndex(text, "\n"+dumpHeader); i >= 0 {
		text = text[i:]
	}
	text, after, _ := strings.Cut(text, "\n"+deadlockHeader)
	var t *thread
	count := 0
	for line := range strings.Lines(text) {
		if count++; count > maxDumpLines {
			break
		}
		line = strings.TrimSpace(line)
		d.isComplete = d.isComplete || strings.HasPrefix(line, dumpFooter)
		if m := threadHeader.FindStringSubmatch(line); m != nil {
			d.threads = append(d.threads, thread{name: m[1]})
			t = &d.threads[len(d.threads)-1]
			continue
		}
		if t != nil {
			t.parseLine(line)
		}
	}
	for line := range strings.Lines(after) {
		if strings.HasPrefix(line, "Java stack information") || strings.HasPrefix(line, deadlockHeader) {
			break
		}
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), `"`); ok && strings.HasSuffix(name, `":`) {
			d.deadlocked = append(d.deadlocked, strings.TrimSuffix(name, `":`))
		}
	}
	return d
}

// parseLine parses one of the lines that follow the thread's header.
func (t *thread) parseLine(line string) {
	if state, ok := strings.CutPrefix(line, "java.lang.Thread.State: "); ok {
		t.state, _, _ = strings.Cut(state, " ")
		return
	}
	if at, ok := strings.CutPrefix(line, "at "); ok {
		at, _, _ = strings.Cut(at, "(")
		// Strip the class loader, as in app//com.example.Db.connect.
		t.frames = append(t.frames, at[strings.LastIndexByte(at, '/')+1:])
		return
	}
	if m := monitorLine.FindStringSubmatch(line); m != nil {
		if m[1] != "locked" {
			t.waitsFor = m[2]
		} else {
			t.locked = append(t.locked, m[2])
		}
	}
}

// findThread returns the thread with the given name, or nil.
func (d threadDump) findThread(name string) *thread {
	for i := range d.threads {
		if d.threads[i].name == name {
			return &d.threads[i]
		}
	}
	return nil
}

// monitorOwner returns the thread that holds a monitor, or nil. A thread in Object.wait has released its
// monitor, although the dump lists it as locked.
func (d threadDump) monitorOwner(monitor string) *thread {
	for i, t := range d.threads {
		if slices.Contains(t.locked, monitor) && t.waitsFor != monitor && !t.isIn("java.lang.Object.wait") {
			return &d.threads[i]
		}
	}
	return nil
}

// isIn reports whether one of the two innermost frames starts with method. The second frame matters because
// Object.wait calls wait0 since Java 19.
func (t thread) isIn(method string) bool {
	for _, f := range t.frames[:min(2, len(t.frames))] {
		if strings.HasPrefix(f, method) {
			return true
		}
	}
	return false
}
