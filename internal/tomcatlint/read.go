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
	root    string   // its file system; empty: that of this process
	options []string // of its JVM
}

// reading is for all who read settings: the files of a Tomcat may be on a file system that hangs.
var reading = fsutil.NewHangGuard()

// Look gathers the Facts of this node. Errors: busy.ErrSlow, when ctx has ended.
func Look(ctx context.Context) (Facts, error) {
	return fsutil.RunGuarded(ctx, reading, func() Facts {
		f := Facts{Addresses: addresses()}
		for _, p := range running() {
			if ctx.Err() != nil {
				break
			}
			if t := p.read(f.Addresses); !slices.ContainsFunc(f.Tomcats, func(o Tomcat) bool { return o.Base == t.Base }) {
				f.Tomcats = append(f.Tomcats, t)
			}
		}
		slices.SortFunc(f.Tomcats, func(a, b Tomcat) int { return strings.Compare(a.Base, b.Base) })
		f.Now = time.Now()
		return f
	})
}

// addresses are those by which other machines reach this one.
func addresses() (all []netip.Addr) {
	found, _ := net.InterfaceAddrs()
	for _, a := range found {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
			all = append(all, p.Addr())
		}
	}
	return all
}

const baseOption = "catalina.base"

// values returns the system properties among the options of a JVM.
func values(options []string) map[string]string {
	all := map[string]string{}
	for _, o := range options {
		if name, value, ok := strings.Cut(o, "="); ok && strings.HasPrefix(name, "-D") {
			all[name[2:]] = value
		}
	}
	return all
}

// server is what counts of a server.xml.
type server struct {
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
			Name    string    `xml:"name,attr"`
			Route   string    `xml:"jvmRoute,attr"`
			Cluster *struct{} `xml:"Cluster"`
			Hosts   []host    `xml:"Host"`
		} `xml:"Engine"`
	} `xml:"Service"`
}

type host struct {
	Name    string    `xml:"name,attr"`
	Base    string    `xml:"appBase,attr"`
	Unpack  string    `xml:"unpackWARs,attr"`
	Cluster *struct{} `xml:"Cluster"`
}

// Every user of the machine can start something that looks like a Tomcat. No more than this is looked at.
const (
	maxPorts = 16
	maxHosts = 16
	maxApps  = 128 // of a host
)

// read reads the settings of a Tomcat. own are the addresses of this machine.
func (p process) read(own []netip.Addr) Tomcat {
	known := values(p.options)
	t := Tomcat{Base: known[baseOption]}
	conf := filepath.Join(p.root, t.Base, "conf")
	text, err := readFile(filepath.Join(conf, "server.xml"))
	if err != nil {
		t.Fault = strings.ReplaceAll(err.Error(), p.root, "")
		return t
	}
	if text, err := readFile(filepath.Join(conf, "catalina.properties")); err == nil {
		maps.Insert(known, java.Properties(string(text)))
	}
	var s server
	d := xml.NewDecoder(strings.NewReader(string(text)))
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	if err := d.Decode(&s); err != nil {
		t.Fault = fmt.Sprintf("server.xml: %v", err)
		return t
	}
	// Whoever can start something like a Tomcat may have linked its properties to those of another application.
	shown := maps.Clone(known)
	maps.DeleteFunc(shown, func(name, _ string) bool { return secret.IsSensitiveName(name) })
	t.Route = shown["jvmRoute"]
	hosts := 0
	for _, service := range s.Services {
		if service.Engine.Route != "" {
			t.Route = fill(service.Engine.Route, shown)
		}
		for _, c := range service.Connectors {
			port, err := strconv.Atoi(fill(c.Port, known))
			if err != nil || port <= 0 || len(t.Ports) == maxPorts {
				continue
			}
			o := Connector{Port: port, Address: fill(c.Address, shown), TLS: strings.EqualFold(c.TLS, "true"),
				AJP: strings.Contains(strings.ToLower(c.Protocol), "ajp"), Secret: c.Secret+c.Old != ""}
			if o.Secret {
				text := fill(cmp.Or(c.Secret, c.Old), known)
				o.Mark, o.Unset = mark(text), text != "" && variable.FindString(text) == text
			}
			o.Reached = o.AJP && o.reached(own)
			t.Ports = append(t.Ports, o)
		}
		for _, h := range service.Engine.Hosts {
			t.Cluster = t.Cluster || service.Engine.Cluster != nil || h.Cluster != nil
			if hosts++; hosts <= maxHosts {
				t.Apps = append(t.Apps, h.apps(filepath.Join(p.root, t.Base), fill(h.Base, shown))...)
			}
		}
	}
	return t
}

// mark has 12 bits of a hash. Whoever may look at the cluster sees it, and one in 4096 of all guesses fits.
func mark(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:2])[:3]
}

// maxFile bounds a file of settings, in bytes.
const maxFile = 1 << 20

// readFile returns the beginning of a file. Whoever runs a Tomcat may have put a pipe or a device in its place.
func readFile(path string) ([]byte, error) {
	f, err := fsutil.OpenRegular(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxFile))
}

var variable = regexp.MustCompile(`\$\{([^}:]*)(?::-([^}]*))?\}`)

// fill replaces ${NAME} and ${NAME:-DEFAULT} by what is known, as Tomcat does.
func fill(text string, known map[string]string) string {
	room := 256 // bytes that it may add, enough for a path: the service may write both, for thousands of connectors
	return variable.ReplaceAllStringFunc(text, func(found string) string {
		m := variable.FindStringSubmatch(found)
		if value, ok := known[m[1]]; ok && len(value) <= room {
			room -= len(value)
			return value
		}
		if strings.Contains(found, ":-") {
			return m[2]
		}
		return found
	})
}

// dialWait is enough for a connection within this machine.
const dialWait = 300 * time.Millisecond

// reached reports whether the port accepts connections at an address that is not of this machine alone.
func (c Connector) reached(own []netip.Addr) bool {
	if a, err := netip.ParseAddr(c.Address); err == nil && !a.IsUnspecified() {
		own = []netip.Addr{a}
	}
	return slices.ContainsFunc(own, func(a netip.Addr) bool {
		if a.IsLoopback() {
			return false
		}
		conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(a, uint16(c.Port)).String(), dialWait)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
}

// ofTomcat are the applications that come with it. Nobody works with them.
var ofTomcat = []string{"/manager", "/host-manager", "/docs", "/examples"}

// apps are the applications of a host.
func (h host) apps(base, folder string) (all []App) {
	if folder == "" {
		folder = "webapps"
	}
	if !filepath.IsAbs(folder) {
		folder = filepath.Join(base, folder)
	}
	entries, _ := os.ReadDir(folder)
	for _, e := range entries[:min(len(entries), maxApps)] {
		name, war := strings.CutSuffix(e.Name(), ".war")
		a := App{Path: pathOf(name), Packed: war && strings.EqualFold(h.Unpack, "false")}
		if slices.Contains(ofTomcat, a.Path) {
			continue
		}
		text, err := readFile(filepath.Join(folder, e.Name(), "WEB-INF", "web.xml"))
		if a.Distributable = distributable(text); err == nil || a.Packed {
			all = append(all, a)
		}
	}
	return all
}

// pathOf is where an application is, by the name of its folder or WAR.
func pathOf(name string) string {
	name, _, _ = strings.Cut(name, "##") // its version
	if name == "ROOT" {
		return "/"
	}
	return "/" + strings.ReplaceAll(name, "#", "/")
}

// distributable reports whether a web.xml allows that sessions are copied.
func distributable(text []byte) bool {
	var app struct {
		Yes *struct{} `xml:"distributable"`
	}
	d := xml.NewDecoder(strings.NewReader(string(text)))
	d.Strict = false
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	return d.Decode(&app) == nil && app.Yes != nil
}
