package diagnostics

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/text"
	"hacluster/internal/timefmt"
)

// requestThreadName matches the names of threads that serve requests: of Tomcat, Jetty, and Undertow (WildFly).
var requestThreadName = regexp.MustCompile(`^(?:https?|ajp)-.*-exec-\d+$|^qtp\d+.*-\d+|^(?:XNIO-\d+|default) task-\d+$`)

// idleMethods are methods in which a thread of a pool waits for work.
var idleMethods = []string{".ThreadPoolExecutor.getTask", ".QueuedThreadPool.", "ReservedThread.reservedWait",
	".EnhancedQueueExecutor$"}

// platformPackages is what every program is made of. A frame there says what a thread does, but not for whom.
var platformPackages = []string{"java.", "javax.", "jdk.", "sun.", "com.sun."}

// libraryPackages are called by many programs. The frame that calls them says more.
var libraryPackages = []string{"com.zaxxer.", "com.mchange.", "com.mysql.", "com.microsoft.", "com.mongodb.",
	"com.fasterxml.", "org.apache.", "org.postgresql.", "org.mariadb.", "org.hibernate.", "org.springframework.",
	"org.eclipse.", "org.slf4j.", "org.jboss.", "org.h2.", "ch.qos.logback.", "oracle.", "io.netty.", "io.undertow.",
	"okhttp3.", "redis.clients.", "kotlin.", "scala.", "groovy.", "jakarta.", "reactor."}

// jspPackage is the package of compiled JSP pages, which are part of the application.
const jspPackage = "org.apache.jsp."

func isInPackages(frame string, packages []string) bool {
	return !strings.HasPrefix(frame, jspPackage) &&
		slices.ContainsFunc(packages, func(p string) bool { return strings.HasPrefix(frame, p) })
}

// location is where a thread is, for people: the newest method of the application, and the library in which it is.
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

// trimPackage leaves the package out.
func trimPackage(frame string) string {
	parts := strings.Split(frame, ".")
	return strings.Join(parts[max(0, len(parts)-2):], ".")
}

const working = "work"

// activity says in one word what a thread does where it is.
func (t thread) activity() string {
	switch {
	case t.waitsFor != "":
		return "wait for a lock"
	case t.state != "RUNNABLE":
		return "wait"
	case t.isIn("sun.nio.ch.Net.poll") || t.isIn("sun.nio.ch.SocketDispatcher.read") || t.isIn("java.net.SocketInputStream."):
		return "wait for an answer from the network"
	}
	return working
}

// summarize says in one sentence what stands out in a dump; empty: nothing does.
func (d threadDump) summarize() string {
	if len(d.deadlocked) > 1 {
		return d.describeDeadlock()
	}
	total, busy, byActivity := 0, 0, map[string][]*thread{}
	for i, t := range d.threads {
		if !requestThreadName.MatchString(t.name) {
			continue
		}
		total++
		if !slices.ContainsFunc(t.frames, func(f string) bool {
			return slices.ContainsFunc(idleMethods, func(m string) bool { return strings.Contains(f, m) })
		}) && len(t.frames) > 0 {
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
	if len(threads) == 1 && threads[0].activity() == working && 2*busy < total { // as on any other day
		return ""
	}
	if 2*len(threads) < busy {
		return fmt.Sprintf("%d of %d request threads are busy, %d of them %s", busy, total, len(threads), commonest)
	}
	text := fmt.Sprintf("%d of %d request threads %s", len(threads), total, commonest)
	if h := d.monitorOwner(threads[0].waitsFor); threads[0].waitsFor != "" && h != nil {
		text += fmt.Sprintf(", which thread %s holds while it is in %s", h.name, h.location())
	}
	return text
}

// describeDeadlock names the threads that wait for each other, and where.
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
	return fmt.Sprintf("a deadlock: the threads %s and %s wait for each other", strings.Join(parts[:last], ", "),
		parts[last])
}

const (
	outOfMemoryMessage = "java.lang.OutOfMemoryError"
	// outOfWorkersMessage is of Apache httpd, which then accepts no connection.
	outOfWorkersMessage = "server reached MaxRequestWorkers setting"
	// maxLogAge is how old a line of a log may be that explains the present.
	maxLogAge = 15 * time.Minute
)

var timeOfDay = regexp.MustCompile(`([01]\d|2[0-3]):([0-5]\d):([0-5]\d)`)

// findExhaustion finds what a service has run out of, by its log, with the time; empty: nothing since that instant.
func findExhaustion(log string, since, now time.Time) string {
	lines := strings.Split(log, "\n")
	for i, line := range slices.Backward(lines) {
		kind := outOfMemoryMessage
		_, what, ok := strings.Cut(line, kind)
		if !ok {
			if kind = outOfWorkersMessage; !strings.Contains(line, kind) {
				continue
			}
		}
		for _, before := range slices.Backward(lines[max(0, i-50) : i+1]) { // it may be below other causes
			m := timeOfDay.FindString(before)
			if m == "" {
				continue
			}
			at, _ := time.ParseInLocation(time.DateOnly+" "+time.TimeOnly, now.Format(time.DateOnly)+" "+m, now.Location())
			if at.After(now.Add(time.Minute)) { // yesterday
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

// oldGeneration matches the part of the heap in which objects stay, as GC.heap_info prints it: its use, and its addresses.
var oldGeneration = regexp.MustCompile(`(?:garbage-first heap|ParOldGen|tenured generation)\s+total \d+K, used (\d+)K ` +
	`\[0x([0-9a-f]{1,16}),(?: 0x[0-9a-f]+,)? 0x([0-9a-f]{1,16})\)`)

// describeFullHeap says that there is hardly any heap left: before an OutOfMemoryError a JVM does nothing but collect garbage.
func describeFullHeap(heap string) string {
	m := oldGeneration.FindStringSubmatch(heap)
	if m == nil {
		return ""
	}
	used, _ := strconv.ParseUint(m[1], 10, 54)
	from, _ := strconv.ParseUint(m[2], 16, 64)
	to, _ := strconv.ParseUint(m[3], 16, 64)
	if capacity := (to - from) >> 10; to > from && used >= capacity/100*95 {
		return fmt.Sprintf("its heap is full: %d of %d MB are in use", used>>10, capacity>>10)
	}
	return ""
}

// abbreviate makes one line of a text from outside.
func abbreviate(s string) string { return text.Abbreviate(s, 240) }

// processFacts are what the kernel knows of a service, as far as it explains why nobody is served.
type processFacts struct {
	state                    byte // of the main process (proc_pid_stat(5)); 0: not known
	openFiles, openFileLimit int  // open ones, and how many there may be; 0: not known
	dumpFailed               bool // a JVM that does not give a thread dump

	conntrackCount, conntrackMax int // connections that the packet filter of the machine knows, and may know; 0: it knows none
}

// likelyCause is what is most likely to be the cause.
func likelyCause(d threadDump, outOfMemory string, f processFacts) string {
	switch {
	case f.isStopped():
		return "its process is stopped, by a signal or a debugger"
	case f.state == 'Z': // systemd is about to notice
		return "its process has ended"
	case f.conntrackMax > 0 && 100*f.conntrackCount >= 95*f.conntrackMax: // the kernel drops what is new, the probes too
		return fmt.Sprintf("the machine drops new connections: its packet filter tracks %d, and may track %d "+
			"(sysctl net.netfilter.nf_conntrack_max)", f.conntrackCount, f.conntrackMax)
	case len(d.deadlocked) == 0 && outOfMemory != "":
		return outOfMemory
	case f.openFileLimit > 0 && f.openFiles >= f.openFileLimit*95/100:
		return fmt.Sprintf("it has %d files and connections open, and may have %d", f.openFiles, f.openFileLimit)
	}
	return cmp.Or(abbreviate(d.summarize()), f.fallbackCause())
}

// isStopped reports that nothing of the process runs until it gets SIGCONT.
func (f processFacts) isStopped() bool { return f.state == 'T' || f.state == 't' }

func (f processFacts) fallbackCause() string {
	switch {
	case f.dumpFailed:
		return "its JVM does not even give a thread dump: it may be busy with garbage collection"
	case f.state == 'D':
		return "its process waits for a disk or a network file system"
	}
	return ""
}
