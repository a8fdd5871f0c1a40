package catalog

// Advice of `hactl validate` about risks that are not incidents.
var (
	AdviceNoGroups = phraseWithRemedy("advice-no-groups",
		"no groups are configured",
		"To add one, run `hactl protect` or `hactl apply cluster.toml`.")
	AdviceSingleOwner = phraseWithRemedy("advice-single-owner",
		"group {group} has no standby, because no other node is allowed to own it",
		"Add a member, or extend `possible_owners` in cluster.toml.")
	AdviceNoWitness = phraseWithRemedy("advice-no-witness",
		"the cluster has no witness, so it cannot fail over automatically after a crash of its only voter",
		"Add a witness node with `hactl token --role witness`, or use a file share or cloud storage with `hactl witness set`.")
	AdviceNoSpareVoter = phraseWithRemedy("advice-no-spare-voter",
		"the cluster loses quorum if one more voter fails",
		"Make sure that the cluster has three working voters. `hactl status` shows which failures it survives.")
	AdviceMixedVersions = phraseWithRemedy("advice-mixed-versions",
		"the nodes run different versions of had: {versions}",
		"Finish the upgrade. `hactl status` shows the version of each node.")
	AdviceVerifyURL = phraseWithRemedy("advice-verify-url",
		"{details}",
		"Correct verify_url in cluster.toml, or allow the other nodes to reach it.")
)

// Problems that `hactl validate` finds in a running Tomcat or Apache.
var (
	ConnectorLacksSecret = phraseWithRemedy("connector-lacks-secret",
		"{base}: the AJP connector on port {port} does not work, because Tomcat does not start an AJP connector that "+
			"has no secret",
		"Set a secret as in the output of `hactl config render server.xml`, or remove the connector.")
	ConnectorNotListening = phraseWithRemedy("connector-not-listening",
		"{base}: the connector on port {port} is not listening",
		"Unless Tomcat is still starting, check the Tomcat log for the cause. Another program may use the port.")
	ConnectorNotBound = phraseWithRemedy("connector-not-bound",
		"{base}: the connector on port {port} is not listening on its address {address}",
		"Tomcat can only use an address that exists when Tomcat starts. "+virtualIPBindRemedy)
	ConnectorUnresponsive = phraseWithRemedy("connector-unresponsive",
		"{base}: the AJP connector on port {port} does not respond to a ping",
		"Unless Tomcat is still starting or is overloaded, check the Tomcat log for the cause.")
	BalancerNotSticky = phraseWithRemedy("balancer-not-sticky",
		"{url}: balancer {balancer} does not keep a session on one Tomcat, and the sessions are not replicated, so "+
			"users are logged out at random",
		"Set sticky_session=true (mod_jk) or stickysession=JSESSIONID (mod_proxy), and reload Apache.")
)

const virtualIPBindRemedy = "If the connector's address is a virtual IP, remove the address attribute from server.xml. " +
	"In a cold group you can instead make Tomcat wait for the virtual IP, for example with depends_on = \"vip\"."

// BalancerSticky is a check of `hactl validate` that has passed.
var BalancerSticky = phrase("balancer-sticky",
	"{url}: balancer {balancer} routes by the cookie {cookie}, and a test session of each Tomcat had the correct route")

// Reasons why `hactl validate` could not perform a check.
var (
	UncheckedNode = phrase("unchecked-node",
		"the clock and the services of this node were not checked, because the query failed: {error}")
	UncheckedStale    = phrase("unchecked-stale", "the nodes and groups were not checked, because no leader has confirmed their state")
	UncheckedClocks   = phrase("unchecked-clocks", "no other node responded, so there is no clock to compare with")
	UncheckedNoTomcat = phraseWithRemedy("unchecked-no-tomcat",
		"no running Tomcat was found on this node",
		"To check a cold standby, run the command again after the next switchover.")
	UncheckedUnreadable = phrase("unchecked-unreadable", "{base}: cannot read the Tomcat configuration: {error}")
	UncheckedPorts      = phrase("unchecked-ports",
		"{base}: the configuration files have no known problems, but Tomcat is stopped or its ports could not be listed")
	UncheckedEdited = phraseWithRemedy("unchecked-edited",
		"{base}: server.xml was changed after Tomcat started, so Tomcat may use other settings than those that were checked",
		"Run the command again after the next restart of Tomcat.")
	UncheckedLogFormat = phraseWithRemedy("unchecked-log-format",
		"{base}: the cluster cannot read the format of logs/catalina.*.log, so it does not see failed deployments and session errors, "+
			"and takes longer to undo a move that has failed",
		"In conf/logging.properties, let the handler of that file use org.apache.juli.OneLineFormatter. Add a second handler for your own format.")
	UncheckedAttributes = phrase("unchecked-attributes",
		"{base}: the value of {attributes} in server.xml could not be determined, because it refers to a property that "+
			"is secret, undefined or provided by a custom property source")
	UncheckedStatusPage = phraseWithRemedy("unchecked-status-page",
		"{url}: this node has not received any balancer members from the status page",
		"For details, run `hactl balancer status`.")
	UncheckedBalancerMembers = phrase("unchecked-balancer-members",
		"{url}: sticky sessions of balancer {balancer} were not checked, because fewer than two of its members are "+
			"running Tomcats of this cluster")
	UncheckedNoSession = phrase("unchecked-no-session",
		"{url}: balancer {balancer} has sticky sessions, but the cookie was not checked, because no test session could "+
			"be created on {node}")
	UncheckedCookie = phraseWithRemedy("unchecked-cookie",
		"{url}: Tomcat's session cookie is {cookie}, but balancer {balancer} uses "+
			"[[the cookie {balancer_cookie}]][[{unknown} unless session_cookie is set]]",
		"Make sure that Apache routes by a cookie that is really set, or users are logged out at random.")
	UncheckedReplication = phrase("unchecked-replication",
		"{base}: session replication was not tested, because no other node runs this Tomcat with a <Cluster> element")
)
