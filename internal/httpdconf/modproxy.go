package httpdconf

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// scheme is how a balancer speaks to the Tomcats of a pool.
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
	p := httpd()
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
	p.say("Apache httpd with mod_proxy in front of Tomcat. Printed by `hactl render mod_proxy`: print it again when a "+
		"node is added. Put it where httpd reads its configuration, on Debian /etc/apache2/conf-enabled/tomcat.conf. It "+
		"needs these modules, on Debian: a2enmod %s", need)
	p.write("")
	if ajp {
		p.secret()
		p.write("")
	}
	if tls {
		p.line("SSLProxyEngine On", "httpd encrypts what it sends to Tomcat, ...")
		p.line(`SSLProxyCACertificateFile "tomcat-ca.pem"`, "... and believes only a Tomcat with a certificate of this "+
			"authority. The file is beside apache2.conf or httpd.conf.")
		p.line("SSLProxyVerify require", "Without this line any certificate will do. Each must name its Tomcat as "+
			"BalancerMember does below.")
		p.write("")
	}
	for _, pool := range pools {
		p.balancer(pool)
		p.write("")
	}
	p.line(`ProxyPass "/balancer-manager" "!"`, "httpd answers this page itself.")
	p.line(`ProxyPass "/server-status" "!"`, "And this one, which a probe of httpd may ask.")
	// httpd takes the first line that fits, and "/" fits all
	for _, pool := range slices.SortedStableFunc(slices.Values(pools), func(a, b Pool) int {
		return cmp.Compare(len(b.Path), len(a.Path))
	}) {
		p.pass(pool)
	}
	p.say("Tomcat takes /..;/ for /../, and httpd does not. So a client would reach every other application.")
	p.within(`<If "%{REQUEST_URI} =~ m#/\.\.;#">`, "</If>", func() { p.write("Require all denied") })
	p.write("")
	p.manager("/balancer-manager", pools, func() {
		p.line("SetHandler balancer-manager", "The page that shows the state of each Tomcat, and that can take one out.")
	})
	return p.String()
}

// balancer writes the Tomcats of a pool.
func (p *page) balancer(pool Pool) {
	scheme, port := pool.scheme()
	options := fmt.Sprintf("connectiontimeout=%d timeout=%d keepalive=On retry=%d", seconds(pool.Ping),
		seconds(pool.Reply),
		seconds(pool.Retry))
	p.say("--- Group %s: %s", pool.Name, pool.names())
	p.say("route: the jvmRoute, which Tomcat appends to the id of each session.")
	p.say("connectiontimeout: a machine without power refuses no connection; give up after %s.", pool.Ping)
	p.say("timeout: a request is given up when nothing comes back for %s: longer than the slowest page needs for its "+
		"first byte.", pool.Reply)
	p.say("keepalive: while a request waits, the kernel asks whether the machine still has power. A slow page is not " +
		"affected.")
	p.keepalive(pool.Ping)
	p.say("retry: after %s one request tries whether a Tomcat that failed is back. The default is 60.", pool.Retry)
	if scheme == "ajp" {
		options += fmt.Sprintf(" ping=%d secret=${ajp_secret}", seconds(pool.Ping))
		p.say("ping: a hung Tomcat still accepts connections, but answers no ping. After %s the next one gets the "+
			"request. This must be longer than any pause of the JVM or its machine.", pool.Ping)
		p.say("secret: the same as in Tomcat's connector.")
	} else {
		options += " ttl=10"
		p.say("ttl: httpd closes an idle connection before Tomcat does. A request that met that moment would fail.")
	}
	p.within(fmt.Sprintf("<Proxy %q>", "balancer://"+pool.Name), "</Proxy>", func() {
		for _, m := range pool.Nodes {
			p.write(fmt.Sprintf("BalancerMember %q route=%s %s",
				scheme+"://"+net.JoinHostPort(m.Host, strconv.Itoa(port)), m.Name, options))
		}
		p.line("ProxySet stickysession=JSESSIONID|jsessionid scolonpathdelim=On",
			"A session stays on its Tomcat: by its cookie, or by the URL where a browser takes none.")
		p.line("ProxySet lbmethod=bybusyness", "New sessions go where less is to do. By default httpd sends every new "+
			"user to the Tomcat that has just come back.")
		p.line("ProxySet nofailover=Off", "When its Tomcat is lost, a session goes to another one. There the user logs in "+
			"again, unless sessions are replicated.")
		p.say("There is no failonstatus and no failontimeout on purpose: one page that answers 500, or is slow, would take " +
			"a Tomcat out with all of its sessions. What Tomcat has received is never sent again unless it is a GET: it may " +
			"have been a payment.")
	})
}

// pass writes which requests go to a pool.
func (p *page) pass(pool Pool) {
	scheme, _ := pool.scheme()
	to := "balancer://" + pool.Name + pool.Path
	p.line(fmt.Sprintf("ProxyPass %q %q", pool.Path, to), "What clients ask for below %s goes to the group %s.", pool.Path,
		pool.Name)
	if scheme == "ajp" {
		return
	}
	p.line(fmt.Sprintf("ProxyPassReverse %q %q", pool.Path, to), "Redirects of Tomcat name this server, not its own.")
	p.line(`RequestHeader set X-Forwarded-Proto "expr=%{REQUEST_SCHEME}"`,
		"Tomcat has to know whether the client came by HTTPS: its RemoteIpValve reads this.")
	p.line("RequestHeader unset X-Forwarded-Host", "It also reads by which name the client has called. httpd would add "+
		"that to what the client claims.")
	p.line("RequestHeader unset X-Forwarded-For", "The same for the client's address. Behind another proxy use "+
		"mod_remoteip.")
}
