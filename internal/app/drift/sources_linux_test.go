package drift

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
)

// A site is a service whose installation is described from its files. Its directory is "srv".
type site struct {
	command string            // "@" stands for the directory of the node.
	env     map[string]string // likewise
	files   map[string]string // "NODE" stands for the name of the node.
}

const tomcatCommand, apacheCommand = "@/srv/bin/startup.sh", "@/srv/bin/apachectl start"

func tomcatSite(setenv, connector, hosts string) site {
	return site{command: tomcatCommand, files: map[string]string{"srv/bin/setenv.sh": setenv,
		"srv/conf/server.xml": "<Server><Service>" + connector + "<Engine>" + hosts + "</Engine></Service></Server>"}}
}

// withOption returns a Tomcat whose setenv.sh has an option. $ROOT is the directory of the node.
func withOption(option string) site {
	return tomcatSite("ROOT=${CATALINA_BASE%/*}\nCATALINA_OPTS=\"$CATALINA_OPTS "+option+"\"\nCATALINA_OPTS=\"$CATALINA_OPTS -Xmx1g\"", "", "")
}

func apacheSite(config string) site {
	return site{command: apacheCommand, files: map[string]string{"srv/conf/httpd.conf": config}}
}

func (s site) with(name, content string) site {
	s.files = maps.Collect(maps.All(s.files))
	s.files[name] = content
	return s
}

func (s site) withEnv(name, value string) site {
	s.env = map[string]string{name: value}
	return s
}

func repeatNumbered(count int, text string) (all string) {
	for i := range count {
		all += strings.ReplaceAll(text, "#", fmt.Sprint(i+1))
	}
	return all
}

// setUp writes the files on both members, without comparing them.
func (s site) setUp(t *testing.T) pair {
	p := newTomcatPair(t)
	for _, n := range []*node{p.n1, p.n2} {
		p.must(os.Chmod(n.dir, 0o755))
		for name, content := range s.files {
			n.write(t, strings.ReplaceAll(name, "NODE", n.name), strings.ReplaceAll(content, "NODE", n.name))
		}
		s.describe(n, "")
	}
	return p
}

func (s site) describe(n *node, user string) {
	unit := resources.StartCheck{Command: strings.Fields(strings.ReplaceAll(s.command, "@", n.dir)), Dir: n.path("srv"),
		Env: map[string]string{}, User: servicefs.User{Name: user}}
	for name, value := range s.env {
		unit.Env[name] = strings.ReplaceAll(value, "@", n.dir)
	}
	n.installed = []installation.Installation{installation.Describe(unit, resources.Spec{Name: "tomcat"})}
}

func (p pair) listOmitted() string {
	return fmt.Sprint(p.n2.detector.Compare(p.Context(), "idm", "n1").Omitted)
}

func TestWhatTheServiceIsToldToReadIsCompared(t *testing.T) {
	const host, keystore = `<Host name="h" appBase="${apps}"/>`, `<Connector SSLEnabled="true" keystoreFile="%s"/>`
	for name, c := range map[string]struct {
		site
		file string
	}{
		"an earlier line":           {tomcatSite("CATALINA_OPTS=\"$CATALINA_OPTS -Dapps=apps\"\nCATALINA_OPTS=\"$CATALINA_OPTS -Da=b\"", "", host), "srv/apps/a.war"},
		"a continued line":          {tomcatSite("export JAVA_OPTS=\"-Xmx1g \\\n  -Dapps=apps\"", "", host), "srv/apps/a.war"},
		"an earlier variable":       {tomcatSite("DIR=$CATALINA_BASE/../apps\n[ -z \"$JAVA_OPTS\" ] && JAVA_OPTS=-Dapps=$DIR", "", host), "apps/a.war"},
		"a variable of the unit":    {tomcatSite(`JAVA_OPTS="$JAVA_OPTS -Da=b"`, "", host).withEnv("JAVA_OPTS", "-Dapps=apps"), "srv/apps/a.war"},
		"a sourced script":          {tomcatSite(`. "$CATALINA_BASE/../env"`, "", host).with("env", "JAVA_OPTS=-Dapps=apps"), "srv/apps/a.war"},
		"the sourced script":        {tomcatSite(`. "$CATALINA_BASE/../env"`, "", ""), "env"},
		"a property in a property":  {tomcatSite("", "", host).with("srv/conf/catalina.properties", "apps=${top}/apps\ntop=${catalina.base}/.."), "apps/a.war"},
		"a keystore in a property":  {tomcatSite("", fmt.Sprintf(keystore, "${private.key.file}"), "").withEnv("JAVA_OPTS", "-Dprivate.key.file=../k"), "k"},
		"a keystore with a default": {tomcatSite("", fmt.Sprintf(keystore, "${k:-../k}"), ""), "k"},
		"the default keystore":      {tomcatSite("", `<Connector SSLEnabled="true"/>`, "").withEnv("JAVA_OPTS", "-Duser.home=@"), ".keystore"},
		"an empty docBase":          {tomcatSite("", "", `<Host name="h"><Context path="" docBase=""/></Host>`), "srv/webapps/index.jsp"},
		"the 100th host":            {tomcatSite("", "", repeatNumbered(100, `<Host name="h#" appBase="apps#"/>`)), "srv/apps100/a.war"},

		"a file that is included twice": {apacheSite("Define S a\nInclude site\nDefine S b\nInclude site").with("srv/site", "SSLCertificateKeyFile ${S}.key"), "srv/b.key"},
		"a Define that does not apply":  {apacheSite("Define S a\n<IfDefine TEST>\nDefine S b\n</IfDefine>\nSSLCertificateKeyFile ${S}.key"), "srv/a.key"},
		"a variable in envvars":         {apacheSite("SSLCertificateKeyFile ${KEY}").with("srv/envvars", "TOP=$APACHE_CONFDIR/..\nexport KEY=$TOP/k"), "k"},
		"the 300th key":                 {apacheSite(repeatNumbered(300, "SSLCertificateKeyFile #.key\n")), "srv/300.key"},
		"a password file":               {apacheSite("AuthUserFile ../users"), "users"},
		"a group file":                  {apacheSite("AuthGroupFile ../groups"), "groups"},

		"a trust store":      {withOption("-Djavax.net.ssl.trustStore=$ROOT/trust"), "trust"},
		"a URL in a list":    {withOption("-Dlog4j.configurationFile=classpath:a.xml,file://$ROOT/log/log4j2.xml"), "log/log4j2.xml"},
		"a Java agent":       {withOption("-javaagent:$ROOT/apm/agent.jar=port=9404,host=a -javaagent:$ROOT/b.jar"), "apm/agent.jar"},
		"a file of options":  {withOption("-XX:VMOptionsFile=$ROOT/jvm/bin/heap=big"), "jvm/bin/heap=big"},
		"JAAS":               {withOption("-Djava.security.auth.login.config==$ROOT/login"), "login"},
		"a variable":         {withOption("").withEnv("SHOP_CONFIG", "@/shop.json"), "shop.json"},
		"an option of a jar": {site{command: "/usr/bin/java -Dlogging.config=logback.xml -jar shop.jar"}, "srv/logback.xml"},
	} {
		t.Run(name, func(t *testing.T) {
			p := c.with(c.file, "A='<a>1</a>'").setUp(t)
			p.scan()
			p.scan()
			p.expect()
			p.n1.write(t, c.file, "A='<a>22</a>'")
			p.expect(filepath.Base(c.file) + " behind")
			if omitted := p.listOmitted(); omitted != "[]" {
				t.Errorf("omitted: %s", omitted)
			}
		})
	}
}

func TestWhatCannotBeComparedIsListed(t *testing.T) {
	for want, s := range map[string]site{
		"named in appBase (the path cannot be": tomcatSite("JAVA_OPTS=-Dapps=$(cat /etc/apps)", "", `<Host name="h" appBase="${apps}"/>`),
		"named in docBase (the path cannot be": tomcatSite("", "", `<Host name="h"><Context path="" docBase="${war}"/></Host>`),
		"named in keystoreFile (the path":      tomcatSite("", `<Connector SSLEnabled="true" keystoreFile="${key}"/>`, ""),
		"named in shop.config (the path":       withOption("-Dshop.config=/etc/shop/$(hostname).conf"),
		"named in AGENT_CONFIG (the path":      tomcatSite(`AGENT_CONFIG="license=secret;host=$(hostname)"`, "", ""),
		"setenv.sh (it runs commands":          tomcatSite(`eval "$(fetch-settings)"`, "", ""),
		"setenv.sh (it is larger":              tomcatSite(strings.Repeat("\n", 1<<17), "", ""),
		"further hosts (the limit is 1000)":    tomcatSite("", "", repeatNumbered(1001, `<Host name="h#"/>`)),
		"named in sslcertificatekeyfile (the":  apacheSite("<Macro Site $name>\nSSLCertificateKeyFile /etc/tls/$name.key\n</Macro>"),
		"named in sslcertificatefile (the":     apacheSite("<Macro Site @name>\nSSLCertificateFile /etc/tls/@name.pem\n</Macro>"),
		"further paths (the limit is 4000)":    apacheSite(repeatNumbered(4001, "JkMountFile #\n")),
		"further files (there are too many":    apacheSite(repeatNumbered(300, "SSLCARevocationFile /etc/crl/#\n")),
		"state (the service can write to it":   withOption("-Dshop.state=$ROOT/state").with("state", "NODE"),
	} {
		p := s.setUp(t)
		if got := p.listOmitted(); !strings.Contains(got, want) {
			t.Errorf("%q is not in %.300s", want, got)
		}
		p.expect()
	}
}

func TestHarmlessChangesCauseNoDifference(t *testing.T) {
	java := withOption("-Djavax.net.ssl.trustStore=$ROOT/jdk/lib/security/trust.jks").with("jdk/release", "").with("jdk/bin/java", "")
	for name, c := range map[string]struct {
		site
		file string // It is written on the owner.
	}{
		"a log":                     {withOption("-Dshop.audit=$ROOT/audit.log"), "audit.log"},
		"a log without extension":   {withOption("-Dlogging.file.name=$ROOT/audit"), "audit"},
		"a PID file":                {withOption("-Dshop.pidFile=$ROOT/process").withEnv("CATALINA_PID", "@/process"), "process"},
		"a directory":               {withOption("-Dshop.config=$ROOT/home"), "home/shop.xml"},
		"an update of Java":         {java, "jdk/lib/security/trust.jks"},
		"cacerts":                   {withOption("-Djavax.net.ssl.trustStore=$ROOT/lib/security/cacerts"), "lib/security/cacerts"},
		"a program":                 {withOption("").withEnv("JSVC", "@/tools/bin/jsvc"), "tools/bin/jsvc"},
		"an excluded file":          {withOption("-Dshop.config=$ROOT/idm.properties"), "idm.properties"},
		"a file for each node":      {withOption("-Dshop.config=$ROOT/NODE/shop.xml").with("NODE/shop.xml", "<a/>"), "n1/shop.xml"},
		"the cluster's own account": {apacheSite("AuthUserFile had.passwd").with("srv/had.passwd", "had:NODEsalt"), "srv/had.passwd"},
		"an unpacked application beside an empty docBase": {tomcatSite("", "", `<Host name="h"><Context path="" docBase=""/></Host>`).
			with("srv/webapps/a.war", "PK"), "srv/webapps/a/index.jsp"},
		"values for each node": {withOption("-DjvmRoute=NODE -Dhost=$(hostname) -Dshop.config=$ROOT/shop.properties").
			with("shop.properties", "url=http://NODE:8080"), "other"},
		"scripts of the system": {tomcatSite(". /etc/profile; . /etc/os-release; [ -f /no/such/script ] && . /no/such/script", "", ""), "other"},
		"a key in a token":      {apacheSite("SSLCertificateKeyFile pkcs11:token=web"), "other"},
	} {
		t.Run(name, func(t *testing.T) {
			p := c.setUp(t)
			p.scan()
			p.n1.write(t, c.file, "changed")
			c.describe(p.n1, "")
			p.scan()
			p.expect()
			if omitted := p.listOmitted(); omitted != "[]" {
				t.Errorf("omitted: %s", omitted)
			}
		})
	}
}

func TestNamedFileAmongDataIsNotCompared(t *testing.T) {
	s := withOption("-Dshop.users=$ROOT/data/users.xml").with("data/users.xml", "<a/>")
	for _, isDeclared := range []bool{false, true} {
		p := s.setUp(t)
		p.n1.foundData = []string{p.n1.path("data")} // Only the member on which the service runs finds its data.
		if isDeclared {
			p.n1.foundData = nil
			for _, n := range []*node{p.n1, p.n2} {
				n.detector.Configure(1, map[string][]Files{"idm": WithoutData(nil, []string{n.path("data")})})
			}
		}
		p.scan()
		p.n1.write(t, "data/users.xml", "<bb/>")
		p.expect()
	}
}

func TestPasswordsThatWereSetOnEachMemberOnlyWarn(t *testing.T) {
	apacheSite("AuthUserFile users").with("srv/users", "ann:$2y$NODEsalt").setUp(t).expect("users inherited")
}

func TestContentOfPasswordFilesAndNamedFilesIsNeverShown(t *testing.T) {
	for file, s := range map[string]site{"srv/users": apacheSite("AuthUserFile users"), "srv/groups": apacheSite("AuthGroupFile groups"),
		"db.properties": withOption("-Ddb=$ROOT/db.properties")} {
		p := s.with(file, "ann:tulip").setUp(t)
		p.n1.write(t, file, "bob:daisy")
		all := p.n2.detector.Compare(t.Context(), "idm", "n1").Differences
		isShown := func(d Difference) bool {
			return strings.Contains("ann:tulip bob:daisy", d.Key) || strings.ContainsAny(d.NodeValue+d.OwnerValue, "tuay")
		}
		if len(all) == 0 || slices.ContainsFunc(all, isShown) {
			t.Errorf("%s: %+v", file, all)
		}
	}
}

func TestPathThatTheServiceNamesGetsOnlyItsRights(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	s := tomcatSite(`R=$CATALINA_BASE/..; JAVA_OPTS="-Da=$R/public.xml -Db=$R/private.xml"; . $R/private.sh`, "", "").
		withEnv("C", "@/unit.xml").with("private.xml", "").with("private.sh", `JAVA_OPTS="$JAVA_OPTS -Dleak=$R/leak.xml"`)
	for _, c := range []struct {
		user, owner string
		want        string // For public.xml, unit.xml and leak.xml: who may write the file.
	}{
		{"nobody", "root", "root root none"},
		{"nobody", "nobody", "service root none"},
		{"", "nobody", "none root none"},
		{"", "root", "root root root"},
	} {
		p := s.setUp(t)
		for _, n := range []*node{p.n1, p.n2} {
			p.must(os.Chmod(n.path("private.xml"), 0o600))
			p.must(os.Chmod(n.path("private.sh"), 0o600))
			if c.owner == "nobody" {
				p.must(os.Chown(n.path("srv/bin/setenv.sh"), 65534, 0))
			}
			s.describe(n, c.user)
		}

		var writers []string
		for _, name := range []string{"public.xml", "unit.xml", "leak.xml"} {
			at, err := p.n2.detector.Locate(t.Context(), "idm", []FileID{{"tomcat", p.n2.path(name)}})
			p.must(err)
			switch {
			case at[0].Path == "":
				writers = append(writers, "none")
			case at[0].IsNamedByService && !at[0].IsConfigured:
				writers = append(writers, "service")
			default:
				writers = append(writers, "root")
			}
		}
		if got := strings.Join(writers, " "); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}

		// Not even a checksum of root's file is sent, unless root runs the service and has chosen the path.
		sent := p.n1.detector.HandleRequest(t.Context(), "n2", Request{Group: "idm", Version: InventoryVersion}).Inventory.Files
		sum := sent["tomcat|"+p.n1.path("private.xml")].Sum
		if isRead := sum != absent && sum != unreadable; isRead != (c.user == "" && c.owner == "root") {
			t.Errorf("%+v: the checksum is %q", c, sum)
		}
	}
}

func TestNamedPathIsNoDirectoryForASync(t *testing.T) {
	p := withOption("-Dshop.config=$ROOT/etc").setUp(t)
	at, err := p.n2.detector.Locate(t.Context(), "idm", []FileID{{"tomcat", p.n2.path("etc/shadow")}})
	if err != nil || at[0].Path != "" {
		t.Errorf("got %+v, %v", at, err)
	}
}

func TestSyncCanBringAScriptThatIsSourcedOnlyIfItExists(t *testing.T) {
	p := tomcatSite(`F=$CATALINA_BASE/../env; [ -r $F ] && . $F`, "", "").setUp(t)
	at, err := p.n2.detector.Locate(t.Context(), "idm", []FileID{{"tomcat", p.n2.path("env")}})
	if err != nil || at[0].Path == "" {
		t.Errorf("got %+v, %v", at, err)
	}
}
