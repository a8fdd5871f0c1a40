package tomcatlint

import (
	"cmp"
	"encoding/xml"
	"path/filepath"
	"strings"

	"hacluster/internal/java"
	"hacluster/internal/servicefs"
)

// SessionFile is the file in an application's work directory in which Tomcat saves the sessions.
const SessionFile = "SESSIONS.ser"

// SessionStorage says where a Tomcat keeps login sessions. Sessions survive more events with a higher value, and a Tomcat
// has the lowest value among its applications.
type SessionStorage int

const (
	StorageUnknown    SessionStorage = iota
	StorageLocal                     // in memory, or in local files other than SessionFile
	StorageSaved                     // in SessionFile beneath CATALINA_BASE/work while Tomcat is stopped
	StorageReplicated                // also in the other running Tomcats
	StorageExternal                  // in a database, or wherever a third-party Manager puts them
)

// and returns the storage of a Tomcat that has applications of both kinds.
func (s SessionStorage) and(other SessionStorage) SessionStorage {
	return cmp.Or(min(s, other), s, other)
}

// ReadSessionStorage reads the configuration of a Tomcat that need not run. options are as for ReadLayout. It cannot see
// a Manager inside a WAR file that is not unpacked, or a library such as Spring Session.
func ReadSessionStorage(files servicefs.FS, options []string) SessionStorage {
	return process{files: files, options: options}.readConfig(nil).Sessions
}

type managerElement struct {
	Class    string  `xml:"className,attr"`
	Pathname *string `xml:"pathname,attr"`
	Store    struct {
		Class string `xml:"className,attr"`
	} `xml:"Store"`
}

// readContext parses a context.xml. The result is empty if the file is missing or invalid.
func (p process) readContext(path ...string) (c contextElement) {
	text, _ := p.readFile(p.path(filepath.Join(path...)))
	if java.NewXMLDecoder(text).Decode(&c) != nil {
		return contextElement{}
	}
	return c
}

// withDefaults fills in the session settings that a context does not have itself.
func (c contextElement) withDefaults(defaults contextElement) contextElement {
	c.Manager, c.WorkDir = cmp.Or(c.Manager, defaults.Manager), cmp.Or(c.WorkDir, defaults.WorkDir)
	return c
}

// savesSessionsByDefault reports whether this is Tomcat 9 or earlier, whose conf/web.xml has a namespace of Java EE.
func (p process) savesSessionsByDefault() bool {
	var root struct{ XMLName xml.Name }
	text, _ := p.readFile(p.path("conf/web.xml"))
	return java.NewXMLDecoder(text).Decode(&root) == nil && strings.HasSuffix(root.XMLName.Space, "/javaee")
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
	case c.WorkDir != "":
		return StorageLocal
	case m.Pathname == nil && savesByDefault, m.Pathname != nil && *m.Pathname == SessionFile:
		return StorageSaved
	}
	return StorageLocal
}
