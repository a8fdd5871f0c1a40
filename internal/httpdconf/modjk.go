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
	p := newHTTPDWriter()
	p.commentf("Apache httpd with mod_jk in front of Tomcat. Printed by `hactl render mod_jk`: print it again when a node " +
		"is added. Put it where httpd reads its configuration, on Debian /etc/apache2/conf-enabled/tomcat.conf.")
	p.write("")
	p.writeSecretInclude()
	p.write("")
	p.workerProperty("worker.maintain=5",
		"How often mod_jk looks whether a Tomcat that failed may be tried again, in seconds. The default is 60.")
	p.directive("JkWatchdogInterval 5", "It also looks when nobody asks for a page.")
	p.workerProperty("worker.list=jk-manager", "The page that shows the state of each Tomcat, and that can take one out.")
	p.workerProperty("worker.jk-manager.type=status", "It is answered by mod_jk itself.")
	for _, pool := range pools {
		p.write("")
		p.writeJKMembers(pool)
		p.write("")
		p.writeJKBalancer(pool)
	}
	p.write("")
	p.directive("JkMountCopy All", "Without this line the following is valid outside of every <VirtualHost> only.")
	for _, pool := range pools {
		mount := "/*"
		if pool.Path != "/" {
			mount = pool.Path + "|/*" // Matches the context path and everything below it.
		}
		p.directive(fmt.Sprintf("JkMount %q %s", mount, pool.Name), "What clients ask for below %s goes to the group %s.",
			pool.Path, pool.Name)
	}
	p.write("")
	p.writeStatusLocation("/jk-manager", pools, func() {
		p.directive("JkMount jk-manager", "It comes before the applications above, because it is more specific.")
	})
	return p.String()
}

// writeSecretInclude includes the file that defines the AJP secret.
func (p *configWriter) writeSecretInclude() {
	p.comment("The secret without which Tomcat refuses AJP. It is in a file of its own beside apache2.conf or "+
		"httpd.conf, which only root may read. To make it there:",
		"(umask 077; echo Define ajp_secret $(openssl rand -hex 32) > "+secretFile+")")
	p.write(fmt.Sprintf("Include %q", secretFile))
}

// writeKeepaliveAdvice recommends TCP keepalive settings that detect a dead machine soon, but not before the
// ping timeout.
func (p *configWriter) writeKeepaliveAdvice(ping time.Duration) {
	const key, idle = "net.ipv4.tcp_keepalive_", 5
	probes := min(max(3, ceilSeconds(ping)), 127) // Linux accepts at most 127
	p.comment(fmt.Sprintf("By default Linux checks after two hours. With these lines in /etc/sysctl.d/50-tomcat.conf it "+
		"detects a dead machine within %d seconds:", idle+probes),
		fmt.Sprint(key, "time = ", idle), key+"intvl = 1", fmt.Sprint(key, "probes = ", probes))
}

// writeStatusLocation writes the <Location> of the status page. Access requires a login and is limited to the
// web server itself and the cluster nodes.
func (p *configWriter) writeStatusLocation(path string, pools []Pool, writeBody func()) {
	by := map[bool][]string{} // httpd refuses a name where it wants an address
	for _, h := range uniqueHosts(pools) {
		by[net.ParseIP(h) != nil] = append(by[net.ParseIP(h) != nil], h)
	}
	require := func() {
		p.directive("Require local", "Only this machine may ask, ...")
		if len(by[true]) > 0 {
			p.directive("Require ip "+strings.Join(by[true], " "), "... and the nodes of the cluster.")
		}
		if len(by[false]) > 0 {
			p.directive("Require host "+strings.Join(by[false], " "), "... and the nodes of the cluster, by their names.")
		}
	}
	p.section(fmt.Sprintf("<Location %q>", path), "</Location>", func() {
		writeBody()
		p.comment("Who may use this page can send all clients to a server of his own. The rules are in an <If>, " +
			"because a <Location> of a virtual host would replace them here.")
		p.section(`<If "true">`, "</If>", func() {
			p.comment("The login of the cluster ([[balancer]] in cluster.toml). To make the file beside apache2.conf or "+
				"httpd.conf:", "htpasswd -cB "+passwordFile+" had")
			p.write("AuthType Basic", "AuthName had", fmt.Sprintf("AuthUserFile %q", passwordFile))
			p.section("<RequireAll>", "</RequireAll>", func() {
				p.directive("Require valid-user", "An address is not enough: every user and application of a machine has it.")
				p.section("<RequireAny>", "</RequireAny>", require)
			})
		})
	})
}

// workerProperty writes a JkWorkerProperty directive below a comment that explains it.
func (p *configWriter) workerProperty(text, why string, args ...any) {
	p.directive("JkWorkerProperty "+text, why, args...)
}

// writeJKMembers writes a template worker with the shared settings, and one worker for each node.
func (p *configWriter) writeJKMembers(pool Pool) {
	template := "worker." + pool.Name + "-all."
	p.commentf("--- Group %s: %s", pool.Name, pool.nodeList())
	p.workerProperty(template+"type=ajp13", "AJP passes on the client's address, and whether it came by HTTPS.")
	p.workerProperty(fmt.Sprintf("%sport=%d", template, pool.AJP), "As the cluster's probe asks it.")
	p.workerProperty(template+"secret=${ajp_secret}", "The same as in Tomcat's connector.")
	p.workerProperty(template+"socket_connect_timeout="+millis(pool.Timeouts.Ping),
		"A machine without power refuses no connection: give up after %s. Without this line a client waits for minutes.",
		pool.Timeouts.Ping)
	p.workerProperty(template+"ping_mode=CP",
		"A hung Tomcat still accepts connections. So mod_jk sends a ping on each new one, and before each request.")
	p.workerProperty(template+"ping_timeout="+millis(pool.Timeouts.Ping), "No answer to a ping for %s: the next Tomcat gets the request. "+
		"This must be longer than any pause of the JVM or its machine.", pool.Timeouts.Ping)
	p.workerProperty(template+"connection_pool_timeout=10", "A connection that nobody has used for 10s is closed, ...")
	p.workerProperty(template+"connection_pool_minsize=0", "... also the last ones. When a machine has lost its power, mod_jk "+
		"waits for a ping on each that is open, one at a time.")
	p.workerProperty(template+"reply_timeout="+millis(pool.Timeouts.Reply), "A request is given up when nothing comes back for %s: longer "+
		"than the slowest page needs for its first byte. Without this line it waits forever.", pool.Timeouts.Reply)
	p.workerProperty(template+"socket_keepalive=1", "While a request waits, the kernel asks whether the machine still has power. "+
		"A slow page is not affected.")
	p.writeKeepaliveAdvice(pool.Timeouts.Ping)
	p.workerProperty(template+"retries=1", "After a failure the next Tomcat is tried, not the same one again.")
	p.workerProperty(template+"recovery_options=19", "What Tomcat has received is never sent again, because it may have been a "+
		"payment (1 + 2). Only a GET is (16). Do not add 8: mod_jk then forgets the 16.")
	p.commentf("There is no fail_on_status on purpose: mod_jk would send a POST again that Tomcat has answered, for example " +
		"with 503.")
	for _, m := range pool.Nodes {
		worker := "worker." + pool.Name + "-" + m.Name + "."
		p.workerProperty(worker+"reference="+strings.TrimSuffix(template, "."), "%s: all of the above, and ...", m.Name)
		p.workerProperty(worker+"host="+m.Host, "... its address,")
		p.workerProperty(worker+"route="+m.Name, "... and its jvmRoute, which Tomcat appends to the id of each session.")
	}
}

// writeJKBalancer writes the load balancer worker of a pool.
func (p *configWriter) writeJKBalancer(pool Pool) {
	lb := "worker." + pool.Name + "."
	var members []string
	for _, m := range pool.Nodes {
		members = append(members, pool.Name+"-"+m.Name)
	}
	p.workerProperty("worker.list="+pool.Name, "The balancer, by the name that JkMount uses.")
	p.workerProperty(lb+"type=lb", "It distributes new sessions, and sends the others to their Tomcat.")
	p.workerProperty(lb+"balance_workers="+strings.Join(members, ","), "Its members.")
	p.workerProperty(lb+"method=Next", "New sessions take turns. By default mod_jk counts requests, and then sends every "+
		"new user to the Tomcat that has just come back.")
	p.workerProperty(lb+"sticky_session_force=0", "When its Tomcat is lost, a session goes to another one. There the user "+
		"logs in again, unless sessions are replicated.")
	p.workerProperty(lb+"error_escalation_time=0", "A Tomcat that fails a ping gets no further requests, at once. The default "+
		"lets clients run into it for half of recover_time.")
	p.workerProperty(fmt.Sprintf("%srecover_time=%d", lb, ceilSeconds(pool.Timeouts.Retry)),
		"After %s one request tries whether it is back.", pool.Timeouts.Retry)
	p.workerProperty(lb+"max_reply_timeouts=10", "A few slow pages are no reason to take a Tomcat out with all of its sessions.")
}

func millis(d time.Duration) string { return fmt.Sprint(d.Milliseconds()) }

// ceilSeconds rounds up to whole seconds, because 0 often means "no limit".
func ceilSeconds(d time.Duration) int { return int((d + time.Second - 1) / time.Second) }
