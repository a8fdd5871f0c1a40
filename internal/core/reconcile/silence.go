package reconcile

import (
	"slices"
	"time"
)

// A verdict says whether a service that does not respond in time can recover by itself.
type verdict int

const (
	verdictUnexplained verdict = iota // Nothing shows that it can. It is hung unless it responds at all, or its queue moves.
	verdictStuck                      // It cannot, even if a request gets through now and then.
	verdictWaiting                    // It lives, and its threads wait for something.
	verdictDumping                    // It is paused while it writes a heap dump.
)

// A sighting is the result of one inspection.
type sighting struct {
	ThreadsInspected
	at time.Time

	// These fields compare it with the previous inspection.
	hasQueueMoved, hasWrittenDump bool
}

// judgeSilence is the one place that decides whether a silent service is hung. recent holds the inspections of the last
// hung_timeout, oldest first. A kill needs evidence, so a JVM that lives gets the benefit of the doubt, whatever it waits for.
func judgeSilence(recent []sighting) verdict {
	// A heap dump pauses the JVM, often after its heap has thrashed, and is the only record of the cause.
	if slices.ContainsFunc(recent, func(s sighting) bool { return s.hasWrittenDump }) {
		return verdictDumping
	}

	dumps := slices.DeleteFunc(slices.Clone(recent), func(s sighting) bool { return s.Threads == ThreadsHalted })
	hasDeadlock := len(dumps) > 0 && dumps[len(dumps)-1].HasDeadlock
	if hasDeadlock || mostlyCollectsGarbage(recent, len(dumps)) {
		return verdictStuck
	}

	if findAwaitedDependency(recent) != "" {
		return verdictWaiting
	}

	// One dump may catch a leaked pool while a thread writes an error page, or a working pool between two holders.
	leaks := slices.DeleteFunc(slices.Clone(dumps), func(s sighting) bool { return !s.HasLeakedPool })
	if len(leaks) > 1 && 2*len(leaks) > len(dumps) {
		return verdictStuck
	}

	if slices.ContainsFunc(dumps, func(s sighting) bool { return s.Threads == ThreadsBusy || s.Threads == ThreadsHidden }) {
		return verdictWaiting
	}
	return verdictUnexplained
}

// findAwaitedDependency returns the latest server that an inspection has named, or "". A dump may fall between two attempts to
// connect.
func findAwaitedDependency(recent []sighting) string {
	for _, s := range slices.Backward(recent) {
		if s.AwaitedDependency != "" {
			return s.AwaitedDependency
		}
	}
	return ""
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

// hasWrittenDump reports whether a JVM that delivers no thread dump has written more between two inspections than a paused
// process logs. The name of a heap dump can be anything, so its growth is the evidence.
func hasWrittenDump(previous, latest sighting) bool {
	const minGrowth = 1 << 20
	return previous.BytesWritten > 0 && latest.BytesWritten-previous.BytesWritten >= minGrowth && !latest.hasQueueMoved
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
