package diagnostics

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/app/java"
	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
)

// requestThreadName matches the request threads of Tomcat, Jetty and Undertow (WildFly).
var requestThreadName = regexp.MustCompile(`^(?:https?|ajp)-.*-exec-\d+$|^qtp\d+.*-\d+|^(?:XNIO-\d+|default) task-\d+$`)

// requestMethods are the methods in which a thread of Tomcat handles a request or waits for one. Its name can be configured.
var requestMethods = []string{"org.apache.tomcat.util.net.SocketProcessorBase.run", "org.apache.tomcat.util.threads.TaskQueue."}

func (t thread) isRequestThread() bool {
	return requestThreadName.MatchString(t.name) || t.hasFrameIn(requestMethods)
}

// idleMethods are the methods in which a pooled thread waits for work.
var idleMethods = []string{".ThreadPoolExecutor.getTask", ".QueuedThreadPool.", "ReservedThread.reservedWait",
	".EnhancedQueueExecutor$"}

// platformPackages belong to the Java runtime. Their frames do not show which part of the application is
// involved.
var platformPackages = []string{"java.", "javax.", "jdk.", "sun.", "com.sun."}

// libraryPackages belong to common libraries. The application frame that calls them is more informative.
var libraryPackages = []string{"com.zaxxer.", "com.mchange.", "com.mysql.", "com.microsoft.", "com.mongodb.",
	"com.fasterxml.", "org.apache.", "org.postgresql.", "org.mariadb.", "org.hibernate.", "org.springframework.",
	"org.eclipse.", "org.slf4j.", "org.jboss.", "org.h2.", "ch.qos.logback.", "oracle.", "io.netty.", "io.undertow.",
	"okhttp3.", "redis.clients.", "kotlin.", "scala.", "groovy.", "jakarta.", "reactor."}

// jspPackage contains compiled JSP pages, which are part of the application.
const jspPackage = "org.apache.jsp."

// isInPackages reports whether a frame belongs to one of the packages. JSP pages never do.
func isInPackages(frame string, packages []string) bool {
	return !strings.HasPrefix(frame, jspPackage) &&
		slices.ContainsFunc(packages, func(p string) bool { return strings.HasPrefix(frame, p) })
}

// location returns the thread's innermost application method, followed by the library method that it is in,
// if any.
func (t thread) location() string {
	inner := ""
	for _, f := range t.frames {
		switch {
		case isInPackages(f, platformPackages):
		case !isInPackages(f, libraryPackages):
			if inner == "" {
				return f
			}
			return f + " (" + trimPackage(inner) + ")"
		case inner == "":
			inner = f
		}
	}
	if inner == "" && len(t.frames) > 0 {
		return t.frames[0]
	}
	return inner
}

// trimPackage shortens package.Class.method to Class.method.
func trimPackage(frame string) string {
	parts := strings.Split(frame, ".")
	return strings.Join(parts[max(0, len(parts)-2):], ".")
}

const working = "running"

// activity returns a verb phrase for what the thread is doing.
func (t thread) activity() string {
	switch {
	case t.waitsFor != "":
		return "waiting for a lock"
	case t.state != "RUNNABLE":
		return "waiting"
	case t.isIn("sun.nio.ch.Net.poll") || t.isIn("sun.nio.ch.SocketDispatcher.read") ||
		t.isIn("java.net.SocketInputStream."):
		return "waiting for a network response"
	}
	return working
}

// isBusy reports whether a pooled thread is handling a request rather than waiting for one.
func (t thread) isBusy() bool {
	for _, frame := range t.frames {
		if slices.ContainsFunc(idleMethods, func(method string) bool { return strings.Contains(frame, method) }) {
			return false
		}
	}
	return len(t.frames) > 0
}

// summarize describes a deadlock, or what most of the busy request threads are doing. It returns "" if the
// dump looks normal.
func (d threadDump) summarize() string {
	if len(d.deadlocked) > 1 {
		return d.describeDeadlock()
	}
	total, busy := 0, 0
	byActivity := map[string][]*thread{}
	for i, t := range d.threads {
		if !t.isRequestThread() {
			continue
		}
		total++
		if t.isBusy() {
			busy++
			key := t.activity() + " in " + t.location()
			byActivity[key] = append(byActivity[key], &d.threads[i])
		}
	}
	if busy == 0 {
		return ""
	}
	commonest := ""
	for key, all := range byActivity {
		if n := len(byActivity[commonest]); len(all) > n || len(all) == n && key < commonest {
			commonest = key
		}
	}
	threads := byActivity[commonest]
	if len(threads) == 1 && threads[0].activity() == working && 2*busy < total { // This is ordinary load.
		return ""
	}
	if 2*len(threads) < busy {
		return fmt.Sprintf("%d of %d request threads are busy, and %d of them are %s",
			busy, total, len(threads), commonest)
	}
	text := fmt.Sprintf("%d of %d request threads are %s", len(threads), total, commonest)
	if h := d.monitorOwner(threads[0].waitsFor); threads[0].waitsFor != "" && h != nil {
		text += fmt.Sprintf("; the lock is held by thread %s in %s", h.name, h.location())
	}
	return text
}

// describeDeadlock names the deadlocked threads and their locations.
func (d threadDump) describeDeadlock() string {
	var parts []string
	for _, name := range d.deadlocked[:min(3, len(d.deadlocked))] {
		if t := d.findThread(name); t != nil && len(t.frames) > 0 {
			name += " in " + t.location()
		}
		parts = append(parts, name)
	}
	if more := len(d.deadlocked) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("%d more", more))
	}
	last := len(parts) - 1
	return fmt.Sprintf("deadlock: threads %s and %s are waiting for each other", strings.Join(parts[:last], ", "),
		parts[last])
}

const (
	// Apache httpd logs outOfWorkersMessage when it stops accepting connections.
	outOfWorkersMessage = "server reached MaxRequestWorkers setting"
	// maxLogAge is the age beyond which a log line is not considered a cause of the current failure.
	maxLogAge = 15 * time.Minute
)

var timeOfDay = regexp.MustCompile(`([01]\d|2[0-3]):([0-5]\d):([0-5]\d)`)

// findExhaustion returns the last log message about running out of memory or workers, with its time if the
// log shows one. It returns "" if there is no such message or if it is older than since.
func findExhaustion(log string, since, now time.Time) string {
	lines := strings.Split(log, "\n")
	for i, line := range slices.Backward(lines) {
		kind := java.OutOfMemoryError
		_, what, ok := strings.Cut(line, kind)
		if !ok {
			kind = outOfWorkersMessage
			if !strings.Contains(line, kind) {
				continue
			}
		}
		for _, before := range slices.Backward(lines[max(0, i-50) : i+1]) { // The message may be deep in a stack trace.
			m := timeOfDay.FindString(before)
			if m == "" {
				continue
			}
			at, _ := time.ParseInLocation(time.DateOnly+" "+time.TimeOnly, now.Format(time.DateOnly)+" "+m, now.Location())
			if at.After(now.Add(time.Minute)) { // The line is from yesterday.
				at = at.AddDate(0, 0, -1)
			}
			if at.Before(since.Truncate(time.Second)) {
				return ""
			}
			return abbreviate(kind+what) + " at " + timefmt.Timestamp(at)
		}
		return abbreviate(kind + what)
	}
	return ""
}

// oldGeneration matches the old generation in the output of GC.heap_info. It captures the used kilobytes and
// the start and end of the reserved address range.
var oldGeneration = regexp.MustCompile(`(?:garbage-first heap|ParOldGen|tenured generation|Tenured)\s+` +
	`total (?:reserved \d+K, committed )?\d+K, used (\d+)K ` +
	`\[0x([0-9a-f]{1,16}),(?: 0x[0-9a-f]+,)? 0x([0-9a-f]{1,16})\)`)

// describeFullHeap returns a finding if the output of GC.heap_info shows a heap that is at least 95% full,
// and otherwise "". Before it throws an OutOfMemoryError, a JVM does little but collect garbage.
func describeFullHeap(heap string) string {
	m := oldGeneration.FindStringSubmatch(heap)
	if m == nil {
		return ""
	}
	used, _ := strconv.ParseUint(m[1], 10, 54)
	from, _ := strconv.ParseUint(m[2], 16, 64)
	to, _ := strconv.ParseUint(m[3], 16, 64)
	capacity := (to - from) >> 10 // in kilobytes, like used
	if to > from && used >= capacity/100*95 {
		return fmt.Sprintf("the Java heap is full: %d of %d MB in use", used>>10, capacity>>10)
	}
	return ""
}

// abbreviate reduces untrusted text to a single line of limited length.
func abbreviate(s string) string { return text.Abbreviate(s, 240) }

// processFacts are observations about a service's processes and machine that may explain a hang.
type processFacts struct {
	state                    byte // state of the main process (proc_pid_stat(5)), or 0 if unknown
	openFiles, openFileLimit int  // 0 if unknown
	dumpFailed               bool // the JVM is running but returned no thread dump

	peers                        []netip.AddrPort // see connections
	conntrackCount, conntrackMax int              // usage and size of the conntrack table, or 0 without one
}

// likelyCause returns the most likely cause of a hang in one sentence, or "" if nothing stands out.
func likelyCause(d threadDump, outOfMemory string, f processFacts) string {
	switch {
	case f.isStopped():
		return "the process was stopped by a signal or a debugger"
	case f.state == 'Z': // a zombie that systemd is about to reap
		return "the process has exited"
	case f.conntrackMax > 0 && 100*f.conntrackCount >= 95*f.conntrackMax:
		// The kernel drops new connections, including those of probes.
		return fmt.Sprintf("the kernel is dropping new connections because the connection tracking table is full: "+
			"%d of %d entries in use (sysctl net.netfilter.nf_conntrack_max)", f.conntrackCount, f.conntrackMax)
	case len(d.deadlocked) == 0 && outOfMemory != "":
		return outOfMemory
	case f.openFileLimit > 0 && f.openFiles >= f.openFileLimit*95/100:
		return fmt.Sprintf("the process is running out of file descriptors: %d of %d in use",
			f.openFiles, f.openFileLimit)
	}
	cause := abbreviate(d.summarize())
	if peer := d.findLikelyPeer(f.peers); cause != "" && peer != "" {
		cause += "; the server is probably " + peer
	}
	return cmp.Or(cause, f.fallbackCause())
}

// isStopped reports whether the process is stopped by a signal or a debugger.
func (f processFacts) isStopped() bool { return f.state == 'T' || f.state == 't' }

// fallbackCause returns a less specific cause for when the thread dump shows nothing, or "".
func (f processFacts) fallbackCause() string {
	switch {
	case f.dumpFailed:
		return "the JVM did not produce a thread dump; it may be busy with garbage collection, or " +
			text.Local.Choose("SELinux or ", "") + "a Java option may forbid dumps"
	case f.state == 'D':
		return "the process is waiting for a disk or a network file system"
	}
	return ""
}
