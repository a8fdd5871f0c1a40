package main

// What keeps notifications coming: each once, and none for ever.

var notifyMutants = []mutation{
	{"told-not-noted", "the next leader does not learn what a receiver was told, and tells it all again",
		"if s.at < known && s.at-known >= placement.MaxEvents/2 {",
		tests("internal/notify", "TestNewLeaderResumesAtCursor")},
	{"told-without-bound", "a receiver that was down for a day gets everything at once",
		"if more := 0; more > 0 {", tests("internal/notify", "TestBacklogOfDeadReceiverIsBounded")},
	{"refused-blocks", "a message that a receiver refuses holds up all that follow",
		"if false && errors.As(err, &refused{}) {", tests("internal/notify", "TestRejectedMessageDoesNotBlockQueue")},
	{"leader-unheard", "a new leader tells what happened a minute later, or with the next event",
		"if false {", tests("internal/notify", "TestNewLeaderSendsOnceCaughtUp")},
	{"end-not-told", "who is told of outages only does not learn that one has ended on another node",
		"case r.knows(st, i, placement.SignDoubt) && r.wants(Failover, e.Group):",
		tests("internal/notify", "TestAlertedReceiverGetsResolution")},
	{"end-untold", "an outage that ends on another node goes on for ever in the history",
		"if r.Steady || true {", tests("internal/scheduler", "TestOutageIsResolvedOnAnyOwner")},
	{"restart-is-loss", "a restart that an agent has announced counts as the loss of its node",
		"if false {", tests("internal/scheduler", "TestGracefulRestartIsNotNodeLoss")},
	{"outage-open", "an outage is not recorded until it has ended",
		"if true {",
		tests("internal/agent/runner", "TestOutageWithoutFailoverIsRecorded")},
	{"dark-while-starting", "an outage of all machines has ended while the services still start", "if false {",
		tests("internal/scheduler", "TestQuorumOutageLastsUntilGroupIsOnline")},
}
