package tomcatlint

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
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
			if t := p.readConfig(f.Addresses); !slices.ContainsFunc(f.Tomcats, func(o Tomcat) bool { return o.Base == t.Base }) {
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
		Connectors []struct {
			Protocol string `xml:"protocol,attr"`
			Port     string `xml:"port,attr"`
			Address  string `xml:"address,attr"`
			Secret   string `xml:"secret,attr"`
			Old      string `xml:"requiredSecret,attr"`
			TLS      string `xml:"SSLEnabled,attr"`
		} `xml:"Connector"`
		Engine struct {
			Name    string        `xml:"name,attr"`
			Route   string        `xml:"jvmRoute,attr"`
			Cluster *struct{}     `xml:"Cluster"`
			Hosts   []hostElement `xml:"Host"`
		} `xml:"Engine"`
	} `xml:"Service"`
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

// readConfig reads the settings of a Tomcat. own are the addresses of this machine.
func (p process) readConfig(own []netip.Addr) Tomcat {
	known := systemProperties(p.options)
	t := Tomcat{Base: known[baseProperty]}
	conf := filepath.Join(p.root, t.Base, "conf")
	text, err := readFile(filepath.Join(conf, "server.xml"))
	if err != nil {
		t.ReadError = strings.ReplaceAll(err.Error(), p.root, "")
		return t
	}
	if text, err := readFile(filepath.Join(conf, "catalina.properties")); err == nil {
		maps.Insert(known, java.Properties(string(text)))
	}
	var s serverElement
	d := xml.NewDecoder(strings.NewReader(string(text)))
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	if err := d.Decode(&s); err != nil {
		t.ReadError = fmt.Sprintf("server.xml: %v", err)
		return t
	}
	// Whoever can start something like a Tomcat may have linked its properties to those of another application.
	shown := maps.Clone(known)
	maps.DeleteFunc(shown, func(name, _ string) bool { return secret.IsSensitiveName(name) })
	t.Route = shown["jvmRoute"]
	hosts := 0
	for _, service := range s.Services {
		if service.Engine.Route != "" {
			t.Route = expandProperties(service.Engine.Route, shown)
		}
		for _, c := range service.Connectors {
			port, err := strconv.Atoi(expandProperties(c.Port, known))
			if err != nil || port <= 0 || len(t.Connectors) == maxConnectors {
				continue
			}
			o := Connector{Port: port, Address: expandProperties(c.Address, shown), TLS: strings.EqualFold(c.TLS, "true"),
				AJP: strings.Contains(strings.ToLower(c.Protocol), "ajp"), HasSecret: c.Secret+c.Old != ""}
			if o.HasSecret {
				text := expandProperties(cmp.Or(c.Secret, c.Old), known)
				o.SecretHash, o.SecretUnresolved = shortHash(text), text != "" && propertyPattern.FindString(text) == text
			}
			o.Exposed = o.AJP && o.isExposed(own)
			t.Connectors = append(t.Connectors, o)
		}
		for _, h := range service.Engine.Hosts {
			t.ReplicatesSessions = t.ReplicatesSessions || service.Engine.Cluster != nil || h.Cluster != nil
			if hosts++; hosts <= maxHosts {
				t.Apps = append(t.Apps, h.listApps(filepath.Join(p.root, t.Base), expandProperties(h.Base, shown))...)
			}
		}
	}
	return t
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
		text, err := readFile(filepath.Join(appDir, e.Name(), "WEB-INF", "web.xml"))
		if a.Distributable = isDistributable(text); err == nil || a.Packed {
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
		Yes *struct{} `xml:"distributable"`
	}
	d := xml.NewDecoder(strings.NewReader(string(text)))
	d.Strict = false
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	return d.Decode(&app) == nil && app.Yes != nil
}
