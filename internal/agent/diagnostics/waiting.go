package diagnostics

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/app/java"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// A client is a Java library that talks to one kind of server. The zero value may talk to any server.
type client struct {
	prefix      string // of its frames
	defaultPort uint16
}

var clients = []client{
	{"org.postgresql.", 5432},
	{"com.mysql.", 3306},
	{"org.mariadb.", 3306},
	{"com.microsoft.sqlserver.", 1433},
	{"net.sourceforge.jtds.", 1433},
	{"oracle.jdbc.", 1521},
	{"com.ibm.db2.", 50000},
	{"com.sun.jndi.ldap.", 389},
}

// poolPackages belong to connection pools. The first one is Tomcat's default.
var poolPackages = []string{"org.apache.tomcat.dbcp.", "org.apache.tomcat.jdbc.pool.", "org.apache.commons.dbcp",
	"com.zaxxer.hikari.", "com.mchange.", "com.alibaba.druid.pool.", "oracle.ucp."}

// lookupTimeout limits the resolution of the names of all dependencies together.
const lookupTimeout = 2 * time.Second

// Inspect finds out what a silent service is doing. pid is its main process, or 0 if it has none. dependencies are its
// external_dependencies.
//
// The service can forge its thread dump. The result therefore contains no text of the dump, the kernel must confirm a
// connection to the awaited server, and the caller must limit how long it waits. Windows has no thread dumps, so the evidence
// there is a connection to a dependency that this node cannot reach.
func (c *Collector) Inspect(ctx context.Context, s resources.Spec, pid int, dependencies []string) (result reconcile.ThreadsInspected) {
	select {
	case c.waitSlots <- struct{}{}:
	case <-ctx.Done():
		return result
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { <-c.waitSlots }) // Reading the memory map of a hung process may never return.

	pids := serviceProcesses(ctx, s, pid)
	if len(pids) == 0 {
		return result
	}
	resolve := func(host string) []netip.Addr {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout/time.Duration(len(dependencies)))
		defer cancel()
		addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		return addresses
	}

	// A connection alone proves nothing, because a deadlocked service keeps its pool open too. But while this node
	// cannot reach a server that the service uses, a restart would only end the sessions.
	if !hasThreadDumps {
		unreachable := slices.DeleteFunc(slices.Clone(dependencies), func(d string) bool { return !c.isUnreachable(s.Group, d) })
		result.AwaitedDependency = client{}.pickDependency(unreachable, listConnections(pids).peers, resolve)
		return result
	}

	jvm := java.FindJVM(pids, configuredUser(ctx, s))
	var dump threadDump
	if jvm != nil {
		dump, result.Threads = takeThreadDump(ctx, jvm)
		result.GarbageCollection, result.HasGarbageCollection = jvm.GarbageCollectionTime()
		if len(dump.threads) == 0 {
			result.BytesWritten = sumWritePositions(pids)
		}
	}
	sockets := listConnections(pids)
	result.IsUnread = sockets.isUnread

	result.HasDeadlock = len(dump.deadlocked) > 0
	result.HasLeakedPool = sockets.isConnected && dump.looksLikeLeakedPool()
	if driver, found := dump.findAwaitedClient(); found {
		result.AwaitedDependency = cmp.Or(driver.pickDependency(dependencies, sockets.peers, resolve), driver.pickPeer(sockets.peers))
	}
	return result
}

// connections describes the TCP connections of a service.
type connections struct {
	peers       []netip.AddrPort // the remote end of each one that it has opened or is opening
	isConnected bool             // One of those is established.
	isUnread    map[string]bool  // see reconcile.ThreadsInspected.IsUnread
}

// takeThreadDump returns the dump of a JVM, which is empty if there is none, and what the request for it has shown.
func takeThreadDump(ctx context.Context, jvm *java.JVM) (threadDump, reconcile.ThreadActivity) {
	if jvm.IsStopped() {
		return threadDump{}, reconcile.ThreadsHalted
	}
	if jvm.HasAttachDisabled() {
		return threadDump{}, reconcile.ThreadsHidden
	}

	text, err := jvm.Execute(ctx, "threaddump")
	switch {
	case errors.Is(err, java.ErrNoAttach), errors.Is(err, fs.ErrPermission):
		return threadDump{}, reconcile.ThreadsHidden
	case err != nil:
		return threadDump{}, reconcile.ThreadsHalted
	}
	dump := parseThreadDump(text)
	return dump, dump.assessRequestThreads()
}

// carrierMethods are the methods in which a thread runs a virtual thread, which a dump does not list.
var carrierMethods = []string{"jdk.internal.vm.Continuation.run"}

// assessRequestThreads returns whether the server handles a request. It is idle only if the dump shows all threads that could.
func (d threadDump) assessRequestThreads() reconcile.ThreadActivity {
	switch {
	case len(d.busyRequestThreads()) > 0:
		return reconcile.ThreadsBusy
	case !d.isComplete, !slices.ContainsFunc(d.threads, thread.isRequestThread):
		return reconcile.ThreadsHidden
	case slices.ContainsFunc(d.threads, func(t thread) bool { return t.hasFrameIn(carrierMethods) }):
		return reconcile.ThreadsHidden
	}
	return reconcile.ThreadsIdle
}

func (d threadDump) busyRequestThreads() []thread {
	return slices.DeleteFunc(slices.Clone(d.threads), func(t thread) bool { return !t.isRequestThread() || !t.isBusy() })
}

// looksLikeLeakedPool reports whether all busy request threads wait for a connection, and no thread is opening one. A thread that
// is anywhere else may hold a connection and return it.
func (d threadDump) looksLikeLeakedPool() bool {
	busy := d.busyRequestThreads()
	return d.isComplete && len(busy) > 0 && !slices.ContainsFunc(d.threads, thread.isConnecting) &&
		!slices.ContainsFunc(busy, func(t thread) bool { return !t.waitsInPool() })
}

// waitsInPool reports whether the thread waits in a pool itself. The frames of a pool also enclose each call of a driver.
func (t thread) waitsInPool() bool {
	innermost := slices.IndexFunc(t.frames, func(frame string) bool { return !isInPackages(frame, platformPackages) })
	return innermost >= 0 && isInPackages(t.frames[innermost], poolPackages) && t.state != "RUNNABLE"
}

// findAwaitedClient returns the client whose server holds up most of the busy request threads.
func (d threadDump) findAwaitedClient() (awaited client, found bool) {
	// Threads also wait in a pool whose connections have leaked, so some thread must be talking to the server. A background
	// thread counts only while it connects, as for HikariCP. Otherwise, it may just be listening for notifications.
	talkers := map[client]int{}
	heldMonitors := map[string]bool{}
	for _, t := range d.threads {
		if c, isTalking := t.awaitsServer(); isTalking && (t.isRequestThread() || t.isConnecting()) {
			talkers[c]++
			if talkers[c] > talkers[awaited] {
				awaited = c
			}
		}
		if t.isInClientOrPool() {
			for _, monitor := range t.locked {
				heldMonitors[monitor] = true
			}
		}
	}

	// One slow query does not explain threads that are stuck elsewhere.
	busy := d.busyRequestThreads()
	heldUp := 0
	for _, t := range busy {
		if t.isInClientOrPool() || heldMonitors[t.waitsFor] {
			heldUp++
		}
	}
	return awaited, len(talkers) > 0 && 2*heldUp > len(busy)
}

// httpClientPackage is Java's HTTP client, which leaves the reading to another thread.
const httpClientPackage = "jdk.internal.net.http."

// findLikelyPeer returns the server for which most of the busy request threads wait, or "". peers has the remote end of each connection.
func (d threadDump) findLikelyPeer(peers []netip.AddrPort) string {
	if driver, found := d.findAwaitedClient(); found {
		return driver.pickPeer(peers)
	}

	busy := d.busyRequestThreads()
	waiting := slices.DeleteFunc(slices.Clone(busy), func(t thread) bool {
		return !t.hasFrameIn(networkMethods) && !t.hasFrameIn([]string{httpClientPackage})
	})
	if 2*len(waiting) <= len(busy) {
		return ""
	}

	// No known client is waiting, so the idle connections of its pool do not count.
	return client{}.pickPeer(slices.DeleteFunc(slices.Clone(peers), func(peer netip.AddrPort) bool {
		return slices.ContainsFunc(clients, func(c client) bool { return c.defaultPort == peer.Port() })
	}))
}

// findClient returns the innermost client on the thread's stack.
func (t thread) findClient() (client, bool) {
	for _, frame := range t.frames {
		for _, c := range clients {
			if strings.HasPrefix(frame, c.prefix) {
				return c, true
			}
		}
	}
	return client{}, false
}

// networkMethods are the prefixes of the methods in which a thread connects, sends, or waits for a response. The LDAP
// client leaves the reading to another thread.
var networkMethods = []string{"sun.nio.ch.", "java.net.Socket", "com.sun.jndi.ldap.Connection.readReply"}

// awaitsServer reports whether the thread waits for the network inside a client.
func (t thread) awaitsServer() (client, bool) {
	c, found := t.findClient()
	return c, found && t.hasFrameIn(networkMethods)
}

func (t thread) isInClientOrPool() bool {
	_, isInClient := t.findClient()
	return isInClient || t.hasFrameIn(poolPackages)
}

// connectMethods end the frames in which a JDBC connection is opened. With a login timeout, the driver of PostgreSQL uses a thread
// of its own. HikariCP pauses between its attempts in PoolEntryCreator.
var connectMethods = []string{"Driver.connect", "Driver.makeConnection", "HikariPool$PoolEntryCreator.call"}

// isConnecting reports whether the thread is opening a connection to a database.
func (t thread) isConnecting() bool {
	return slices.ContainsFunc(t.frames, func(frame string) bool {
		isDriversDataSource := strings.HasSuffix(frame, "DataSource.getConnection") && !t.waitsInPool()
		return isDriversDataSource || slices.ContainsFunc(connectMethods, func(method string) bool { return strings.HasSuffix(frame, method) })
	})
}

func (t thread) hasFrameIn(prefixes []string) bool {
	return slices.ContainsFunc(t.frames, func(frame string) bool { return isInPackages(frame, prefixes) })
}

// mayUse reports whether a port is not the default port of another kind of server.
func (c client) mayUse(port uint16) bool {
	isWellKnown := slices.ContainsFunc(clients, func(other client) bool { return other.defaultPort == port })
	return c == client{} || !isWellKnown || port == c.defaultPort
}

// pickPeer is like pickDependency for a server that is not listed. It chooses among all peers.
func (c client) pickPeer(peers []netip.AddrPort) string {
	const maxCandidates = 100 // The service may have thousands of peers.
	var candidates []string
	for _, peer := range peers {
		if len(candidates) < maxCandidates && !slices.Contains(candidates, peer.String()) {
			candidates = append(candidates, peer.String())
		}
	}
	slices.Sort(candidates)
	return c.pickDependency(candidates, peers, func(host string) []netip.Addr {
		address, _ := netip.ParseAddr(host)
		return []netip.Addr{address}
	})
}

// pickDependency returns the dependency to which the client is most likely connected, or "" if the service has no such
// connection. A dump does not show which socket a thread uses. peers has the remote end of each connection.
func (c client) pickDependency(dependencies []string, peers []netip.AddrPort, resolve func(host string) []netip.Addr) string {
	best, bestScore := "", 0
	for _, dependency := range dependencies {
		host, portText, _ := net.SplitHostPort(dependency)
		number, _ := strconv.ParseUint(portText, 10, 16)
		port := uint16(number)
		if !c.mayUse(port) {
			continue
		}

		// The name server may be cut off together with the database. The port alone must do then.
		addresses, score := resolve(host), 0
		for _, peer := range peers {
			isHost := len(addresses) == 0 || slices.ContainsFunc(addresses, func(a netip.Addr) bool { return a.Unmap() == peer.Addr() })
			if isHost && peer.Port() == port {
				score++
			}
		}

		// The default port wins, and then the number of connections, because a pool that waits has opened all that it may.
		if score > 0 && port == c.defaultPort {
			score += len(peers)
		}
		if score > bestScore {
			best, bestScore = dependency, score
		}
	}
	return best
}
