//go:build release

package confgen

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	modules = "/usr/lib/apache2/modules"
	home    = "/usr/share/tomcat10"
)

func requireFile(t *testing.T, file, pkg string) {
	t.Helper()
	if _, err := os.Stat(file); err != nil {
		t.Skipf("needs %s (apt-get install %s)", file, pkg)
	}
}

func writeFile(t *testing.T, file, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// startServer starts a process that is killed when the test ends.
func startServer(t *testing.T, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(name, args...)
	log := filepath.Join(t.TempDir(), "log")
	out, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = out, out, &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
		if text, _ := os.ReadFile(log); t.Failed() {
			t.Logf("%s:\n%s", name, text[:min(len(text), 6000)])
		}
	})
}

// startTomcat starts Tomcat with the generated server.xml and the example application.
func startTomcat(t *testing.T, p Pool, self Member, identity string) {
	t.Helper()
	startTomcatWithProperties(t, p, self, identity, "ajp.secret=open-sesame\n")
}

// startTomcatWithProperties is startTomcat with additional lines for catalina.properties.
func startTomcatWithProperties(t *testing.T, p Pool, self Member, identity, properties string) {
	t.Helper()
	requireFile(t, home+"/bin/bootstrap.jar", "tomcat10-common")
	java, err := exec.LookPath("java")
	if err != nil {
		t.Skip("needs java (apt-get install default-jre-headless)")
	}
	base := t.TempDir()
	writeFile(t, base+"/conf/server.xml", ServerXML(p, self))
	writeFile(t, base+"/conf/web.xml", `<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0"><servlet>
<servlet-name>default</servlet-name><servlet-class>org.apache.catalina.servlets.DefaultServlet</servlet-class></servlet>
<servlet-mapping><servlet-name>default</servlet-name><url-pattern>/</url-pattern></servlet-mapping><servlet>
<servlet-name>jsp</servlet-name><servlet-class>org.apache.jasper.servlet.JspServlet</servlet-class></servlet>
<servlet-mapping><servlet-name>jsp</servlet-name><url-pattern>*.jsp</url-pattern></servlet-mapping></web-app>`)
	writeFile(t, base+"/conf/catalina.properties", `common.loader="${catalina.home}/lib","${catalina.home}/lib/*.jar"
tomcat.util.scan.StandardJarScanFilter.jarsToSkip=*.jar
session.key=0123456789abcdef0123456789abcdef
`+properties)
	writeFile(t, base+"/conf/tomcat.pem", identity)
	if err := os.CopyFS(base+"/webapps/idm", os.DirFS("../../../examples/tomcat-sessions/counter")); err != nil {
		t.Fatal(err)
	}
	writeFile(t, base+"/webapps/idm/name.jsp", "<%= request.getServerName() %> <%= request.getRemoteAddr() %>")
	writeFile(t, base+"/conf/tomcat-users.xml", `<tomcat-users><user username="ann" password="secret"/></tomcat-users>`)
	writeFile(t, base+"/webapps/idm/login.jsp", `<% request.login("ann", "secret"); %>`)
	writeFile(t, base+"/webapps/private/a.txt", "not published")
	startServer(t, java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx96m", "-Dcatalina.home="+home,
		"-Dcatalina.base="+base,
		"-classpath", home+"/bin/bootstrap.jar:"+home+"/bin/tomcat-juli.jar", "org.apache.catalina.startup.Bootstrap",
		"start")
}

// startHTTPD runs httpd's configuration test, starts httpd and returns its base URL.
func startHTTPD(t *testing.T, text, secret, ca string, mods ...string) string {
	t.Helper()
	httpd, err := exec.LookPath("apache2")
	if err != nil {
		t.Skip("needs apache2 (apt-get install apache2-bin)")
	}
	root, at := t.TempDir(), "127.0.0.1:"+strconv.Itoa(freePort(t))
	var b strings.Builder
	fmt.Fprintf(&b,
		"ServerRoot %q\nServerName localhost\nListen %s\nPidFile pid\nErrorLog error.log\nUser nobody\n", root, at)
	for _, m := range append([]string{"mpm_event", "authz_core", "authz_host", "authz_user", "authn_core", "authn_file",
		"auth_basic"}, mods...) {
		fmt.Fprintf(&b, "LoadModule %s_module %s/mod_%s.so\n", m, modules, m)
	}
	writeFile(t, root+"/httpd.conf", b.String()+"Include rendered.conf\n")
	writeFile(t, root+"/rendered.conf", text)
	writeFile(t, root+"/tomcat-ca.pem", ca)
	writeFile(t, root+"/"+passwordFile, "had:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n") // htpasswd -nbs had secret
	if err := errors.Join(os.Chmod(root, 0o755), os.Chmod(filepath.Dir(root), 0o755)); err != nil {
		t.Fatal(err)
	}
	writeFile(t, root+"/"+secretFile, "Define ajp_secret "+secret+"\n")
	if out, err := exec.Command(httpd, "-t", "-f", root+"/httpd.conf").CombinedOutput(); err != nil ||
		strings.Contains(string(out), "not defined") {
		t.Fatalf("configtest: %v\n%s\n%s", err, out, text)
	}
	startServer(t, httpd, "-X", "-f", root+"/httpd.conf")
	return "http://" + at
}

// waitForStatus polls url until it responds with status.
func waitForStatus(t *testing.T, url string, status int) (body string) {
	t.Helper()
	c, last := http.Client{Timeout: 5 * time.Second}, ""
	for end := time.Now().Add(90 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		r, err := c.Get(url)
		if err != nil {
			last = err.Error()
			continue
		}
		text, _ := io.ReadAll(r.Body)
		r.Body.Close()
		if r.StatusCode == status {
			return string(text)
		}
		last = r.Status
	}
	t.Fatalf("%s: %s, want %d", url, last, status)
	return ""
}

func TestRealServersAcceptConfiguration(t *testing.T) {
	requireFile(t, modules+"/mod_jk.so", "libapache2-mod-jk")
	all := localPools(t, false)
	startTomcat(t, all[0], all[0].Nodes[0], "")
	waitForStatus(t, fmt.Sprintf("http://127.0.0.1:%d/idm/health", all[0].HTTP), 200)
	waitForStatus(t, fmt.Sprintf("http://127.0.0.1:%d/idm/login.jsp", all[0].HTTP), 200)
	proxy := []string{"proxy", "proxy_ajp", "proxy_balancer", "lbmethod_bybusyness", "slotmem_shm"}
	// Debian's module configuration normally sets these two files.
	jk := "JkLogFile jk.log\nJkShmFile jk.shm\n" + ModJK(all)
	for _, c := range []struct {
		name, text, secret, manager string
		mods                        []string
		status                      int
	}{
		{"mod_jk", jk, "open-sesame", "/jk-manager?mime=prop", []string{"jk"}, 200},
		{"mod_jk with another secret", jk, "guessed", "", []string{"jk"}, 403},
		{"mod_proxy", ModProxy(all), "open-sesame", "/balancer-manager", proxy, 200},
		{"mod_proxy with another secret", ModProxy(all), "guessed", "", proxy, 403},
	} {
		t.Run(c.name, func(t *testing.T) {
			open := "<VirtualHost *>\n<Location />\nRequire all granted\n</Location>\n</VirtualHost>\n"
			at := startHTTPD(t, c.text+open, c.secret, "", c.mods...)
			if got := waitForStatus(t, at+"/idm/health", c.status); c.status == 200 && got != "well\n" {
				t.Errorf("got %q", got)
			}
			if c.manager == "" {
				return
			}
			login := strings.NewReplacer("//", "//had:secret@")
			if !strings.Contains(waitForStatus(t, login.Replace(at)+c.manager, 200), "tomcat1") {
				t.Error("the status page does not list the member")
			}
			waitForStatus(t, at+c.manager, 401)
			waitForStatus(t, login.Replace(startHTTPD(t, denyLocalhost.Replace(c.text)+open, c.secret, "", c.mods...))+c.manager, 403)
		})
	}
}

// Tomcat would otherwise accept the literal text of the property reference as its secret.
func TestAJPStaysClosedWithoutSecret(t *testing.T) {
	p := localPools(t, false)[0]
	p.Replicate = false
	startTomcatWithProperties(t, p, p.Nodes[0], "", "")
	waitForStatus(t, fmt.Sprintf("http://127.0.0.1:%d/idm/health", p.HTTP), 200)
	conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", p.AJP))
	if err != nil {
		return
	}
	defer conn.Close()
	// Tomcat binds the port before it checks the secret, so only a response shows that the connector works.
	conn.SetDeadline(time.Now().Add(3 * time.Second))
	const cping = "\x12\x34\x00\x01\x0a"
	io.WriteString(conn, cping)
	if n, _ := conn.Read(make([]byte, 5)); n > 0 {
		t.Error("the AJP connector responds although ajp.secret is not set")
	}
}

// denyLocalhost rewrites a configuration so that this machine is not among the allowed clients.
var denyLocalhost = strings.NewReplacer("Require local", "Require ip 198.18.0.11", "Require ip 127.0.0.1",
	"Require ip 198.18.0.12")

// The virtual IP moves away and back before the client gets a response, so the client still presents the
// session ID from the first Tomcat.
func TestSessionSurvivesLostResponse(t *testing.T) {
	both := Pool{Name: "idm", Paths: []string{"/idm"}, HasVIP: true, Replicate: true,
		Nodes: []Member{{"tomcat1", "127.0.0.1"}, {"tomcat2", "127.0.0.2"}}}
	var at []string
	for _, m := range both.Nodes {
		p := both
		p.HTTP = freePort(t) // Real nodes would all use the same port.
		startTomcat(t, p, m, "")
		url := fmt.Sprintf("http://127.0.0.1:%d/idm/", p.HTTP)
		waitForStatus(t, url+"health", 200) // If started earlier, the second Tomcat would wait for this one's sessions.
		waitForStatus(t, url+"index.jsp", 200)
		at = append(at, url+"index.jsp")
	}
	// seen returns the session's request count on one Tomcat, and the new cookie if Tomcat sets one.
	seen := func(url string, shown *http.Cookie) (n int, named *http.Cookie) {
		q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		if shown != nil {
			q.AddCookie(shown)
		}
		r, err := http.DefaultClient.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		_, count, _ := strings.Cut(string(body), "seen=")
		if n, err = strconv.Atoi(strings.TrimSpace(count)); err != nil {
			t.Fatalf("%s: %s %s", url, r.Status, body)
		}
		if len(r.Cookies()) > 0 {
			named = r.Cookies()[0]
		}
		return n, named
	}
	// copied waits until a new session, and thus everything sent before it, has reached the second Tomcat.
	copied := func() (there int, session *http.Cookie) {
		for end := time.Now().Add(90 * time.Second); there < 2; time.Sleep(50 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("no session is copied")
			}
			_, session = seen(at[0], nil)
			for range 5 {
				if there, _ = seen(at[1], session); there > 1 {
					break
				}
			}
		}
		return there, session
	}
	copied()
	users := make([]*http.Cookie, 200) // Unordered replication would lose about one change in ten.
	for i := range users {
		_, users[i] = seen(at[0], nil)
	}
	there, session := copied()
	for i, user := range users {
		if n, _ := seen(at[1], user); n != 2 {
			t.Fatalf("the first request of user %d was not replicated", i)
		}
	}
	for back := 0; back <= there; time.Sleep(50 * time.Millisecond) {
		if back, _ = seen(at[0], session); back == 1 {
			t.Fatal("the session was lost")
		}
	}
}

// selfSignedCertificate returns a PEM certificate, both alone and together with its private key.
func selfSignedCertificate(t *testing.T) (cert, both string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	of := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "127.0.0.1"}, IsCA: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, of, of, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	cert = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	return cert, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})) + cert
}

func TestProxyOverHTTPS(t *testing.T) {
	requireFile(t, modules+"/mod_ssl.so", "apache2-bin")
	all := localPools(t, true)
	cert, both := selfSignedCertificate(t)
	startTomcat(t, all[0], all[0].Nodes[0], both)
	waitForStatus(t, fmt.Sprintf("http://127.0.0.1:%d/idm/health", all[0].HTTP), 200)
	mods := []string{"proxy", "proxy_http", "proxy_balancer", "lbmethod_bybusyness", "slotmem_shm", "headers",
		"socache_shmcb", "ssl"}
	at := startHTTPD(t, ModProxy(all), "", cert, mods...)
	if got := waitForStatus(t, at+"/idm/health", 200); got != "well\n" {
		t.Errorf("got %q", got)
	}
	waitForStatus(t, at+"/idm/name.jsp", 200)
	q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, at+"/idm/name.jsp", nil)
	if err != nil {
		t.Fatal(err)
	}
	q.Host = "idm.example"
	q.Header.Set("X-Forwarded-Host", "forged.example")
	q.Header.Set("X-Forwarded-For", "198.18.0.99")
	r, err := http.DefaultClient.Do(q)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if got, _ := io.ReadAll(r.Body); string(got) != q.Host+" 127.0.0.1" {
		t.Errorf("unexpected server name and client address %q", got)
	}
	for _, up := range []string{"..;", "%2e%2e;a=b", ".%2e%3b"} {
		waitForStatus(t, at+"/idm/"+up+"/private/a.txt", 403)
	}
	other, _ := selfSignedCertificate(t)
	waitForStatus(t, startHTTPD(t, ModProxy(all), "", other, mods...)+"/idm/health", 500)
}
