package reconcile

import (
	"slices"
	"time"
)

// A verdict says why a service does not respond in time.
type verdict int

const (
	verdictUnexplained verdict = iota // The service is hung unless it responds at all.
	verdictStuck                      // The service is hung, even if a request gets through now and then.
	verdictWaiting                    // The service waits for another server.
	verdictBusy                       // The service works through a queue of requests.
)

// A sighting is the result of one inspection.
type sighting struct {
	ThreadsInspected
	at            time.Time
	hasQueueMoved bool // since the previous inspection
}

// minDumpsInDriver is the number of thread dumps in which the same threads must be in the driver. A slow query in a healthy
// crowd can be in two of them.
const minDumpsInDriver = 3

// judgeSilence is the one place that decides whether a silent service is hung. recent holds the inspections of the last
// hung_timeout, oldest first. The order of the questions matters: the queue also moves if the heap thrashes, the pool has
// leaked or a table is locked, and a page without the database then still works.
func judgeSilence(recent []sighting) verdict {
	dumps := slices.DeleteFunc(slices.Clone(recent), func(s sighting) bool { return s.MissesDump })
	hasDeadlock := len(dumps) > 0 && dumps[len(dumps)-1].HasDeadlock
	looksLeaked := len(dumps) > 1 && !slices.ContainsFunc(dumps, func(s sighting) bool { return !s.HasLeakedPool })
	isPoolShared := looksLeaked && waitersGetConnections(dumps)

	switch {
	case mostlyCollectsGarbage(recent, len(dumps)):
		return verdictStuck
	case hasDeadlock, looksLeaked && !isPoolShared:
		return verdictStuck
	case len(dumps) >= minDumpsInDriver && stayInDriver(dumps):
		return verdictWaiting
	case isPoolShared, slices.ContainsFunc(recent, func(s sighting) bool { return s.hasQueueMoved }):
		return verdictBusy

	// Nothing moves. The threads may be taking turns in attempts to connect that time out.
	case slices.ContainsFunc(dumps, func(s sighting) bool { return s.AwaitedDependency != "" }):
		return verdictWaiting
	}
	return verdictUnexplained
}

// mostlyCollectsGarbage reports whether the JVM has spent more than half of the time on that. A healthy one needs a few
// percent, and one that thrashes over 90. Without its counters, the sign is that it misses most requests for a dump.
func mostlyCollectsGarbage(recent []sighting, dumps int) bool {
	counted := slices.DeleteFunc(slices.Clone(recent), func(s sighting) bool { return !s.HasGarbageCollection })
	if len(counted) == 0 {
		return 2*dumps < len(recent)
	}
	first, last := counted[0], counted[len(counted)-1]
	return last.GarbageCollection-first.GarbageCollection > last.at.Sub(first.at)/2
}

// stayInDriver reports whether every thread that waits for a server in the first dump also does so in all later ones. If the
// first dump shows only attempts to connect, none of them may have succeeded since.
func stayInDriver(dumps []sighting) bool {
	first := dumps[0].InDriver
	return !slices.ContainsFunc(dumps, func(s sighting) bool {
		hasConnected := len(first) == 0 && len(s.InDriver) > 0
		return s.AwaitedDependency == "" || hasConnected || countCommon(first, s.InDriver) < len(first)
	})
}

// waitersGetConnections reports whether each dump shows a thread at work that has waited in the pool in the previous one. The pool has then
// not leaked: its connections are held by requests that spend their time elsewhere, such as in a web service.
func waitersGetConnections(dumps []sighting) bool {
	for i := 1; i < len(dumps); i++ {
		if countCommon(dumps[i].OutsidePool, dumps[i-1].InPool) == 0 {
			return false
		}
	}
	return true
}

// countCommon returns how many of the threads are among the others.
func countCommon(threads, others []string) (count int) {
	isOther := make(map[string]bool, len(others))
	for _, id := range others {
		isOther[id] = true
	}
	for _, id := range threads {
		if isOther[id] {
			count++
		}
	}
	return count
}

// hasQueueMoved reports whether the service has read a request that was waiting at the previous inspection. A connection
// that has only disappeared proves nothing, because its client may have given up.
func hasQueueMoved(wasUnread, isUnread map[string]bool) bool {
	// order-free: any match gives the same result.
	for connection, unread := range isUnread {
		if !unread && wasUnread[connection] {
			return true
		}
	}
	return false
}
