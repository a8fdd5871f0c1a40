package protect

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"slices"

	"hacluster/health"
	"hacluster/internal/app/appdata"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// Request holds the choices of the administrator and the facts about the cluster.
type Request struct {
	Name              string // The name of the group.
	VIP               netip.Prefix
	Standby           cluster.Standby
	URL               *url.URL // What users open, or nil.
	CertFile, KeyFile string   // The client certificate, if any.
	MirroredData      []string // The data directories that the cluster copies to the standby.
	SharedData        []string // The data directories that the members share.
	LocalData         []string // The data directories of which each member has its own.
	TakenNames        []string // The resources that the group already has.

	Owners      []string     // The preferred owners, with this node first.
	NodeAddr    netip.Addr   // The address of this node in the cluster, if it is known.
	MemberAddrs []netip.Addr // The addresses of all members.

	localPort int // The port of this machine at which the requests for URL arrive, or 0.
}

// Group is a proposed group of services and one virtual IP.
type Group struct {
	Request
	Resources []Resource // A proxy comes after the services behind it.
	ClientURL string     // The users' page at the virtual IP, if it is known.
	VerifyURL string     // It is set if the users' port cannot be probed locally.
	Warnings  []string   // What the probes do not cover, and what to do about it.

	Data *appdata.Result // It is nil if the data directories were not searched.

	settingsInData []SettingsDir // See Machine.ListSettings.
}

// Units returns the names of the services.
func (g Group) Units() (units []string) {
	for _, r := range g.Resources {
		units = append(units, r.Unit)
	}
	return units
}

// Resource is a proposed service.
type Resource struct {
	Service
	Name             string
	DependsOn        []string
	Probes           []Probe
	Dependencies     []string // The databases and directory servers, as HOST:PORT.
	OtherConnections []string

	deciding []application
}

// Probe is a proposed probe.
type Probe struct {
	health.Spec
	Comment string
}

// Propose sends requests to the services of a machine, and returns a group that checks what their users open. Its error
// is a *UnitError.
func Propose(ctx context.Context, m Machine, r Request) (Group, error) {
	g := Group{Request: r}

	// A proxy in another group can move to another node than the services behind it.
	for _, s := range m.Proxies {
		switch {
		case s.Group == "":
		case r.URL == nil:
			g.warnf("%s belongs to group %s, which can run on another node. If it forwards requests to %s, add that service "+
				"to the same group with `hactl config edit` instead.", s.Unit, s.Group, m.Services[0].Unit)
		case s.listensOn(portOf(r.URL)) && !anyListensOn(m.Services, portOf(r.URL)):
			return g, &UnitError{Unit: m.Services[0].Unit, Err: fmt.Errorf("%w: %s in group %s", ErrProxyInGroup, s.Unit, s.Group)}
		}
	}
	m.Proxies = slices.DeleteFunc(slices.Clone(m.Proxies), func(s Service) bool { return s.Group != "" })

	if err := g.locateURL(ctx, m); err != nil {
		return g, err
	}

	// The applications come first, because they show which paths to request from a proxy.
	var backends, proxies []Service
	for _, s := range m.Services {
		if s.IsProxy {
			proxies = append(proxies, s)
		} else {
			backends = append(backends, s)
		}
	}
	var candidates []Service
	for _, s := range m.Proxies {
		switch {
		case anyListensOn(m.Services, g.localPort):
		case s.listensOn(g.localPort):
			proxies = append(proxies, s)
		case g.localPort == 0 && len(proxies) == 0:
			candidates = append(candidates, s)
		}
	}
	for _, s := range slices.Concat(backends, proxies) {
		p, before := g.newProber(s), m.Connections()
		if err := p.chooseProbes(ctx); err != nil {
			return g, err
		}
		isNamed := slices.ContainsFunc(m.Services, func(named Service) bool { return named.Unit == s.Unit })
		if !isNamed && !hasForwarded(s, m.Services, before, m.Connections()) {
			return g, &UnitError{Unit: m.Services[0].Unit, Err: fmt.Errorf("%s serves the URL, but %w", s.Unit, ErrNotForwarded)}
		}
		g.addResource(p)
	}

	// Another web server joins the group only if it is seen to forward requests, because the cluster will stop and start it.
	for _, s := range candidates {
		p, before := g.newProber(s), m.Connections()
		err := p.chooseProbes(ctx)
		if err == nil && hasForwarded(s, backends, before, m.Connections()) {
			g.addResource(p)
			continue
		}
		g.warnf("%s also runs on this node (ports: %s), but was not seen to forward requests to %s. If users connect through it, "+
			"name both units in the command, and give the users' page with --url.", s.Unit, s.describePorts(), m.Services[0].Unit)
	}

	if g.CertFile != "" {
		g.warnf("Copy the client certificate and its key to the same paths on every member. " +
			"A member without these files cannot check the service. Do not copy them to a witness.")
	}
	g.findClientURL(m.PortRules)
	connections := m.Connections() // The requests may have made the application connect to its database.
	for i := range g.Resources {
		g.findDependencies(&g.Resources[i], connections)
	}
	g.findData(ctx, m)
	return g, ctx.Err()
}

func (g *Group) warnf(format string, args ...any) {
	g.Warnings = append(g.Warnings, fmt.Sprintf(format, args...))
}

func anyListensOn(services []Service, port int) bool {
	return slices.ContainsFunc(services, func(s Service) bool { return s.listensOn(port) })
}

func (r Request) acceptsVIP(s Service, port int) bool {
	_, ok := s.findListener(port, func(a netip.Addr) bool { return a.IsUnspecified() || a == r.VIP.Addr() })
	return ok
}

// locateURL finds the local port that serves the users' URL. The host name need not resolve, because the DNS record may
// follow later. Without such a port, a load balancer must serve the URL.
func (g *Group) locateURL(ctx context.Context, m Machine) error {
	if g.URL == nil {
		return nil
	}
	all, port := slices.Concat(m.Services, m.Proxies), portOf(g.URL)
	if anyListensOn(all, port) {
		g.localPort = port
		return nil
	}
	for _, rule := range m.PortRules {
		if rule.From == port && anyListensOn(all, rule.To) {
			g.localPort = rule.To
			return nil
		}
	}

	b := browser{Request: g.Request, service: m.Services[0]}
	if g.URL.Hostname() != g.VIP.Addr().String() {
		p := b.get(ctx, page{site: site{scheme: g.URL.Scheme, host: g.URL.Hostname(), port: port}, path: g.URL.RequestURI()})
		if p.works() {
			g.warnf("Another server, such as a load balancer, responds at %s. Configure it to forward to the virtual IP. "+
				"The cluster checks that server only if you set verify_url.", g.URL)
			return nil
		}
		b.tried = []page{p}
	}
	return b.fail(fmt.Errorf("%w: the port of %s is %d, but the ports of the service are: %s", ErrURLFails, g.URL, port,
		b.service.describePorts()))
}

func (g *Group) newProber(s Service) *prober {
	p := &prober{browser: browser{Request: g.Request, service: s}, contexts: slices.Clone(s.Tomcat.Contexts),
		backendPages: map[tomcatlint.Context]page{}}
	_, p.servesURL = p.siteAt("", g.localPort)
	for _, behind := range g.Resources {
		if !s.IsProxy {
			break
		}
		for _, a := range behind.deciding {
			p.contexts, p.isPassThrough = append(p.contexts, a.Context), true
			p.backendPages[a.Context] = a.start
		}
		if len(behind.deciding) == 0 { // Only the proxy can request the pages of a Tomcat that has no HTTP connector.
			p.contexts = append(p.contexts, behind.Tomcat.Contexts...)
		}
	}
	return p
}

func (g *Group) addResource(p *prober) {
	r := Resource{Service: p.service, Name: "service", Probes: p.probes, deciding: p.deciding}
	switch {
	case r.Kind == resources.KindTomcat:
		r.Name = "tomcat"
	case len(g.Resources) > 0:
		r.Name = DefaultGroupName(r.Unit)
	}
	r.Name = uniqueName(r.Name, func(name string) bool {
		isTaken := name == vipResource || slices.Contains(g.TakenNames, name)
		return isTaken || slices.ContainsFunc(g.Resources, func(o Resource) bool { return o.Name == name })
	})
	for _, behind := range g.Resources {
		if !r.IsProxy || behind.IsProxy {
			continue
		}
		r.DependsOn = append(r.DependsOn, behind.Name)

		// These probes cannot belong to Tomcat, because the responses of the proxy would hide a hung JVM.
		if len(behind.Tomcat.Connectors) > 0 && len(behind.clientPorts()) == 0 {
			p.warnf("%s has no HTTP connector, so errors of its pages count as errors of %s, and a restart on the same node "+
				"restarts only the proxy. To avoid that, first add an HTTP connector on 127.0.0.1 to server.xml.", behind.Unit, r.Unit)
		}
	}
	if r.Tomcat.ReadError != "" {
		p.warnf("The applications of %s are unknown, so check that the probes request the right page: %s.", r.Unit, r.Tomcat.ReadError)
	}
	if advice, _ := r.Tomcat.AdviseOnStop(); advice != "" {
		p.warnf("%s: %s.", r.Unit, advice)
	}
	g.Resources, g.Warnings = append(g.Resources, r), append(g.Warnings, p.warnings...)
}

// hasForwarded reports whether a proxy has a connection to a backend, or whether a local connection to a backend was
// opened between the two lists. A connection that the proxy has already closed belongs to no process.
func hasForwarded(proxy Service, backends []Service, before, after []Connection) bool {
	known := map[netip.AddrPort]bool{}
	for _, c := range before {
		known[c.Local], known[c.Remote] = true, true
	}
	return slices.ContainsFunc(after, func(c Connection) bool {
		client, server := c.Local, c.Remote
		if anyListensOn(backends, int(client.Port())) {
			client, server = server, client
		}
		return c.isLocal() && anyListensOn(backends, int(server.Port())) && (c.Unit == proxy.Unit || !known[client])
	})
}

func (c Connection) isLocal() bool {
	return c.Remote.Addr().IsLoopback() || c.Remote.Addr() == c.Local.Addr()
}

// findClientURL determines where clients and other nodes reach the group, and warns if they cannot.
func (g *Group) findClientURL(rules []PortRule) {
	vip := g.VIP.Addr()
	var entry page
	front := g.Resources[0]
	for _, r := range g.Resources {
		var candidate page
		if len(r.deciding) > 0 {
			candidate = r.deciding[0].start
			if !candidate.works() && r.deciding[0].other.port == candidate.port {
				candidate = r.deciding[0].other
			}
		}

		// A port that is bound to the virtual IP cannot be probed on a standby, or before the group is online.
		for _, port := range slices.Backward(r.clientPorts()) {
			_, isBound := r.findListener(port, func(a netip.Addr) bool { return a == vip })
			if !isBound || isDatabasePort(port) || port != cmp.Or(g.localPort, port) || g.acceptsVIP(r.Service, candidate.port) && !r.IsProxy {
				continue
			}
			candidate = page{site: site{scheme: "http", port: port}, path: "/"}
			if port == g.localPort {
				candidate.scheme, candidate.path = g.URL.Scheme, g.URL.RequestURI()
			} else if port%1000 == 443 {
				candidate.scheme = "https"
			}
			g.VerifyURL = candidate.url(vip.String(), candidate.path)
		}

		if candidate.port == 0 && len(r.Probes) == 0 {
			g.warnf("No probe was found for %s. The cluster detects when the service exits, but not when it hangs. "+
				"If the service is still starting, run the command again later.", r.Unit)
		}
		if candidate.port != 0 && (entry.port == 0 || r.listensOn(g.localPort) || r.IsProxy && g.localPort == 0) {
			entry, front = candidate, r
		}
	}

	isOpen := func(port int) bool { return port == cmp.Or(entry.port, port) && g.acceptsVIP(front.Service, port) }
	switch ports := front.clientPorts(); {
	case len(front.Listeners) == 0, slices.ContainsFunc(front.ports(), isOpen):
	case len(ports) == 0: // AJP trusts its clients, so it must stay on loopback.
		g.warnf("Clients cannot reach %s without a proxy. Start the proxy, and name both units in the command.", front.Unit)
	default:
		g.warnf("Clients cannot reach %s at the virtual IP, because port %d listens only on another address. If users connect through "+
			"a proxy, name both units in the command. Otherwise let that port listen on all addresses.", front.Unit, cmp.Or(entry.port, ports[0]))
		return
	}
	if entry.port == 0 {
		return
	}

	// Local connections bypass a rule that forwards the users' port, so only other nodes notice when it is missing.
	for _, rule := range rules {
		isUsed := g.URL == nil && rule.IsRedirect || g.URL != nil && rule.From == portOf(g.URL)
		if rule.To != entry.port || !isUsed {
			continue
		}
		entry.port = rule.From
		g.VerifyURL = entry.url(vip.String(), entry.path)
		if rule.IsRedirect {
			g.warnf("A firewall rule forwards port %d to port %d with REDIRECT, so a switchover resets open connections. "+
				"Use DNAT to the virtual IP (%s) instead, on every member. The other nodes check port %[1]d with verify_url.",
				rule.From, rule.To, netip.AddrPortFrom(vip, uint16(rule.To)))
		}
		break
	}
	g.ClientURL = entry.url(vip.String(), entry.path)
}

// isDatabasePort reports whether a port is the default of a database or a directory server.
func isDatabasePort(port int) bool {
	return slices.Contains([]int{
		389, 636, 1389, 1636, 3268, 3269, 10389, 10636, // LDAP and Active Directory
		1433, 1521, 1522, 2484, 3306, 3307, 50000, // SQL Server, Oracle, MySQL and Db2
		5432, 5433, 6432, 26257, // PostgreSQL, PgBouncer and CockroachDB
		9042, 27017, // Cassandra and MongoDB
	}, port)
}

// maxConnections limits each list of connections, because the service controls their number.
const maxConnections = 8

// findDependencies sorts the outgoing connections of a service. A server on a member is not a dependency, because the
// cluster would wait for it after the loss of that member.
func (g *Group) findDependencies(r *Resource, connections []Connection) {
	connections = slices.DeleteFunc(slices.Clone(connections), func(c Connection) bool {
		return c.Unit != r.Unit || r.listensOn(int(c.Local.Port()))
	})
	slices.SortFunc(connections, func(a, b Connection) int { return a.Remote.Compare(b.Remote) })
	for _, c := range slices.CompactFunc(connections, func(a, b Connection) bool { return a.Remote == b.Remote }) {
		port := int(c.Remote.Port())
		isOnMember := c.isLocal() || slices.Contains(g.MemberAddrs, c.Remote.Addr())
		switch {
		case c.isLocal() && slices.ContainsFunc(g.Resources, func(o Resource) bool { return o.listensOn(port) }):
		case isDatabasePort(port) && !isOnMember && len(r.Dependencies) < maxConnections:
			r.Dependencies = append(r.Dependencies, c.Remote.String())
		case len(r.OtherConnections) < maxConnections:
			r.OtherConnections = append(r.OtherConnections, c.Remote.String())
			if isDatabasePort(port) && isOnMember {
				g.warnf("%s uses a database or directory server on a member (%s). The cluster does not copy its data. "+
					"Make sure that the service finds the same data after a failover.", r.Unit, c.Remote)
			}
		}
	}
}
