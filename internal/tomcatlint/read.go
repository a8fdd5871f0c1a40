package tomcatlint

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/fsutil"
	"hacluster/internal/java"
	"hacluster/internal/secret"
)

// process is a running Tomcat.
type process struct {
	root    string   // The root of its file system, or empty if it shares ours.
	options []string // The JVM's command line.
}

// readGuard protects all reads of Tomcat's files, which may be on a hung file system.
var readGuard = fsutil.NewHangGuard()

// CollectFacts inspects the Tomcats on this node. It returns fsutil.ErrTimeout if ctx ends first.
func CollectFacts(ctx context.Context) (Facts, error) {
	return fsutil.RunGuarded(ctx, readGuard, func() Facts {
		f := Facts{Addresses: globalAddresses()}
		for _, p := range findTomcats() {
			if ctx.Err() != nil {
				break
			}
			t := p.readConfig(f.Addresses)
			if !slices.ContainsFunc(f.Tomcats, func(o Tomcat) bool { return o.Base == t.Base }) {
				f.Tomcats = append(f.Tomcats, t)
			}
		}
		slices.SortFunc(f.Tomcats, func(a, b Tomcat) int { return strings.Compare(a.Base, b.Base) })
		f.Now = time.Now()
		return f
	})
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

const baseProperty = "catalina.base"

// systemProperties returns the -Dname=value options of a JVM.
func systemProperties(options []string) map[string]string {
	all := map[string]string{}
	for _, o := range options {
		if name, value, ok := strings.Cut(o, "="); ok && strings.HasPrefix(name, "-D") {
			all[name[2:]] = value
		}
	}
	return all
}

// serverElement holds the relevant parts of server.xml.
type serverElement struct {
	Services []struct {
		Connectors []connectorElement `xml:"Connector"`
		Engine     struct {
			Name    string        `xml:"name,attr"`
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
	TLS            string `xml:"SSLEnabled,attr"`
}

type hostElement struct {
	Name    string    `xml:"name,attr"`
	Base    string    `xml:"appBase,attr"`
	Unpack  string    `xml:"unpackWARs,attr"`
	Cluster *struct{} `xml:"Cluster"`
}

// Any local user can start a process that looks like Tomcat, so the amount that is inspected is limited.
const (
	maxConnectors = 16
	maxHosts      = 16
	maxApps       = 128 // For each host.
)

// readConfig reads the configuration of a Tomcat. localAddrs are used to test whether its AJP ports are exposed.
func (p process) readConfig(localAddrs []netip.Addr) Tomcat {
	properties := systemProperties(p.options)
	t := Tomcat{Base: properties[baseProperty]}
	base := filepath.Join(p.root, t.Base)
	server, err := p.readServerXML(base)
	if err != nil {
		t.ReadError = err.Error()
		return t
	}
	if text, err := readFile(filepath.Join(base, "conf", "catalina.properties")); err == nil {
		maps.Insert(properties, java.Properties(string(text)))
	}
	// A local user could link catalina.properties to another application's secrets, so reported strings are
	// expanded without sensitive properties.
	public := maps.Clone(properties)
	maps.DeleteFunc(public, func(name, _ string) bool { return secret.IsSensitiveName(name) })

	t.Route = public["jvmRoute"]
	hosts := 0
	for _, service := range server.Services {
		if service.Engine.Route != "" {
			t.Route = expandProperties(service.Engine.Route, public)
		}
		for _, element := range service.Connectors {
			if len(t.Connectors) == maxConnectors {
				break
			}
			if c, ok := element.resolve(properties, public); ok {
				c.Exposed = c.AJP && c.isExposed(localAddrs)
				t.Connectors = append(t.Connectors, c)
			}
		}
		for _, h := range service.Engine.Hosts {
			if service.Engine.Cluster != nil || h.Cluster != nil {
				t.ReplicatesSessions = true
			}
			hosts++
			if hosts <= maxHosts {
				t.Apps = append(t.Apps, h.listApps(base, expandProperties(h.Base, public))...)
			}
		}
	}
	return t
}

// readServerXML parses conf/server.xml below base. Errors show paths as the process sees them.
func (p process) readServerXML(base string) (serverElement, error) {
	var server serverElement
	text, err := readFile(filepath.Join(base, "conf", "server.xml"))
	if err != nil {
		return server, errors.New(strings.ReplaceAll(err.Error(), p.root, ""))
	}
	d := xml.NewDecoder(bytes.NewReader(text))
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	if err := d.Decode(&server); err != nil {
		return server, fmt.Errorf("server.xml: %w", err)
	}
	return server, nil
}

// resolve expands the properties in the element. public is the subset of properties that may be disclosed. It
// returns false if the connector has no valid port.
func (e connectorElement) resolve(properties, public map[string]string) (Connector, bool) {
	port, err := strconv.Atoi(expandProperties(e.Port, properties))
	if err != nil || port <= 0 {
		return Connector{}, false
	}
	c := Connector{
		Port:    port,
		Address: expandProperties(e.Address, public),
		TLS:     strings.EqualFold(e.TLS, "true"),
		AJP:     strings.Contains(strings.ToLower(e.Protocol), "ajp"),
	}
	if raw := cmp.Or(e.Secret, e.RequiredSecret); raw != "" {
		value := expandProperties(raw, properties)
		c.HasSecret = true
		c.SecretHash = shortHash(value)
		c.SecretUnresolved = value != "" && propertyPattern.FindString(value) == value
	}
	return c, true
}

// shortHash returns 12 bits of a secret's hash. Any viewer of the cluster can see the result, so it must not
// confirm a guess: one in 4096 guesses matches.
func shortHash(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:2])[:3]
}

// maxFileBytes limits how much of a configuration file is read.
const maxFileBytes = 1 << 20

// readFile reads up to maxFileBytes of a regular file. It refuses pipes and devices, which Tomcat's user
// could put in the file's place.
func readFile(path string) ([]byte, error) {
	f, err := fsutil.OpenRegular(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxFileBytes))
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

// listApps returns the applications in appDir, the host's appBase, which may be relative to base.
func (h hostElement) listApps(base, appDir string) (all []App) {
	if appDir == "" {
		appDir = "webapps"
	}
	if !filepath.IsAbs(appDir) {
		appDir = filepath.Join(base, appDir)
	}
	entries, _ := os.ReadDir(appDir)
	for _, e := range entries[:min(len(entries), maxApps)] {
		name, war := strings.CutSuffix(e.Name(), ".war")
		a := App{Path: contextPath(name), Packed: war && strings.EqualFold(h.Unpack, "false")}
		if slices.Contains(bundledApps, a.Path) {
			continue
		}
		webInf := filepath.Join(appDir, e.Name(), "WEB-INF")
		text, _ := readFile(filepath.Join(webInf, "web.xml")) // An application that uses annotations needs no web.xml.
		a.Distributable = isDistributable(text)
		if _, err := os.Stat(webInf); err == nil || a.Packed {
			all = append(all, a)
		}
	}
	return all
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
	d := xml.NewDecoder(strings.NewReader(string(text)))
	d.Strict = false
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	return d.Decode(&app) == nil && app.Distributable != nil
}
