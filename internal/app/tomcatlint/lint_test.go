package tomcatlint

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"hacluster/internal/app/httpd"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
)

// validTomcat returns a Tomcat that is correctly configured to run behind httpd.
func validTomcat(route string) Tomcat {
	return Tomcat{Base: "/srv/idm", Route: route, Connectors: []Connector{{Port: 8080, Address: "127.0.0.1"},
		{Port: 8009, Address: "198.18.0.11", AJP: true, HasSecret: true, SecretHash: "abc", Exposed: true}}}
}

func TestCheckTomcats(t *testing.T) {
	for name, c := range map[string]struct {
		change func(t *Tomcat, m *Member)
		want   string // Empty if no problem is expected.
	}{
		"valid":             {func(*Tomcat, *Member) {}, ""},
		"no jvmRoute":       {func(t *Tomcat, _ *Member) { t.Route = "" }, "jvmRoute is not set"},
		"the same jvmRoute": {func(t *Tomcat, m *Member) { t.Route, m.Route = "tomcat2", "tomcat2" }, "also used on tomcat2"},
		"another route":     {func(_ *Tomcat, m *Member) { m.Route = "node1" }, "but the route in Apache is node1"},
		"no secret":         {func(t *Tomcat, _ *Member) { t.Connectors[1].HasSecret = false }, "can read application files"},
		"wildcard address":  {func(t *Tomcat, _ *Member) { t.Connectors[1].Address = "::" }, "all addresses"},
		"an unset secret":   {func(t *Tomcat, _ *Member) { t.Connectors[1].SecretUnresolved = true }, "uses the property's name as the secret"},
		"another secret":    {func(t *Tomcat, _ *Member) { t.Connectors[1].SecretHash = "abd" }, "differs from the secret on tomcat2"},
		"no secret, for this machine only": {func(t *Tomcat, _ *Member) {
			t.Connectors[1] = Connector{Port: 8009, AJP: true}
		}, ""},
		"short membership": {func(t *Tomcat, _ *Member) { t.MembershipTimeout = 5 * time.Second }, "pause of 5s"},
		"own manager":      {func(t *Tomcat, _ *Member) { t.Apps = []App{{OverridesCluster: true}} }, "overrides"},
		"form login":       {func(t *Tomcat, _ *Member) { t.Apps = []App{{DropsLogins: true}} }, "persistAuthentication"},
		"not distributable": {func(t *Tomcat, _ *Member) {
			t.ReplicatesSessions, t.Apps = true, []App{{Path: "/idm"}}
		}, "<distributable/>"},
		"packed":           {func(t *Tomcat, _ *Member) { t.Apps = []App{{Path: "/idm", Packed: true}} }, "unpackWARs"},
		"no reply timeout": {func(_ *Tomcat, m *Member) { m.NoReplyTimeout = true }, "waits indefinitely"},
	} {
		one, other := validTomcat("tomcat1"), validTomcat("tomcat2")
		at := netip.MustParseAddr("198.18.0.11")
		m := Member{StatusURL: "http://web/jk", Member: httpd.Member{Name: "one", Route: "tomcat1", Port: 8009},
			Addresses: []netip.Addr{at}}
		c.change(&one, &m)
		found := CheckTomcats(map[string]Facts{"tomcat1": {Addresses: []netip.Addr{at}, Tomcats: []Tomcat{one}},
			"tomcat2": {Tomcats: []Tomcat{other}}}, []Member{m})
		reported := ""
		for _, f := range found {
			if f.IsProblem {
				reported += f.Text + "\n"
			}
		}
		if (reported == "") != (c.want == "") || !strings.Contains(reported, c.want) {
			t.Errorf("%s: reported %q, want %q", name, reported, c.want)
		}
	}
}

const serverXML = `<?xml version="1.0" encoding="ISO-8859-1"?>
<Server port="-1"><Service name="Catalina">
  <Connector port="${http.port}" protocol="HTTP/1.1"/>
  <Connector port="${ajp.port:-8009}" protocol="org.apache.coyote.ajp.AjpNioProtocol" address="127.0.0.1"
    secret="${s}"/>
  <Engine name="Catalina" defaultHost="localhost" jvmRoute="${node}">
    <Host name="localhost" appBase="webapps" unpackWARs="false">
      <Cluster className="org.apache.catalina.ha.tcp.SimpleTcpCluster"/>
    </Host>
  </Engine>
</Service></Server>`

func TestSecretsOfPropertiesAreNotShown(t *testing.T) {
	base := t.TempDir()
	for file, text := range map[string]string{"server.xml": strings.ReplaceAll(serverXML, "${node}", "${db.password}"),
		"catalina.properties": "db.password=GEHEIM\n"} {
		file = filepath.Join(base, "conf", file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	got := process{options: []string{"-Dcatalina.base=" + base}}.readConfig(nil)
	if strings.Contains(fmt.Sprint(got), "GEHEIM") {
		t.Errorf("the result leaks a secret: %+v", got)
	}
	if !slices.ContainsFunc(got.Connectors, func(c Connector) bool { return c.SecretUnresolved }) {
		t.Errorf("the property of the AJP secret is not set, and that is not noticed: %+v", got.Connectors)
	}
}

func TestHostsAndConnectorsAreBounded(t *testing.T) {
	base := t.TempDir()
	if err := os.CopyFS(base, fstest.MapFS{"webapps/a.war": {}, "conf/server.xml": {Data: []byte("<Server><Service>" +
		strings.Repeat(`<Connector port="1"/>`, 1000) + "<Engine>" + strings.Repeat(`<Host unpackWARs="false"/>`, 1000) +
		"</Engine></Service></Server>")}}); err != nil {
		t.Fatal(err)
	}
	got := process{options: []string{"-Dcatalina.base=" + base}}.readConfig(nil)
	if len(got.Apps) != 1 || len(got.Connectors) != maxConnectors {
		t.Errorf("%d applications, %d ports", len(got.Apps), len(got.Connectors))
	}
}

func TestHungReadTimesOut(t *testing.T) {
	readGuard <- struct{}{} // Simulate an earlier read that hangs.
	defer func() { <-readGuard }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, looked := CollectFacts(ctx, nil)
	_, tried := Session{}.SendTestRequest(ctx, nil)
	if !errors.Is(looked, fsutil.ErrTimeout) || !errors.Is(tried, fsutil.ErrTimeout) {
		t.Errorf("errors = %v and %v, want ErrTimeout twice", looked, tried)
	}
}

func TestReadConfig(t *testing.T) {
	base := t.TempDir()
	for file, text := range map[string]string{"conf/server.xml": serverXML,
		"conf/catalina.properties":       "# node=none\nnode = tomcat1\nhttp.port=8081\ns=well\n",
		"webapps/idm#ui/WEB-INF/web.xml": "<web-app><distributable/></web-app>",
		"webapps/ROOT/WEB-INF/web.xml":   "<web-app/>", "webapps/op##2.war": "", "webapps/docs/cluster-howto.html": ""} {
		file = filepath.Join(base, file)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got := process{options: []string{"java", "-Dcatalina.base=" + base, "-Dnode=old"}}.readConfig(nil)
	want := Tomcat{Base: base, Route: "tomcat1", ReplicatesSessions: true, Sessions: installation.StorageLocal,
		Connectors: []Connector{{Port: 8081},
			{Port: 8009, Address: "127.0.0.1", AJP: true, HasSecret: true, SecretHash: shortHash("well")}},
		MembershipTimeout: 3 * time.Second,
		Apps:              []App{{Path: "/"}, {Path: "/idm/ui", Distributable: true}, {Path: "/op", Packed: true}}}
	want.Contexts = []Context{{Path: "/"}, {Path: "/idm/ui"}, {Path: "/op"}}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("read\n%+v, want\n%+v", got, want)
	}
	if err := os.Remove(filepath.Join(base, "conf/server.xml")); err != nil {
		t.Fatal(err)
	}
	if got := (process{options: []string{"-Dcatalina.base=" + base}}).readConfig(nil); got.ReadError == "" {
		t.Error("ReadError is empty although server.xml is missing")
	}
}

func FuzzSettings(f *testing.F) {
	f.Add(serverXML)
	f.Fuzz(func(t *testing.T, text string) {
		install(t, map[string]string{"conf/server.xml": text, "webapps/a/WEB-INF/web.xml": text}, "-Dnode=${node}").readConfig(nil)
	})
}

// The request follows redirects to the login page. A Tomcat that does not know a session creates a new one.
func TestSessionRequest(t *testing.T) {
	const id = "0123456789ABCDEF0123456789ABCDEF"
	page := func(knows string) *url.URL {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/idm/" {
				http.Redirect(w, r, "https://idm.example.com/idm/login?from=/", http.StatusFound)
				return
			}
			if k, err := r.Cookie("SID"); err == nil && strings.HasPrefix(k.Value, knows) {
				http.SetCookie(w, &http.Cookie{Name: "SID", Value: knows + ".tomcat2"}) // Same session, new jvmRoute.
				return
			}
			http.SetCookie(w, &http.Cookie{Name: "SID", Value: id + ".tomcat1"})
		}))
		t.Cleanup(s.Close)
		u, err := url.Parse(s.URL)
		if err != nil {
			t.Fatal(err)
		}
		return u
	}
	made, err := Session{Page: "/idm/"}.request(t.Context(), page("none"))
	if err != nil || made.Cookie != "SID="+id+".tomcat1" || made.Page != "/idm/login?from=/" {
		t.Fatalf("made %+v, %v", made, err)
	}
	if _, err := made.request(t.Context(), page(id)); err != nil {
		t.Errorf("known session was not recognized: %v", err)
	}
	stranger := strings.Repeat("F", 32)
	made.Cookie = "SID=" + stranger
	if _, err := made.request(t.Context(), page("none")); err == nil {
		t.Error("unknown session caused no error")
	}
}

func TestCheckSessions(t *testing.T) { synctest.Test(t, testCheckSessions) }

func testCheckSessions(t *testing.T) {
	two := Tomcat{Base: "/srv/idm", ReplicatesSessions: true, Apps: []App{{Path: "/idm", Distributable: true}, {Path: "/op"}}}
	nodes := map[string]Facts{"a": {Tomcats: []Tomcat{two}}, "b": {Tomcats: []Tomcat{two}}, "witness": {}}
	for _, lost := range []bool{false, true} {
		asked := ""
		found := CheckSessions(t.Context(), nodes, func(_ context.Context, node string, s Session) (Session, error) {
			asked += node
			if s.Cookie != "" && s.Cookie != "made on "+node && lost {
				return s, errSessionUnknown
			}
			s.Cookie = "made on " + node
			return s, nil
		})
		want := "aabbba"
		if lost {
			want = "aabbbbaa" // Each lookup is retried once.
		}
		if asked != want || len(found) != 2 ||
			found[0].IsProblem != lost {
			t.Errorf("asked %s, want %s: %+v", asked, want, found)
		}
	}
}

func TestCheckClocks(t *testing.T) {
	asked := time.Unix(1_000_000, 0)
	for there, want := range map[time.Duration]string{0: "in sync", 3 * time.Second: "in sync",
		3900 * time.Millisecond: "in sync", 5 * time.Second: "2s ahead", -90 * time.Second: "1m30s behind"} {
		f := CheckClocks(map[string]Facts{"n": {Now: asked.Add(there), RequestedAt: asked, ReceivedAt: asked.Add(3 * time.Second)},
			"self": {}})
		if len(f) != 1 || f[0].IsProblem != (want != "in sync") || !strings.Contains(f[0].Text, want) {
			t.Errorf("%v: %+v, want %q", there, f, want)
		}
	}
}

func TestColdPairNeedsNoRouteForItsAJPPort(t *testing.T) {
	found := CheckTomcats(map[string]Facts{"tomcat1": {Tomcats: []Tomcat{validTomcat("")}}, "tomcat2": {}}, nil)
	for _, f := range found {
		if f.IsProblem {
			t.Error(f.Text)
		}
	}
}
