package main

// What keeps notifications coming: each once, and none for ever.

var notifyMutants = []mutation{
	{"outage-open", "an outage is not recorded until it has ended",
		"if true {",
		tests("internal/agent/runner", "TestOutageWithoutFailoverIsRecorded")},
	{"dark-while-starting", "an outage is recorded as over while its services are still starting",
		"if false {",
		tests("internal/scheduler", "TestQuorumOutageLastsUntilGroupIsOnline")},
}
