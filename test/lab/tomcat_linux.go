package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// A TomcatInstance is a Tomcat that is ready to be started.
type TomcatInstance struct {
	Base string   // CATALINA_BASE and working directory
	Args []string // runs the JVM directly, in the foreground
}

// TomcatSlowPath is the URL path of a page that takes three seconds to respond.
const TomcatSlowPath = "/cgi/slow"

// TomcatHome is the CATALINA_HOME of Debian's tomcat10-common.
const TomcatHome = "/usr/share/tomcat10"

// PrepareTomcat creates a CATALINA_BASE in the node's var directory. Its root application responds with
// "node=NAME". It starts in 1 to 2 seconds, because it uses no JSP compiler, no JAR scanning and only the
// first JIT tier. The error wraps os.ErrNotExist if Tomcat or Java is not installed.
func PrepareTomcat(n *Node) (TomcatInstance, error) {
	_, homeErr := os.Stat(TomcatHome)
	java, javaErr := exec.LookPath("java")
	if err := errors.Join(homeErr, javaErr); err != nil {
		return TomcatInstance{}, fmt.Errorf("preparing Tomcat on node %s: %w: %w (packages tomcat10 and "+
			"default-jre-headless)", n.Name, os.ErrNotExist, err)
	}
	base := n.Path("var", "tomcat")
	var errs []error
	for _, d := range []string{"conf", "logs", "temp", "work", "webapps/ROOT/WEB-INF/cgi", "webapps/ROOT/META-INF"} {
		errs = append(errs, os.MkdirAll(filepath.Join(base, d), 0o755))
	}
	for name, text := range map[string]string{
		"conf/server.xml":                   fmt.Sprintf(tomcatServerXML, n.Name),
		"conf/web.xml":                      tomcatWebXML,
		"conf/catalina.properties":          tomcatProperties,
		"webapps/ROOT/index.html":           "node=" + n.Name + "\n",
		"webapps/ROOT/WEB-INF/web.xml":      tomcatAppXML,
		"webapps/ROOT/WEB-INF/cgi/slow":     "sleep 3\nprintf 'Content-Type: text/plain\\r\\n\\r\\nslow\\n'\n",
		"webapps/ROOT/META-INF/context.xml": "<Context privileged=\"true\"/>\n", // required by the CGI servlet
	} {
		errs = append(errs, os.WriteFile(filepath.Join(base, name), []byte(text), 0o644))
	}
	if err := errors.Join(errs...); err != nil {
		return TomcatInstance{}, fmt.Errorf("preparing Tomcat on node %s: %w", n.Name, err)
	}
	args := []string{java, "-XX:TieredStopAtLevel=1",
		"-XX:+UseSerialGC", "-Xshare:auto", "-Xmx128m", "-Djava.awt.headless=true",
		"-Djava.security.egd=file:/dev/urandom", "-Dcatalina.home=" + TomcatHome, "-Dcatalina.base=" + base,
		"-Djava.io.tmpdir=" + filepath.Join(base, "temp"),
		"-classpath", TomcatHome + "/bin/bootstrap.jar:" + TomcatHome + "/bin/tomcat-juli.jar",
		"org.apache.catalina.startup.Bootstrap", "start"}
	return TomcatInstance{Base: base, Args: args}, nil
}

const tomcatServerXML = `<?xml version="1.0" encoding="UTF-8"?>
<Server port="-1">
  <Service name="Catalina">
    <Connector port="8080" protocol="HTTP/1.1" connectionTimeout="20000"/>
    <Connector port="8009" address="0.0.0.0" protocol="AJP/1.3" secretRequired="false"/>
    <Engine name="Catalina" defaultHost="localhost" jvmRoute="%s">
      <Host name="localhost" appBase="webapps" unpackWARs="false" autoDeploy="false"/>
    </Engine>
  </Service>
</Server>
`

const tomcatWebXML = `<?xml version="1.0" encoding="UTF-8"?>
<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0" metadata-complete="true">
  <servlet>
    <servlet-name>default</servlet-name>
    <servlet-class>org.apache.catalina.servlets.DefaultServlet</servlet-class>
    <load-on-startup>1</load-on-startup>
  </servlet>
  <servlet-mapping><servlet-name>default</servlet-name><url-pattern>/</url-pattern></servlet-mapping>
  <mime-mapping><extension>html</extension><mime-type>text/html</mime-type></mime-mapping>
  <welcome-file-list><welcome-file>index.html</welcome-file></welcome-file-list>
</web-app>
`

// tomcatAppXML serves shell scripts under /cgi, because the instance has no JSP compiler.
const tomcatAppXML = `<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0" metadata-complete="true">
  <servlet>
    <servlet-name>cgi</servlet-name>
    <servlet-class>org.apache.catalina.servlets.CGIServlet</servlet-class>
    <init-param><param-name>cgiPathPrefix</param-name><param-value>WEB-INF/cgi</param-value></init-param>
    <init-param><param-name>executable</param-name><param-value>/bin/sh</param-value></init-param>
  </servlet>
  <servlet-mapping><servlet-name>cgi</servlet-name><url-pattern>/cgi/*</url-pattern></servlet-mapping>
</web-app>
`

const tomcatProperties = `common.loader="${catalina.home}/lib","${catalina.home}/lib/*.jar"
server.loader=
shared.loader=
tomcat.util.scan.StandardJarScanFilter.jarsToSkip=*.jar
`
