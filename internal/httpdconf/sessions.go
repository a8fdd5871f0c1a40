package httpdconf

import "fmt"

// sessionPort is Tomcat's default port for session replication.
const sessionPort = 4000

// writeSessionReplication writes the <Cluster> element.
func (w *configWriter) writeSessionReplication(pool Pool, self Member) {
	const tribes, ha = "org.apache.catalina.tribes.", "org.apache.catalina.ha."
	w.commentf("Each session is on every node. The application takes part if its WEB-INF/web.xml has <distributable/> and " +
		"all that it keeps in sessions is Serializable. channelSendOptions: clients do not wait until the others have " +
		"the session, so a crash may lose the change of the last request. With 6 they do, and then the loss of any " +
		"node stops all users for 6 seconds. With Tomcat's default, 8, a change can overtake its session, and is lost.")
	w.section(`<Cluster className="`+ha+`tcp.SimpleTcpCluster" channelSendOptions="14">`, "</Cluster>", func() {
		w.commentf("Only what has changed is sent. expireSessionsOnShutdown: when one Tomcat stops, the others keep its " +
			"sessions. stateTransferTimeout: a Tomcat that starts waits so many seconds for the sessions of the others.")
		w.write(`<Manager className="` + ha + `session.DeltaManager" expireSessionsOnShutdown="false" ` +
			`stateTransferTimeout="20"/>`)
		w.section(`<Channel className="`+tribes+`group.GroupChannel">`, "</Channel>", func() { w.writeChannel(tribes, pool, self) })
		w.directive(`<Valve className="`+ha+`tcp.ReplicationValve"/>`, "Sends the session after each request.")
		if !pool.HasVIP {
			// This valve changes the session ID, which only helps a load balancer. With a virtual IP it does
			// harm: if the VIP moves back before the response arrives, the client presents the old ID, which
			// no node knows anymore.
			w.directive(`<Valve className="`+ha+`session.JvmRouteBinderValve"/>`,
				"A session that comes to this node after a failure stays here: its id gets the jvmRoute of this node.")
		}
		w.directive(`<ClusterListener className="`+ha+`session.ClusterSessionListener"/>`, "Takes what the others send.")
	})
}

// writeChannel writes the contents of the <Channel> element. tribes is the Java package prefix of Apache
// Tribes.
func (w *configWriter) writeChannel(tribes string, pool Pool, self Member) {
	w.commentf("The nodes by their addresses: many networks drop the multicast that is the default.")
	w.section(`<Membership className="`+tribes+`membership.StaticMembershipService">`, "</Membership>", func() {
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
		self.Host, sessionPort), "Where this node receives them.")
	w.comment("Whoever reaches that port could otherwise read sessions, and make Tomcat run programs. The key is the "+
		"same on every node. To make it, for conf/catalina.properties, which only Tomcat may read:",
		"echo session.key=$(openssl rand -hex 16)")
	w.write(`<Interceptor className="` + tribes + `group.interceptors.EncryptInterceptor" ` +
		`encryptionKey="${session.key}"/>`)
	w.directive(`<Interceptor className="`+tribes+`group.interceptors.TcpFailureDetector"/>`,
		"A node that is lost is left out, as soon as it does not answer.")
	w.directive(`<Interceptor className="`+tribes+`group.interceptors.MessageDispatchInterceptor" `+
		`maxThreads="1" maxSpareThreads="1"/>`, "Sends in the background. One thread keeps the order.")
}
