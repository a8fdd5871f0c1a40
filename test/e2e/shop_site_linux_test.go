//go:build integration

package e2e

import (
	"archive/zip"
	"bufio"
	"bytes"
	"cmp"
	"compress/flate"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/test/lab"
)

// A shopLayout says where an installation keeps its files.
type shopLayout struct {
	Name     string // Also the function in testdata/site/layouts.sh that installs it.
	Update   string // The function that updates Tomcat.
	Unit     string
	Archive  string // The WAR or jar that is loaded.
	Settings string // The file with the property shop.setting, which is read at the start.
	Named    string // The file that the option -Dshop.config names, or "". It is read for each request.
	URLPath  string
	Needs    string // A Debian package that the image lacks, or "".
}

var (
	layoutDebian = shopLayout{Name: "debian", Update: "update_debian", Unit: "tomcat10", URLPath: "/shop/",
		Archive: siteAppDir + "shop.war", Settings: "/etc/tomcat10/catalina.properties"}
	layoutRootWAR = shopLayout{Name: "root_war", Update: "update_debian", Unit: "tomcat10", URLPath: "/",
		Archive: siteAppDir + "ROOT.war", Settings: "/etc/tomcat10/catalina.properties"}
	layoutOptions = shopLayout{Name: "options", Update: "update_debian", Unit: "tomcat10", URLPath: "/",
		Archive: layoutRootWAR.Archive, Settings: layoutRootWAR.Settings, Named: "/etc/shop/shop.conf"}
	layoutDocBase = shopLayout{Name: "doc_base", Update: "update_debian", Unit: "tomcat10", URLPath: "/shop/",
		Archive: "/opt/shop/war/shop.war", Settings: "/etc/tomcat10/catalina.properties"}
	layoutRedHat = shopLayout{Name: "red_hat", Update: "update_red_hat", Unit: "tomcat", URLPath: "/shop/",
		Archive: "/var/lib/tomcat/webapps/shop.war", Settings: "/etc/tomcat/catalina.properties"}
	layoutRPM = shopLayout{Name: "red_hat_rpm", Update: "update_red_hat_rpm", Unit: "tomcat", URLPath: "/shop/",
		Archive: layoutRedHat.Archive, Settings: layoutRedHat.Settings, Needs: "rpm"}
	layoutUpstream = shopLayout{Name: "upstream", Update: "update_upstream", Unit: "tomcat", URLPath: "/shop/",
		Archive: "/opt/tomcat/latest/webapps/shop.war", Settings: "/opt/tomcat/latest/conf/catalina.properties"}
	layoutJar = shopLayout{Name: "jar", Update: "update_debian", Unit: "shop", URLPath: "/",
		Archive: "/opt/shop/shop.jar", Settings: "/opt/shop/application.properties"}
)

const (
	layoutScript = "/root/layouts.sh"
	// shopWaitLimit allows for a machine that runs several clusters.
	shopWaitLimit = 4 * time.Minute
	// flagHoldStart keeps the deployment of the shop from finishing. The shop also obeys flagDatabaseDown.
	flagHoldStart siteFlag = "hold-start"
	// flagStartTime holds the milliseconds that the shop adds to its deployment.
	flagStartTime siteFlag = "start-ms"
)

// shopOptions configures a shopSite. The zero value is Debian's Tomcat with a cold standby and a witness.
type shopOptions struct {
	Layout shopLayout
	Target javaTarget
	Hot    bool
	Apache bool // Clients use HTTPS through Apache, whose certificate is behind links like those of certbot.

	Assets        shopAssets
	Uploads       uploadStorage
	Distributable bool   // The application allows session replication.
	ProtectFlags  string // Additional arguments of hactl protect.

	Package      string // See siteOptions.
	Bin          string
	NoWitness    bool
	SpareMachine string
	// HasNewStandby means that the standby has only the packages, and gets everything else from one sync.
	HasNewStandby bool

	// Prepare is called when the files are installed on both members, before the services start.
	Prepare func(*shopSite)
}

// shopAssets are static files that make the application large. They are the same in every version.
type shopAssets struct{ Files, Megabytes int }

// assetName returns the path of a static file in the application. Each directory has ten files.
func assetName(number int) string { return fmt.Sprintf("static/%d/%d.js", number/10, number) }

// writeArchive writes a ZIP archive with the assets and the entries of another archive.
func (a shopAssets) writeArchive(w io.Writer, other []byte) error {
	entries, err := zip.NewReader(bytes.NewReader(other), int64(len(other)))
	if err != nil {
		return err
	}
	buffer := bufio.NewWriterSize(w, 1<<20)
	archive := zip.NewWriter(buffer)
	for _, entry := range entries.File {
		if err := archive.Copy(entry); err != nil {
			return err
		}
	}

	// Random bytes cannot be compressed, so an attempt would only take time.
	compressor, _ := flate.NewWriter(nil, flate.NoCompression)
	archive.RegisterCompressor(zip.Deflate, func(w io.Writer) (io.WriteCloser, error) {
		compressor.Reset(w)
		return compressor, nil
	})
	random := rand.NewChaCha8([32]byte{})
	for i := range a.Files {
		entry, err := archive.CreateHeader(&zip.FileHeader{Name: assetName(i), Method: zip.Deflate, Modified: time.Unix(1e9, 0)})
		if err != nil {
			return err
		}
		if _, err := io.CopyN(entry, random, int64(a.Megabytes)*1e6/int64(a.Files)); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), buffer.Flush())
}

// A shopSite is a single server that hactl protect has turned into a pair. All settings are defaults.
// The group is named Group and starts on tomcat1. Its application shows the version of each of its parts.
type shopSite struct {
	*tomcatSite
	shopOptions
	protectOutput string
	share         lab.Share // Set with uploadsShared.

	// ownFiles are meant to differ between the members. undeclared are those of which the cluster has not been told yet.
	ownFiles, undeclared []string
	// replaced has the settings and keys that remedies have replaced, by member.
	replaced map[string]fileSet

	certificates []string // Each certificate that was issued, in DER. Guarded by mu.
}

// A shopView is what a client gets. Each field is a version number.
type shopView struct {
	Classes     int
	JSP         int
	Setting     int
	Descriptor  int // A parameter in WEB-INF/web.xml. It is 0 in every WAR.
	Named       int // The content of shopLayout.Named. It is 0 at first.
	Certificate int // It is 0 without Apache.
}

// newUnprotectedShop returns when the shop works on the first member, which the cluster does not manage yet.
func newUnprotectedShop(t *testing.T, o shopOptions) *shopSite {
	t.Helper()
	o.Layout = cmp.Or(o.Layout, layoutDebian)
	site := newEmptySite(t, siteOptions{Cold: !o.Hot, Package: o.Package, Bin: o.Bin, NoWitness: o.NoWitness, SpareMachine: o.SpareMachine})
	s := &shopSite{tomcatSite: site, shopOptions: o, replaced: map[string]fileSet{}}

	units := o.Layout.Unit
	if o.HasNewStandby {
		s.resetStandby()
		s.must(s.System(members[1]).CopyIn("testdata/site/layouts.sh", layoutScript))
		s.runScript(members[1], "mkdir -p "+siteFlagDir)
	}
	for _, node := range s.listInstalled() {
		s.installLayout(node)
		s.copyVersion(node, 1)
		if o.Apache {
			s.runScript(node, "sh "+layoutScript+" apache "+o.Layout.URLPath)
		}
	}
	if o.Apache {
		units += " apache2"
		s.renewCertificate(90, s.listInstalled()...)
	}
	if o.Uploads != uploadsNone {
		s.prepareUploads()
	}
	if o.Prepare != nil {
		o.Prepare(s)
	}

	first := members[0]
	s.runScript(members[1], "systemctl enable "+units)
	s.runScript(first, "systemctl enable --now "+units)
	s.within(shopWaitLimit, "the single server works", func() (bool, string) {
		_, err := s.viewAt(s.addr(first))
		return err == nil, fmt.Sprint(err)
	})
	return s
}

// newShopSite returns when clients get viewOf(1) and the standby is ready.
func newShopSite(t *testing.T, o shopOptions) *shopSite {
	t.Helper()
	s := newUnprotectedShop(t, o)
	s.addReceiver()

	protect := fmt.Sprintf("hactl protect %s --address %s --group %s --yes", s.Layout.Unit, s.VIP, Group)
	if o.Hot {
		protect += " --standby hot"
	}
	if o.Apache {
		protect += " --url " + s.url()
	}
	s.protectOutput = s.run(members[0], protect+" "+o.ProtectFlags)
	t.Cleanup(s.reportState)
	if o.HasNewStandby {
		s.syncNewStandby()
	}
	s.waitStandbyReady()
	return s
}

// listInstalled returns the members on which the application is installed before hactl protect.
func (s *shopSite) listInstalled() []string {
	if s.HasNewStandby {
		return members[:1]
	}
	return members
}

func (s *shopSite) installLayout(node string) {
	s.t.Helper()
	if s.Layout.Needs != "" {
		s.must(s.System(node).InstallPackages(s.ctx, s.Layout.Needs))
	}
	s.must(s.System(node).CopyIn("testdata/site/layouts.sh", layoutScript))
	s.runScript(node, fmt.Sprintf("mkdir -p %s && sh %s %s", siteFlagDir, layoutScript, s.Layout.Name))
}

// addReceiver applies a configuration that has only the receiver of notifications.
func (s *shopSite) addReceiver() {
	s.t.Helper()
	s.waitVoters(s.voters())
	receiver := fmt.Sprintf("name = %q\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"http://%s/\"\n", Group, s.receiverAddr())
	s.must(s.System(members[0]).WriteFile("/root/receiver.toml", []byte(receiver), 0o644))
	s.runScript(members[0], "hactl apply /root/receiver.toml")
}

// reportState prints what the cluster knows if the test has failed.
func (s *shopSite) reportState() {
	if !s.t.Failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	out, _ := s.Shell(ctx, members[0], "sh", "-c", "hactl status; hactl config drift; hactl events | tail -n 60")
	s.t.Log(out)
}

// try runs a command line on a node, and logs and returns its output.
func (s *shopSite) try(node, command string) (string, error) {
	s.t.Helper()
	started := time.Now()
	out, err := s.System(node).Exec(s.ctx, "sh", "-c", command).CombinedOutput()
	s.t.Logf("%s %s# %s\n%s(took %s, error: %v)", started.Format(time.TimeOnly), node, command, out,
		time.Since(started).Round(time.Second), err)
	return string(out), err
}

// run is like try, but the command must succeed.
func (s *shopSite) run(node, command string) string {
	s.t.Helper()
	out, err := s.try(node, command)
	s.must(err)
	return out
}

func (s *shopSite) waitStandbyReady() {
	s.t.Helper()
	s.within(shopWaitLimit, "the group is up and its standby is ready", func() (bool, string) {
		st, err := s.Status(s.ctx)
		g := MainGroup(st)
		hasAllNodes := err == nil && !st.Stale && st.Quorum.Alive == s.voters()
		return hasAllNodes && g.Availability == cluster.Up && g.HasReadyStandby(), fmt.Sprintf("%v, %+v", err, g.Standbys)
	})
}

const shopDescriptor = `<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0" metadata-complete="true">
  <absolute-ordering/>
  <context-param><param-name>descriptor</param-name><param-value>0</param-value></context-param>
  <servlet><servlet-name>shop</servlet-name><servlet-class>Shop</servlet-class><load-on-startup>1</load-on-startup></servlet>
  <servlet-mapping>
    <servlet-name>shop</servlet-name><url-pattern></url-pattern><url-pattern>/login</url-pattern><url-pattern>/session</url-pattern>
    <url-pattern>/logout</url-pattern><url-pattern>/upload</url-pattern><url-pattern>/report</url-pattern>
  </servlet-mapping>
</web-app>
`

// writeVersion builds a version of the application, writes it below /srv on a node, and returns its path. Each edit may
// change the files first.
func (s *shopSite) writeVersion(node string, version int, edits ...func(files map[string]string)) string {
	s.t.Helper()
	stampClass := func(name string) string {
		class, err := s.Target.loadClass(name)
		s.must(err)
		return strings.ReplaceAll(string(class), "@@@@", fmt.Sprintf("%4d", version))
	}

	files := map[string]string{"page.jsp": fmt.Sprintf("jsp=%d\n", version)}
	if s.Layout == layoutJar {
		files["META-INF/MANIFEST.MF"] = "Manifest-Version: 1.0\nMain-Class: ShopJar\n"
		files["ShopJar.class"] = stampClass("ShopJar")
	} else {
		descriptor := s.Target.port(shopDescriptor)
		files["WEB-INF/web.xml"] = descriptor
		if s.Distributable {
			files["WEB-INF/web.xml"] = strings.Replace(descriptor, "</web-app>", "<distributable/></web-app>", 1)
		}
		files["order.jsp"] = lab.OrderPage
		files["WEB-INF/classes/Shop.class"] = stampClass("Shop")
	}
	for _, edit := range edits {
		edit(files)
	}
	archive, err := buildArchive(files)
	s.must(err)

	file := fmt.Sprintf("/srv/v%d/%s", version, path.Base(s.Layout.Archive))
	s.must(s.System(node).WriteFile(file, archive, 0o644))
	if s.Assets.Files > 0 {
		large, err := os.Create(s.hostPath(node, file))
		s.must(err)
		s.must(errors.Join(s.Assets.writeArchive(large, archive), large.Close()))
	}
	return file
}

// copyVersion replaces the application on one node, as a build server does. It restarts nothing.
func (s *shopSite) copyVersion(node string, version int) {
	s.t.Helper()
	s.run(node, fmt.Sprintf("install -D -o tomcat -g tomcat -m 644 %s %[2]s.part && mv %[2]s.part %[2]s",
		s.writeVersion(node, version), s.Layout.Archive))
}

// editNamedFile changes the file of the -D option on one node.
func (s *shopSite) editNamedFile(node string, value int) {
	s.t.Helper()
	s.run(node, fmt.Sprintf("echo %d >%s.new && mv %[2]s.new %[2]s", value, s.Layout.Named))
}

// editSetting changes the setting on one node. It restarts nothing.
func (s *shopSite) editSetting(node string, value int) {
	s.t.Helper()
	s.run(node, fmt.Sprintf("sed -i 's/^shop.setting=.*/shop.setting=%d/' %s", value, s.Layout.Settings))
}

// renewCertificate installs a new certificate as certbot does, reloads Apache where it runs, and returns the number of
// the certificate.
func (s *shopSite) renewCertificate(daysLeft int, nodes ...string) int {
	s.t.Helper()
	certificate, key := s.newCertificate(daysLeft)
	block, _ := pem.Decode(certificate)
	s.mu.Lock()
	s.certificates = append(s.certificates, string(block.Bytes))
	number := len(s.certificates)
	s.mu.Unlock()

	for _, node := range nodes {
		s.must(s.System(node).WriteFile(fmt.Sprintf("/etc/letsencrypt/archive/shop/fullchain%d.pem", number), certificate, 0o644))
		s.must(s.System(node).WriteFile(fmt.Sprintf("/etc/letsencrypt/archive/shop/privkey%d.pem", number), key, 0o600))
		s.run(node, fmt.Sprintf("mkdir -p /etc/letsencrypt/live/shop && cd /etc/letsencrypt/live/shop && ln -sf ../../archive/shop/fullchain%[1]d.pem fullchain.pem && "+
			"ln -sf ../../archive/shop/privkey%[1]d.pem privkey.pem && systemctl try-reload-or-restart apache2", number))
	}
	return number
}

// url returns the start page that users open. No name server knows its host.
func (s *shopSite) url() string {
	if s.Apache {
		return "https://app.example" + s.Layout.URLPath
	}
	return "http://app.example:8080" + s.Layout.URLPath
}

// viewAt requests the start page and the JSP from the client machine, as if the host name resolved to addr.
func (s *shopSite) viewAt(addr string) (view shopView, err error) {
	client := http.Client{Timeout: 10 * time.Second, Transport: s.transportTo(addr)}
	defer client.CloseIdleConnections()

	scanPage := func(page, format string, values ...any) error {
		resp, err := client.Get(s.url() + page)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.TLS != nil {
			s.mu.Lock()
			view.Certificate = 1 + slices.Index(s.certificates, string(resp.TLS.PeerCertificates[0].Raw))
			s.mu.Unlock()
		}

		body, err := io.ReadAll(resp.Body)
		if err != nil {
			return err
		}
		if _, err := fmt.Sscanf(string(body), format, values...); err != nil {
			return fmt.Errorf("%s is not a page of the shop: %s: %.300q", s.url()+page, resp.Status, body)
		}
		return nil
	}

	const format = "classes=%d setting=%d descriptor=%d named=%d"
	if err := scanPage("", format, &view.Classes, &view.Setting, &view.Descriptor, &view.Named); err != nil {
		return view, err
	}
	err = scanPage("page.jsp", "jsp=%d", &view.JSP)
	return view, err
}

// viewOf returns the view of a version of the application, with the first setting and the first certificate.
func (s *shopSite) viewOf(version int) shopView {
	return shopView{Classes: version, JSP: version, Setting: 1, Certificate: min(len(s.certificates), 1)}
}

// expectView waits for the first answer of the shop at the virtual IP, which must be the given one.
func (s *shopSite) expectView(want shopView) {
	s.t.Helper()
	s.within(shopWaitLimit, fmt.Sprintf("a client gets %+v", want), func() (bool, string) {
		s.t.Helper()
		got, err := s.viewAt(s.VIP.Addr().String())
		if err == nil && got != want {
			s.t.Fatalf("a client gets %+v, but a single server would give it %+v", got, want)
		}
		return err == nil, fmt.Sprint(err)
	})
}

// waitView is like expectView, but accepts other answers first. Use it while a service is loading a change by itself.
func (s *shopSite) waitView(want shopView) {
	s.t.Helper()
	s.within(shopWaitLimit, fmt.Sprintf("a client gets %+v", want), func() (bool, string) {
		got, err := s.viewAt(s.VIP.Addr().String())
		return err == nil && got == want, fmt.Sprintf("it gets %+v, %v", got, err)
	})
}

// requestShop requests a page of the shop at the virtual IP, and returns the status and the new cookies.
func (s *shopSite) requestShop(page string, cookies []*http.Cookie) (int, []*http.Cookie) {
	s.t.Helper()
	dial := func(_ context.Context, network, _ string) (conn net.Conn, err error) {
		err = s.Lab.Client().Do(func() (err error) {
			conn, err = net.Dial(network, net.JoinHostPort(s.VIP.Addr().String(), "8080"))
			return err
		})
		return conn, err
	}
	req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, s.url()+page, nil)
	s.must(err)
	for _, cookie := range cookies {
		req.AddCookie(cookie)
	}

	resp, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(req)
	s.must(err)
	resp.Body.Close()
	return resp.StatusCode, resp.Cookies()
}
