package main

// What keeps notifications coming: each once, and none for ever.

var notifyMutants = []mutation{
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
