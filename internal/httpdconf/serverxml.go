package httpdconf

import "fmt"

// ServerXML returns the server.xml for the node self. It requires Tomcat 9.0.31 or later.
func ServerXML(pool Pool, self Member) string {
	w := newXMLWriter()
	w.write(`<?xml version="1.0" encoding="UTF-8"?>`)
	w.commentf("Tomcat on %s, for group %s. Printed by `hactl config render server.xml`. The nodes differ in jvmRoute and address "+
		"only. Whoever has a server.xml already needs the connectors and the line with jvmRoute.", self.Name, pool.Name)
	w.commentf("port: no port at which anybody could stop Tomcat. The cluster stops it through the operating system.")
	w.section(`<Server port="-1">`, "</Server>", func() {
		w.directive(`<Listener className="org.apache.catalina.core.JreMemoryLeakPreventionListener"/>`,
			"With these two an application that is replaced leaves no memory behind, ...")
		w.directive(`<Listener className="org.apache.catalina.core.ThreadLocalLeakPreventionListener"/>`, "... and no threads.")
		w.commentf("The users of tomcat-users.xml, for applications that let Tomcat check their logins. If the server.xml that " +
			"you replace has another Realm or more resources, such as a database, take them over.")
		w.section("<GlobalNamingResources>", "</GlobalNamingResources>", func() {
			w.write(`<Resource name="UserDatabase" auth="Container" type="org.apache.catalina.UserDatabase" ` +
				`factory="org.apache.catalina.users.MemoryUserDatabaseFactory" pathname="conf/tomcat-users.xml"/>`)
		})
		w.section(`<Service name="Catalina">`, "</Service>", func() {
			w.writeConnectors(pool, self)
			w.write("")
			w.commentf("jvmRoute: appended to the id of each session. The balancer finds the Tomcat of the session by it.")
			w.section(fmt.Sprintf(`<Engine name="Catalina" defaultHost="localhost" jvmRoute="%s">`, self.Name), "</Engine>",
				func() {
					w.commentf("Logins are checked against these users. Who guesses passwords is locked out for a while.")
					w.section(`<Realm className="org.apache.catalina.realm.LockOutRealm">`, "</Realm>", func() {
						w.write(`<Realm className="org.apache.catalina.realm.UserDatabaseRealm" resourceName="UserDatabase"/>`)
					})
					if pool.Replicate {
						w.writeSessionReplication(pool, self)
					}
					w.writeHost(pool)
				})
		})
	})
	return w.String()
}

func (w *configWriter) writeConnectors(pool Pool, self Member) {
	if pool.HTTP != 0 {
		address := ` address="127.0.0.1"`
		proxyUsesOtherPort := pool.AJP != 0 || pool.HTTPS != 0
		if proxyUsesOtherPort && !pool.HasVIP && !pool.HTTPBeyondLoopback {
			w.commentf("Plain HTTP for the cluster's probes. address: nobody else reaches it.")
		} else {
			address = ""
			w.commentf("Plain HTTP for clients and the cluster's probes.")
		}
		w.write(fmt.Sprintf(`<Connector protocol="HTTP/1.1" port="%d"%s/>`, pool.HTTP, address))
	}
	if pool.HTTPS != 0 {
		w.commentf("HTTPS. The file has the private key, the certificate and those of its authority. Only Tomcat may read it.")
		w.section(fmt.Sprintf(`<Connector protocol="HTTP/1.1" port="%d" SSLEnabled="true" scheme="https" secure="true">`,
			pool.HTTPS), "</Connector>", func() {
			w.write(`<SSLHostConfig><Certificate certificateFile="conf/tomcat.pem" certificateKeyFile="conf/tomcat.pem"/>` +
				`</SSLHostConfig>`)
		})
	}
	if pool.AJP == 0 {
		return
	}
	address, why := self.Host, "of this node only."
	if !pool.AJPOnNodeAddress {
		address, why = "0.0.0.0", `every one, because the cluster's probe asks 127.0.0.1. With host = "{address}" in that `+
			`probe it can be the node's own.`
	}
	w.comment("AJP for the balancer. address: "+why+" secret: whoever does not know it is refused. It is the one of "+
		"httpd, in conf/catalina.properties, which only Tomcat may read:", "ajp.secret=SECRET")
	w.write(fmt.Sprintf(`<Connector protocol="AJP/1.3" port="%d" address="%s" secret="${ajp.secret}"/>`, pool.AJP, address))
}

func (w *configWriter) writeHost(pool Pool) {
	w.commentf("unpackWARs: a new WAR is unpacked once. autoDeploy: it is taken when Tomcat starts, not while clients work.")
	w.section(`<Host name="localhost" appBase="webapps" unpackWARs="true" autoDeploy="false">`, "</Host>", func() {
		if pool.AJP == 0 && !pool.HasVIP {
			w.directive(`<Valve className="org.apache.catalina.valves.RemoteIpValve" protocolHeader="X-Forwarded-Proto" `+
				`hostHeader="X-Forwarded-Host"/>`, "The client's address, whether it came by HTTPS, and the name that it has "+
				"called, as httpd tells them. Logins by SAML or OpenID Connect need that name. Tomcat believes that of every "+
				"private address: name your httpds in internalProxies, or let only them reach these ports.")
		}
		w.commentf("Who asked for what. At the end: the microseconds that it took (Tomcat 9: milliseconds), and the session " +
			"with its jvmRoute. maxDays: by default Tomcat keeps all of it, and the cluster's probes alone can write 20 MB a " +
			"day.")
		w.write(`<Valve className="org.apache.catalina.valves.AccessLogValve" maxDays="30" ` +
			`pattern="%h %t &quot;%r&quot; %s %b %D %S"/>`)
	})
}
