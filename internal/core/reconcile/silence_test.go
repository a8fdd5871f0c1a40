package reconcile

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster/clustertest"
)

func TestJudgeSilence(t *testing.T) {
	type seen = ThreadsInspected
	collected := func(seconds time.Duration) seen {
		return seen{HasGarbageCollection: true, GarbageCollection: seconds * time.Second}
	}
	inDriver := func(threads ...string) seen { return seen{AwaitedDependency: testDatabase, InDriver: threads} }
	missed, leak, deadlock := seen{MissesDump: true}, seen{HasLeakedPool: true}, seen{HasDeadlock: true}

	for name, c := range map[string]struct {
		inspections       []seen
		ifMoving, ifStill verdict
	}{
		"no finding":                   {[]seen{{}, {}, {}}, verdictBusy, verdictUnexplained},
		"little garbage collection":    {[]seen{collected(500), collected(505), collected(509)}, verdictBusy, verdictUnexplained},
		"mostly garbage collection":    {[]seen{collected(0), collected(9), collected(18)}, verdictStuck, verdictStuck},
		"no counters and few dumps":    {[]seen{missed, {}, missed}, verdictStuck, verdictStuck},
		"no counters and most dumps":   {[]seen{{}, missed, {}}, verdictBusy, verdictUnexplained},
		"counters but no dump":         {[]seen{{HasGarbageCollection: true, MissesDump: true}}, verdictBusy, verdictUnexplained},
		"deadlock":                     {[]seen{inDriver("1"), deadlock}, verdictStuck, verdictStuck},
		"leaked pool":                  {[]seen{leak, missed, leak}, verdictStuck, verdictStuck},
		"one dump between two queries": {[]seen{inDriver("1"), leak, inDriver("2")}, verdictBusy, verdictWaiting},
		"locked table":                 {[]seen{inDriver("1", "2"), inDriver("2", "1"), inDriver("1", "2", "3")}, verdictWaiting, verdictWaiting},
		"one slow query in a crowd":    {[]seen{inDriver("1", "2"), inDriver("1", "3"), inDriver("1", "4")}, verdictBusy, verdictWaiting},
		"too early for a locked table": {[]seen{inDriver("1"), inDriver("1")}, verdictBusy, verdictWaiting},
	} {
		for isMoving, want := range map[bool]verdict{true: c.ifMoving, false: c.ifStill} {
			var recent []sighting
			for i, result := range c.inspections {
				recent = append(recent, sighting{result, clustertest.Boot.Add(time.Duration(i) * inspectionInterval), isMoving})
			}
			if got := judgeSilence(recent); got != want {
				t.Errorf("%s, moving queue %t: got verdict %d, want %d", name, isMoving, got, want)
			}
		}
	}
}

func TestOnlyReadRequestsMoveTheQueue(t *testing.T) {
	before := map[string]bool{"queued": true, "idle": false}
	if hasQueueMoved(before, map[string]bool{"idle": false, "opened in advance": false, "new": true}) {
		t.Error("a client that gave up, or one that has sent nothing, moves the queue")
	}
	if !hasQueueMoved(before, map[string]bool{"queued": false}) {
		t.Error("the queue has not moved")
	}
}
