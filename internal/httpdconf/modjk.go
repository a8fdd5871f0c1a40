package httpdconf

import (
	"fmt"
	"net"
	"strings"
	"time"
)

// These paths are relative to ServerRoot, which is /etc/apache2 on Debian and /etc/httpd on Red Hat.
const (
	secretFile   = "ajp-secret.conf"
	passwordFile = "had.passwd"
)

// ModJK returns an httpd configuration for mod_jk 1.2.28 or later.
func ModJK(pools []Pool) string {
	w := newHTTPDWriter()
	w.commentf("Apache httpd with mod_jk in front of Tomcat. Printed by `hactl config render mod_jk`: print it again when a node " +
		"is added. Put it where httpd reads its configuration, on Debian /etc/apache2/conf-enabled/tomcat.conf.")
	w.write("")
	w.writeSecretInclude()
	w.write("")
	w.workerProperty("worker.maintain=5",
		"How often mod_jk looks whether a Tomcat that failed may be tried again, in seconds. The default is 60.")
	w.directive("JkWatchdogInterval 5", "It also looks when nobody asks for a page.")
	w.workerProperty("worker.list=jk-manager", "The page that shows the state of each Tomcat, and that can take one out.")
	w.workerProperty("worker.jk-manager.type=status", "It is answered by mod_jk itself.")
	for _, pool := range pools {
		w.write("")
		w.writeJKMembers(pool)
		w.write("")
		w.writeJKBalancer(pool)
	}
	w.write("")
	w.directive("JkMountCopy All", "Without this line the following is valid outside of every <VirtualHost> only.")
	for _, pool := range pools {
		mount := "/*"
		if pool.Path != "/" {
			mount = pool.Path + "|/*" // Matches the context path and everything below it.
		}
		w.directive(fmt.Sprintf("JkMount %q %s", mount, pool.Name), "What clients ask for below %s goes to the group %s.",
			pool.Path, pool.Name)
	}
	w.write("")
	w.writeStatusLocation("/jk-manager", pools, func() {
		w.directive("JkMount jk-manager", "It comes before the applications above, because it is more specific.")
	})
	return w.String()
}

// writeSecretInclude includes the file that defines the AJP secret.
func (w *configWriter) writeSecretInclude() {
	w.comment("The secret without which Tomcat refuses AJP. It is in a file of its own beside apache2.conf or "+
		"httpd.conf, which only root may read. To make it there:",
		"(umask 077; echo Define ajp_secret $(openssl rand -hex 32) > "+secretFile+")")
	w.write(fmt.Sprintf("Include %q", secretFile))
}

// writeKeepaliveAdvice recommends TCP keepalive settings that detect a dead machine soon, but not before the
// ping timeout.
func (w *configWriter) writeKeepaliveAdvice(ping time.Duration) {
	const key, idle = "net.ipv4.tcp_keepalive_", 5
	probes := min(max(3, ceilSeconds(ping)), 127) // Linux accepts at most 127
	w.comment(fmt.Sprintf("By default Linux checks after two hours. With these lines in /etc/sysctl.d/50-tomcat.conf it "+
		"detects a dead machine within %d seconds:", idle+probes),
		fmt.Sprint(key, "time = ", idle), key+"intvl = 1", fmt.Sprint(key, "probes = ", probes))
}

// writeStatusLocation writes the <Location> of the status page. Access requires a login and is limited to the
// web server itself and the cluster nodes.
func (w *configWriter) writeStatusLocation(path string, pools []Pool, writeBody func()) {
	var ips, names []string // "Require ip" rejects host names.
	for _, host := range uniqueHosts(pools) {
		if net.ParseIP(host) != nil {
			ips = append(ips, host)
		} else {
			names = append(names, host)
		}
	}
	require := func() {
		w.directive("Require local", "Only this machine may ask, ...")
		if len(ips) > 0 {
			w.directive("Require ip "+strings.Join(ips, " "), "... and the nodes of the cluster.")
		}
		if len(names) > 0 {
			w.directive("Require host "+strings.Join(names, " "), "... and the nodes of the cluster, by their names.")
		}
	}
	w.section(fmt.Sprintf("<Location %q>", path), "</Location>", func() {
		writeBody()
		w.comment("Who may use this page can send all clients to a server of his own. The rules are in an <If>, " +
			"because a <Location> of a virtual host would replace them here.")
		w.section(`<If "true">`, "</If>", func() {
			w.comment("The login of the cluster ([[balancer]] in cluster.toml). To make the file beside apache2.conf or "+
				"httpd.conf:", "htpasswd -cB "+passwordFile+" had")
			w.write("AuthType Basic", "AuthName had", fmt.Sprintf("AuthUserFile %q", passwordFile))
			w.section("<RequireAll>", "</RequireAll>", func() {
				w.directive("Require valid-user", "An address is not enough: every user and application of a machine has it.")
				w.section("<RequireAny>", "</RequireAny>", require)
			})
		})
	})
}

// workerProperty writes a JkWorkerProperty directive below a comment that explains it.
func (w *configWriter) workerProperty(text, why string, args ...any) {
	w.directive("JkWorkerProperty "+text, why, args...)
}

// writeJKMembers writes a template worker with the shared settings, and one worker for each node.
func (w *configWriter) writeJKMembers(pool Pool) {
	template := "worker." + pool.Name + "-all."
	w.commentf("--- Group %s: %s", pool.Name, pool.nodeList())
	w.workerProperty(template+"type=ajp13", "AJP passes on the client's address, and whether it came by HTTPS.")
	w.workerProperty(fmt.Sprintf("%sport=%d", template, pool.AJP), "As the cluster's probe asks it.")
	w.workerProperty(template+"secret=${ajp_secret}", "The same as in Tomcat's connector.")
	w.workerProperty(template+"socket_connect_timeout="+millis(pool.Timeouts.Ping),
		"A machine without power refuses no connection: give up after %s. Without this line a client waits for minutes.",
		pool.Timeouts.Ping)
	w.workerProperty(template+"ping_mode=CP",
		"A hung Tomcat still accepts connections. So mod_jk sends a ping on each new one, and before each request.")
	w.workerProperty(template+"ping_timeout="+millis(pool.Timeouts.Ping),
		"No answer to a ping for %s: the next Tomcat gets the request. "+
			"This must be longer than any pause of the JVM or its machine.", pool.Timeouts.Ping)
	w.workerProperty(template+"connection_pool_timeout=10", "A connection that nobody has used for 10s is closed, ...")
	w.workerProperty(template+"connection_pool_minsize=0", "... also the last ones. When a machine has lost its power, mod_jk "+
		"waits for a ping on each that is open, one at a time.")
	w.workerProperty(template+"reply_timeout="+millis(pool.Timeouts.Reply),
		"A request is given up when nothing comes back for %s: longer "+
			"than the slowest page needs for its first byte. Without this line it waits forever.", pool.Timeouts.Reply)
	w.workerProperty(template+"socket_keepalive=1",
		"While a request waits, the kernel asks whether the machine still has power. "+
			"A slow page is not affected.")
	w.writeKeepaliveAdvice(pool.Timeouts.Ping)
	w.workerProperty(template+"retries=1", "After a failure the next Tomcat is tried, not the same one again.")
	w.workerProperty(template+"recovery_options=19",
		"What Tomcat has received is never sent again, because it may have been a "+
			"payment (1 + 2). Only a GET is (16). Do not add 8: mod_jk then forgets the 16.")
	w.commentf("There is no fail_on_status on purpose: mod_jk would send a POST again that Tomcat has answered, for example " +
		"with 503.")
	for _, m := range pool.Nodes {
		worker := "worker." + pool.Name + "-" + m.Name + "."
		w.workerProperty(worker+"reference="+strings.TrimSuffix(template, "."), "%s: all of the above, and ...", m.Name)
		w.workerProperty(worker+"host="+m.Host, "... its address,")
		w.workerProperty(worker+"route="+m.Name, "... and its jvmRoute, which Tomcat appends to the id of each session.")
	}
}

// writeJKBalancer writes the load balancer worker of a pool.
func (w *configWriter) writeJKBalancer(pool Pool) {
	lb := "worker." + pool.Name + "."
	var members []string
	for _, m := range pool.Nodes {
		members = append(members, pool.Name+"-"+m.Name)
	}
	w.workerProperty("worker.list="+pool.Name, "The balancer, by the name that JkMount uses.")
	w.workerProperty(lb+"type=lb", "It distributes new sessions, and sends the others to their Tomcat.")
	w.workerProperty(lb+"balance_workers="+strings.Join(members, ","), "Its members.")
	w.workerProperty(lb+"method=Next", "New sessions take turns. By default mod_jk counts requests, and then sends every "+
		"new user to the Tomcat that has just come back.")
	w.workerProperty(lb+"sticky_session_force=0",
		"When its Tomcat is lost, a session goes to another one. There the user "+
			"logs in again, unless sessions are replicated.")
	w.workerProperty(lb+"error_escalation_time=0",
		"A Tomcat that fails a ping gets no further requests, at once. The default "+
			"lets clients run into it for half of recover_time.")
	w.workerProperty(fmt.Sprintf("%srecover_time=%d", lb, ceilSeconds(pool.Timeouts.Retry)),
		"After %s one request tries whether it is back.", pool.Timeouts.Retry)
	w.workerProperty(lb+"max_reply_timeouts=10",
		"A few slow pages are no reason to take a Tomcat out with all of its sessions.")
}

func millis(d time.Duration) string { return fmt.Sprint(d.Milliseconds()) }

// ceilSeconds rounds up to whole seconds, because 0 often means "no limit".
func ceilSeconds(d time.Duration) int { return int((d + time.Second - 1) / time.Second) }
