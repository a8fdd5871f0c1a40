package catalog

import "time"

var ObserverCutOff = incidentKind(Kind{
	Code: "observer-cut-off", EventID: 1010, Severity: Warning, Category: CategorySystem,
	Description: "A node can no longer reach a group, although another node can. The problem is in the network path " +
		"of that node, so the group does not move. Clients that use the same path are affected too.",
	Summary:  "node {node} cannot reach group {group}, but other nodes can",
	Resolved: "node {node} no longer reports that it cannot reach group {group}",
	Cause:    "The checks from {node} fail, but the checks from {others} pass.",
	Remedy: "Check the network connection of {node}, and the routers and firewalls between {node} and the virtual IP. " +
		"If you have blocked this path on purpose, restart the had service on {node}.",
	RaiseAfter: 10 * time.Second, ExpectedInMaintenance: true,
})

var OutsideChecksFail = incidentKind(Kind{
	Code: "outside-checks-fail", EventID: 1011, Severity: Warning, Category: CategorySystem,
	Description: "The service is healthy on its owner, but the checks that other nodes send to it no longer pass. The " +
		"group does not move, because clients still connect, or because the cause is a DNS or certificate error.",
	Summary:  "the checks of group {group} at {endpoint} fail from other nodes",
	Resolved: "the warning about the checks of group {group} from other nodes is closed",
	Cause:    "A firewall blocks the other nodes, a DNS lookup fails, or a certificate is not accepted.",
	Remedy: "Try to connect from a client. Check the firewall and the routes of {owner}, the DNS record and the " +
		"certificate. If you have blocked the other nodes on purpose, restart the had service on {reporters}.",
	ResolveAfter: 30 * time.Second, ExpectedInMaintenance: true,
})

// These phrases state whether other nodes can reach a group.
var (
	GroupVerified    = phrase("group-verified", "group {group} is reachable from {nodes:and}[[ at {endpoint}]] since {since:time}")
	GroupNotVerified = phrase("group-not-verified", "group {group} is not known to be reachable: {details}")
	GroupNotReached  = phrase("group-not-reached", "group {group} cannot be reached at {endpoint}[[ from {nodes}]][[: {details}]]")
	GroupChecksFail  = phrase("group-checks-fail", "the checks of group {group} at {endpoint} fail from {nodes}: {details}")

	AccessNotVerified = phraseWithRemedy("access-not-verified",
		"access to group {group} on {owner} was not verified: {details}",
		"Check that a client can connect.")
	AdvicePortFiltered = phraseWithRemedy("port-filtered",
		"port {port} of group {group} is open on {owner} but filtered on {node}, so clients may not be served after a failover",
		"Allow inbound TCP to port {port} in the firewall of {node}, as on {owner}.")

	CauseStandbyUnreachable = phraseWithRemedy("standby-unreachable",
		"the service on {node} can no longer be reached at {endpoint} from {observer}",
		"Check the firewall, the routes and the network connection of {node}. If you have closed the port on purpose, "+
			"restart the had service on the other nodes.")
)

// These phrases are the reasons for GroupNotVerified.
var (
	VerifyNoCheck        = phrase("verify-no-check", "a check from other nodes needs a virtual IP and an HTTP or AJP probe, or a verify_url")
	VerifyNotRunning     = phrase("verify-not-running", "it is not online")
	VerifyPending        = phrase("verify-pending", "the checks have no result yet")
	VerifyNoObserver     = phrase("verify-no-observer", "no other node is checking it")
	VerifyNeverPassed    = phrase("verify-never-passed", "the check of {endpoint} has never passed from {nodes}[[: {details}]]")
	VerifyFailing        = phrase("verify-failing", "the checks of {endpoint} are failing from {nodes}")
	VerifyURLFails       = phrase("verify-url-fails", "the verify_url at {endpoint} does not work from {nodes}[[: {details}]]")
	VerifyObserverCutOff = phrase("verify-observer-cut-off", "the checks fail from {nodes}, which may have a network problem")
	VerifySkipped        = phrase("verify-skipped",
		"the check cannot be sent from {nodes}, for example because a route, a DNS name or a certificate file is missing")
)

// These phrases state why a check from outside does not pass.
var (
	OutsideHTTPStatus          = phrase("outside-http-status", "the response has HTTP status {status}")
	OutsideClientsConnect      = phrase("outside-clients-connect", "these nodes get no response, but clients still connect")
	OutsideTimedOut            = phrase("outside-timed-out", "the request times out")
	OutsideRefused             = phrase("outside-refused", "the connection is refused or closed, or the host is unreachable")
	OutsideNameNotResolved     = phrase("outside-name-not-resolved", "the DNS lookup of the host name fails")
	OutsideCertificateRejected = phrase("outside-certificate-rejected", "the TLS certificate is not accepted")
)
