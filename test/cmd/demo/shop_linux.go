package main

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing/fstest"
	"time"

	"hacluster/test/e2e"
	"hacluster/test/lab"
)

// shopStartDelay is how much the shop adds to each start of Tomcat.
const shopStartDelay = 10 * time.Second

// The shop consists of JSP pages, because Tomcat brings their compiler and the demo then needs no JDK.
const (
	shopWebXML = `<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0" metadata-complete="true">
  <servlet><servlet-name>session</servlet-name><jsp-file>/session.jsp</jsp-file><load-on-startup>1</load-on-startup></servlet>
  <servlet><servlet-name>order</servlet-name><jsp-file>/order.jsp</jsp-file><load-on-startup>1</load-on-startup></servlet>
  <servlet-mapping><servlet-name>session</servlet-name><url-pattern>/session</url-pattern></servlet-mapping>
  <servlet-mapping><servlet-name>order</servlet-name><url-pattern>/order</url-pattern></servlet-mapping>
</web-app>
`

	// sessionPage delays the start by a number of milliseconds, and counts the requests of each login for lab.Users.
	sessionPage = `<%%! public void jspInit() {
  try { Thread.sleep(%d); } catch (InterruptedException e) { Thread.currentThread().interrupt(); }
} %%><%%
  Integer before = (Integer) session.getAttribute("seen");
  int seen = before == null ? 1 : before + 1;
  session.setAttribute("seen", seen);
%%>node=<%%= System.getenv("HAD_NODE") %%> seen=<%%= seen %%>
`

	// storeUpload precedes lab.OrderPage. It stores a file, named after the order, in a directory.
	storeUpload = `<%% java.nio.file.Files.write(
  java.nio.file.Path.of(%q, Integer.valueOf(request.getParameter("number")).toString()), new byte[20000]); %%>`
)

// hasUploads reports whether the service stores uploads. The mirror needs a cold standby.
func (d *demo) hasUploads() bool { return d.service == "tomcat" && !d.hot }

// writeShop writes a WAR file whose start page shows a text.
func (d *demo) writeShop(l *lab.Lab, path, text string) error {
	files := map[string]string{
		"index.html":      text,
		"WEB-INF/web.xml": shopWebXML,
		"session.jsp":     fmt.Sprintf(sessionPage, shopStartDelay.Milliseconds()),
		"order.jsp":       lab.OrderPage,
	}
	if d.hasUploads() {
		files["order.jsp"] = fmt.Sprintf(storeUpload, filepath.Join(e2e.MirroredDir(l), "uploads")) + lab.OrderPage
		// The cluster moves saved sessions by itself only for a resource of type tomcat, which needs systemd.
		files["META-INF/context.xml"] = fmt.Sprintf("<Context><Manager pathname=%q/></Context>\n",
			filepath.Join(e2e.MirroredDir(l), "SESSIONS.ser"))
	}
	content := fstest.MapFS{}
	for name, text := range files {
		content[name] = &fstest.MapFile{Data: []byte(text), ModTime: time.Now()}
	}

	var war bytes.Buffer
	archive := zip.NewWriter(&war)
	if err := errors.Join(archive.AddFS(content), archive.Close()); err != nil {
		return err
	}
	return os.WriteFile(path, war.Bytes(), 0o644)
}

// installShop gives the Tomcats the first version of the shop.
func (d *demo) installShop(l *lab.Lab) error {
	if d.service != "tomcat" {
		return nil
	}
	war := filepath.Join(l.Dir(), "shop.war")
	if err := d.writeShop(l, war, "The shop opens soon.\n"); err != nil {
		return err
	}
	content, err := os.ReadFile(war)
	if err != nil {
		return err
	}

	for _, member := range e2e.Nodes[:2] {
		tomcat, err := lab.PrepareTomcat(l.Node(member))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(tomcat.Base, "webapps", "shop.war"), content, 0o644); err != nil {
			return err
		}
		if err := os.MkdirAll(locateUploads(l, l.Node(member)), 0o755); err != nil {
			return err
		}
	}
	return nil
}

// locateUploads returns the path at which the host sees the uploads of a node.
func locateUploads(l *lab.Lab, node *lab.Node) string {
	return filepath.Join(e2e.DataDisk(node), filepath.Base(e2e.MirroredDir(l)), "uploads")
}

// countSetAside returns how many of some uploads the mirror has set aside on a node.
func countSetAside(node *lab.Node, uploads []int) (count int) {
	_ = filepath.WalkDir(filepath.Join(e2e.DataDisk(node), ".had-mirror"), func(path string, _ fs.DirEntry, _ error) error {
		number, err := strconv.Atoi(filepath.Base(path))
		if err == nil && filepath.Base(filepath.Dir(path)) == "uploads" && slices.Contains(uploads, number) {
			count++
		}
		return nil // The mirror may remove a file of its spool meanwhile.
	})
	return count
}
