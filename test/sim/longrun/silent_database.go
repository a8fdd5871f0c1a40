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

// hasNoFreeThread reports whether waiting requests keep the running Tomcat from responding to anything.
func (s *server) hasNoFreeThread() bool {
	if s.process == nil {
		return false
	}
	isStuck := s.awaitsDatabase() || s.process.poolExhausted
	return isStuck && s.setup.fillsThreads
}

// seemsHung reports whether the running Tomcat has no free thread, and its database does not explain that.
func (s *server) seemsHung() bool { return s.hasNoFreeThread() && !s.awaitsDatabase() }

// inspectThreads takes a thread dump, and reads the counters of the JVM and its sockets.
func (r *runner) inspectThreads(number uint64) {
	n, p := r.node, r.node.process
	result := reconcile.ThreadsInspected{Inspection: number, HasGarbageCollection: true}
	if p != nil {
		result.HasDump, result.MissesDump, result.HasLeakedPool = !p.hung, p.hung, p.poolExhausted
		if p.thrashes {
			result.GarbageCollection = n.world.now * 9 / 10
		}
		if n.has(crowd) || p.thrashes {
			result.IsUnread = map[string]bool{fmt.Sprint(number - 1): false, fmt.Sprint(number): true}
		}
	}
	if n.awaitsDatabase() {
		result.AwaitedDependency, result.InDriver = databaseAddress, []string{"1"}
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

// checkKill checks L5 before a node kills its Tomcat as hung.
func (j *judge) checkKill(n *node) {
	isWaiting := n.responds() && n.hasNoFreeThread()
	if isWaiting && j.pair.now-n.history.worked < firstGuessDelay && j.pair.users.holder == n.process {
		j.pair.violate("L5: Tomcat on %s is killed while it waits for the database", n.name)
	}
}
