package tomcatlint

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/httpd"
	"hacluster/internal/app/installation"
	"hacluster/internal/core/catalog"
)

// install writes the files of a Tomcat, in which BASE stands for its directory, and returns its process.
func install(t *testing.T, files map[string]string, options ...string) process {
	t.Helper()
	base := t.TempDir()
	for name, text := range files {
		name = filepath.Join(base, name)
		text = strings.ReplaceAll(text, "BASE", filepath.ToSlash(base))
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return process{options: append([]string{"java", "-Dcatalina.base=" + base}, options...),
		environment: map[string]string{"ROUTE": "n1", "AJP_SECRET": "s", "JDK_JAVA_OPTIONS": "-Xss1m -Dhttp=8082"}}
}

func service(content string) string { return "<Server><Service>" + content + "</Service></Server>" }

func TestOtherLayouts(t *testing.T) {
	const (
		sourceProperty    = "org.apache.tomcat.util.digester.PROPERTY_SOURCE"
		environmentSource = "org.apache.tomcat.util.digester.EnvironmentPropertySource"

		main    = "conf/server.xml"
		fromEnv = `<Connector protocol="AJP/1.3" port="8009" secret="${AJP_SECRET}"/><Engine jvmRoute="${ROUTE}"/>`
	)
	type files = map[string]string
	http := []Connector{{Port: 8082}}
	for name, c := range map[string]struct {
		files   files
		options []string
		want    Tomcat
	}{
		"environment source": {files{main: service(fromEnv)}, []string{"-D" + sourceProperty + "=" + environmentSource},
			Tomcat{Route: "n1", Connectors: []Connector{{Port: 8009, AJP: true, HasSecret: true, SecretHash: shortHash("s")}}}},
		"environment without its source": {files{main: service(`<Engine jvmRoute="${ROUTE}"/>`)}, nil, Tomcat{Route: "${ROUTE}"}},
		"custom source": {files{main: service(fromEnv), "conf/catalina.properties": sourceProperty + "=example.Vault"}, nil,
			Tomcat{Route: "${ROUTE}", Unknown: []string{"jvmRoute", "secret"}, Connectors: []Connector{{Port: 8009, AJP: true, HasSecret: true}}}},
		"empty default secret": {files{main: service(`<Connector protocol="AJP/1.3" port="8009" secret="${ajp.secret:-}"/>`)}, nil,
			Tomcat{Connectors: []Connector{{Port: 8009, AJP: true}}}},
		"option in a variable": {files{main: service(`<Connector port="${http}"/>`)}, nil, Tomcat{Connectors: http}},
		"undefined port":       {files{main: service(`<Connector port="${other}"/>`)}, nil, Tomcat{Unknown: []string{"port"}}},
		"port offset": {files{main: `<Server portOffset="2"><Service><Connector port="8080"/></Service></Server>`}, nil,
			Tomcat{Connectors: http}},
		"another file": {files{"conf/b.xml": service(`<Connector port="8082"/>`)}, []string{"-config", "conf/b.xml"},
			Tomcat{Connectors: http}},
		"ISO 8859-1": {files{main: `<?xml version="1.0" encoding="ISO-8859-1"?>` +
			"<Server info=\"M\xfcller\"><Service><Connector port=\"8082\"/></Service></Server>"}, nil,
			Tomcat{Connectors: http}},
		"entities": {files{main: `<!DOCTYPE s [<!ENTITY port "8082"> <!ENTITY web SYSTEM "web.inc">
			<!ENTITY engine SYSTEM 'file:BASE/engine.inc'> <!ENTITY gone SYSTEM "gone">]>` + service(`&web;&engine;<!-- &gone; -->`),
			"conf/web.inc": `<Connector port="&port;" x="&quot;"/>`, "engine.inc": `<Engine jvmRoute="n1"/>`}, nil,
			Tomcat{Route: "n1", Connectors: http}},
		"recursive entity": {files{main: `<!DOCTYPE s [<!ENTITY a "&a;&a;">]>` + service("&a;")}, nil,
			Tomcat{ReadError: "server.xml includes too much text"}},
		"contexts": {files{main: service(`<Engine><Host name="h" appBase="apps"><Context path="" docBase="shop.war"/></Host></Engine>`),
			"apps/ROOT/WEB-INF/web.xml": "<web-app/>", "conf/Catalina/h/a#b.xml": `<Context docBase="${catalina.base}/elsewhere"/>`,
			"elsewhere/WEB-INF/web.xml": "<web-app><distributable/></web-app>"}, nil,
			Tomcat{Sessions: installation.StorageLocal, Apps: []App{{Path: "/"}, {Path: "/a/b", Distributable: true}}, Contexts: []Context{{"h", "/"}, {"h", "/a/b"}}}},
		"no WEB-INF": {files{main: service(`<Engine defaultHost="h"><Host name="h"/></Engine>`),
			"webapps/shop.war": "", "webapps/shop/index.jsp": "", "webapps/README": ""}, nil,
			Tomcat{Contexts: []Context{{Path: "/shop"}}}},
	} {
		got := install(t, c.files, c.options...).readConfig(nil)
		got.Base = ""
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s:\ngot  %+v\nwant %+v", name, got, c.want)
		}
	}
}

func TestRoutePropertyCountsOnlyBeforeTomcat10_1(t *testing.T) {
	for version, want := range map[string]string{"9.0.98.0": "n1", "10.0.27.0": "n1", "10.1.6.0": "", "11.0.2.0": ""} {
		var jar strings.Builder
		archive := zip.NewWriter(&jar)
		entry, err := archive.Create("org/apache/catalina/util/ServerInfo.properties")
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(entry, "server.number="+version)
		archive.Close()

		tomcat := install(t, map[string]string{"conf/server.xml": service("<Engine/>"), "lib/catalina.jar": jar.String()}, "-DjvmRoute=n1")
		if got := tomcat.readConfig(nil).Route; got != want {
			t.Errorf("Tomcat %s has the route %q", version, got)
		}
	}
}

// listen opens a port that responds to a CPING with reply, and then closes the connection.
func listen(t *testing.T, reply string) netip.AddrPort {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = io.ReadFull(conn, make([]byte, 5))
			_, _ = io.WriteString(conn, reply)
			conn.Close()
		}
	}()
	return netip.MustParseAddrPort(l.Addr().String())
}

func TestConnectorsAreJudgedByWhatTheyDo(t *testing.T) {
	working, refused := listen(t, "AB\x00\x01\x09"), listen(t, "")
	for want, connectors := range map[catalog.Code][]Connector{
		"":                            {{Port: int(working.Port()), AJP: true}, {Port: int(refused.Port()), Address: "localhost"}},
		catalog.ConnectorLacksSecret:  {{Port: int(refused.Port()), AJP: true}},
		catalog.ConnectorUnresponsive: {{Port: int(refused.Port()), AJP: true, SecretOptional: true}},
		catalog.ConnectorNotListening: {{Port: 1}},
		catalog.ConnectorNotBound:     {{Port: int(working.Port()), Address: "198.18.0.100"}},
	} {
		for _, c := range connectors {
			c.observe([]netip.AddrPort{working, refused})
			found := CheckTomcats(map[string]Facts{"n1": {Tomcats: []Tomcat{{Connectors: []Connector{c}}}}}, nil)
			if c.failure() != want || len(found) != 1 || found[0].IsProblem != (want != "") || found[0].NotChecked {
				t.Errorf("%+v: failure %q, want %q: %+v", c, c.failure(), want, found)
			}
		}
	}
}

func TestIncompleteFactsDoNotPass(t *testing.T) {
	edited := install(t, map[string]string{"conf/server.xml": service("")})
	edited.started = time.Now().Add(-time.Hour)
	exposed := []Connector{{Port: 8009, Address: "198.18.0.11", AJP: true, HasSecret: true, Exposed: true, State: Listening}}
	for name, tomcat := range map[string]Tomcat{
		"unreadable":    {ReadError: "permission denied"},
		"edited":        edited.readConfig(nil),
		"unknown ports": {Connectors: []Connector{{Port: 8080}}},
		"unknown route": {Route: "${ROUTE}", Unknown: []string{routeAttribute}, Connectors: exposed},
	} {
		found := CheckTomcats(map[string]Facts{"n1": {Tomcats: []Tomcat{tomcat}}, "n2": {Tomcats: []Tomcat{tomcat}}}, nil)
		if len(found) != 2 || !found[0].NotChecked || found[0].IsProblem {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func TestStickiness(t *testing.T) {
	for name, c := range map[string]struct {
		balancer   httpd.Member
		cookie     string // NODE stands for the name of the node.
		replicates bool
		want       []string // The findings other than passed checks of a Tomcat.
	}{
		"sticky":                 {cookie: "JSESSIONID=A.NODE", want: []string{"sticky ok"}},
		"not sticky":             {balancer: httpd.Member{NotSticky: true}, want: []string{"sticky problem"}},
		"not sticky, replicated": {balancer: httpd.Member{NotSticky: true}, replicates: true},
		"no session":             {want: []string{"sticky not checked"}},
		"renamed cookie":         {cookie: "SID=A.NODE", want: []string{"sticky not checked"}},
		"renamed in both":        {balancer: httpd.Member{SessionCookie: "SID"}, cookie: "SID=A.NODE", want: []string{"sticky ok"}},
		"cookie of Apache": {balancer: httpd.Member{SessionCookie: "ROUTEID"}, cookie: "JSESSIONID=A",
			want: []string{"sticky not checked"}},
		"the route is only in the file": {cookie: "JSESSIONID=A", want: []string{"tomcat problem", "tomcat problem"}},
	} {
		nodes := map[string]Facts{}
		var members []Member
		for node, address := range map[string]string{"n1": "198.18.0.11", "n2": "198.18.0.12"} {
			at := []netip.Addr{netip.MustParseAddr(address)}
			nodes[node] = Facts{Addresses: at, Tomcats: []Tomcat{{Route: node, ReplicatesSessions: c.replicates,
				Apps: []App{{Path: "/", Distributable: true}}, Connectors: []Connector{{Port: 8080, State: Listening}}}}}
			m := Member{Member: c.balancer, Addresses: at}
			m.Route, m.Port = node, 8080
			members = append(members, m)
		}
		ObserveSessions(t.Context(), nodes, members, func(_ context.Context, node string, s Session) (Session, error) {
			if c.cookie == "" {
				return s, errNoSession
			}
			return Session{Cookie: strings.ReplaceAll(c.cookie, "NODE", node)}, nil
		})
		var got []string
		for _, f := range slices.Concat(CheckTomcats(nodes, members), CheckStickiness(nodes, members)) {
			switch {
			case f.IsProblem:
				got = append(got, f.Check+" problem")
			case f.NotChecked:
				got = append(got, f.Check+" not checked")
			case f.Check == "sticky":
				got = append(got, "sticky ok")
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
