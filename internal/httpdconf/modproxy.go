package httpdconf

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
)

// scheme returns the protocol and port that mod_proxy uses to reach the pool.
func (p Pool) scheme() (name string, port int) {
	switch {
	case p.AJP != 0:
		return "ajp", p.AJP
	case p.HTTPS != 0:
		return "https", p.HTTPS
	}
	return "http", p.HTTP
}

// ModProxy returns a configuration for httpd 2.4 with mod_proxy.
func ModProxy(pools []Pool) string {
	w := newHTTPDWriter()
	schemes := map[string]bool{}
	for _, pool := range pools {
		scheme, _ := pool.scheme()
		schemes[scheme] = true
	}
	w.commentf("Apache httpd with mod_proxy in front of Tomcat. Printed by `hactl config render mod_proxy`: print it again when a "+
		"node is added. Put it where httpd reads its configuration, on Debian /etc/apache2/conf-enabled/tomcat.conf. It "+
		"needs these modules, on Debian: a2enmod %s", requiredModules(schemes))
	w.write("")
	if schemes["ajp"] {
		w.writeSecretInclude()
		w.write("")
	}
	if schemes["https"] {
		w.directive("SSLProxyEngine On", "httpd encrypts what it sends to Tomcat, ...")
		w.directive(`SSLProxyCACertificateFile "tomcat-ca.pem"`, "... and believes only a Tomcat with a certificate of this "+
			"authority. The file is beside apache2.conf or httpd.conf.")
		w.directive("SSLProxyVerify require", "Without this line any certificate will do. Each must name its Tomcat as "+
			"BalancerMember does below.")
		w.write("")
	}
	for _, pool := range pools {
		w.writeProxyBalancer(pool)
		w.write("")
	}
	w.directive(`ProxyPass "/balancer-manager" "!"`, "httpd answers this page itself.")
	w.directive(`ProxyPass "/server-status" "!"`, "And this one, which a probe of httpd may ask.")
	// httpd uses the first ProxyPass that matches, so longer paths must come first.
	longestPathFirst := func(a, b Pool) int { return cmp.Compare(len(b.Path), len(a.Path)) }
	for _, pool := range slices.SortedStableFunc(slices.Values(pools), longestPathFirst) {
		w.writeProxyPass(pool)
	}
	w.commentf("Tomcat takes /..;/ for /../, and httpd does not. So a client would reach every other application.")
	w.section(`<If "%{REQUEST_URI} =~ m#/\.\.;#">`, "</If>", func() { w.write("Require all denied") })
	w.write("")
	w.writeStatusLocation("/balancer-manager", pools, func() {
		w.directive("SetHandler balancer-manager", "The page that shows the state of each Tomcat, and that can take one out.")
	})
	return w.String()
}

// requiredModules returns the arguments for a2enmod, given the protocols that the pools use.
func requiredModules(schemes map[string]bool) string {
	modules := "proxy_balancer lbmethod_bybusyness"
	if schemes["ajp"] {
		modules += " proxy_ajp"
	}
	if schemes["http"] || schemes["https"] {
		modules += " proxy_http headers"
	}
	if schemes["https"] {
		modules += " ssl"
	}
	return modules
}

// writeProxyBalancer writes the <Proxy> section with the members of a pool.
func (w *configWriter) writeProxyBalancer(pool Pool) {
	scheme, port := pool.scheme()
	options := fmt.Sprintf("connectiontimeout=%d timeout=%d keepalive=On retry=%d", ceilSeconds(pool.Timeouts.Ping),
		ceilSeconds(pool.Timeouts.Reply),
		ceilSeconds(pool.Timeouts.Retry))
	w.commentf("--- Group %s: %s", pool.Name, pool.nodeList())
	w.commentf("route: the jvmRoute, which Tomcat appends to the id of each session.")
	w.commentf("connectiontimeout: a machine without power refuses no connection; give up after %s.", pool.Timeouts.Ping)
	w.commentf("timeout: a request is given up when nothing comes back for %s: longer than the slowest page needs for its "+
		"first byte.", pool.Timeouts.Reply)
	w.commentf("keepalive: while a request waits, the kernel asks whether the machine still has power. A slow page is not " +
		"affected.")
	w.writeKeepaliveAdvice(pool.Timeouts.Ping)
	w.commentf("retry: after %s one request tries whether a Tomcat that failed is back. The default is 60.", pool.Timeouts.Retry)
	if scheme == "ajp" {
		options += fmt.Sprintf(" ping=%d secret=${ajp_secret}", ceilSeconds(pool.Timeouts.Ping))
		w.commentf("ping: a hung Tomcat still accepts connections, but answers no ping. After %s the next one gets the "+
			"request. This must be longer than any pause of the JVM or its machine.", pool.Timeouts.Ping)
		w.commentf("secret: the same as in Tomcat's connector.")
	} else {
		options += " ttl=10"
		w.commentf("ttl: httpd closes an idle connection before Tomcat does. A request that met that moment would fail.")
	}
	w.section(fmt.Sprintf("<Proxy %q>", "balancer://"+pool.Name), "</Proxy>", func() {
		for _, m := range pool.Nodes {
			w.write(fmt.Sprintf("BalancerMember %q route=%s %s",
				scheme+"://"+net.JoinHostPort(m.Host, strconv.Itoa(port)), m.Name, options))
		}
		w.directive("ProxySet stickysession=JSESSIONID|jsessionid scolonpathdelim=On",
			"A session stays on its Tomcat: by its cookie, or by the URL where a browser takes none.")
		w.directive("ProxySet lbmethod=bybusyness", "New sessions go where less is to do. By default httpd sends every new "+
			"user to the Tomcat that has just come back.")
		w.directive("ProxySet nofailover=Off", "When its Tomcat is lost, a session goes to another one. There the user logs in "+
			"again, unless sessions are replicated.")
		w.commentf("There is no failonstatus and no failontimeout on purpose: one page that answers 500, or is slow, would take " +
			"a Tomcat out with all of its sessions. What Tomcat has received is never sent again unless it is a GET: it may " +
			"have been a payment.")
	})
}

// writeProxyPass writes the directives that route requests to a pool.
func (w *configWriter) writeProxyPass(pool Pool) {
	scheme, _ := pool.scheme()
	to := "balancer://" + pool.Name + pool.Path
	w.directive(fmt.Sprintf("ProxyPass %q %q", pool.Path, to), "What clients ask for below %s goes to the group %s.", pool.Path,
		pool.Name)
	if scheme == "ajp" {
		return
	}
	w.directive(fmt.Sprintf("ProxyPassReverse %q %q", pool.Path, to), "Redirects of Tomcat name this server, not its own.")
	w.directive(`RequestHeader set X-Forwarded-Proto "expr=%{REQUEST_SCHEME}"`,
		"Tomcat has to know whether the client came by HTTPS: its RemoteIpValve reads this.")
	w.directive("RequestHeader unset X-Forwarded-Host", "It also reads by which name the client has called. httpd would add "+
		"that to what the client claims.")
	w.directive("RequestHeader unset X-Forwarded-For", "The same for the client's address. Behind another proxy use "+
		"mod_remoteip.")
}
