package tomcatlint

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/fsutil"
	"hacluster/internal/java"
	"hacluster/internal/secret"
	"hacluster/internal/servicefs"
)

// Service is a configured service that may run a Tomcat. Other processes are never inspected.
type Service struct {
	Unit string // The name of the service on Windows.
	User string // The configured user on Linux, or empty for root.
	PIDs []int  // The processes on Linux.
}

// process is a running Tomcat.
type process struct {
	files   servicefs.FS
	options []string // The JVM's command line.

	// The following fields are zero if they are unknown.
	dir            string // The working directory.
	environment    map[string]string
	started        time.Time
	listeners      []netip.AddrPort // Its listening TCP sockets.
	listenersKnown bool
}

// readGuard protects all reads of Tomcat's files, which may be on a hung file system.
var readGuard = fsutil.NewHangGuard()

// CollectFacts inspects the Tomcats of the services. It returns fsutil.ErrTimeout if ctx ends first.
func CollectFacts(ctx context.Context, services []Service) (Facts, error) {
	return fsutil.RunGuarded(ctx, readGuard, func() Facts {
		f := Facts{Addresses: globalAddresses()}
		for _, p := range findTomcats(services) {
			if ctx.Err() != nil {
				break
			}
			if !slices.ContainsFunc(f.Tomcats, func(o Tomcat) bool { return o.Base == p.base() }) {
				f.Tomcats = append(f.Tomcats, p.inspect(f.Addresses))
			}
		}
		slices.SortFunc(f.Tomcats, func(a, b Tomcat) int { return strings.Compare(a.Base, b.Base) })
		f.Now = time.Now()
		return f
	})
}

// ReadTomcat inspects the Tomcat of a service. It returns false if there is none.
func ReadTomcat(s Service) (Tomcat, bool) {
	all := findTomcats([]Service{s})
	if len(all) == 0 {
		return Tomcat{}, false
	}
	return all[0].inspect(nil), true
}

// globalAddresses returns the addresses at which other machines can reach this one.
func globalAddresses() (all []netip.Addr) {
	found, _ := net.InterfaceAddrs()
	for _, a := range found {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
			all = append(all, p.Addr())
		}
	}
	return all
}

// serverElement holds the relevant parts of server.xml.
type serverElement struct {
	PortOffset string `xml:"portOffset,attr"` // Tomcat adds it to all ports.
	Services   []struct {
		Connectors []connectorElement `xml:"Connector"`
		Engine     struct {
			Name    string        `xml:"name,attr"`
			Default string        `xml:"defaultHost,attr"`
			Route   string        `xml:"jvmRoute,attr"`
			Cluster *struct{}     `xml:"Cluster"`
			Hosts   []hostElement `xml:"Host"`
		} `xml:"Engine"`
	} `xml:"Service"`
}

type connectorElement struct {
	Protocol       string `xml:"protocol,attr"`
	Port           string `xml:"port,attr"`
	Address        string `xml:"address,attr"`
	Secret         string `xml:"secret,attr"`
	RequiredSecret string `xml:"requiredSecret,attr"` // The deprecated name of secret.
	SecretRequired string `xml:"secretRequired,attr"`
	TLS            string `xml:"SSLEnabled,attr"`
	tlsAttributes
}

type hostElement struct {
	Name     string           `xml:"name,attr"`
	Base     string           `xml:"appBase,attr"`
	Unpack   string           `xml:"unpackWARs,attr"`
	WorkDir  string           `xml:"workDir,attr"`
	Cluster  *struct{}        `xml:"Cluster"`
	Contexts []contextElement `xml:"Context"`
}

type contextElement struct {
	Path    string          `xml:"path,attr"`
	DocBase string          `xml:"docBase,attr"`
	WorkDir string          `xml:"workDir,attr"`
	Manager *managerElement `xml:"Manager"`
}

// The service may control its configuration, so the amount that is inspected is limited.
const (
	maxConnectors = 16
	maxHosts      = 16
	maxApps       = 128 // For each host.
)

const routeAttribute = "jvmRoute"

// startTimeError is how inexact the start time of a process may be. The kernel reports its boot time in seconds.
const startTimeError = 2 * time.Second

// readConfig reads the configuration of a Tomcat. localAddrs are used to test whether its AJP ports are exposed.
func (p process) readConfig(localAddrs []netip.Addr) Tomcat {
	t := Tomcat{Base: p.base()}
	server, err := p.readServerXML()
	if err != nil {
		t.ReadError = secret.Redact(err.Error())
		return t
	}
	if info, err := p.fileSystem().Stat(p.path(p.serverXMLName())); err == nil && !p.started.IsZero() {
		t.Edited = info.ModTime().After(p.started.Add(startTimeError))
	}
	props := p.readProperties()
	portOffset, _ := strconv.Atoi(expandProperties(server.PortOffset, props.all))

	t.Route = props.public["jvmRoute"]
	hosts := 0
	for _, service := range server.Services {
		if service.Engine.Route != "" {
			t.Route = expandProperties(service.Engine.Route, props.public)
			// Tomcat really uses the text of an undefined reference as the route.
			isUndefined := !props.incomplete && hasReference(expandProperties(service.Engine.Route, props.all))
			if hasReference(t.Route) && !isUndefined {
				t.addUnknown(routeAttribute)
			}
		}
		for _, element := range service.Connectors {
			if len(t.Connectors) < maxConnectors {
				t.addConnector(element, props, portOffset, localAddrs)
			}
		}
		for _, h := range service.Engine.Hosts {
			h.Cluster = cmp.Or(h.Cluster, service.Engine.Cluster)
			if h.Cluster != nil {
				t.ReplicatesSessions = true
			}
			hosts++
			if hosts > maxHosts {
				continue
			}
			h.Base = cmp.Or(expandProperties(h.Base, props.public), "webapps")
			if !filepath.IsAbs(h.Base) {
				h.Base = filepath.Join(t.Base, h.Base)
			}
			apps, paths, sessions := p.listApps(cmp.Or(service.Engine.Name, "Catalina"), h, props.public)
			t.Apps, t.Sessions = append(t.Apps, apps...), t.Sessions.and(sessions)
			if strings.EqualFold(h.Name, cmp.Or(service.Engine.Default, "localhost")) {
				h.Name = ""
			}
			for _, path := range paths {
				t.Contexts = append(t.Contexts, Context{Host: expandProperties(h.Name, props.public), Path: path})
			}
		}
	}
	return t
}

func (t *Tomcat) addUnknown(attribute string) {
	if !slices.Contains(t.Unknown, attribute) {
		t.Unknown = append(t.Unknown, attribute)
	}
}

// addConnector expands the properties in a <Connector> element and adds it, unless it has no fixed port.
func (t *Tomcat) addConnector(e connectorElement, props properties, portOffset int, localAddrs []netip.Addr) {
	port, err := strconv.Atoi(expandProperties(e.Port, props.all))
	if err != nil && e.Port != "" {
		t.addUnknown("port")
	}
	if err != nil || port <= 0 {
		return
	}
	c := Connector{
		Port:           port + portOffset,
		Address:        expandProperties(e.Address, props.public),
		TLS:            strings.EqualFold(expandProperties(e.TLS, props.all), "true"),
		AJP:            strings.Contains(strings.ToLower(expandProperties(e.Protocol, props.all)), "ajp"),
		SecretOptional: strings.EqualFold(expandProperties(e.SecretRequired, props.all), "false"),
	}
	value := expandProperties(cmp.Or(e.Secret, e.RequiredSecret), props.all)
	c.HasSecret = value != ""
	switch {
	case hasReference(value) && props.incomplete:
		t.addUnknown("secret")
	case c.HasSecret:
		c.SecretHash = shortHash(value)
		c.SecretUnresolved = propertyPattern.FindString(value) == value
	}
	c.Exposed = c.AJP && c.isExposed(localAddrs)
	t.Connectors = append(t.Connectors, c)
}

// shortHash returns 12 bits of a secret's hash. Any viewer of the cluster can see the result, so it must not
// confirm a guess: one in 4096 guesses matches.
func shortHash(value string) string {
	sum := sha256.Sum256([]byte(value))
	return hex.EncodeToString(sum[:2])[:3]
}

// maxFileBytes limits how much of a configuration file is read.
const maxFileBytes = 1 << 20

// fileSystem returns the only way by which this package may reach the Tomcat's files.
func (p process) fileSystem() servicefs.FS {
	return p.files.Within(p.base(), p.jvmProperties()[homeProperty], filepath.Dir(p.path(p.serverXMLName())))
}

func (p process) readFile(path string) ([]byte, error) {
	return p.fileSystem().ReadFile(path, maxFileBytes)
}

var propertyPattern = regexp.MustCompile(`\$\{([^}:]*)(?::-([^}]*))?\}`)

// expandProperties replaces ${NAME} and ${NAME:-DEFAULT} as Tomcat does. The total size of the inserted
// values is limited, because the service controls both the text and the properties.
func expandProperties(text string, properties map[string]string) string {
	budget := 256 // In bytes; enough for a path.
	return propertyPattern.ReplaceAllStringFunc(text, func(reference string) string {
		m := propertyPattern.FindStringSubmatch(reference)
		if value, ok := properties[m[1]]; ok && len(value) <= budget {
			budget -= len(value)
			return value
		}
		if strings.Contains(reference, ":-") {
			return m[2]
		}
		return reference
	})
}

// dialTimeout is sufficient for a connection within this machine.
const dialTimeout = 300 * time.Millisecond

// isExposed reports whether the connector accepts connections at a non-loopback address.
func (c Connector) isExposed(localAddrs []netip.Addr) bool {
	if a, err := netip.ParseAddr(c.Address); err == nil && !a.IsUnspecified() {
		localAddrs = []netip.Addr{a}
	}
	return slices.ContainsFunc(localAddrs, func(a netip.Addr) bool {
		if a.IsLoopback() {
			return false
		}
		conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(a, uint16(c.Port)).String(), dialTimeout)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
}

// bundledApps ship with Tomcat and are not checked.
var bundledApps = []string{"/manager", "/host-manager", "/docs", "/examples"}

// listApps returns the applications of a host, whose Base must be absolute. Like Tomcat, it prefers a <Context> in
// server.xml to a context descriptor, and a descriptor to a directory or WAR file in appBase. paths also has the context
// paths of the deployments without WEB-INF.
func (p process) listApps(engine string, h hostElement, public map[string]string) (all []App, paths []string, sessions SessionStorage) {
	descriptorDir := p.path(filepath.Join("conf", engine, h.Name))
	defaults := p.readContext(descriptorDir, "context.xml.default").withDefaults(p.readContext("conf", "context.xml"))
	defaults.WorkDir = cmp.Or(defaults.WorkDir, h.WorkDir)
	savesByDefault := p.savesSessionsByDefault()

	add := func(path, docBase string, declared bool, c contextElement) {
		isListed := slices.ContainsFunc(all, func(a App) bool { return a.Path == path })
		if isListed || len(all) == maxApps || slices.Contains(bundledApps, path) {
			return
		}
		if !filepath.IsAbs(docBase) {
			docBase = filepath.Join(h.Base, docBase)
		}
		dir, isWAR := strings.CutSuffix(docBase, ".war")
		if isWAR && declared { // Tomcat names the unpacked directory after the context path.
			dir = filepath.Join(h.Base, cmp.Or(strings.ReplaceAll(strings.TrimPrefix(path, "/"), "/", "#"), "ROOT"))
		}
		a := App{Path: path, Packed: isWAR && strings.EqualFold(h.Unpack, "false")}
		webInf := p.path(filepath.Join(dir, "WEB-INF"))
		text, _ := p.readFile(filepath.Join(webInf, "web.xml")) // An application that uses annotations needs no web.xml.
		a.Distributable = isDistributable(text)
		if _, err := p.fileSystem().Stat(webInf); err == nil || a.Packed {
			all = append(all, a)
			c = cmp.Or(c, p.readContext(dir, "META-INF", "context.xml")).withDefaults(defaults)
			sessions = sessions.and(c.sessionStorage(h.Cluster != nil && (a.Distributable || a.Packed), savesByDefault))
		}
		info, err := p.fileSystem().Stat(p.path(dir))
		if isDeployed := isWAR || declared || err == nil && info.IsDir(); isDeployed && !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	for _, c := range h.Contexts[:min(len(h.Contexts), maxApps)] {
		add("/"+strings.Trim(expandProperties(c.Path, public), "/"), expandProperties(c.DocBase, public), true, c)
	}
	for _, file := range p.listDir(descriptorDir) {
		name, isDescriptor := strings.CutSuffix(file, ".xml")
		if !isDescriptor {
			continue
		}
		if c := p.readContext(descriptorDir, file); c.DocBase != "" {
			add(contextPath(name), expandProperties(c.DocBase, public), true, c)
		}
	}
	for _, file := range p.listDir(p.path(h.Base)) {
		name := strings.TrimSuffix(file, ".war")
		add(contextPath(name), file, false, p.readContext(descriptorDir, name+".xml"))
	}
	return all, paths, sessions
}

// listDir returns the first maxApps names in a directory, or none if it cannot be read.
func (p process) listDir(dir string) (names []string) {
	entries, _ := p.fileSystem().ReadDir(dir)
	for _, e := range entries[:min(len(entries), maxApps)] {
		names = append(names, e.Name())
	}
	return names
}

// contextPath derives an application's context path from the name of its directory or WAR file.
func contextPath(name string) string {
	name, _, _ = strings.Cut(name, "##") // Drop the version suffix.
	if name == "ROOT" {
		return "/"
	}
	return "/" + strings.ReplaceAll(name, "#", "/")
}

// isDistributable reports whether a web.xml allows session replication.
func isDistributable(text []byte) bool {
	var app struct {
		Distributable *struct{} `xml:"distributable"`
	}
	d := java.NewXMLDecoder(text)
	d.Strict = false
	return d.Decode(&app) == nil && app.Distributable != nil
}
