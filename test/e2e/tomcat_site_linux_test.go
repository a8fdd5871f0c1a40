//go:build integration

package e2e

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"embed"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/notify"
	"hacluster/test/lab"
)

// siteOptions configures a tomcatSite. The zero value is a hot group on one network.
type siteOptions struct {
	Cold         bool   // Run Tomcat only on the owner.
	ResourceType string // The default is "systemd" for a hot group, "tomcat" for a cold group.
	ClusterTOML  string // Additional top-level keys.
	GroupTOML    string // Additional keys and tables of the group.
	ResourceTOML string // Additional keys and tables of the resource "tomcat".
	Probes       string // Inline tables, separated by commas. The default is one HTTP probe of /health.
	Networks     int    // The default is 1. The client and the virtual IP are on network 0.
	Package      string // Path of a .deb that the nodes install. By default, they get the programs of this source tree.
	Bin          string // See Options.
	NoWitness    bool   // The cluster consists of the two members.
	SpareMachine string // See Options.

	// Prepare is called when the agents run and the application is installed, before the configuration is applied.
	Prepare func(*tomcatSite)
}

// tomcatSite is a typical installation with default settings: two real Tomcats and a witness on systemd nodes, a
// virtual IP, and a receiver of notifications. The group is named Group and starts on tomcat1.
//
// The application is the root application. It responds with "node=NAME" on every path, such as /health. The
// instruments are not running; call StartInstruments to measure an outage or a split brain.
type tomcatSite struct {
	*fixture
	options siteOptions

	mu       sync.Mutex
	received []notify.Message
}

// A siteFlag is a file on a node that changes the behavior of the application.
type siteFlag string

const (
	// flagDatabaseDown makes every page respond with status 500.
	flagDatabaseDown siteFlag = "database-down"
	// flagStaleConnections makes the status 500 last until a restart, once a request has met flagDatabaseDown.
	flagStaleConnections siteFlag = "stale-connections"
	// flagDeployNeedsDatabase makes a deployment fail during flagDatabaseDown. Every page then responds with status 404.
	flagDeployNeedsDatabase siteFlag = "deploy-needs-database"
)

const (
	siteFlagDir      = "/srv/flags/"
	siteAppDir       = "/var/lib/tomcat10/webapps/"
	siteReceiverPort = "9000"
)

// newEmptySite starts the agents and the receiver of a site. It has no application and no configuration.
func newEmptySite(t *testing.T, o siteOptions) *tomcatSite {
	t.Helper()
	if _, err := os.Stat(javaCompilerJar); err != nil {
		t.Skip("needs Debian's package tomcat10: ", err)
	}
	nodes := Nodes
	if o.NoWitness {
		nodes = members
	}

	// Cold keeps setUpNode from starting a Tomcat before the application is installed.
	s := &tomcatSite{options: o, fixture: newSystemdFixture(t,
		Options{OnlyBoot: true, Cold: true, Networks: o.Networks, Members: nodes, Package: o.Package, Bin: o.Bin, SpareMachine: o.SpareMachine})}
	for _, node := range nodes {
		s.must(s.setUpNode(s.ctx, node))
	}
	s.opts.Cold = o.Cold
	s.startReceiver()
	return s
}

// newTomcatSite starts a site and waits until the group is online on tomcat1 and its standby is ready.
func newTomcatSite(t *testing.T, o siteOptions) *tomcatSite {
	t.Helper()
	s := newEmptySite(t, o)
	for _, node := range members {
		s.runScript(node, "mkdir -p "+siteFlagDir+" && systemctl disable --quiet "+TomcatUnit)
		// The name is not part of the WAR file, which must be the same on both nodes.
		s.must(s.System(node).WriteFile("/etc/tomcat10/context.xml",
			fmt.Appendf(nil, "<Context><Parameter name=\"node\" value=%q/></Context>\n", node), 0o644))
		s.repairWAR(node)
	}
	if o.Prepare != nil {
		o.Prepare(s)
	}
	s.must(s.System(Nodes[0]).WriteFile("/root/cluster.toml", []byte(s.configText()), 0o644))
	s.runCommand(Nodes[0], "hactl", "apply", "/root/cluster.toml")
	s.mustBeReady()
	if s.owner() != Nodes[0] { // The other Tomcat of a hot group may have started faster.
		s.runCommand(Nodes[0], "hactl", "group", "move", Group, "--to", Nodes[0], "--wait")
		s.mustBeReady()
	}
	s.waitAvailable(time.Minute)
	return s
}

// voters returns the number of votes in the healthy cluster. Without a witness, only the owner votes.
func (s *tomcatSite) voters() int {
	if s.options.NoWitness {
		return 1
	}
	return len(Nodes)
}

// configText returns the cluster.toml of the site, which is also /root/cluster.toml on tomcat1.
func (s *tomcatSite) configText() string {
	o := s.options
	standby, resourceType, runOn := "hot", "systemd", "every-node"
	if o.Cold {
		standby, resourceType, runOn = "cold", "tomcat", "owner"
	}
	return fmt.Sprintf(`name = %[1]q
%[2]s
[[notify]]
name = "ops"
type = "webhook"
url = "http://%[3]s/"

[[group]]
name = %[1]q
standby = %[4]q
preferred_owners = ["tomcat1", "tomcat2"]
%[5]s
[[group.resource]]
name = "tomcat"
type = %[6]q
unit = %[7]q
run_on = %[8]q
probe = [%[11]s]
%[9]s
[[group.resource]]
name = "vip"
type = "address"
address = %[10]q
`, Group, o.ClusterTOML, s.receiverAddr(), standby, o.GroupTOML, cmp.Or(o.ResourceType, resourceType), TomcatUnit, runOn,
		o.ResourceTOML, s.VIP, cmp.Or(o.Probes, `{ type = "http", url = "http://127.0.0.1:8080/health" }`))
}

func (s *tomcatSite) setFlag(flag siteFlag, nodes ...string) {
	s.t.Helper()
	for _, node := range nodes {
		s.must(s.System(node).WriteFile(siteFlagDir+string(flag), nil, 0o644))
	}
}

// setFlagValue sets a flag that has a value on both members.
func (s *tomcatSite) setFlagValue(flag siteFlag, value any) {
	s.t.Helper()
	for _, node := range members {
		s.runScript(node, fmt.Sprintf("mkdir -p %[1]s && cd %[1]s && echo %v >new && mv new %s", siteFlagDir, value, flag))
	}
}

func (s *tomcatSite) clearFlag(flag siteFlag, nodes ...string) {
	s.t.Helper()
	for _, node := range nodes {
		s.runScript(node, "rm -f "+siteFlagDir+string(flag))
	}
}

// breakWAR installs a WAR file that Tomcat cannot deploy. Every page then responds with status 404.
func (s *tomcatSite) breakWAR(node string) {
	s.t.Helper()
	s.installWAR(node, "ROOT", []byte("not an archive"))
}

// repairWAR installs the working application.
func (s *tomcatSite) repairWAR(node string) {
	s.t.Helper()
	war, err := buildWAR("Site", "<Context/>")
	s.must(err)
	s.installWAR(node, "ROOT", war)
}

func (s *tomcatSite) installWAR(node, application string, war []byte) {
	s.t.Helper()
	s.must(s.System(node).WriteFile(siteAppDir+application+".new", war, 0o644))
	s.runScript(node, fmt.Sprintf("rm -rf %[1]s && mv %[1]s.new %[1]s.war", siteAppDir+application))
}

// A siteResponse is what a client received. Status is 0 if the request failed.
type siteResponse struct {
	Status  int
	Node    string // Set if Status is 200.
	Cookies []*http.Cookie
	Err     error
}

// get requests a page from the client machine at the virtual IP, over a new connection.
func (s *tomcatSite) get(path string, cookies ...*http.Cookie) siteResponse {
	return s.getWithin(3*time.Second, path, cookies...)
}

func (s *tomcatSite) getWithin(timeout time.Duration, path string, cookies ...*http.Cookie) siteResponse {
	return s.getFromAddress(s.VIP.Addr(), timeout, path, cookies...)
}

func (s *tomcatSite) getFromAddress(server netip.Addr, timeout time.Duration, path string, cookies ...*http.Cookie) siteResponse {
	dial := func(_ context.Context, network, addr string) (conn net.Conn, err error) {
		err = s.Lab.Client().Do(func() (err error) {
			conn, err = net.DialTimeout(network, addr, timeout)
			return err
		})
		return conn, err
	}
	req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "http://"+netip.AddrPortFrom(server, Port).String()+path, nil)
	if err != nil {
		return siteResponse{Err: err}
	}
	for _, cookie := range cookies {
		req.AddCookie(cookie)
	}
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return siteResponse{Err: err}
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	out := siteResponse{Status: resp.StatusCode, Cookies: resp.Cookies(), Err: err}
	if out.Status == http.StatusOK {
		out.Node = strings.TrimPrefix(strings.TrimSpace(string(body)), "node=")
	}
	return out
}

// within is like eventually, but with its own time limit. It logs how long the wait took.
func (s *tomcatSite) within(limit time.Duration, what string, ok func() (bool, string)) {
	s.t.Helper()
	started := time.Now()
	for {
		done, detail := ok()
		if done {
			s.t.Logf("after %s: %s", time.Since(started).Round(100*time.Millisecond), what)
			return
		}
		if time.Since(started) > limit || !clock.Sleep(s.ctx, 250*time.Millisecond) {
			status, _ := s.Hactl(s.ctx, s.nodeNames[len(s.nodeNames)-1], "status")
			s.t.Fatalf("waiting %s until %s: %s\n%s\nnotifications:\n%s", limit, what, detail, status, s.notificationTitles())
		}
	}
}

// waitAvailable waits until a client gets status 200 at the virtual IP, and returns the node that responded.
func (s *tomcatSite) waitAvailable(limit time.Duration) (node string) {
	s.t.Helper()
	s.within(limit, "the application is available", func() (bool, string) {
		r := s.get("/health")
		node = r.Node
		return r.Status == http.StatusOK, fmt.Sprintf("%+v", r)
	})
	return node
}

// waitAvailableOn waits until a client gets status 200 from the given node at the virtual IP.
func (s *tomcatSite) waitAvailableOn(node string, limit time.Duration) {
	s.t.Helper()
	s.within(limit, "the application is available on "+node, func() (bool, string) {
		r := s.get("/health")
		return r.Node == node, fmt.Sprintf("%+v", r)
	})
}

// logIn creates a session on the owner. Sessions are neither replicated nor saved, so a restart or a move ends them.
func (s *tomcatSite) logIn() *http.Cookie {
	s.t.Helper()
	r := s.get("/login")
	if len(r.Cookies) != 1 {
		s.t.Fatalf("logging in: %+v", r)
	}
	return r.Cookies[0]
}

// expectSession checks that a session from logIn is still valid. The application must be available.
func (s *tomcatSite) expectSession(session *http.Cookie) {
	s.t.Helper()
	if r := s.get("/session", session); r.Status != http.StatusOK {
		s.t.Errorf("the session has not survived: %+v", r)
	}
}

// receiverAddr is on the last network, so that a fault of the clients' network does not block notifications.
func (s *tomcatSite) receiverAddr() string {
	return net.JoinHostPort(s.receiverHost().Addr(max(s.options.Networks, 1)-1).String(), siteReceiverPort)
}

// receiverHost is the client machine, unless there are several networks: the client is connected only to the first.
func (s *tomcatSite) receiverHost() *lab.Node {
	if s.options.Networks > 1 {
		return s.Lab.Node("witness")
	}
	return s.Lab.Client()
}

func (s *tomcatSite) startReceiver() {
	var ln net.Listener
	s.must(s.receiverHost().Do(func() (err error) {
		ln, err = net.Listen("tcp", s.receiverAddr())
		return err
	}))
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		var m notify.Message
		if err := json.NewDecoder(req.Body).Decode(&m); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.received = append(s.received, m)
	})}
	var served sync.WaitGroup
	served.Go(func() { _ = server.Serve(ln) })
	s.t.Cleanup(func() {
		server.Close()
		served.Wait()
	})
}

// notifications returns all notifications in order of arrival, including those that resolve an incident.
func (s *tomcatSite) notifications() []notify.Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.received)
}

func (s *tomcatSite) notificationTitles() string {
	var titles []string
	for _, m := range s.notifications() {
		titles = append(titles, m.Time.Format(time.TimeOnly)+" "+m.Title)
	}
	return strings.Join(titles, "\n")
}

// waitNotification returns the first notification that match accepts, even if it arrived before the call.
func (s *tomcatSite) waitNotification(limit time.Duration, what string, match func(notify.Message) bool) (found notify.Message) {
	s.t.Helper()
	s.within(limit, "the receiver has "+what, func() (bool, string) {
		all := s.notifications()
		i := slices.IndexFunc(all, match)
		if i >= 0 {
			found = all[i]
		}
		return i >= 0, "no such notification"
	})
	return found
}

// waitAlert waits for the notification that an incident with the given code is open.
func (s *tomcatSite) waitAlert(code catalog.Code, limit time.Duration) notify.Message {
	s.t.Helper()
	return s.waitNotification(limit, "the alert "+string(code), func(m notify.Message) bool { return m.Code == code && !m.Resolved })
}

// waitAlertOfSeverity waits for the notification that any incident with the given severity is open.
func (s *tomcatSite) waitAlertOfSeverity(severity catalog.Severity, limit time.Duration) notify.Message {
	s.t.Helper()
	return s.waitNotification(limit, fmt.Sprint("an alert of severity ", severity), func(m notify.Message) bool {
		return m.Severity == severity && !m.Resolved
	})
}

//go:embed testdata/site/*.java
var siteSources embed.FS

// Debian's Tomcat depends on the Eclipse compiler, so building the application needs no JDK.
const (
	javaCompilerJar = "/usr/share/java/eclipse-jdt-core.jar"
	tomcatJars      = "/usr/share/tomcat10/*/*.jar"
)

const siteDescriptor = `<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0" metadata-complete="true">
  <absolute-ordering/>
  <distributable/>
  <listener><listener-class>%[1]s</listener-class></listener>
  <servlet><servlet-name>site</servlet-name><servlet-class>%[1]s</servlet-class><load-on-startup>1</load-on-startup></servlet>
  <servlet-mapping><servlet-name>site</servlet-name><url-pattern>/*</url-pattern></servlet-mapping>
</web-app>
`

// A javaTarget says which server an application is built for. The zero value is Tomcat 10 or later.
type javaTarget struct {
	JavaxJars string // A pattern for the libraries of Tomcat 9. If it is set, the build is for that Tomcat and for Java 8.
}

// port adapts a Java source or a descriptor. On Java 8, the pages that call other methods of Java 11 fail.
func (j javaTarget) port(text string) string {
	if j.JavaxJars == "" {
		return text
	}
	return strings.NewReplacer("jakarta.servlet", "javax.servlet", "Path.of(", "java.nio.file.Paths.get(",
		`"https://jakarta.ee/xml/ns/jakartaee" version="6.0"`, `"http://xmlns.jcp.org/xml/ns/javaee" version="4.0"`).Replace(text)
}

// buildWAR returns an application that consists of one class of testdata/site and a context.xml.
func buildWAR(class, contextXML string) ([]byte, error) {
	return javaTarget{}.buildWAR(class, contextXML)
}

func (j javaTarget) buildWAR(class, contextXML string) ([]byte, error) {
	compiled, err := j.loadClass(class)
	if err != nil {
		return nil, err
	}
	return buildArchive(map[string]string{
		"META-INF/context.xml":                contextXML,
		"WEB-INF/web.xml":                     j.port(fmt.Sprintf(siteDescriptor, class)),
		"WEB-INF/classes/" + class + ".class": string(compiled),
	})
}

// buildArchive returns a ZIP archive whose files have a fixed date, as in a reproducible build.
func buildArchive(contentByName map[string]string) ([]byte, error) {
	files := fstest.MapFS{}
	for name, content := range contentByName {
		files[name] = &fstest.MapFile{Data: []byte(content), ModTime: time.Unix(1e9, 0)}
	}

	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	if err := archive.AddFS(files); err != nil {
		return nil, err
	}
	err := archive.Close()
	return out.Bytes(), err
}

// loadClass compiles a class of testdata/site. The result stays in the lab's cache until the source changes.
func (j javaTarget) loadClass(class string) ([]byte, error) {
	code, err := siteSources.ReadFile("testdata/site/" + class + ".java")
	if err != nil {
		return nil, err
	}
	code = []byte(j.port(string(code)))
	dir, err := lab.Cached(fmt.Sprintf("site-%.8x", sha256.Sum256(code)), func(dir string) error { return j.compileClass(dir, class, code) })
	if err != nil {
		return nil, err
	}
	return os.ReadFile(filepath.Join(dir, class+".class"))
}

func (j javaTarget) compileClass(dir, class string, code []byte) error {
	source := filepath.Join(dir, class+".java")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(source, code, 0o644); err != nil {
		return err
	}

	release, pattern := "-11", tomcatJars
	if j.JavaxJars != "" {
		release, pattern = "-8", j.JavaxJars
	}
	jars, _ := filepath.Glob(pattern)
	out, err := exec.Command("java", "-cp", javaCompilerJar, "org.eclipse.jdt.internal.compiler.batch.Main", release, "-proc:none",
		"-cp", strings.Join(jars, ":"), "-d", dir, source).CombinedOutput()
	if err != nil {
		return fmt.Errorf("compiling the test application: %w: %s", err, out)
	}
	return nil
}

// waitStandbyCode waits until the node is the standby and its reason for not being ready contains the code. An empty
// code waits until the standby is ready.
func (s *tomcatSite) waitStandbyCode(node string, code catalog.Code) (standby api.StandbyStatus) {
	s.t.Helper()
	s.within(2*time.Minute, fmt.Sprintf("standby %s has the reason %q", node, code), func() (bool, string) {
		st, err := s.Status(s.ctx)
		if err != nil || len(st.Groups) == 0 || len(st.Groups[0].Standbys) == 0 {
			return false, fmt.Sprint("no standby: ", err)
		}
		standby = st.Groups[0].Standbys[0]
		return standby.Node == node && standby.Why.Contains(code), fmt.Sprintf("%+v", standby)
	})
	return standby
}

// newCertificate returns a self-signed certificate for app.example and its key.
func (s *tomcatSite) newCertificate(daysLeft int) (certificatePEM, keyPEM []byte) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	s.must(err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "app.example"},
		NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(0, 0, daysLeft)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	s.must(err)
	encodedKey, err := x509.MarshalPKCS8PrivateKey(key)
	s.must(err)

	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encodedKey})
}
