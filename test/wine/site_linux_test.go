//go:build release

package wine

import (
	"archive/zip"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"hacluster/test/wincluster"
)

const (
	appBase      = `D:\Web Applications`
	shopWAR      = appBase + `\ROOT.war`
	databasePort = 5432
	waitLimit    = 3 * time.Minute
)

// A site is a cluster whose members have Tomcat and the application testdata/Shop.java. The client machine also runs the
// database.
type site struct {
	*labCluster
	ctx          context.Context
	shopClass    []byte
	stopDatabase context.CancelFunc
}

// newSite returns when Tomcat works on the first member. The cluster has no group yet.
func newSite(t *testing.T) *site {
	s := &site{labCluster: newCluster(t), ctx: t.Context(), shopClass: compileShop(t)}
	s.startDatabase(t)

	for _, n := range s.Members {
		m := machineOf(n)
		must(t, m.InstallTomcat(t.Context()))
		must(t, m.AddDrive("D:"))
		must(t, os.Mkdir(m.Path(appBase), 0o755))
		replaceInFile(t, m.Path(TomcatHome+`\conf\server.xml`), `appBase="webapps"`, `appBase="`+appBase+`"`)
		replaceInFile(t, m.Path(TomcatHome+`\conf\context.xml`), "</Context>",
			fmt.Sprintf(`<Manager pathname="SESSIONS.ser"/><Parameter name="database" value="%s"/></Context>`, s.database().Addr()))
		// Under wine, the search for annotations in Tomcat's own jars is slow.
		replaceInFile(t, m.Path(TomcatHome+`\conf\catalina.properties`), "jarsToSkip=", "jarsToSkip=*.jar,")
		s.copyWAR(t, n, "first")
	}

	first := s.Members[0]
	_, err := first.Run("net", "start", TomcatService)
	must(t, err)
	s.Join(t)
	waitUntil(t, "the single server works", func() bool { return len(first.Client.Responses()) > 0 })
	return s
}

// recordLinkCheck stores what had selftest stores after its check of junctions and links, which cannot pass under wine.
func recordLinkCheck(t *testing.T, n *wincluster.Node) {
	out, err := n.Run("cmd", "/c", "ver")
	must(t, err)
	version := regexp.MustCompile(`\d+\.\d+\.\d+`).FindString(out)
	_, err = n.Run("reg", "add", `HKLM\SOFTWARE\had`, "/v", "links", "/d", version, "/f")
	must(t, err)
}

func compileShop(t *testing.T) []byte {
	files, err := assembleTomcat(t.Context())
	must(t, err)
	lib, dir := files+"/tomcat/lib/", t.TempDir()
	must(t, runCommand(t.Context(), "java", "-cp", lib+"eclipse-jdt-core.jar", "org.eclipse.jdt.internal.compiler.batch.Main",
		"-11", "-proc:none", "-cp", lib+"servlet-api.jar", "-d", dir, "testdata/Shop.java"))
	class, err := os.ReadFile(dir + "/Shop.class")
	must(t, err)
	return class
}

// copyWAR replaces the application on one member. The page /version.txt shows the version.
func (s *site) copyWAR(t *testing.T, n *wincluster.Node, version string) {
	var war bytes.Buffer
	w := zip.NewWriter(&war)
	must(t, w.AddFS(fstest.MapFS{"WEB-INF/classes/Shop.class": {Data: s.shopClass}, "version.txt": {Data: []byte(version)}}))
	must(t, w.Close())

	m := machineOf(n)
	must(t, os.WriteFile(m.Path(`D:\upload`), war.Bytes(), 0o644))
	must(t, os.Rename(m.Path(`D:\upload`), m.Path(shopWAR)))
}

func (s *site) database() netip.AddrPort {
	return netip.AddrPortFrom(s.lab.Client().Addr(0), databasePort)
}

// startDatabase runs an echo server until stopDatabase is called, which also closes its connections.
func (s *site) startDatabase(t *testing.T) {
	var listener net.Listener
	must(t, s.lab.Client().Do(func() (err error) {
		listener, err = net.Listen("tcp", s.database().String())
		return err
	}))
	ctx, stop := context.WithCancel(s.ctx)
	s.stopDatabase = stop
	context.AfterFunc(ctx, func() { listener.Close() })

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { conn.Close() })
			go io.Copy(conn, conn)
		}
	}()
}

// try runs hactl on a node, and logs and returns its output.
func (s *site) try(t *testing.T, n *wincluster.Node, args ...string) (string, error) {
	t.Helper()
	out, err := n.Run(filepath.Join(s.Dir, "hactl.exe"), args...)
	t.Logf("%s %s> hactl %s\n%s", time.Now().Format(time.TimeOnly), n.Name, strings.Join(args, " "), out)
	return out, err
}

// hactl is like try, but the command must succeed.
func (s *site) hactl(t *testing.T, n *wincluster.Node, args ...string) string {
	t.Helper()
	out, err := s.try(t, n, args...)
	must(t, err)
	return out
}

func (s *site) otherMember(n *wincluster.Node) *wincluster.Node {
	if n == s.Members[0] {
		return s.Members[1]
	}
	return s.Members[0]
}

// A browser requests pages from the VIP, and keeps its cookies.
type browser struct {
	client http.Client
	url    string
}

// logIn returns the browser of a new user.
func (s *site) logIn(t *testing.T) *browser {
	t.Helper()
	dial := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		err = s.lab.Client().Do(func() (err error) {
			conn, err = net.DialTimeout(network, address, 3*time.Second)
			return err
		})
		return conn, err
	}
	jar, err := cookiejar.New(nil)
	must(t, err)
	b := &browser{
		client: http.Client{Jar: jar, Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}},
		url:    fmt.Sprintf("http://%s:%d", s.VIP.Addr(), wincluster.ServicePort),
	}

	b.get(t, "/login")
	b.expectUser(t, "demo")
	return b
}

// get repeats a request until it succeeds, and returns the page.
func (b *browser) get(t *testing.T, path string) string {
	t.Helper()
	var page []byte
	waitUntil(t, path+" responds at the VIP", func() bool {
		response, err := b.client.Get(b.url + path)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		page, err = io.ReadAll(response.Body)
		return err == nil && response.StatusCode == http.StatusOK
	})
	return string(page)
}

// expectUser checks who is logged in: "demo" or "nobody".
func (b *browser) expectUser(t *testing.T, want string) {
	t.Helper()
	if _, got, _ := strings.Cut(b.get(t, "/account"), "user="); got != want {
		t.Errorf("the browser is logged in as %s, want %s", got, want)
	}
}

func machineOf(n *wincluster.Node) *Machine { return n.Host.(*host).machine }

func replaceInFile(t *testing.T, file, old, replacement string) {
	t.Helper()
	data, err := os.ReadFile(file)
	must(t, err)
	if !strings.Contains(string(data), old) {
		t.Fatalf("%s does not contain %q", file, old)
	}
	must(t, os.WriteFile(file, []byte(strings.Replace(string(data), old, replacement, 1)), 0o644))
}

func waitUntil(t *testing.T, what string, isMet func() bool) {
	t.Helper()
	for end := time.Now().Add(waitLimit); !isMet(); time.Sleep(wincluster.PollInterval) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
