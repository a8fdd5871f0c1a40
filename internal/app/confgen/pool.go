// Package confgen generates Apache httpd and Tomcat configuration from a cluster's nodes, addresses and
// probed ports. The output contains no secrets: both servers read those from separate files.
package confgen

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
)

// Pool describes the Tomcats of one group from a load balancer's point of view.
type Pool struct {
	Name               string   // The name of the group.
	Nodes              []Member // In configuration order.
	Paths              []string // The context paths, such as "/idm", or "/" for all applications.
	AJP                int      // The AJP port, or 0 for none.
	HTTP               int      // The HTTP port, or 0 for none.
	HTTPS              int      // The HTTPS port, or 0 for none.
	AJPOnNodeAddress   bool     // The AJP probe uses the node's address, so the connector need not listen on loopback.
	HTTPBeyondLoopback bool     // A probe connects to the HTTP port at an address other than loopback.
	HasVIP             bool     // Clients reach Tomcat directly, through the group's virtual IP.
	IgnoredPorts       []int    // Probed ports that are not considered to be Tomcat's.
	// Replicate enables session replication between the nodes.
	Replicate bool
	Timeouts  Timeouts
	// System selects the commands and paths in the instructions. The directives are the same for all systems.
	System text.System
}

// Member is a node of a pool. Its name is the jvmRoute of its Tomcat.
type Member struct {
	Name string
	Host string // IP address or host name
}

// Timeouts holds the load balancer's timing settings.
type Timeouts struct {
	Ping  time.Duration // Limits connecting, and the ping before each request.
	Reply time.Duration // Limits the wait for the next part of a response.
	Retry time.Duration // The delay before a failed member is retried.
}

// DefaultTimeouts apply unless the administrator overrides them. Ping is a minimum: see defaultPing.
var DefaultTimeouts = Timeouts{Ping: 2 * time.Second, Reply: time.Minute, Retry: 10 * time.Second}

// defaultPing returns a ping timeout that outlasts the pause that the cluster tolerates. With a shorter timeout, Apache
// would send the users of a paused Tomcat to another Tomcat, where they have no session. The margin covers TCP's
// back-off: a connection attempt that is lost during a pause of 10 s may not be repeated until 15 s after it began.
func defaultPing(toleratedPause time.Duration) time.Duration {
	return max(DefaultTimeouts.Ping, time.Duration(ceilSeconds(toleratedPause*8/5))*time.Second)
}

// Options selects a group and overrides or completes what FindPools infers. All fields are optional.
type Options struct {
	Group string
	Hosts map[string]string // The address of each node.
	Paths []string
	AJP   int
	HTTP  int
	HTTPS int
	// Replicate enables session replication between the nodes.
	Replicate bool
	Timeouts  Timeouts
	// System selects the commands and paths in the instructions. The directives are the same for all systems.
	System text.System
}

// FindPools returns a pool for each group that has a Tomcat. nodes lists the cluster's members, in case c
// does not. It fails if there is no Tomcat, or if an address or port is missing or ambiguous.
func FindPools(c config.Cluster, nodes []string, o Options) ([]Pool, error) {
	if len(c.Nodes) > 0 {
		nodes = c.Nodes
	}
	o.Timeouts.Ping = cmp.Or(o.Timeouts.Ping, defaultPing(c.Timing.PauseTolerance()))
	var pools []Pool
	var groups []string
	for _, g := range c.Groups {
		groups = append(groups, g.Name)
		if o.Group != "" && g.Name != o.Group {
			continue
		}
		for _, r := range g.Resources {
			if !isTomcat(r) {
				continue
			}
			p, err := newPool(g, r, nodes, o)
			if err != nil {
				return nil, err
			}
			if slices.ContainsFunc(pools, func(other Pool) bool { return other.Name == p.Name }) {
				return nil, fmt.Errorf("group %s has more than one Tomcat. Put each Tomcat into its own group", g.Name)
			}
			if err := p.checkComplete(r.Name); err != nil {
				return nil, err
			}
			pools = append(pools, p)
		}
	}
	switch {
	case o.Group != "" && !slices.Contains(groups, o.Group):
		return nil, fmt.Errorf("group %q does not exist. Available groups: %s", o.Group, strings.Join(groups, ", "))
	case len(pools) == 0:
		return nil, fmt.Errorf("no group contains a Tomcat. A resource is recognized as Tomcat if it has an AJP probe " +
			"or is named tomcat")
	}
	return pools, nil
}

// checkComplete returns an error if the pool of the named resource lacks nodes, addresses or a port.
func (p Pool) checkComplete(resource string) error {
	if len(p.Nodes) == 0 {
		return fmt.Errorf("cannot determine which nodes run resource %s of group %s. Add `nodes` to the configuration file", resource, p.Name)
	}
	// The node name is no substitute for an address: a machine may resolve its own name to 127.0.1.1.
	var missing []string
	for _, m := range p.Nodes {
		if m.Host == "" {
			missing = append(missing, m.Name)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("cannot determine the address of %s. Add --address for each node, for example --address %s=ADDRESS",
			strings.Join(missing, ", "), missing[0])
	}
	if p.AJP == 0 && p.HTTP == 0 && p.HTTPS == 0 {
		return fmt.Errorf("cannot determine the port of resource %s in group %s: it has no AJP or HTTP probe for the "+
			"local node. Add such a probe, or use --ajp-port or --http-port", resource, p.Name)
	}
	return nil
}

// Summary describes the inferred ports and path, so that the user can verify them. A probe may target another
// program on the same node.
func (p Pool) Summary() string {
	text := "Tomcat of group " + p.Name + ":"
	for i, port := range []int{p.AJP, p.HTTP, p.HTTPS} {
		if port != 0 {
			text += fmt.Sprintf(" --%s-port %d", []string{"ajp", "http", "https"}[i], port)
		}
	}
	for _, path := range p.Paths {
		text += " --path " + path
	}
	for _, port := range p.IgnoredPorts {
		text += fmt.Sprintf(" (ignoring port %d, which a probe also checks)", port)
	}
	return text
}

// MaxWorkerNameLength is mod_jk's limit for worker names, in bytes.
const MaxWorkerNameLength = 60

// workerNames returns the names of all mod_jk workers of the pool.
func (p Pool) workerNames() []string {
	names := []string{p.Name, p.Name + "-all"}
	for _, m := range p.Nodes {
		names = append(names, p.Name+"-"+m.Name)
	}
	return names
}

// OverlongWorkerName returns the first worker name that exceeds MaxWorkerNameLength, or "" if none does.
func OverlongWorkerName(pools []Pool) string {
	for _, p := range pools {
		for _, name := range p.workerNames() {
			if len(name) > MaxWorkerNameLength {
				return name
			}
		}
	}
	return ""
}

// CheckConflicts returns an error if two pools have the same path or need the same mod_jk worker name.
func CheckConflicts(pools []Pool) error {
	paths, workers := map[string]string{}, map[string]string{"jk-manager": "the status page"}
	for _, p := range pools {
		for _, path := range p.Paths {
			if other := paths[path]; other != "" {
				return fmt.Errorf("groups %s and %s both use the path %s, so Apache would send all requests to only one of them",
					other, p.Name, path)
			}
			paths[path] = p.Name
		}
		for _, name := range p.workerNames() {
			if other := workers[name]; other != "" {
				return fmt.Errorf("%s and group %s both need a worker named %s. Rename a group, or the node that is "+
					"part of that name",
					other, p.Name, name)
			}
			workers[name] = "group " + p.Name
		}
	}
	return nil
}

// isTomcat reports whether a service has an AJP probe, or "tomcat" in its name, unit, type or command.
func isTomcat(r config.Resource) bool {
	if r.ResourcePolicy.Address {
		return false
	}
	if slices.ContainsFunc(r.Probes, func(p health.Spec) bool { return p.Kind == health.KindAJP }) {
		return true
	}
	names := append([]string{r.Name, r.Spec.Unit, string(r.Spec.Kind)}, r.Spec.Command...)
	return slices.ContainsFunc(names, func(s string) bool { return strings.Contains(strings.ToLower(s), "tomcat") })
}

// newPool builds the pool of one Tomcat resource. It returns an error if the probes leave a port ambiguous.
func newPool(g config.Group, r config.Resource, nodes []string, o Options) (Pool, error) {
	p := Pool{
		Name:      g.Name,
		AJP:       o.AJP,
		HTTP:      o.HTTP,
		HTTPS:     o.HTTPS,
		HasVIP:    slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.ResourcePolicy.Address }),
		Replicate: o.Replicate,
		System:    o.System,
		Timeouts: Timeouts{
			Ping:  o.Timeouts.Ping,
			Reply: cmp.Or(o.Timeouts.Reply, DefaultTimeouts.Reply),
			Retry: cmp.Or(o.Timeouts.Retry, DefaultTimeouts.Retry),
		},
	}
	err := p.inferFromProbes(r, o)
	switch {
	case len(o.Paths) > 0:
		p.Paths = slices.Clone(o.Paths)
	case len(p.Paths) == 0:
		p.Paths = []string{"/"}
	case len(slices.Compact(slices.Clone(p.Paths))) > 1 && slices.ContainsFunc(p.Paths, isRootOrAdminPath):
		// A probe of Tomcat's start page or Manager must not publish the Manager along with the application.
		err = errors.Join(err, fmt.Errorf("the probes of resource %s in group %s check paths under %s, which may include "+
			"Tomcat's administration pages. Specify the path of each application with --path",
			r.Name, p.Name, strings.Join(p.Paths, " and ")))
	}
	slices.Sort(p.Paths)
	p.Paths = slices.Compact(p.Paths)
	for _, probe := range r.Probes {
		port := probe.TargetPort()
		isTomcatPort := port == p.AJP || port == p.HTTP || port == p.HTTPS
		if port != 0 && !isTomcatPort && !slices.Contains(p.IgnoredPorts, port) {
			p.IgnoredPorts = append(p.IgnoredPorts, port)
		}
	}
	policy := cluster.GroupPolicy{PossibleOwners: r.PossibleOwners}
	for _, name := range nodes {
		if policy.IsPossibleOwner(name) {
			p.Nodes = append(p.Nodes, Member{Name: name, Host: o.Hosts[name]})
		}
	}
	return p, err
}

// isRootOrAdminPath reports whether forwarding a context path makes Tomcat's own administration applications reachable.
func isRootOrAdminPath(path string) bool {
	return path == "/" || path == "/manager" || path == "/host-manager"
}

// inferFromProbes collects the paths, and fills in the ports that the options leave open. It returns all ambiguities.
func (p *Pool) inferFromProbes(r config.Resource, o Options) error {
	var errs []error
	webPortGiven := o.HTTP != 0 || o.HTTPS != 0
	isRemoteHTTP := func(probe health.Spec) bool { return probe.Kind == health.KindHTTP && !probe.TargetsLocalNode() }
	if i := slices.IndexFunc(r.Probes, isRemoteHTTP); i >= 0 && !webPortGiven {
		errs = append(errs, fmt.Errorf("a probe of resource %s in group %s checks %s, which may not be Tomcat. Specify "+
			"Tomcat's port with --http-port or --https-port", r.Name, p.Name, r.Probes[i].TargetHost()))
	}
	inferPort := func(protocol string, givenPort int) int {
		port := givenPort
		for _, probe := range tomcatProbes(r.Probes, protocol, givenPort) {
			port = cmp.Or(port, probe.TargetPort())
			if port != probe.TargetPort() {
				errs = append(errs, fmt.Errorf("the probes of resource %s in group %s check both port %d and port %d. "+
					"Specify Tomcat's port with --%s-port",
					r.Name, p.Name, port, probe.TargetPort(), protocol))
			}
			p.applyProbe(probe)
		}
		return port
	}
	p.AJP = inferPort("ajp", o.AJP)
	// If the user gave only one of the two web ports, a probe of the other may target httpd.
	if !webPortGiven || o.HTTP != 0 {
		p.HTTP = inferPort("http", o.HTTP)
	}
	if !webPortGiven || o.HTTPS != 0 {
		p.HTTPS = inferPort("https", o.HTTPS)
	}
	return errors.Join(errs...)
}

// applyProbe records where a probe needs Tomcat to listen, and adds the probe's context path to Paths.
func (p *Pool) applyProbe(probe health.Spec) {
	if probe.Kind == health.KindAJP {
		p.AJPOnNodeAddress = probe.Host == health.OwnAddress
		return
	}
	u, err := url.Parse(probe.ForNode("127.0.0.1").URL)
	if err != nil {
		return
	}
	loopback := probe.TargetHost() == "127.0.0.1" || probe.TargetHost() == "localhost"
	if u.Scheme == "http" && !loopback {
		p.HTTPBeyondLoopback = true
	}
	p.Paths = append(p.Paths, contextPath(u))
}

// tomcatProbes returns the probes that reach Tomcat by a protocol. Normally only probes of the local node qualify,
// because another host may be a database and a virtual IP may belong to httpd. If givenPort is not 0, only probes of
// that port qualify, and remote ones are used if there is no local one.
func tomcatProbes(probes []health.Spec, protocol string, givenPort int) []health.Spec {
	var local, remote []health.Spec
	for _, p := range probes {
		if p.Kind != health.KindAJP && p.Kind != health.KindHTTP {
			continue
		}
		scheme, _, _ := strings.Cut(strings.ToLower(p.URL), ":")
		if cmp.Or(scheme, "ajp") != protocol { // An AJP probe has no URL.
			continue
		}
		if givenPort != 0 && p.TargetPort() != givenPort {
			continue
		}
		if p.TargetsLocalNode() {
			local = append(local, p)
		} else {
			remote = append(remote, p)
		}
	}
	if len(local) == 0 && givenPort != 0 {
		return remote
	}
	return local
}

// contextPath returns the web application that u belongs to, which is the first path segment.
func contextPath(u *url.URL) string {
	first, _, deeper := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	if !deeper { // A page such as /index.html belongs to the root application.
		return "/"
	}
	return "/" + first
}

// route forwards one context path to a pool.
type route struct {
	path string
	pool Pool
}

// routes returns a route for each path of each pool.
func routes(pools []Pool) (all []route) {
	for _, pool := range pools {
		for _, path := range pool.Paths {
			all = append(all, route{path, pool})
		}
	}
	return all
}

// nodeList returns the node names, separated by commas.
func (p Pool) nodeList() string {
	var all []string
	for _, m := range p.Nodes {
		all = append(all, m.Name)
	}
	return strings.Join(all, ", ")
}

// uniqueHosts returns the addresses of all members without duplicates.
func uniqueHosts(pools []Pool) (all []string) {
	for _, p := range pools {
		for _, m := range p.Nodes {
			if !slices.Contains(all, m.Host) {
				all = append(all, m.Host)
			}
		}
	}
	return all
}
