package main

// Web servers in front of the cluster: clients leave a node before its services stop, and nothing else waits for them.

var balancerMutants = []mutation{
	{"balancer-last", "the last usable member is disabled",
		"case true:",
		tests("internal/balancer", "TestLastMemberStaysActive")},
	{"balancer-lost", "the last working Tomcat is disabled because httpd has not noticed that the other node is down",
		"if working && !claimed {",
		tests("internal/balancer", "TestLostNodeIsNoAlternative")},
	{"balancer-unwell", "all Tomcats are ejected during a database outage",
		"return true",
		tests("internal/balancer", "TestUnhealthyMemberStaysWithoutAlternative")},
	{"balancer-outage", "a drain stops the only Tomcat that is in rotation",
		"if false {",
		tests("internal/balancer", "TestDrainBlocksWithoutAlternative")},
	{"balancer-nobody-left", "a drained node stays out of rotation although no other member is available",
		"case false:",
		tests("internal/balancer", "TestDrainedNodeIsLastResort")},
	{"balancer-delays-failover", "a failover from a drained node waits for the balancer's sessions",
		"if false {",
		tests("internal/agent/controller", "TestBalancersDelayOnlyPlannedSteps")},
}
