package diagnostics

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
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

func TestThreadsThatConnectForAPoolNeedNotStayInTheDriver(t *testing.T) {
	for name, c := range map[string]struct {
		dump string
		want int
	}{
		"stuck queries beside an attempt": {borrowers + threads(2, request, reads) + threads(1, request, connects+fromPool), 2},
		"only an attempt":                 {borrowers + threads(1, request, connects+fromPool), 0},
		"validation queries":              {borrowers + threads(8, request, reads+fromPool), 8},
		"no pool":                         {threads(200, request, connects), 200},
	} {
		if got := parseThreadDump(c.dump).findPoolWait().mustStay(); len(got) != c.want {
			t.Errorf("%s: got %d threads, want %d", name, len(got), c.want)
		}
	}
}

func TestFindPoolWait(t *testing.T) {
	for name, c := range map[string]struct {
		dump                     string
		holdsUpMost, isRefilling bool
		talkers                  int
	}{
		"silent database":                     {borrowers + threads(8, request, reads), true, false, 8},
		"threads of an executor":              {threads(142, "any-name", borrows+tomcat) + threads(8, "any-name", reads+tomcat), true, false, 8},
		"the pool connects in the background": {borrowers + threads(1, "adder", connects), true, false, 1},
		"the pool pauses between attempts":    {borrowers + threads(1, "adder", refills), true, true, 0},
		"query under a lock":                  {threads(199, request, blocked) + threads(1, request, reads+"- locked <0x01>\n"), true, false, 1},
		"leak":                                {borrowers, true, false, 0},
		"leak beside a listener":              {borrowers + threads(1, "listener", reads), true, false, 0},
		"leak beside a call of a web service": {borrowers + threads(1, request, "at sun.nio.ch.Net.poll()\n"), true, false, 0},
		"query beside a lock":                 {threads(199, request, blocked) + threads(1, request, reads), false, false, 1},
		"no request":                          {threads(1, "main", connects), false, false, 1},
	} {
		got := parseThreadDump(c.dump).findPoolWait()
		if got.holdsUpMost != c.holdsUpMost || got.isRefilling != c.isRefilling || !slices.Equal(got.talkers, slices.Repeat([]string{"nid=0x2a"}, c.talkers)) {
			t.Errorf("%s: got %+v", name, got)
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
