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
	unreachable := slices.DeleteFunc(slices.Clone(dependencies), func(d string) bool { return !c.isUnreachable(s.Group, d) })
	resolve := func(host string) []netip.Addr {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout/time.Duration(len(dependencies)))
		defer cancel()
		addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		return addresses
	}

	// A connection alone proves nothing, because a deadlocked service keeps its pool open too. But while this node
	// cannot reach a server that the service uses, a restart would only end the sessions.
	if !hasThreadDumps {
		peers, _ := listConnections(pids)
		result.AwaitedDependency = client{}.pickDependency(unreachable, peers, resolve)
		return result
	}

	jvm := java.FindJVM(pids, configuredUser(ctx, s))
	text, err := jvm.Execute(ctx, "threaddump")
	result.HasDump = jvm != nil && err == nil
	result.MissesDump = jvm != nil && err != nil && !errors.Is(err, fs.ErrPermission)
	result.GarbageCollection, result.HasGarbageCollection = jvm.GarbageCollectionTime()
	var peers []netip.AddrPort
	peers, result.IsUnread = listConnections(pids)

	dump := parseThreadDump(text)
	result.HasDeadlock = len(dump.deadlocked) > 0
	switch wait := dump.findPoolWait(); {
	case result.HasDeadlock, !wait.holdsUpMost:
	case len(wait.talkers) > 0:
		result.AwaitedDependency = cmp.Or(wait.client.pickDependency(dependencies, peers, resolve), wait.client.pickPeer(peers))
		result.InDriver = copyIDs(wait.mustStay())
	case !dump.isComplete: // A thread that talks to the server may be missing.
	default: // A pool that cannot connect pauses between its attempts.
		result.HasLeakedPool = !wait.isRefilling && len(unreachable) == 0
		result.InPool, result.OutsidePool = copyIDs(wait.heldUp), copyIDs(wait.others)
	}
	return result
}

// copyIDs returns the IDs of the first threads, without the dump of which they are substrings. The caller keeps several results.
func copyIDs(ids []string) (copies []string) {
	const maxThreads = 2000
	for _, id := range ids[:min(len(ids), maxThreads)] {
		copies = append(copies, strings.Clone(id))
	}
	return copies
}

// A poolWait describes the threads of a dump that are in a client or in a connection pool.
type poolWait struct {
	holdsUpMost bool     // They are most of the busy request threads, together with those that wait for their locks.
	talkers     []string // the IDs of those that wait for a server
	queriers    []string // the talkers that have their connection
	client      client   // of most of the talkers
	isRefilling bool     // HikariCP is trying to add a connection.

	heldUp, others []string // the IDs of the busy request threads that they hold up, and of the remaining ones
}

func (d threadDump) findPoolWait() (w poolWait) {
	// Threads also wait in a pool whose connections have leaked, so some thread must be talking to the server. A background
	// thread counts only while it connects, as for HikariCP. Otherwise, it may just be listening for notifications.
	talkers := map[client]int{}
	heldMonitors := map[string]bool{}
	for _, t := range d.threads {
		c, isTalking := t.awaitsServer()
		connectFrame := t.findConnectFrame()
		if isTalking && (t.isRequestThread() || connectFrame != "") {
			w.talkers = append(w.talkers, t.id)
			if !strings.HasPrefix(connectFrame, c.prefix) { // The frame of a pool also encloses its validation query.
				w.queriers = append(w.queriers, t.id)
			}
			talkers[c]++
			if talkers[c] > talkers[w.client] {
				w.client = c
			}
		}
		w.isRefilling = w.isRefilling || t.hasFrameIn([]string{"com.zaxxer.hikari.pool.HikariPool$PoolEntryCreator."})
		if t.isInClientOrPool() {
			for _, monitor := range t.locked {
				heldMonitors[monitor] = true
			}
		}
	}

	// One slow query does not explain threads that are stuck elsewhere.
	for _, t := range d.threads {
		if !t.isRequestThread() || !t.isBusy() {
			continue
		}
		if t.isInClientOrPool() || heldMonitors[t.waitsFor] {
			w.heldUp = append(w.heldUp, t.id)
		} else {
			w.others = append(w.others, t.id)
		}
	}
	w.holdsUpMost = len(w.heldUp) > len(w.others)
	return w
}

// mustStay returns the threads that remain in the driver for as long as its server is silent. A pool gives each attempt to connect
// to another thread, so those do not count. Without a pool, threads that connect may just be a crowd on a slow server.
func (w poolWait) mustStay() []string {
	if isPooled := len(w.heldUp) > 2*len(w.talkers); isPooled {
		return w.queriers
	}
	return w.talkers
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

// connectMethods are parts of the frames in which a JDBC connection is opened. With a login timeout, the driver of
// PostgreSQL uses a thread of its own.
var connectMethods = []string{"Driver.connect", "Driver.makeConnection", "DataSource.getConnection"}

// findConnectFrame returns the innermost frame in which the thread gets a connection, or "".
func (t thread) findConnectFrame() string {
	for _, frame := range t.frames {
		if slices.ContainsFunc(connectMethods, func(method string) bool { return strings.HasSuffix(frame, method) }) {
			return frame
		}
	}
	return ""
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
