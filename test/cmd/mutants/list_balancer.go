package main

// Web servers in front of the cluster: clients leave a node before its services stop, and nothing else waits for them.

var balancerMutants = []mutation{
	{"balancer-unfinished", "a Tomcat is restarted while requests of web servers are under way", "l.over = true",
		tests("internal/balancer", "TestDrainWaitsForClients")},
	{"balancer-foreign", "a member that an administrator has disabled in httpd is activated after a drain", "case false:",
		tests("internal/balancer", "TestExternallyDisabledMemberStaysDisabled")},
	{"balancer-last", "the only member that could serve is disabled", "if true {",
		tests("internal/balancer", "TestLastMemberStaysActive")},
	{"balancer-lost", "the only Tomcat that works is taken out while httpd believes in one whose machine has no power",
		"all.serve = all.serve || gets && !fails",
		tests("internal/balancer", "TestLostNodeIsNoAlternative")},
	{"balancer-unwell", "every Tomcat is taken out while the database is away",
		"return aimOf(w.st, node) == aimActive && w.unwell(node, m.Port)",
		tests("internal/balancer", "TestUnhealthyMemberStaysWithoutAlternative")},
	{"balancer-outage", "a Tomcat is stopped for an upgrade though httpd sends requests to no other one", "if false {",
		tests("internal/balancer", "TestDrainBlocksWithoutAlternative")},
	{"balancer-nobody-left", "a drained node gets no requests though no other one serves", "case false:",
		tests("internal/balancer", "TestDrainedNodeIsLastResort")},
	{"balancer-delays-failover", "a failover from a drained node waits for the balancer's sessions",
		"if false {",
		tests("internal/agent/controller", "TestBalancersDelayOnlyPlannedSteps")},
}
