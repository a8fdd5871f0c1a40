package diagnostics

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"
	"unicode/utf8"

	"hacluster/internal/core/reconcile"

	"hacluster/internal/base/text"
)

// requestPoolDump returns a thread dump with one request thread for each list of frames.
func requestPoolDump(threads ...[]string) string {
	var b strings.Builder
	b.WriteString("Full thread dump OpenJDK 64-Bit Server VM (17):\n\n")
	for i, frames := range threads {
		fmt.Fprintf(&b, "\"http-nio-8080-exec-%d\" #%d daemon prio=5 os_prio=0 tid=0x1 nid=0x2 waiting on condition\n"+
			"   java.lang.Thread.State: %s\n", i, i, frames[0])
		for _, f := range frames[1:] {
			fmt.Fprintf(&b, "\tat %s(X.java:1)\n", f)
		}
		b.WriteString("\n")
	}
	return b.String()
}

func TestSummarizeThreadDump(t *testing.T) {
	file := func(name string) string {
		text, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	container := []string{"jakarta.servlet.http.HttpServlet.service",
		"org.apache.catalina.core.ApplicationFilterChain.doFilter"}
	connect := append([]string{"TIMED_WAITING (parking)", "jdk.internal.misc.Unsafe.park",
		"java.util.concurrent.SynchronousQueue.poll", "com.zaxxer.hikari.util.ConcurrentBag.borrow",
		"com.zaxxer.hikari.pool.HikariPool.getConnection", "app//com.example.Db.connect", "com.example.Login.doGet"},
		container...)
	asks := append([]string{"RUNNABLE", "sun.nio.ch.Net.poll", "org.postgresql.core.PGStream.receive",
		"com.example.Db.query"}, container...)
	idle := []string{"WAITING (parking)", "jdk.internal.misc.Unsafe.park",
		"org.apache.tomcat.util.threads.ThreadPoolExecutor.getTask"}
	works := func(i int) []string { return []string{"RUNNABLE", fmt.Sprint("com.example.Report.page", i)} }
	for name, c := range map[string]struct{ text, want string }{
		"a lock that one thread holds": {file("lock.txt"), "1 of 4 request threads are waiting for a lock in " +
			"org.apache.jsp.health_jsp.login; the lock is held by thread http-nio-8080-exec-3 in " +
			"org.apache.jsp.health_jsp.refresh"},
		"a deadlock": {file("deadlock.txt"), "deadlock: threads http-nio-8080-exec-2 in " +
			"org.apache.jsp.dead_jsp.two and http-nio-8080-exec-3 in org.apache.jsp.dead_jsp.one are waiting for each other"},
		"a pool of connections that is empty": {requestPoolDump(connect, connect, idle),
			"2 of 3 request threads are waiting in com.example.Db.connect (ConcurrentBag.borrow)"},
		"a database that does not answer": {requestPoolDump(asks, idle),
			"1 of 2 request threads are waiting for a network response in com.example.Db.query (PGStream.receive)"},
		"many places": {requestPoolDump(works(1), works(2), works(2), works(3), works(4)),
			"5 of 5 request threads are busy, and 2 of them are running in com.example.Report.page2"},
		"one page is asked for":                {requestPoolDump(works(1), idle, idle), ""},
		"only the newest dump of a log counts": {requestPoolDump(connect) + "more\n" + requestPoolDump(idle), ""},
		"nothing to do":                        {requestPoolDump(idle, idle), ""},
		"no dump":                              {"Unable to open socket file\n", ""},
	} {
		if got := parseThreadDump(c.text).summarize(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFindExhaustionIgnoresOldMessages(t *testing.T) {
	now := time.Date(2026, 3, 1, 0, 5, 0, 0, time.UTC)
	const failed = " SEVERE [http-nio-8080-exec-2] x Servlet.service() threw exception\n\tjava.lang.OutOfMemoryError: " +
		"Java heap space\n\t\tat com.example.Report.page(Report.java:3)\n"
	for log, want := range map[string]string{
		"":                                  "",
		"01-Mar-2026 00:03:07.125" + failed: "java.lang.OutOfMemoryError: Java heap space at 2026-03-01T00:03:07Z",
		"28-Feb-2026 23:58:00.125" + failed: "java.lang.OutOfMemoryError: Java heap space at 2026-02-28T23:58:00Z",
		"28-Feb-2026 12:00:00.125" + failed + "all well": "",
		"[Sun Mar 01 00:04:00.1 2026] [mpm_event:error] [pid 7] AH00484: server reached MaxRequestWorkers setting, x": "" +
			"server reached MaxRequestWorkers setting at 2026-03-01T00:04:00Z",
		"java.lang.OutOfMemoryError: Metaspace\n": "java.lang.OutOfMemoryError: Metaspace",
	} {
		if got := findExhaustion(log, now.Add(-maxLogAge), now); got != want {
			t.Errorf("%q: got %q, want %q", log, got, want)
		}
	}
}

func TestMissingDumpHasSeveralCauses(t *testing.T) {
	if cause := likelyCause(threadDump{}, "", processFacts{dumpFailed: true}); !strings.Contains(cause, text.Local.Choose("SELinux", "option")) {
		t.Errorf("the cause is %q", cause)
	}
}

func TestDescribeFullHeap(t *testing.T) {
	for heap, want := range map[string]string{
		" garbage-first heap   total 131072K, used 129000K [0x00000000f8000000, 0x0000000100000000)\n": "the Java heap is " +
			"full: 125 of 128 MB in use",
		"garbage-first heap   total reserved 131072K, committed 131072K, used 129000K [0x00000000f8000000, 0x0000000100000000)\n": "the " +
			"Java heap is full: 125 of 128 MB in use",
		"Tenured    total 87424K, used 87000K [0x00000000faaa0000, 0x0000000100000000, 0x0000000100000000)\n": "the Java heap is " +
			"full: 84 of 85 MB in use",
		" garbage-first heap   total 81920K, used 80427K [0x0000000687400000, 0x0000000800000000)\n": "",
		" PSYoungGen      total 38400K, used 38400K [0x00000000fd580000, 0x0000000100000000, 0x0000000100000000)\n" +
			" ParOldGen       total 87552K, used 87552K [0x00000000f8000000, 0x00000000fd580000, 0x00000000fd580000)\n": "the Java " +
			"heap is full: 85 of 85 MB in use",
		"": "",
	} {
		if got := describeFullHeap(heap); got != want {
			t.Errorf("%s: got %q, want %q", heap, got, want)
		}
	}
}

func TestLikelyCause(t *testing.T) {
	busy := parseThreadDump(requestPoolDump([]string{"WAITING", "com.example.Db.connect"}))
	dead := threadDump{deadlocked: []string{"a", "b", "c", "d", "e"}}
	for want, got := range map[string]string{
		"the process was stopped by a signal or a debugger": likelyCause(busy, "no memory", processFacts{state: 'T'}),
		"the process has exited": likelyCause(threadDump{}, "no memory",
			processFacts{state: 'Z'}),
		"no memory": likelyCause(busy, "no memory", processFacts{state: 'S'}),
		"deadlock: threads a, b, c and 2 more are waiting for each other": likelyCause(dead, "no memory", processFacts{}),
		"the process is running out of file descriptors: 1020 of 1024 in use": likelyCause(busy, "",
			processFacts{openFiles: 1020, openFileLimit: 1024}),
		"the kernel is dropping new connections because the connection tracking table is full: " +
			"65536 of 65536 entries in use (sysctl " +
			"net.netfilter.nf_conntrack_max)": likelyCause(busy, "no memory",
			processFacts{conntrackCount: 65536, conntrackMax: 65536}),
		"1 of 1 request threads are waiting in com.example.Db.connect": likelyCause(busy, "",
			processFacts{dumpFailed: true, conntrackCount: 9,
				conntrackMax: 99}),
		"the process is waiting for a disk or a network file system": likelyCause(threadDump{}, "", processFacts{state: 'D'}),
		"": likelyCause(threadDump{}, "", processFacts{state: 'S', openFiles: 3, openFileLimit: 1024}),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// No output of a service may produce more than one line in the event log.
func FuzzDump(f *testing.F) {
	for _, name := range []string{"lock.txt", "deadlock.txt"} {
		text, err := os.ReadFile("testdata/" + name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
	}
	f.Add(requestPoolDump([]string{"RUNNABLE", "a", "b"}) + "\nFound one Java-level deadlock:\n\"x\xff\":\n\"y\":\n")
	f.Add("12:00:00 java.lang.OutOfMemoryError\x00: \xff")
	f.Fuzz(func(t *testing.T, text string) {
		if d := parseThreadDump(text); d.looksLikeLeakedPool() && d.assessRequestThreads() != reconcile.ThreadsBusy {
			t.Error("a pool has leaked although no thread is busy")
		}
		parseThreadDump(text).findAwaitedClient()
		got := likelyCause(parseThreadDump(text), findExhaustion(text, time.Time{}, time.Unix(1e9, 0)), processFacts{})
		if strings.ContainsAny(got, "\n\r\x00\x1b") || !utf8.ValidString(got) || utf8.RuneCountInString(got) > 600 {
			t.Errorf("%q", got)
		}
	})
}

func TestConnectionsAreCountedByPort(t *testing.T) {
	const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 00000000:0000 0A 00000000:00000064 00:00000000 00000000     0        0 11 1 0 100 0 0 10 0
   1: 0B00000A:1F90 6400000A:C001 01 00000000:00000000 00:00000000 00000000     0        0 12 1 0 20 4 30 10 -1
   2: 0B00000A:1F90 6400000A:C002 08 00000000:00000000 00:00000000 00000000     0        0 0 1 0 20 4 30 10 -1
   3: 0B00000A:C003 0900000A:1538 01 00000000:00000000 00:00000000 00000000     0        0 13 1 0 20 4 30 10 -1
   4: 0B00000A:0016 0900000A:1538 01 00000000:00000000 00:00000000 00000000     0        0 99 1 0 20 4 30 10 -1
`
	got := describeConnections(socketsFrom(t, "tcp", table),
		func(inode string) bool { return inode != "0" && inode != "99" })
	if want := "port 8080: close-wait 1\nport 8080: established 1\nport 8080: waiting to be accepted 100\n" +
		"to 10.0.0.9:5432: established 1\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	const six = "0: 0000000000000000FFFF00000B00000A:1F90 0000000000000000FFFF00006400000A:C001 01 0:0 0:0 0 0 0 5 1\n"
	if all := socketsFrom(t, "tcp6", "header\n"+six); len(all) != 1 || all[0].local.String() != "10.0.0.11:8080" {
		t.Errorf("of IPv6: %v", all)
	}
}

func FuzzSockets(f *testing.F) {
	f.Add("0: 0100007F:1F90 00000000:0000 0A 0:64 0:0 0 0 0 11 1 0")
	f.Fuzz(func(t *testing.T, text string) {
		describeConnections(socketsFrom(t, "tcp", "header\n"+text), func(string) bool { return true })
	})
}

// socketsFrom calls readSockets on a fake /proc/PID directory that has one socket table.
func socketsFrom(t *testing.T, name, table string) []socket {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{"net/" + name: {Data: []byte(table)}}); err != nil {
		t.Fatal(err)
	}
	return readSockets(dir)
}

func TestLikelyCauseNamesTheSilentServer(t *testing.T) {
	database, rest := netip.MustParseAddrPort("198.18.0.9:5432"), netip.MustParseAddrPort("198.18.0.8:8443")
	facts := processFacts{peers: []netip.AddrPort{database, database, rest}}
	for frames, want := range map[string]string{
		"RUNNABLE sun.nio.ch.Net.poll com.example.Prices.fetch":                                rest.String(),
		"WAITING jdk.internal.net.http.HttpClientImpl.send com.example.Prices.fetch":           rest.String(),
		"RUNNABLE sun.nio.ch.Net.poll org.postgresql.core.PGStream.receive com.example.Db.get": database.String(),
		"WAITING com.example.Cache.lock":                                                       "Cache.lock",
	} {
		if got := likelyCause(parseThreadDump(requestPoolDump(strings.Fields(frames))), "", facts); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q", frames, got)
		}
	}
}
