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

// ofRequests matches the names of threads that serve requests: of Tomcat, Jetty, and Undertow (WildFly).
var ofRequests = regexp.MustCompile(`^(?:https?|ajp)-.*-exec-\d+$|^qtp\d+.*-\d+|^(?:XNIO-\d+|default) task-\d+$`)

// idle are methods in which a thread of a pool waits for work.
var idle = []string{".ThreadPoolExecutor.getTask", ".QueuedThreadPool.", "ReservedThread.reservedWait",
	".EnhancedQueueExecutor$"}

// platform is what every program is made of. A frame there says what a thread does, but not for whom.
var platform = []string{"java.", "javax.", "jdk.", "sun.", "com.sun."}

// libraries are called by many programs. The frame that calls them says more.
var libraries = []string{"com.zaxxer.", "com.mchange.", "com.mysql.", "com.microsoft.", "com.mongodb.",
	"com.fasterxml.", "org.apache.", "org.postgresql.", "org.mariadb.", "org.hibernate.", "org.springframework.",
	"org.eclipse.", "org.slf4j.", "org.jboss.", "org.h2.", "ch.qos.logback.", "oracle.", "io.netty.", "io.undertow.",
	"okhttp3.", "redis.clients.", "kotlin.", "scala.", "groovy.", "jakarta.", "reactor."}

// pages is the package of compiled JSP pages, which are part of the application.
const pages = "org.apache.jsp."

func isOf(frame string, packages []string) bool {
	return !strings.HasPrefix(frame, pages) &&
		slices.ContainsFunc(packages, func(p string) bool { return strings.HasPrefix(frame, p) })
}

// place is where a thread is, for people: the newest method of the application, and the library in which it is.
func (t thread) place() string {
	inner := ""
	for _, f := range t.frames {
		switch {
		case isOf(f, platform):
		case !isOf(f, libraries):
			if inner == "" {
				return f
			}
			return f + " (" + brief(inner) + ")"
		case inner == "":
			inner = f
		}
	}
	if inner == "" && len(t.frames) > 0 {
		return t.frames[0]
	}
	return inner
}

// brief leaves the package out.
func brief(frame string) string {
	parts := strings.Split(frame, ".")
	return strings.Join(parts[max(0, len(parts)-2):], ".")
}

const working = "work"

// does says in one word what a thread does where it is.
func (t thread) does() string {
	switch {
	case t.wants != "":
		return "wait for a lock"
	case t.state != "RUNNABLE":
		return "wait"
	case t.in("sun.nio.ch.Net.poll") || t.in("sun.nio.ch.SocketDispatcher.read") || t.in("java.net.SocketInputStream."):
		return "wait for an answer from the network"
	}
	return working
}

// story says in one sentence what stands out in a dump; empty: nothing does.
func (d dump) story() string {
	if len(d.locked) > 1 {
		return d.deadlock()
	}
	total, busy, where := 0, 0, map[string][]*thread{}
	for i, t := range d.threads {
		if !ofRequests.MatchString(t.name) {
			continue
		}
		total++
		if !slices.ContainsFunc(t.frames, func(f string) bool {
			return slices.ContainsFunc(idle, func(m string) bool { return strings.Contains(f, m) })
		}) && len(t.frames) > 0 {
			busy++
			key := t.does() + " in " + t.place()
			where[key] = append(where[key], &d.threads[i])
		}
	}
	if busy == 0 {
		return ""
	}
	most := ""
	for key, all := range where {
		if n := len(where[most]); len(all) > n || len(all) == n && key < most {
			most = key
		}
	}
	there := where[most]
	if len(there) == 1 && there[0].does() == working && 2*busy < total { // as on any other day
		return ""
	}
	if 2*len(there) < busy {
		return fmt.Sprintf("%d of %d request threads are busy, %d of them %s", busy, total, len(there), most)
	}
	text := fmt.Sprintf("%d of %d request threads %s", len(there), total, most)
	if h := d.holder(there[0].wants); there[0].wants != "" && h != nil {
		text += fmt.Sprintf(", which thread %s holds while it is in %s", h.name, h.place())
	}
	return text
}

// deadlock names the threads that wait for each other, and where.
func (d dump) deadlock() string {
	var parts []string
	for _, name := range d.locked[:min(3, len(d.locked))] {
		if t := d.thread(name); t != nil && len(t.frames) > 0 {
			name += " in " + t.place()
		}
		parts = append(parts, name)
	}
	if more := len(d.locked) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("%d more", more))
	}
	last := len(parts) - 1
	return fmt.Sprintf("a deadlock: the threads %s and %s wait for each other", strings.Join(parts[:last], ", "),
		parts[last])
}

const (
	noMemory = "java.lang.OutOfMemoryError"
	// noWorker is of Apache httpd, which then accepts no connection.
	noWorker = "server reached MaxRequestWorkers setting"
	// fresh is how old a line of a log may be that explains the present.
	fresh = 15 * time.Minute
)

var theClock = regexp.MustCompile(`([01]\d|2[0-3]):([0-5]\d):([0-5]\d)`)

// exhausted finds what a service has run out of, by its log, with the time; empty: nothing since that instant.
func exhausted(log string, since, now time.Time) string {
	lines := strings.Split(log, "\n")
	for i, line := range slices.Backward(lines) {
		kind := noMemory
		_, what, ok := strings.Cut(line, kind)
		if !ok {
			if kind = noWorker; !strings.Contains(line, kind) {
				continue
			}
		}
		for _, before := range slices.Backward(lines[max(0, i-50) : i+1]) { // it may be below other causes
			m := theClock.FindString(before)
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
			return short(kind+what) + " at " + timefmt.Timestamp(at)
		}
		return short(kind + what)
	}
	return ""
}

// space matches the part of the heap in which objects stay, as GC.heap_info prints it: its use, and its addresses.
var space = regexp.MustCompile(`(?:garbage-first heap|ParOldGen|tenured generation)\s+total \d+K, used (\d+)K ` +
	`\[0x([0-9a-f]{1,16}),(?: 0x[0-9a-f]+,)? 0x([0-9a-f]{1,16})\)`)

// full says that there is hardly any heap left: before an OutOfMemoryError a JVM does nothing but collect garbage.
func full(heap string) string {
	m := space.FindStringSubmatch(heap)
	if m == nil {
		return ""
	}
	used, _ := strconv.ParseUint(m[1], 10, 54)
	from, _ := strconv.ParseUint(m[2], 16, 64)
	to, _ := strconv.ParseUint(m[3], 16, 64)
	if most := (to - from) >> 10; to > from && used >= most/100*95 {
		return fmt.Sprintf("its heap is full: %d of %d MB are in use", used>>10, most>>10)
	}
	return ""
}

// short makes one line of a text from outside.
func short(s string) string { return text.Abbreviate(s, 240) }

// facts are what the kernel knows of a service, as far as it explains why nobody is served.
type facts struct {
	state       byte // of the main process (proc_pid_stat(5)); 0: not known
	files, most int  // open ones, and how many there may be; 0: not known
	mute        bool // a JVM that does not give a thread dump

	tracked, trackable int // connections that the packet filter of the machine knows, and may know; 0: it knows none
}

// sentence is what is most likely to be the cause.
func sentence(d dump, outOfMemory string, f facts) string {
	switch {
	case f.stopped():
		return "its process is stopped, by a signal or a debugger"
	case f.state == 'Z': // systemd is about to notice
		return "its process has ended"
	case f.trackable > 0 && 100*f.tracked >= 95*f.trackable: // the kernel drops what is new, the probes too
		return fmt.Sprintf("the machine drops new connections: its packet filter tracks %d, and may track %d "+
			"(sysctl net.netfilter.nf_conntrack_max)", f.tracked, f.trackable)
	case len(d.locked) == 0 && outOfMemory != "":
		return outOfMemory
	case f.most > 0 && f.files >= f.most*95/100:
		return fmt.Sprintf("it has %d files and connections open, and may have %d", f.files, f.most)
	}
	return cmp.Or(short(d.story()), f.rest())
}

// stopped reports that nothing of the process runs until it gets SIGCONT.
func (f facts) stopped() bool { return f.state == 'T' || f.state == 't' }

func (f facts) rest() string {
	switch {
	case f.mute:
		return "its JVM does not even give a thread dump: it may be busy with garbage collection"
	case f.state == 'D':
		return "its process waits for a disk or a network file system"
	}
	return ""
}
