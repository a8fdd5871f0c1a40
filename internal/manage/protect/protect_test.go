package protect

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unicode"

	"github.com/google/go-cmp/cmp"

	"hacluster/health"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// pages maps "HOST/PATH", "/PATH" or "*" to a response: a status code, "file", "html", "slow", "session" or the target of
// a redirect. All other pages are missing.
type pages map[string]string

// A rig runs real web servers. The texts of a test refer to their ports by placeholders such as "{a}".
type rig struct {
	t     *testing.T
	ports map[string]int
}

func newRig(t *testing.T) *rig { return &rig{t: t, ports: map[string]int{}} }

func (r *rig) expand(text string) string {
	for name, port := range r.ports {
		text = strings.ReplaceAll(text, name, strconv.Itoa(port))
	}
	return text
}

func (r *rig) handler(all pages) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		host, _, _ := strings.Cut(req.Host, ":")
		response := "404"
		for _, key := range []string{"*", req.URL.Path, host + req.URL.Path, req.Header.Get("X-Forwarded-Proto") + ":" + req.URL.Path} {
			if all[key] != "" {
				response = all[key]
			}
		}
		switch status, err := strconv.Atoi(response); {
		case err == nil:
			http.Error(w, "text", status)
		case response == "file":
			w.Header().Set("ETag", `"1"`)
			http.ServeContent(w, req, "", time.Now(), strings.NewReader("<html>"))
		case response == "html":
			fmt.Fprint(w, "<html>")
		case response == "slow":
			time.Sleep(slowPage)
		case response == "session":
			http.SetCookie(w, &http.Cookie{Name: "JSESSIONID", Value: req.RemoteAddr})
		default:
			http.Redirect(w, req, r.expand(response), http.StatusFound)
		}
	}
}

// listen adds a port to a service. It speaks HTTPS if conf is not nil.
func (r *rig) listen(s *Service, placeholder string, conf *tls.Config, handler http.Handler) *httptest.Server {
	server := httptest.NewUnstartedServer(handler)
	port := netip.MustParseAddrPort(server.Listener.Addr().String()).Port()
	r.ports[placeholder] = int(port)
	s.Listeners = append(s.Listeners, netip.AddrPortFrom(netip.IPv4Unspecified(), port))

	server.Config.ErrorLog, server.TLS = log.New(io.Discard, "", 0), conf
	if conf != nil {
		server.StartTLS()
	} else {
		server.Start()
	}
	r.t.Cleanup(server.Close)
	return server
}

func newService(unit string, contexts ...string) Service {
	s := Service{Unit: unit + ".service", Kind: resources.KindSystemd, IsProxy: unit == "nginx"}
	for _, c := range contexts {
		host, path, _ := strings.Cut(c, "/")
		s.Tomcat.Contexts = append(s.Tomcat.Contexts, tomcatlint.Context{Host: host, Path: "/" + path})
	}
	return s
}

// propose does what hactl does, and returns the group as the agent would read it.
func (r *rig) propose(m Machine, req Request, users string) (Group, config.Group, error) {
	req.Name, req.VIP, req.Standby = "web", netip.MustParsePrefix("10.0.0.5/24"), cluster.StandbyCold
	req.Owners = []string{"tomcat1", "tomcat2"}
	if users != "" {
		req.URL = parseURL(r.expand(users))
	}
	if m.Connections == nil {
		m.Connections = func() []Connection { return nil }
	}
	g, err := Propose(r.t.Context(), m, req)
	if err != nil {
		return g, config.Group{}, err
	}
	parsed, err := config.ParseCluster("", []byte(NewConfig("idm")+g.TOML()), config.Environment{})
	if err != nil {
		r.t.Fatalf("%v in:\n%s", err, g.TOML())
	}
	err = g.RunProbes(r.t.Context(), parsed.Groups[0])
	checks, _ := g.Coverage(parsed.Groups[0])
	if out := fmt.Sprint(g.TOML(), g.Warnings, checks); strings.ContainsFunc(out, func(c rune) bool { return c != '\n' && !unicode.IsPrint(c) }) {
		r.t.Errorf("unprintable output: %q", out)
	}
	return g, parsed.Groups[0], err
}

// expect compares the probes, and requires one warning for each of the given phrases.
func (r *rig) expect(g Group, parsed config.Group, probes string, warnings ...string) {
	r.t.Helper()
	var got []string
	for _, res := range parsed.Resources {
		for _, s := range res.Probes {
			line := strings.Replace(describeRequest(s), "://127.0.0.1", "", 1)
			if s.AlertOnly {
				line += " alerts"
			}
			got = append(got, line)
		}
	}
	if diff := cmp.Diff(r.expand(probes), strings.Join(got, ", ")); diff != "" {
		r.t.Errorf("probes (-want +got):\n%s", diff)
	}
	if !slices.EqualFunc(g.Warnings, warnings, strings.Contains) {
		r.t.Errorf("got the warnings %q, want %q", g.Warnings, warnings)
	}
}

func TestProbesOfOneService(t *testing.T) {
	for name, c := range map[string]struct {
		contexts        string
		a, b, s         pages // Two HTTP ports and an HTTPS port.
		url             string
		probes, warning string
		err             error
	}{
		"login redirect and status page": {contexts: "/", a: pages{"/": "/login", "/login": "200", "/status": "200"},
			probes: "http:{a}/, http:{a}/status"},
		"every path redirects to the login": {a: pages{"*": "/login", "/login": "200"}, probes: "http:{a}/"},
		"forced HTTPS": {contexts: "/app", a: pages{"/app/": "https://127.0.0.1:{s}/app/"}, s: pages{"/app/": "200"},
			url: "http://10.0.0.5:{a}/app/", probes: "https:{s}/app/"},
		"HTTP and HTTPS":          {a: pages{"/": "200"}, s: pages{"/": "200"}, probes: "https:{s}/"},
		"name of the certificate": {s: pages{"/": "file", "example.com/": "200"}, probes: "https:{s}/ (as example.com:{s})"},
		"readiness page": {a: pages{"/actuator/health": "200", "/actuator/health/readiness": "200"},
			probes: "http:{a}/actuator/health/readiness, http:{a}/actuator/health alerts"},
		"management port": {a: pages{"/": "200"}, b: pages{"/actuator/health": "200"}, probes: "http:{a}/, http:{b}/actuator/health"},
		"context path of an embedded server": {a: pages{"/cas/login": "200", "/cas/actuator/health": "200"},
			url: "http://10.0.0.5:{a}/cas/login", probes: "http:{a}/cas/login, http:{a}/cas/actuator/health"},
		"failing health page":             {a: pages{"/": "200", "/health": "503"}, probes: "http:{a}/", warning: "fails now"},
		"403 with a login page":           {a: pages{"*": "403", "/login": "200"}, probes: "http:{a}/, http:{a}/login"},
		"401 everywhere":                  {a: pages{"*": "401"}, probes: "http:{a}/", warning: "401"},
		"no page":                         {a: pages{}, probes: "http:{a}/", warning: "404"},
		"static start page":               {a: pages{"/": "file"}, probes: "http:{a}/", warning: "with --url. If the application is on another server"},
		"single-page application":         {a: pages{"*": "html", "/api/health": "200"}, probes: "http:{a}/, http:{a}/api/health"},
		"slow page":                       {a: pages{"/": "slow"}, probes: "http:{a}/", warning: "slow"},
		"a session per request":           {a: pages{"/": "session"}, probes: "http:{a}/", warning: "cookie"},
		"single sign-on":                  {a: pages{"/": "https://sso.invalid/auth?client=1", "/auth": "200"}, probes: "http:{a}/", warning: "redirect"},
		"canonical name":                  {a: pages{"/": "http://wiki.invalid/", "wiki.invalid/": "200"}, probes: "http:{a}/ (as wiki.invalid:{a})"},
		"name of one member":              {a: pages{"/": "http://tomcat1.invalid:{a}/start", "/start": "200"}, probes: "http:{a}/start"},
		"redirect to the port of a proxy": {a: pages{"/": "https://127.0.0.1:1/start;jsessionid=1", "/start": "200"}, probes: "http:{a}/start"},
		"HTTPS ends at a proxy":           {a: pages{"*": "https://127.0.0.1:1/", "https:/": "200"}, probes: "http:{a}/"},
		"welcome page": {contexts: "/ /files /idm", a: pages{"/": "file", "/files/": "file", "/idm/": "200"},
			probes: "http:{a}/idm/, http:{a}/files/ alerts"},
		"URL of the welcome page": {contexts: "/ /idm", a: pages{"/": "file", "/idm/": "200"}, url: "http://10.0.0.5:{a}",
			probes: "http:{a}/idm/"},
		"root leads to the application": {contexts: "/ /idm", a: pages{"/": "/idm/", "/idm/": "200"}, probes: "http:{a}/idm/"},
		"virtual host":                  {contexts: "/ shop.invalid/", a: pages{"/": "file", "shop.invalid/": "200"}, probes: "http:{a}/ (as shop.invalid:{a})"},
		"one of two is broken":          {contexts: "/a /b", a: pages{"/a/": "500", "/b/": "200"}, probes: "http:{a}/b/", warning: "no probe"},
		"URL chooses the application": {contexts: "/a /b", a: pages{"/a/": "200", "app.invalid/b/x": "200"}, url: "http://app.invalid:{a}/b/x",
			probes: "http:{a}/b/x (as app.invalid:{a}), http:{a}/a/ (as app.invalid:{a}) alerts"},
		"hostile names": {contexts: "\"@x\x1b/\"\x1b[2J", a: pages{"/\"\x1b[2J/": "200", "/\"\x1b[2J/health": "200"},
			probes: "http:{a}/%22%1B%5B2J/, http:{a}/%22%1B%5B2J/health"},

		"broken beside a welcome page": {contexts: "/ /idm", a: pages{"/": "file", "/idm/": "503"}, err: ErrNoPage},
		"broken behind a redirect":     {a: pages{"/": "/login", "/login": "503"}, err: ErrNoPage},
		"wrong path":                   {a: pages{"/": "200"}, url: "http://app.invalid:{a}/typo", err: ErrURLFails},
		"wrong scheme":                 {a: pages{"/": "200"}, url: "https://app.invalid:{a}/", err: ErrURLFails},
		"wrong port":                   {a: pages{"/": "200"}, url: "http://127.0.0.1:1/", err: ErrURLFails},
		"redirect to a missing page":   {a: pages{"/": "/gone"}, url: "http://app.invalid:{a}/", err: ErrURLFails},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, s := newRig(t), newService("app", strings.Fields(c.contexts)...)
			if c.b != nil {
				r.listen(&s, "{b}", nil, r.handler(c.b))
			}
			if c.s != nil {
				r.listen(&s, "{s}", &tls.Config{}, r.handler(c.s))
			}
			if c.a != nil {
				r.listen(&s, "{a}", nil, r.handler(c.a))
			}
			slices.Reverse(s.Listeners)

			g, parsed, err := r.propose(Machine{Services: []Service{s}}, Request{}, c.url)
			if failure, ok := errors.AsType[*UnitError](err); !errors.Is(err, c.err) || ok && len(failure.Tried) == 0 {
				t.Fatalf("got %#v, want %v with the requests", err, c.err)
			}
			if c.warning == "" {
				r.expect(g, parsed, c.probes)
			} else {
				r.expect(g, parsed, c.probes, c.warning)
			}
		})
	}
}

func TestProbeNoticesAFailureBehindARedirect(t *testing.T) {
	r, s := newRig(t), newService("app")
	var login atomic.Value
	login.Store("200")
	r.listen(&s, "{a}", nil, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.handler(pages{"/": "/login", "/login": login.Load().(string), "/api/health": "200"})(w, req)
	}))
	_, parsed, err := r.propose(Machine{Services: []Service{s}}, Request{}, "")
	if err != nil {
		t.Fatal(err)
	}

	login.Store("503")
	probes := parsed.Resources[0].Probes
	if result := health.NewProbe(probes[0], nil).Check(t.Context()); !result.Outcome.Failed() {
		t.Errorf("got %+v", result)
	}
	if probes[1].Application != "ROOT" {
		t.Errorf("the health page belongs to the application %q", probes[1].Application)
	}
}

func TestSlowFirstRequestDoesNotRaiseTheTimeout(t *testing.T) {
	t.Parallel()
	r, s := newRig(t), newService("app")
	compile := sync.OnceFunc(func() { time.Sleep(verySlowPage) })
	r.listen(&s, "{a}", nil, http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/" {
			compile()
		}
	}))
	if g, _, err := r.propose(Machine{Services: []Service{s}}, Request{}, ""); err != nil || g.Resources[0].Probes[0].Timeout != 0 {
		t.Errorf("error %v in:\n%s", err, g.TOML())
	}
}

func TestClientCertificate(t *testing.T) {
	r, s := newRig(t), newService("app")
	server := r.listen(&s, "{s}", &tls.Config{ClientAuth: tls.RequireAnyClientCert}, r.handler(pages{"/": "200"}))
	m := Machine{Services: []Service{s}}
	if _, _, err := r.propose(m, Request{}, ""); !errors.Is(err, health.ErrClientCertificateRequired) {
		t.Errorf("without a certificate: %v", err)
	}

	file := filepath.Join(t.TempDir(), "client.pem")
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	content := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	if err := errors.Join(err, os.WriteFile(file, content, 0o600)); err != nil {
		t.Fatal(err)
	}
	g, parsed, err := r.propose(m, Request{CertFile: file, KeyFile: file}, "")
	if err != nil {
		t.Fatal(err)
	}
	r.expect(g, parsed, "https:{s}/", "Do not copy them to a witness")
}

func TestWaysToTheService(t *testing.T) {
	r := newRig(t)
	app, nginx, raw := newService("app", "/app"), newService("nginx"), newService("raw")
	r.listen(&app, "{a}", nil, r.handler(pages{"/app/": "200"}))
	r.listen(&nginx, "{p}", &tls.Config{}, r.handler(pages{"/": "200"}))
	r.listen(&nginx, "{q}", nil, r.handler(pages{"*": "https://app.invalid:{p}/"}))
	r.listen(&raw, "{r}", nil, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	at := func(address string) netip.AddrPort { return netip.MustParseAddrPort(r.expand(address)) }
	boundTo := func(s Service, address string) []Service {
		s.Listeners = []netip.AddrPort{at(address)}
		return []Service{s}
	}
	pooled := func() []Connection { return []Connection{{at("127.0.0.1:9"), at("127.0.0.1:{a}"), nginx.Unit}} }
	old := func() []Connection { return []Connection{{at("127.0.0.1:{a}"), at("127.0.0.1:9"), ""}} }
	var client uint16
	closed := func() []Connection {
		client++
		return []Connection{{at("127.0.0.1:{a}"), at(fmt.Sprint("127.0.0.1:", client)), ""}}
	}
	ajp := newService("app", "/app")
	ajp.Tomcat.Connectors = []tomcatlint.Connector{{Port: 8009, AJP: true}}
	apps, proxies := []Service{app}, []Service{nginx}
	const direct, both = "http:{a}/app/", "http:{a}/app/, https:{p}/"

	for name, c := range map[string]struct {
		machine                Machine
		url, probes, verifyURL string
		warnings               []string
	}{
		"proxy with a pool":    {machine: Machine{Services: boundTo(app, "127.0.0.1:{a}"), Proxies: proxies, Connections: pooled}, probes: both},
		"proxy without a pool": {machine: Machine{Services: apps, Proxies: proxies, Connections: closed}, probes: both},
		"unrelated web server": {machine: Machine{Services: apps, Proxies: proxies, Connections: old}, probes: direct,
			warnings: []string{"nginx.service"}},
		"named proxy": {machine: Machine{Services: []Service{nginx, app}}, probes: both},
		"URL of the proxy": {machine: Machine{Services: apps, Proxies: proxies, Connections: pooled},
			url: "https://10.0.0.5:{p}/", probes: both},
		"URL bypasses the proxy": {machine: Machine{Services: apps, Proxies: proxies, Connections: pooled},
			url: "http://10.0.0.5:{a}/app/", probes: direct},
		"load balancer":           {machine: Machine{Services: apps}, url: "https://127.0.0.1:{p}/", probes: direct, warnings: []string{"load balancer"}},
		"loopback":                {machine: Machine{Services: boundTo(app, "127.0.0.1:{a}")}, probes: direct, warnings: []string{"all addresses"}},
		"loopback AJP":            {machine: Machine{Services: boundTo(ajp, "127.0.0.1:8009")}, warnings: []string{"No probe", "without a proxy"}},
		"bound to the virtual IP": {machine: Machine{Services: boundTo(nginx, "10.0.0.5:8117")}, verifyURL: "http://10.0.0.5:8117/"},
		"REDIRECT": {machine: Machine{Services: apps, PortRules: []PortRule{{80, r.ports["{a}"], true}}}, probes: direct,
			verifyURL: "http://10.0.0.5/app/", warnings: []string{"DNAT"}},
		"DNAT": {machine: Machine{Services: apps, PortRules: []PortRule{{80, r.ports["{a}"], false}}}, url: "http://10.0.0.5/app/",
			probes: direct, verifyURL: "http://10.0.0.5/app/"},
		"loopback AJP behind a proxy": {machine: Machine{Services: append(boundTo(ajp, "127.0.0.1:8009"), nginx)}, probes: "https:{p}/",
			warnings: []string{"app gets no probe", "no HTTP connector", "No probe"}},
		"another protocol": {machine: Machine{Services: []Service{raw}}, probes: "TCP port {r}", warnings: []string{"only connects"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := &rig{t: t, ports: r.ports}
			g, parsed, err := r.propose(c.machine, Request{}, c.url)
			if err != nil || parsed.VerifyURL != c.verifyURL {
				t.Fatalf("error %v, verify_url %q", err, parsed.VerifyURL)
			}
			r.expect(g, parsed, c.probes, c.warnings...)
		})
	}

	for group, want := range map[string]error{"": ErrNotForwarded, "other": ErrProxyInGroup} {
		nginx.Group = group
		machine := Machine{Services: apps, Proxies: []Service{nginx}, Connections: old}
		if _, _, err := r.propose(machine, Request{}, "https://10.0.0.5:{p}/"); !errors.Is(err, want) {
			t.Errorf("with the proxy in group %q: got %v, want %v", group, err, want)
		}
	}
}

func TestDependencies(t *testing.T) {
	s := newService("app")
	s.Listeners = []netip.AddrPort{netip.MustParseAddrPort("10.0.0.5:8080")}
	local := netip.MustParseAddrPort("10.0.0.11:40000")
	connections := []Connection{
		{s.Listeners[0], netip.MustParseAddrPort("10.0.9.9:50000"), s.Unit}, // a client
		{local, netip.MustParseAddrPort("10.0.9.9:5432"), "other.service"},
	}
	for remote := range strings.FieldsSeq("10.0.1.1:5432 [2001:db8::1]:636 10.0.1.1:5432 10.0.1.2:25 127.0.0.1:3306 10.0.0.12:389") {
		connections = append(connections, Connection{local, netip.MustParseAddrPort(remote), s.Unit})
	}

	g, parsed, err := newRig(t).propose(Machine{Services: []Service{s}, Connections: func() []Connection { return connections }},
		Request{MemberAddrs: []netip.Addr{netip.MustParseAddr("10.0.0.12")}}, "")
	if err != nil {
		t.Fatal(err)
	}
	got := [][]string{parsed.Resources[0].ExternalDependencies, g.Resources[0].OtherConnections}
	if diff := cmp.Diff([][]string{{"10.0.1.1:5432", "[2001:db8::1]:636"}, {"10.0.0.12:389", "10.0.1.2:25", "127.0.0.1:3306"}}, got); diff != "" {
		t.Error(diff)
	}
}

func TestControlPortsGetNoRequest(t *testing.T) {
	s := Service{JavaOptions: []string{"-Dcom.sun.management.jmxremote.port=9010", "-Dcom.sun.management.jmxremote.rmi.port=9011",
		"-agentlib:jdwp=transport=dt_socket,address=*:8000,server=y", "-Dserver.port=8080"}}
	for _, port := range []uint16{4000, 8000, 8005, 8080, 8081, 8109, 9010, 9011, 41234} {
		s.Listeners = append(s.Listeners, netip.AddrPortFrom(netip.IPv6Unspecified(), port))
	}
	if got := s.clientPorts(); !slices.Equal(got, []int{8080, 8081, 8109}) {
		t.Errorf("an embedded server: got %v", got)
	}
	s.Tomcat.Connectors = []tomcatlint.Connector{{Port: 8080}, {Port: 8109, AJP: true}}
	if got := s.clientPorts(); !slices.Equal(got, []int{8080}) {
		t.Errorf("Tomcat: got %v", got)
	}
}

const ruleset = `-A PREROUTING -p tcp -m tcp --dport 443 -j REDIRECT --to-ports 8443
-A INPUT -p tcp -m tcp --dport 22 -j ACCEPT
-A PREROUTING -d 10.0.0.5/32 -p tcp -m tcp --dport 80 -j DNAT --to-destination 10.0.0.5:8080
	tcp dport 81 counter packets 0 bytes 0 redirect to :8081
	tcp dport 82 dnat ip6 to [2001:db8::5]:8082`

func TestPortRules(t *testing.T) {
	want := []PortRule{{443, 8443, true}, {80, 8080, false}, {81, 8081, true}, {82, 8082, false}}
	if got := parsePortRules(ruleset); !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

// Whatever the service sends, a probe stays on this machine and adds nothing else to the configuration.
func FuzzForeignText(f *testing.F) {
	for _, seed := range []string{ruleset, "@evil.example/", "//evil.example//x", "\"\n[[group]]\n\x1b\xff\\", "http://[::1]:x"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, foreign string) {
		parsePortRules(foreign)
		var p prober
		a := application{Context: tomcatlint.Context{Host: foreign, Path: "/x" + foreign}}
		at := site{scheme: "http", host: "127.0.0.1", port: 80}.named(foreign)
		a.start, a.other = page{site: at, path: pathOf(parseURL(foreign)), evidence: redirected}, page{site: at, path: a.root(), evidence: redirected}
		p.addApplication(a, true)
		g := Group{Request: Request{Name: "web", VIP: netip.MustParsePrefix("10.0.0.5/24"), Standby: cluster.StandbyCold},
			Resources: []Resource{{Service: newService("app"), Name: "app", Probes: p.probes}}}

		parsed, err := config.ParseCluster("", []byte(NewConfig("idm")+g.TOML()), config.Environment{})
		if err != nil || len(parsed.Groups) != 1 || len(parsed.Groups[0].Resources) != 2 {
			t.Fatalf("%v in:\n%s", err, g.TOML())
		}
		for _, s := range parsed.Groups[0].Resources[0].Probes {
			if s.TargetHost() != "127.0.0.1" || s.TargetPort() != 80 {
				t.Errorf("the probe requests %s", s.URL)
			}
		}
	})
}

func TestOneOfTwoTomcatsIsEnough(t *testing.T) {
	r := newRig(t)
	shop, wiki, nginx := newService("shop", "/shop"), newService("wiki", "/wiki"), newService("nginx")
	shop.Kind, wiki.Kind = resources.KindTomcat, resources.KindTomcat
	r.listen(&shop, "{a}", nil, r.handler(pages{"/shop/": "200"}))
	r.listen(&wiki, "{b}", nil, r.handler(pages{"/wiki/": "200"}))
	r.listen(&nginx, "{p}", nil, r.handler(pages{"/shop/": "200", "/wiki/": "200"}))

	for _, services := range [][]Service{{shop, wiki}, {shop, wiki, nginx}} {
		_, parsed, err := r.propose(Machine{Services: services}, Request{}, "")
		if err != nil {
			t.Fatal(err)
		}
		first, second := parsed.Resources[0], parsed.Resources[1]
		if first.RestartAction == cluster.RestartOnly || second.RestartAction != cluster.RestartOnly {
			t.Errorf("the restart actions are %s and %s", first.RestartAction, second.RestartAction)
		}
		for _, front := range parsed.Resources[2:] {
			worksWithout := func(stopped ...string) bool {
				return front.DependsOn.IsSatisfied(func(name string) bool { return !slices.Contains(stopped, name) })
			}
			if !worksWithout(first.Name) || !worksWithout(second.Name) || worksWithout(first.Name, second.Name) {
				t.Errorf("%s depends on %+v", front.Name, front.DependsOn)
			}
		}
	}
}

func TestUnreadableServerXMLIsNamed(t *testing.T) {
	r, s := newRig(t), newService("tomcat")
	s.Tomcat.ReadError = "server.xml is larger than 1 MiB"
	r.listen(&s, "{a}", nil, r.handler(pages{"/": "200"}))
	g, parsed, err := r.propose(Machine{Services: []Service{s}}, Request{}, "")
	if err != nil {
		t.Fatal(err)
	}
	r.expect(g, parsed, "http:{a}/", "server.xml")
}

func TestRefusalOfAProxyIsNoProof(t *testing.T) {
	for name, c := range map[string]struct {
		app, proxy pages
		probe      string
		warnings   []string
	}{
		"only the name is served":     {app: pages{"/app/": "200"}, proxy: pages{"*": "403", "shop.invalid/app/": "200"}, probe: " (as shop.invalid:{p})"},
		"another site is the default": {app: pages{"/app/": "200"}, proxy: pages{"shop.invalid/app/": "200"}, probe: " (as shop.invalid:{p})"},
		"the application has a login": {app: pages{"/app/": "401"}, proxy: pages{"*": "403", "shop.invalid/app/": "401"}, probe: " (as shop.invalid:{p})",
			warnings: []string{"401"}},
		"every name is served": {app: pages{"/app/": "200"}, proxy: pages{"/app/": "200"}},
		"no name is served":    {app: pages{"/app/": "200"}, proxy: pages{"*": "403"}, warnings: []string{"--url"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			app, proxy := newService("app", "/app"), newService("nginx")
			proxy.Installation.ServerNames = []string{"other.invalid", "shop.invalid"}
			r.listen(&app, "{a}", nil, r.handler(c.app))
			r.listen(&proxy, "{p}", nil, r.handler(c.proxy))
			g, parsed, err := r.propose(Machine{Services: []Service{app, proxy}}, Request{}, "")
			if err != nil {
				t.Fatal(err)
			}
			r.expect(g, parsed, "http:{a}/app/, http:{p}/app/"+c.probe, c.warnings...)
		})
	}
}
