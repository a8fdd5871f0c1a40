package installation

import (
	"archive/zip"
	"cmp"
	"encoding/xml"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/app/java"
)

// SessionFile is the file in an application's work directory in which Tomcat saves the sessions.
const SessionFile = "SESSIONS.ser"

// SessionStorage says where a Tomcat keeps login sessions. Sessions survive more events with a higher value, and a Tomcat
// has the lowest value among its applications.
type SessionStorage int

const (
	StorageUnknown    SessionStorage = iota
	StorageLocal                     // in memory, or in local files other than SessionFile
	StorageSaved                     // in SessionFile in the work directory while Tomcat is stopped
	StorageReplicated                // also in the other running Tomcats
	StorageExternal                  // in a database, or wherever a third-party Manager puts them
)

// CombinedStorage returns the lowest known SessionStorage among the applications. It cannot see a library such as Spring
// Session.
func CombinedStorage(apps []Application) (lowest SessionStorage) {
	for _, app := range apps {
		if app.DropsLogins {
			return StorageLocal
		}
		lowest = cmp.Or(min(lowest, app.Sessions), lowest, app.Sessions)
	}
	return lowest
}

type managerElement struct {
	Class    string  `xml:"className,attr"`
	Pathname *string `xml:"pathname,attr"`
	Store    struct {
		Class string `xml:"className,attr"`
	} `xml:"Store"`
	PersistAuthentication string `xml:"persistAuthentication,attr"`
}

// readContext parses a context.xml. The result is empty if the file is missing or invalid.
func (r *serverReader) readContext(path ...string) contextElement {
	text, _ := r.readFile(r.path(filepath.Join(path...)))
	return parseContext(text)
}

func parseContext(text []byte) (c contextElement) {
	if java.NewXMLDecoder(text).Decode(&c) != nil {
		return contextElement{}
	}
	return c
}

// withDefaults fills in the settings that a context does not have itself.
func (c contextElement) withDefaults(defaults contextElement) contextElement {
	c.Manager, c.WorkDir = cmp.Or(c.Manager, defaults.Manager), cmp.Or(c.WorkDir, defaults.WorkDir)
	c.Resources.Sets = slices.Concat(c.Resources.Sets, defaults.Resources.Sets)
	return c
}

// savesSessionsByDefault reports whether this is Tomcat 9 or earlier, whose conf/web.xml has a namespace of Java EE.
func (r *serverReader) savesSessionsByDefault() bool {
	const headBytes = 16 << 10 // The root element follows the license.
	text, _ := r.Files.ReadFile(r.path("conf/web.xml"), headBytes)
	decoder := java.NewXMLDecoder(text)
	for {
		token, err := decoder.Token()
		if err != nil {
			return false
		}
		if root, isElement := token.(xml.StartElement); isElement {
			return strings.HasSuffix(root.Name.Space, "/javaee")
		}
	}
}

// sessionStorage classifies the Manager of a context. isClustered means a distributable application in a <Cluster>.
func (c contextElement) sessionStorage(isClustered, savesByDefault bool) SessionStorage {
	const builtIn = "org.apache.catalina.session."
	m := cmp.Or(c.Manager, &managerElement{})
	switch {
	case c.Manager == nil && isClustered, strings.HasPrefix(m.Class, "org.apache.catalina.ha."):
		return StorageReplicated
	case m.Class == builtIn+"PersistentManager" && (m.Store.Class == "" || m.Store.Class == builtIn+"FileStore"):
		return StorageLocal
	case m.Class != "" && m.Class != builtIn+"StandardManager":
		return StorageExternal
	case m.Pathname == nil && savesByDefault, m.Pathname != nil && *m.Pathname == SessionFile:
		return StorageSaved
	}
	return StorageLocal
}

// omitsAuthentication reports whether one of Tomcat's own managers stores the sessions of a context without their logins.
func (r *serverReader) omitsAuthentication(c contextElement, storage SessionStorage) bool {
	m := cmp.Or(c.Manager, &managerElement{})
	isStored := storage == StorageSaved || m.Class == "org.apache.catalina.session.PersistentManager"
	return isStored && !r.isTrue(m.PersistAuthentication, false)
}

// InspectReplication reports whether a WAR file allows session replication, and whether its own <Manager> prevents it.
func InspectReplication(war *zip.Reader) (isDistributable, overridesCluster bool) {
	isDistributable, _ = parseWebXML(readEntry(war, webXML))
	return isDistributable, parseContext(readEntry(war, contextXML)).sessionStorage(true, false) < StorageReplicated
}

// parseWebXML reports whether a web.xml allows session replication, and whether it selects Tomcat's login form. With
// Tomcat's other login methods, the browser logs in again by itself.
func parseWebXML(text []byte) (isDistributable, hasFormLogin bool) {
	var app struct {
		Distributable *struct{} `xml:"distributable"`
		LoginMethod   string    `xml:"login-config>auth-method"`
	}
	d := java.NewXMLDecoder(text)
	d.Strict = false
	if d.Decode(&app) != nil {
		return false, false
	}
	return app.Distributable != nil, strings.TrimSpace(app.LoginMethod) == "FORM"
}
