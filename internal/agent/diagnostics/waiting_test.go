package diagnostics

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"hacluster/internal/core/reconcile"
)

// Parts of thread dumps.
const (
	request  = "http-nio-8080-exec-"
	reads    = "at sun.nio.ch.Net.poll(Native Method)\nat org.postgresql.core.PGStream.receiveChar(PGStream.java:467)\n"
	connects = reads + "at org.postgresql.Driver.connect(Driver.java:297)\n"
	borrows  = "at jdk.internal.misc.Unsafe.park()\nat org.apache.tomcat.dbcp.pool2.impl.GenericObjectPool.borrowObject()\n"
	fromPool = "at org.apache.tomcat.dbcp.dbcp2.BasicDataSource.getConnection()\n"
	blocked  = "at com.example.Cache.get()\n- waiting to lock <0x01>\n"
	refills  = "at java.lang.Thread.sleep()\nat com.zaxxer.hikari.pool.HikariPool$PoolEntryCreator.call()\n"
	tomcat   = "at org.apache.tomcat.util.net.SocketProcessorBase.run(SocketProcessorBase.java:52)\n"
)

func threads(count int, name, stack string) string {
	return strings.Repeat(fmt.Sprintf("\"%s1\" #1 prio=5 nid=0x2a\n%s", name, stack), count)
}

var borrowers = threads(192, request, borrows)

func TestWhatADumpShows(t *testing.T) {
	const (
		busy, idle, hidden = reconcile.ThreadsBusy, reconcile.ThreadsIdle, reconcile.ThreadsHidden

		parks         = "at jdk.internal.misc.Unsafe.park()\n"
		callsService  = "at sun.nio.ch.Net.poll()\nat com.example.Orders.fetch()\n"
		unknownDriver = "at sun.nio.ch.Net.poll()\nat org.firebirdsql.gds.Wire.read()\n" +
			"at org.apache.tomcat.dbcp.dbcp2.DelegatingStatement.execute()\n"
		driverSleeps = "at java.lang.Thread.sleep()\nat org.mariadb.jdbc.client.impl.MultiPrimaryClient.connectHost()\n" +
			"at org.mariadb.jdbc.Driver.connect()\n" + fromPool
		waitsForWork = parks + "at org.apache.tomcat.util.threads.ThreadPoolExecutor.getTask()\n"
	)
	for name, c := range map[string]struct {
		dump                   string
		threads                reconcile.ThreadActivity
		awaitsServer, isLeaked bool
	}{
		"silent database":                     {borrowers + threads(8, request, reads), busy, true, false},
		"threads of an executor":              {threads(142, "any-name", borrows+tomcat) + threads(8, "any-name", reads+tomcat), busy, true, false},
		"the pool connects in the background": {borrowers + threads(1, "adder", connects), busy, true, false},
		"the pool pauses between attempts":    {borrowers + threads(1, "adder", refills), busy, false, false},
		"the driver pauses between attempts":  {borrowers + threads(8, request, driverSleeps), busy, false, false},
		"an unknown driver connects":          {borrowers + threads(1, "adder", parks+"at org.firebirdsql.jdbc.FBDriver.connect()\n"), busy, false, false},
		"an unknown driver works":             {borrowers + threads(8, request, unknownDriver), busy, false, false},
		"an unknown pool":                     {threads(200, request, parks+"at io.agroal.pool.ConnectionPool.getConnection()\n"), busy, false, false},
		"query under a monitor":               {threads(199, request, blocked) + threads(1, request, reads+"- locked <0x01>\n"), busy, true, false},
		"query under a ReentrantLock":         {threads(199, request, parks+"at com.example.Cache.get()\n") + threads(1, request, reads), busy, false, false},
		"a web service":                       {threads(200, request, callsService), busy, false, false},
		"leak":                                {threads(200, request, borrows+fromPool), busy, false, true},
		"leak beside a listener":              {borrowers + threads(1, "listener", reads), busy, false, true},
		"leak beside an idle connector":       {borrowers + threads(10, "ajp-nio-8009-exec-", waitsForWork), busy, false, true},
		"holders call a web service":          {borrowers + threads(1, request, callsService), busy, false, false},
		"no busy thread":                      {threads(10, request, waitsForWork), idle, false, false},
		"no request thread":                   {threads(1, "main", connects), hidden, false, false},
		"virtual threads": {threads(10, "ajp-nio-8009-exec-", waitsForWork) +
			threads(2, "ForkJoinPool-1-worker-", "at jdk.internal.vm.Continuation.run(java.base@25/Continuation.java:251)\n"), hidden, false, false},
	} {
		d := parseThreadDump(c.dump + dumpFooter)
		_, awaitsServer := d.findAwaitedClient()
		if got := d.assessRequestThreads(); got != c.threads || awaitsServer != c.awaitsServer || d.looksLikeLeakedPool() != c.isLeaked {
			t.Errorf("%s: threads %s, awaits a server %t, leaked %t", name, got, awaitsServer, d.looksLikeLeakedPool())
		}
		if cut := parseThreadDump(c.dump); cut.looksLikeLeakedPool() || cut.assessRequestThreads() == idle {
			t.Errorf("%s: a dump that is cut off justifies a kill", name)
		}
	}
}

func TestDumpIsCompleteOnlyWithItsEnd(t *testing.T) {
	const named = `"GET /Full thread dump/Found one Java-level deadlock" #1 prio=5 nid=0x2a` + "\n"
	const whole = "Full thread dump:\n" + named + named + "JNI global refs: 15, weak refs: 0\n"
	if d := parseThreadDump(whole); !d.isComplete || len(d.threads) != 2 {
		t.Errorf("got %+v", d)
	}
	if d := parseThreadDump(strings.Repeat("at a.B.c()\n", maxDumpLines) + strings.TrimPrefix(whole, "Full")); d.isComplete {
		t.Error("a dump that is cut counts as complete")
	}
}

func TestUnlistedServerIsThePeerWithMostConnections(t *testing.T) {
	haproxy, mail, ldap := netip.MustParseAddrPort("[::1]:5000"), netip.MustParseAddrPort("192.0.2.1:25"), netip.MustParseAddrPort("192.0.2.1:389")
	if got := (client{defaultPort: 5432}).pickPeer([]netip.AddrPort{mail, haproxy, haproxy, ldap, ldap, ldap}); got != haproxy.String() {
		t.Errorf("got %q", got)
	}
}

func TestPickDependency(t *testing.T) {
	dependencies := []string{"one:389", "one:25", "one:5432", "two:5432", "unresolved:6432"}
	hosts := map[string][]netip.Addr{"one": {netip.MustParseAddr("::ffff:192.0.2.1")}, "two": {netip.MustParseAddr("192.0.2.2")}}
	for connections, want := range map[string]string{
		"":               "",
		"192.0.2.1:389":  "",
		"192.0.2.9:5432": "",
		"192.0.2.9:6432": "unresolved:6432",
		"192.0.2.1:25 192.0.2.1:25 192.0.2.1:5432":     "one:5432",
		"192.0.2.1:5432 192.0.2.2:5432 192.0.2.2:5432": "two:5432",
	} {
		var peers []netip.AddrPort
		for peer := range strings.FieldsSeq(connections) {
			peers = append(peers, netip.MustParseAddrPort(peer))
		}
		got := client{defaultPort: 5432}.pickDependency(dependencies, peers, func(host string) []netip.Addr { return hosts[host] })
		if got != want {
			t.Errorf("%s: got %q, want %q", connections, got, want)
		}
	}
}
