package httpdconf

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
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

// ModProxy is the configuration of httpd 2.4 with mod_proxy.
func ModProxy(pools []Pool) string {
	p := newHTTPDWriter()
	modules, ajp, tls := map[string]bool{}, false, false
	for _, pool := range pools {
		scheme, _ := pool.scheme()
		ajp, tls = ajp || scheme == "ajp", tls || scheme == "https"
		modules[strings.TrimSuffix("proxy_"+scheme, "s")] = true
	}
	need := "proxy_balancer lbmethod_bybusyness"
	for _, m := range []string{"proxy_ajp", "proxy_http"} {
		if modules[m] {
			need += " " + m
		}
	}
	if modules["proxy_http"] {
		need += " headers"
	}
	if tls {
		need += " ssl"
	}
	p.commentf("Apache httpd with mod_proxy in front of Tomcat. Printed by `hactl render mod_proxy`: print it again when a "+
		"node is added. Put it where httpd reads its configuration, on Debian /etc/apache2/conf-enabled/tomcat.conf. It "+
		"needs these modules, on Debian: a2enmod %s", need)
	p.write("")
	if ajp {
		p.writeSecretInclude()
		p.write("")
	}
	if tls {
		p.directive("SSLProxyEngine On", "httpd encrypts what it sends to Tomcat, ...")
		p.directive(`SSLProxyCACertificateFile "tomcat-ca.pem"`, "... and believes only a Tomcat with a certificate of this "+
			"authority. The file is beside apache2.conf or httpd.conf.")
		p.directive("SSLProxyVerify require", "Without this line any certificate will do. Each must name its Tomcat as "+
			"BalancerMember does below.")
		p.write("")
	}
	for _, pool := range pools {
		p.writeProxyBalancer(pool)
		p.write("")
	}
	p.directive(`ProxyPass "/balancer-manager" "!"`, "httpd answers this page itself.")
	p.directive(`ProxyPass "/server-status" "!"`, "And this one, which a probe of httpd may ask.")
	// httpd takes the first line that fits, and "/" fits all
	for _, pool := range slices.SortedStableFunc(slices.Values(pools), func(a, b Pool) int {
		return cmp.Compare(len(b.Path), len(a.Path))
	}) {
		p.writeProxyPass(pool)
	}
	p.commentf("Tomcat takes /..;/ for /../, and httpd does not. So a client would reach every other application.")
	p.section(`<If "%{REQUEST_URI} =~ m#/\.\.;#">`, "</If>", func() { p.write("Require all denied") })
	p.write("")
	p.writeStatusLocation("/balancer-manager", pools, func() {
		p.directive("SetHandler balancer-manager", "The page that shows the state of each Tomcat, and that can take one out.")
	})
	return p.String()
}

// writeProxyBalancer writes the <Proxy> section with the members of a pool.
func (p *configWriter) writeProxyBalancer(pool Pool) {
	scheme, port := pool.scheme()
	options := fmt.Sprintf("connectiontimeout=%d timeout=%d keepalive=On retry=%d", ceilSeconds(pool.Timeouts.Ping),
		ceilSeconds(pool.Timeouts.Reply),
		ceilSeconds(pool.Timeouts.Retry))
	p.commentf("--- Group %s: %s", pool.Name, pool.nodeList())
	p.commentf("route: the jvmRoute, which Tomcat appends to the id of each session.")
	p.commentf("connectiontimeout: a machine without power refuses no connection; give up after %s.", pool.Timeouts.Ping)
	p.commentf("timeout: a request is given up when nothing comes back for %s: longer than the slowest page needs for its "+
		"first byte.", pool.Timeouts.Reply)
	p.commentf("keepalive: while a request waits, the kernel asks whether the machine still has power. A slow page is not " +
		"affected.")
	p.writeKeepaliveAdvice(pool.Timeouts.Ping)
	p.commentf("retry: after %s one request tries whether a Tomcat that failed is back. The default is 60.", pool.Timeouts.Retry)
	if scheme == "ajp" {
		options += fmt.Sprintf(" ping=%d secret=${ajp_secret}", ceilSeconds(pool.Timeouts.Ping))
		p.commentf("ping: a hung Tomcat still accepts connections, but answers no ping. After %s the next one gets the "+
			"request. This must be longer than any pause of the JVM or its machine.", pool.Timeouts.Ping)
		p.commentf("secret: the same as in Tomcat's connector.")
	} else {
		options += " ttl=10"
		p.commentf("ttl: httpd closes an idle connection before Tomcat does. A request that met that moment would fail.")
	}
	p.section(fmt.Sprintf("<Proxy %q>", "balancer://"+pool.Name), "</Proxy>", func() {
		for _, m := range pool.Nodes {
			p.write(fmt.Sprintf("BalancerMember %q route=%s %s",
				scheme+"://"+net.JoinHostPort(m.Host, strconv.Itoa(port)), m.Name, options))
		}
		p.directive("ProxySet stickysession=JSESSIONID|jsessionid scolonpathdelim=On",
			"A session stays on its Tomcat: by its cookie, or by the URL where a browser takes none.")
		p.directive("ProxySet lbmethod=bybusyness", "New sessions go where less is to do. By default httpd sends every new "+
			"user to the Tomcat that has just come back.")
		p.directive("ProxySet nofailover=Off", "When its Tomcat is lost, a session goes to another one. There the user logs in "+
			"again, unless sessions are replicated.")
		p.commentf("There is no failonstatus and no failontimeout on purpose: one page that answers 500, or is slow, would take " +
			"a Tomcat out with all of its sessions. What Tomcat has received is never sent again unless it is a GET: it may " +
			"have been a payment.")
	})
}

// writeProxyPass writes the directives that route requests to a pool.
func (p *configWriter) writeProxyPass(pool Pool) {
	scheme, _ := pool.scheme()
	to := "balancer://" + pool.Name + pool.Path
	p.directive(fmt.Sprintf("ProxyPass %q %q", pool.Path, to), "What clients ask for below %s goes to the group %s.", pool.Path,
		pool.Name)
	if scheme == "ajp" {
		return
	}
	p.directive(fmt.Sprintf("ProxyPassReverse %q %q", pool.Path, to), "Redirects of Tomcat name this server, not its own.")
	p.directive(`RequestHeader set X-Forwarded-Proto "expr=%{REQUEST_SCHEME}"`,
		"Tomcat has to know whether the client came by HTTPS: its RemoteIpValve reads this.")
	p.directive("RequestHeader unset X-Forwarded-Host", "It also reads by which name the client has called. httpd would add "+
		"that to what the client claims.")
	p.directive("RequestHeader unset X-Forwarded-For", "The same for the client's address. Behind another proxy use "+
		"mod_remoteip.")
}
