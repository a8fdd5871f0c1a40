package tomcatlint

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
)

// Service is a configured service that may run a Tomcat. Other processes are never inspected.
type Service struct {
	Unit string // The name of the service on Windows.
	User string // The configured user on Linux, or empty for root.
	PIDs []int  // Its current processes.

	UnawaitedStop string // See installation.Installation.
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
	stops          Stops  // The settings of procrun.
	unawaitedStop  string // See installation.Installation.
}

func (p process) jvm() installation.JVM {
	return installation.JVM{Files: p.files, Options: p.options, Dir: p.dir, Env: p.environment}
}

// base returns CATALINA_BASE, or "" if the process is not a Tomcat.
func (p process) base() string { return p.jvm().CatalinaBase() }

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

// maxConnectors limits what is inspected, because the service may control its configuration.
const maxConnectors = 16

// maxValueBytes limits each text from that configuration that is sent to other nodes.
const maxValueBytes = 500

const routeAttribute = "jvmRoute"

// startTimeError is how inexact the start time of a process may be. The kernel reports its boot time in seconds.
const startTimeError = 2 * time.Second

// readConfig reads the configuration of a Tomcat. localAddrs are used to test whether its AJP ports are exposed.
func (p process) readConfig(localAddrs []netip.Addr) Tomcat {
	t := Tomcat{Base: p.base()}
	server, err := installation.ReadServer(p.jvm())
	if err != nil {
		t.ReadError = text.Abbreviate(secret.Redact(err.Error()), maxValueBytes)
		return t
	}
	t.Edited = !p.started.IsZero() && server.ModTime.After(p.started.Add(startTimeError))
	props := server.Properties
	portOffset, _ := strconv.Atoi(installation.ExpandProperties(server.PortOffset, props.All))

	t.Route = p.jvm().DefaultRoute(props)
	for _, service := range server.Services {
		if service.Engine.Route != "" {
			t.Route = installation.ExpandProperties(service.Engine.Route, props.Public)
			// Tomcat really uses the text of an undefined reference as the route.
			isUndefined := !props.IsIncomplete && installation.HasReference(installation.ExpandProperties(service.Engine.Route, props.All))
			if installation.HasReference(t.Route) && !isUndefined {
				t.addUnknown(routeAttribute)
			}
		}
		for _, element := range service.Connectors {
			if len(t.Connectors) < maxConnectors {
				t.addConnector(element, props, portOffset, localAddrs)
			}
		}
	}
	if len(t.Route) > maxValueBytes { // Any other route must stay exact, because it is compared with that of the balancer.
		t.Route = text.Abbreviate(t.Route, maxValueBytes)
	}

	t.ReplicatesSessions, t.Sessions = server.HasCluster, installation.CombinedStorage(server.Applications)
	if t.Sessions == installation.StorageSaved {
		t.UnawaitedStop = text.Abbreviate(secret.Redact(p.unawaitedStop), maxValueBytes)
	}
	t.MembershipTimeout = installation.MembershipTimeout(server.Applications)
	for _, app := range server.Applications {
		served := Context{Host: app.AppBase.Host, Path: app.ContextPath}
		if app.AppBase.IsDefaultHost {
			served.Host = ""
		}
		if slices.Contains(t.Contexts, served) { // This is another version of a numbered WAR file.
			continue
		}
		t.Contexts = append(t.Contexts, served)
		if !app.IsStatic {
			isPacked := app.Form == installation.FormWAR && !app.AppBase.UnpackWARs
			t.Apps = append(t.Apps, App{Path: app.ContextPath, Distributable: app.IsDistributable, Packed: isPacked,
				DropsLogins: app.DropsLogins, OverridesCluster: app.OverridesCluster})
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
func (t *Tomcat) addConnector(e installation.ConnectorElement, props installation.Properties, portOffset int, localAddrs []netip.Addr) {
	port, err := strconv.Atoi(installation.ExpandProperties(e.Port, props.All))
	if err != nil && e.Port != "" {
		t.addUnknown("port")
	}
	if err != nil || port <= 0 {
		return
	}
	c := Connector{
		Port:           port + portOffset,
		Address:        text.Abbreviate(installation.ExpandProperties(e.Address, props.Public), maxValueBytes),
		TLS:            strings.EqualFold(installation.ExpandProperties(e.TLS, props.All), "true"),
		AJP:            strings.Contains(strings.ToLower(installation.ExpandProperties(e.Protocol, props.All)), "ajp"),
		SecretOptional: strings.EqualFold(installation.ExpandProperties(e.SecretRequired, props.All), "false"),
	}
	value := installation.ExpandProperties(cmp.Or(e.Secret, e.RequiredSecret), props.All)
	c.HasSecret = value != ""
	switch {
	case installation.HasReference(value) && props.IsIncomplete:
		t.addUnknown("secret")
	case c.HasSecret:
		c.SecretHash = shortHash(value)
		c.SecretUnresolved = installation.IsReference(value)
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
