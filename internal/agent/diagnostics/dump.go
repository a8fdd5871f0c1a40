package diagnostics

import (
	"regexp"
	"slices"
	"strings"
)

// thread is one thread of a thread dump.
type thread struct {
	name   string
	state  string   // java.lang.Thread.State: RUNNABLE, BLOCKED, WAITING, TIMED_WAITING; empty: a thread of the JVM itself
	frames []string // package.Class.method, the innermost first
	wants  string   // address of the monitor that it waits to enter; empty: none
	locked []string // addresses of the monitors that it has entered
}

// dump is a thread dump of HotSpot, as jstack, jcmd Thread.print and SIGQUIT give it.
type dump struct {
	threads []thread
	locked  []string // names of the threads of the first deadlock
}

const (
	dumpHead   = "Full thread dump"
	deadlocked = "Java-level deadlock"
)

var (
	monitor    = regexp.MustCompile(`^- (waiting to lock|waiting to re-lock in wait\(\)|locked)\s+<(0x[0-9a-f]+)>`)
	threadHead = regexp.MustCompile(`^"(.*)" .*\b(?:prio|os_prio|tid|nid)=`)
)

// parse reads the newest dump in a text, which may be a log. Lines that it does not know are left out.
func parse(text string) (d dump) {
	if i := strings.LastIndex(text, dumpHead); i >= 0 {
		text = text[i:]
	}
	text, after, _ := strings.Cut(text, deadlocked)
	var t *thread
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if m := threadHead.FindStringSubmatch(line); m != nil {
			d.threads = append(d.threads, thread{name: m[1]})
			t = &d.threads[len(d.threads)-1]
			continue
		}
		if t != nil {
			t.read(line)
		}
	}
	for line := range strings.Lines(after) {
		if strings.HasPrefix(line, "Java stack information") || strings.Contains(line, deadlocked) {
			break
		}
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), `"`); ok && strings.HasSuffix(name, `":`) {
			d.locked = append(d.locked, strings.TrimSuffix(name, `":`))
		}
	}
	return d
}

// read takes one line below the head of a thread.
func (t *thread) read(line string) {
	if state, ok := strings.CutPrefix(line, "java.lang.Thread.State: "); ok {
		t.state, _, _ = strings.Cut(state, " ")
		return
	}
	if at, ok := strings.CutPrefix(line, "at "); ok {
		at, _, _ = strings.Cut(at, "(")
		t.frames = append(t.frames, at[strings.LastIndexByte(at, '/')+1:]) // app//com.example.Db.connect
		return
	}
	if m := monitor.FindStringSubmatch(line); m != nil {
		if m[1] != "locked" {
			t.wants = m[2]
		} else {
			t.locked = append(t.locked, m[2])
		}
	}
}

// thread returns the one with a name; nil: there is none.
func (d dump) thread(name string) *thread {
	for i := range d.threads {
		if d.threads[i].name == name {
			return &d.threads[i]
		}
	}
	return nil
}

// holder returns the thread that is inside of a monitor, which a thread that waits in Object.wait is not.
func (d dump) holder(monitor string) *thread {
	for i, t := range d.threads {
		if slices.Contains(t.locked, monitor) && t.wants != monitor && !t.in("java.lang.Object.wait") {
			return &d.threads[i]
		}
	}
	return nil
}

// in reports whether the innermost frames are in a method: Object.wait calls wait0 since Java 19.
func (t thread) in(method string) bool {
	for _, f := range t.frames[:min(2, len(t.frames))] {
		if strings.HasPrefix(f, method) {
			return true
		}
	}
	return false
}
