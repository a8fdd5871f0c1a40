package confgen

import "fmt"

// sessionPort is Tomcat's default port for session replication.
const sessionPort = 4000

// writeSessionReplication writes the <Cluster> element.
func (w *configWriter) writeSessionReplication(pool Pool, self Member) {
	const tribes, ha = "org.apache.catalina.tribes.", "org.apache.catalina.ha."
	w.commentf("Replicate each session to all nodes. The application needs <distributable/> in WEB-INF/web.xml, and " +
		"all session attributes must be Serializable. channelSendOptions: With 14, clients do not wait for " +
		"replication, so a crash can lose the changes of the last request. With 6, clients wait, but the failure of " +
		"any node blocks all users until a timeout. With Tomcat's default of 8, a change can arrive before its session " +
		"and is then lost.")
	w.section(`<Cluster className="`+ha+`tcp.SimpleTcpCluster" channelSendOptions="14">`, "</Cluster>", func() {
		w.commentf("Send only the changes to a session. expireSessionsOnShutdown: Keep the sessions on the other nodes " +
			"when one Tomcat stops. stateTransferTimeout: Number of seconds that a starting Tomcat waits to receive " +
			"the existing sessions.")
		w.write(`<Manager className="` + ha + `session.DeltaManager" expireSessionsOnShutdown="false" ` +
			`stateTransferTimeout="20"/>`)
		w.section(`<Channel className="`+tribes+`group.GroupChannel">`, "</Channel>", func() { w.writeChannel(tribes, pool, self) })
		w.directive(`<Valve className="`+ha+`tcp.ReplicationValve"/>`, "Replicate the session after each request.")
		if !pool.HasVIP {
			// This valve changes the session ID, which only helps a load balancer. With a virtual IP it does
			// harm: if the VIP moves back before the response arrives, the client presents the old ID, which
			// no node knows anymore.
			w.directive(`<Valve className="`+ha+`session.JvmRouteBinderValve"/>`,
				"After a failover, keep a session on this node by changing the jvmRoute in its ID.")
		}
		w.directive(`<ClusterListener className="`+ha+`session.ClusterSessionListener"/>`, "Receive session updates from "+
			"the other nodes.")
	})
}

// writeChannel writes the contents of the <Channel> element. tribes is the Java package prefix of Apache
// Tribes.
func (w *configWriter) writeChannel(tribes string, pool Pool, self Member) {
	w.commentf("List the nodes explicitly, because many networks block the multicast that Tomcat uses by default. " +
		"expirationTime, connectTimeout: Keep a node that pauses, as during a snapshot. Tomcat never resends the sessions " +
		"that an excluded node has missed.")
	w.section(`<Membership className="`+tribes+`membership.StaticMembershipService" `+
		`expirationTime="30000" connectTimeout="5000">`, "</Membership>", func() {
		for _, m := range pool.Nodes {
			kind := "Member"
			if m == self {
				kind = "LocalMember"
			}
			w.write(fmt.Sprintf(`<%s className="%smembership.StaticMember" host="%s" port="%d"/>`, kind, tribes, m.Host,
				sessionPort))
		}
	})
	w.directive(fmt.Sprintf(`<Receiver className="%stransport.nio.NioReceiver" address="%s" port="%d" autoBind="0"/>`, tribes,
		self.Host, sessionPort), "The address and port on which this node receives sessions.")
	w.section(`<Sender className="`+tribes+`transport.ReplicationTransmitter">`, "</Sender>", func() {
		w.directive(`<Transport className="`+tribes+`transport.nio.PooledParallelSender" timeout="20000"/>`,
			"timeout: Wait for a node that pauses, instead of dropping its messages after 3 seconds.")
	})

	// The element names no encryptionAlgorithm, although Tomcat's default has changed in 10.1.58: it must replicate with an element
	// that an earlier version of hactl has written. Tomcat's reference wants this interceptor last, apart from TcpFailureDetector,
	// so that nothing is sent or processed unencrypted. MessageDispatchInterceptor only queues what is encrypted already.
	w.comment("Encrypt the replication traffic. Otherwise, anyone who can reach the port can read sessions and run "+
		"code in Tomcat. Use the same key on all nodes. Add the output of this command to conf/catalina.properties, "+
		"and make that file readable only by Tomcat:",
		w.sessionKeyCommand())
	w.commentf("replayWindowTime: Accept the messages that a pause has delayed. Older Tomcats ignore this attribute.")
	w.write(`<Interceptor className="` + tribes + `group.interceptors.EncryptInterceptor" ` +
		`encryptionKey="${session.key}" replayWindowTime="60000"/>`)
	w.directive(`<Interceptor className="`+tribes+`group.interceptors.TcpFailureDetector"/>`,
		"Exclude a node from replication as soon as it stops responding.")
	w.directive(`<Interceptor className="`+tribes+`group.interceptors.MessageDispatchInterceptor" `+
		`maxThreads="1" maxSpareThreads="1"/>`, "Send in the background. A single thread keeps the messages in order.")
}
