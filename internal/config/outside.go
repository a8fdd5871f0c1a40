package config

import (
	"net/netip"
	"net/url"
	"slices"
	"strconv"

	"hacluster/health"
	"hacluster/internal/base/schema"
	"hacluster/resources"
)

// parseVerifyURL reads the key verify_url of a group. The errors do not quote the URL, which may contain a password.
func parseVerifyURL(t *schema.Table) string {
	const hint = `use the URL that clients use, such as "https://app.example/health"`
	if !t.Has("verify_url") {
		return ""
	}
	raw, ok := t.RequiredStr("verify_url", hint)
	if !ok {
		return ""
	}
	u, err := url.Parse(raw)
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https":
		t.Errorf("verify_url", hint, "the value is not a valid URL that starts with http:// or https://")
	case !isValidPort(u.Port()):
		t.Errorf("verify_url", "use a port from 1 to 65535", "the port %s is not valid", u.Port())
	case (health.Spec{URL: raw}).HasCredentials():
		t.Errorf("verify_url", "use a page that needs no login", "the URL contains credentials")
	case (health.Spec{URL: raw}).TargetsLocalNode():
		t.Errorf("verify_url", hint, "the URL points to the local machine, but other nodes request it")
	default:
		return raw
	}
	return ""
}

// isValidPort reports whether the port of a URL is absent or can be connected to.
func isValidPort(port string) bool {
	n, err := strconv.ParseUint(port, 10, 16)
	return port == "" || err == nil && n > 0
}

// VirtualIPs returns the virtual IPs that the clients of the group need.
func (g Group) VirtualIPs() (all []netip.Prefix) {
	for _, r := range g.EssentialResources() {
		if r.Spec.Address.IsValid() {
			all = append(all, r.Spec.Address)
		}
	}
	return all
}

// WebProbes returns the HTTP and AJP probes of a resource of the group that target the resource's own node, directly or
// through a virtual IP. Other nodes can send these probes too. A probe that only alerts is left out, because its
// failure from outside could move the group.
//
// Other servers may penalize connections that never log in: MariaDB blocks a host after 100 of them
// (max_connect_errors), which would lock out the standby.
func (g Group) WebProbes(r Resource) (probes []health.Spec) {
	virtualIPs := g.VirtualIPs()
	for _, p := range r.Probes {
		targetsVIP := slices.ContainsFunc(virtualIPs, func(vip netip.Prefix) bool { return vip.Addr().String() == p.TargetHost() })
		isWeb := p.URL != "" || p.Kind == health.KindAJP
		if isWeb && !p.AlertOnly && (targetsVIP || p.TargetsLocalNode()) {
			probes = append(probes, p)
		}
	}
	return probes
}

// markWebServers sets Resource.IsWebServer and Resource.WebPorts.
func (g Group) markWebServers() {
	for i, r := range g.Resources {
		server := &g.Resources[i]
		for _, probe := range g.WebProbes(r) {
			server.WebPorts = append(server.WebPorts, uint16(probe.TargetPort()))
		}
		if slices.Contains(server.WebPorts, 443) {
			server.WebPorts = append(server.WebPorts, 80)
		}
		server.IsWebServer = !r.Address && (r.Spec.Kind == resources.KindTomcat || len(server.WebPorts) > 0)
	}
}

// markBackends sets Resource.Backends. A proxy is a web server other than Tomcat that depends on another web server.
func (g Group) markBackends() {
	for i, front := range g.Resources {
		if front.DependsOn == nil || front.Spec.Kind == resources.KindTomcat || len(g.WebProbes(front)) == 0 {
			continue
		}
		for _, r := range g.Resources {
			if r.IsWebServer && front.DependsOn.Mentions(r.Name) {
				g.Resources[i].Backends = append(g.Resources[i].Backends, r.Name)
			}
		}
	}
}

// Entrances returns the resources that the clients of the group need and connect to, rather than reach through its proxy.
func (g Group) Entrances() []Resource {
	essential := g.EssentialResources()
	return slices.DeleteFunc(slices.Clone(essential), func(r Resource) bool {
		return slices.ContainsFunc(essential, func(proxy Resource) bool { return slices.Contains(proxy.Backends, r.Name) })
	})
}

// markHeldPorts sets Resource.HeldPorts in a group with a cold service: the ports of the HTTP probes of its entrances, and 80
// beside 443. A container is left out, because its runtime's proxy would hide the address of a client that has waited.
func (g Group) markHeldPorts() {
	for _, entrance := range g.Entrances() {
		var ports []uint16
		for _, probe := range g.WebProbes(entrance) {
			if probe.URL != "" {
				ports = append(ports, uint16(probe.TargetPort()))
			}
		}
		if slices.Contains(ports, 443) {
			ports = append(ports, 80)
		}
		slices.Sort(ports)

		// Another entrance may have the port, as when a second server listens on port 80.
		ports = slices.DeleteFunc(slices.Compact(ports), func(port uint16) bool {
			return slices.ContainsFunc(g.Resources, func(r Resource) bool { return slices.Contains(r.HeldPorts, port) })
		})
		if len(ports) > 0 && entrance.Spec.Cgroup == "" {
			g.Resources[slices.IndexFunc(g.Resources, func(r Resource) bool { return r.Name == entrance.Name })].HeldPorts = ports
		}
	}
}

// HoldsConnections reports whether the clients of the group wait after a move, on a node that is able to hold connections.
func (g Group) HoldsConnections() bool {
	return len(g.AnnounceCommand) == 0 && slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.StaysWithGroup }) &&
		slices.ContainsFunc(g.Resources, func(r Resource) bool { return len(r.HeldPorts) > 0 })
}

// hasOutsideCheck reports whether other nodes have a way to check the group as a client would.
func (g Group) hasOutsideCheck() bool {
	hasWebProbe := slices.ContainsFunc(g.EssentialResources(), func(r Resource) bool { return len(g.WebProbes(r)) > 0 })
	return g.VerifyURL != "" || hasWebProbe && len(g.VirtualIPs()) > 0
}
