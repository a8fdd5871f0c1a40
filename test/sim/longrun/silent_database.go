package longrun

import (
	"fmt"
	"math/rand/v2"
	"time"

	"hacluster/internal/core/reconcile"
)

// awaitsDatabase reports whether requests wait for a response of the database. With an exhausted pool, none gets that far.
func (s *server) awaitsDatabase() bool {
	p := s.process
	if p == nil || p.hung || p.notDeployed || p.poolExhausted {
		return false
	}
	dropsPackets := s.has(databaseDown) && s.setup.waitsForDatabase
	return dropsPackets || s.has(databaseFrozen) || p.deadConnections
}

// awaitsBackend reports whether requests wait for a web service.
func (s *server) awaitsBackend() bool {
	p := s.process
	return s.has(backendFrozen) && p != nil && !p.hung && !p.notDeployed && !p.poolExhausted
}

// writesHeapDump reports whether the process that ran when the dump began is still writing it.
func (s *server) writesHeapDump() bool {
	return s.has(heapDump) && s.process != nil && s.process.startedAt < warmUp
}

// hasNoFreeThread reports whether waiting requests keep the running Tomcat from responding to anything.
func (s *server) hasNoFreeThread() bool {
	if s.process == nil {
		return false
	}
	waits := s.awaitsDatabase() || s.awaitsBackend() || s.process.poolExhausted
	return waits && s.setup.fillsThreads || s.process.stuck || s.writesHeapDump()
}

// seemsHung reports whether the running Tomcat has no free thread, and a thread dump shows a leaked pool.
func (s *server) seemsHung() bool {
	return s.hasNoFreeThread() && s.process.poolExhausted && !s.setup.hasNoDumps
}

// assessThreads returns what a request for a thread dump shows about the running Tomcat.
func (s *server) assessThreads() reconcile.ThreadActivity {
	switch p := s.process; {
	case p.hung && !p.acceptsNothing:
		return reconcile.ThreadsHalted
	case s.setup.hasNoDumps, s.world.now < p.readyAt:
		return reconcile.ThreadsHidden
	case s.writesHeapDump():
		return reconcile.ThreadsHalted
	case p.acceptsNothing:
		return reconcile.ThreadsIdle
	}
	return reconcile.ThreadsBusy
}

// inspectThreads takes a thread dump, and reads the counters of the JVM and its sockets.
func (r *runner) inspectThreads(number uint64) {
	n, p := r.node, r.node.process
	result := reconcile.ThreadsInspected{Inspection: number, HasGarbageCollection: true}
	if p != nil {
		result.Threads, result.HasLeakedPool = n.assessThreads(), p.poolExhausted && !n.setup.hasNoDumps
		if n.writesHeapDump() {
			const bytesPerMillisecond = 20_000
			result.BytesWritten = bytesPerMillisecond * n.world.now.Milliseconds()
		}
		if p.thrashes {
			result.GarbageCollection = n.world.now * 9 / 10
		}
		if n.has(crowd) || p.thrashes {
			result.IsUnread = map[string]bool{fmt.Sprint(number - 1): false, fmt.Sprint(number): true}
		} else if p.trickles {
			taken := int(n.world.now / (15 * time.Second))
			result.IsUnread = map[string]bool{fmt.Sprint(taken - 1): false, fmt.Sprint(taken): true}
		} else if p.stuck {
			result.IsUnread = map[string]bool{"probe": true}
		}
	}
	if n.awaitsDatabase() && !n.setup.hidesDriver && !n.setup.hasNoDumps {
		result.AwaitedDependency = databaseAddress
	}
	r.agent.after(300*time.Millisecond, func() {
		r.step(result)
		r.agent.passes.setAfter(0)
	})
}

// addSilentDatabase lets the database freeze or fail over in some scenarios.
func (sc *scenario) addSilentDatabase(seed uint64, lastRepair time.Duration) {
	const longestFreeze = 10 * time.Minute
	rng := rand.New(rand.NewPCG(seed, 5432))
	upTo := func(d time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(d))) }

	sc.setup.fillsThreads = rng.IntN(3) == 0
	if rng.IntN(4) == 0 {
		sc.faults = append(sc.faults, fault{databaseFrozen, both, upTo(lastRepair - longestFreeze), upTo(longestFreeze)})
	}
	if rng.IntN(4) == 0 {
		sc.faults = append(sc.faults, fault{deadConnections, both, upTo(lastRepair), 0})
	}
}

// addWaitingThreads lets the threads of Tomcat wait for something that no thread dump explains in some scenarios.
func (sc *scenario) addWaitingThreads(seed uint64, lastRepair time.Duration) {
	const longestFreeze = 10 * time.Minute
	rng := rand.New(rand.NewPCG(seed, 8080))
	upTo := func(d time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(d))) }

	sc.setup.hidesDriver, sc.setup.hasNoDumps = rng.IntN(4) == 0, rng.IntN(8) == 0
	if rng.IntN(4) == 0 {
		sc.faults = append(sc.faults, fault{backendFrozen, both, upTo(lastRepair - longestFreeze), upTo(longestFreeze)})
	}
	if rng.IntN(3) == 0 {
		kind := []faultKind{threadsStuck, queueTrickles, acceptorEnded}[rng.IntN(3)]
		sc.faults = append(sc.faults, fault{kind, first << rng.IntN(2), upTo(lastRepair), 0})
	}
}

// checkKill checks L5 before a node kills its Tomcat as hung.
func (j *judge) checkKill(n *node) {
	isWaiting := n.responds() && n.hasNoFreeThread()
	patience := firstGuessDelay
	if n.writesHeapDump() {
		patience = heapDumpTime
	}
	if isWaiting && j.pair.now-n.history.worked < patience && j.pair.users.holder == n.process {
		j.pair.violate("L5: Tomcat on %s is killed while its threads wait", n.name)
	}
}
