package outside

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// minTimeout is the least time that a check gets, because the network adds to the latency of a local probe.
const minTimeout = 5 * time.Second

// A check is one probe that this node sends to one address of a group.
type check struct {
	id    checkID
	probe health.Spec
	// rejectsExpired is set for a server outside the cluster, whose expired certificate no local probe reports.
	rejectsExpired bool
	// A check of a node's own address has that node's cluster addresses, and the network in which one of them must be.
	addresses []string
	network   netip.Prefix
}

// checkID identifies a check across configuration changes.
type checkID struct {
	group       string
	node        string // see cluster.Observation.Node
	fingerprint string
	connects    bool // the check decides cluster.Observation.Connects instead of Result
}

// groupProbes holds the probes that other nodes send to a group.
type groupProbes struct {
	group   string
	service []health.Spec // complete probes of the service address
	hot     []health.Spec // local probes of the resources that run on every node
	network netip.Prefix  // the network of the first virtual IP; invalid if there is none

	virtualIPs   []netip.Addr
	hasVerifyURL bool // The port of service may then be another one than on the owner.
}

func selectProbes(g config.Group) groupProbes {
	out := groupProbes{group: g.Name}
	for _, vip := range g.VirtualIPs() {
		out.virtualIPs = append(out.virtualIPs, vip.Addr())
	}

	// A firewall may close the ports of a backend, because only its proxy needs them.
	for _, r := range g.Entrances() {
		if !out.network.IsValid() {
			out.network = clientNetwork(r.Spec)
		}
		var sent []health.Spec
		for _, p := range g.WebProbes(r) {
			for _, vip := range out.virtualIPs {
				sent = append(sent, p.SentTo(vip.String()))
			}
			if r.RunOn == cluster.RunOnEveryNode && p.TargetsLocalNode() {
				out.hot = append(out.hot, p)
			}
		}
		// The status names the first check that passes. A service for users usually follows the services that it needs.
		out.service = append(sent, out.service...)
	}
	// A page says more to an administrator than an AJP or TCP port.
	portsLast := map[health.Kind]int{health.KindAJP: 1, health.KindTCP: 1}
	slices.SortStableFunc(out.service, func(a, b health.Spec) int { return portsLast[a.Kind] - portsLast[b.Kind] })

	if g.VerifyURL != "" {
		out.service, out.hasVerifyURL = []health.Spec{out.verifyURLProbe(g.VerifyURL)}, true
	}
	return out
}

// verifyURLProbe returns the probe for a verify_url. No certificate is issued for a virtual IP, so a URL with that
// address is requested with the host name and the client certificate of the group's own probe, and without verification.
func (probes groupProbes) verifyURLProbe(verifyURL string) health.Spec {
	p := health.Spec{Kind: health.KindHTTP, URL: verifyURL}
	if !probes.isVirtualIP(p.TargetHost()) {
		return p
	}
	p.SkipVerify = true
	if i := slices.IndexFunc(probes.service, func(own health.Spec) bool { return own.Kind == health.KindHTTP }); i >= 0 {
		own := probes.service[i]
		p.ServerName, p.CertFile, p.KeyFile = own.ServerName, own.CertFile, own.KeyFile
		if host := own.VirtualHost(); host != "" {
			p.Header = map[string]string{"Host": net.JoinHostPort(host, strconv.Itoa(p.TargetPort()))}
		}
	}
	return p
}

func (probes groupProbes) isVirtualIP(host string) bool {
	address, _ := netip.ParseAddr(host) // The zero address of a name matches nothing.
	return slices.Contains(probes.virtualIPs, address)
}

// clientNetwork returns the network through which clients reach the owner of a virtual IP, or the zero prefix for
// another resource. Without ARP the members may be in any network, which a single address stands for.
func clientNetwork(s resources.Spec) netip.Prefix {
	if s.NoARP {
		return netip.PrefixFrom(s.Address.Addr(), s.Address.Addr().BitLen())
	}
	return s.Address
}

// IsResponding sends the web probes of a group to one of its virtual IPs, and reports whether any of them gets a
// response, even a wrong one. It replaces the ARP probe for an address without ARP.
func IsResponding(ctx context.Context, g config.Group, address netip.Addr) bool {
	for _, r := range g.EssentialResources() {
		for _, p := range g.WebProbes(r) {
			result, _ := check{probe: p.SentTo(address.String())}.run(ctx, newSender())
			if result.Outcome.Passed() || result.Outcome == health.Wrong {
				return true
			}
		}
	}
	return false
}

// planChecks returns the checks of a group that the node self makes. The owner's own address is among them, so that it
// is known to have been reachable when the owner becomes a standby.
func planChecks(probes groupProbes, st cluster.State, self string) (checks []check) {
	// A witness is trusted less than a member, so it must not need the key of a client certificate.
	isWitness := st.Nodes[self].Role == cluster.RoleWitness
	adaptToRole := func(p health.Spec) health.Spec {
		if isWitness && p.CertFile != "" {
			return p.ConnectionOnly()
		}
		return p
	}

	for _, p := range probes.service {
		p.Timeout = max(p.Timeout, st.Policy.PauseTolerance) // A slow page is reachable.
		checks = append(checks, check{id: checkID{group: probes.group, fingerprint: p.Fingerprint()}, probe: adaptToRole(p),
			rejectsExpired: !probes.isVirtualIP(p.TargetHost())})
	}
	if len(checks) == 0 || !probes.network.IsValid() {
		return checks
	}
	g, _ := st.Policy.Group(probes.group)
	for _, node := range st.PossibleOwners(g) {
		if node == self {
			continue
		}
		c := check{addresses: st.Nodes[node].Addresses, network: probes.network}
		for _, p := range probes.hot {
			c.id, c.probe = checkID{group: g.Name, node: node, fingerprint: p.Fingerprint()}, adaptToRole(p)
			checks = append(checks, c)
		}
		if isWitness {
			c.id, c.probe = checkID{group: g.Name, node: node, connects: true}, health.Spec{Kind: health.KindTCP}
			checks = append(checks, c)
		}
	}
	return checks
}

// sendFunc sends a probe once.
type sendFunc func(context.Context, health.Spec) health.Result

// newSender returns the sendFunc of one check. It reuses its probe, which holds the cookies. It is not safe for
// concurrent use.
func newSender() sendFunc {
	var spec health.Spec
	var probe *health.Probe
	return func(ctx context.Context, p health.Spec) health.Result {
		if !reflect.DeepEqual(p, spec) {
			spec, probe = p, health.NewProbe(p, nil)
		}
		return probe.Check(ctx)
	}
}

// run makes the check once, and returns its result and the value of cluster.Observation.Endpoint.
func (c check) run(ctx context.Context, send sendFunc) (result health.Result, endpoint string) {
	p := c.probe
	if c.id.node != "" {
		own, found := addressInNetwork(ctx, c.addresses, c.network)
		if !found {
			return health.Result{Outcome: health.Skip}, ""
		}
		if c.id.connects {
			p.Port = int(own.Port())
		}
		p = p.SentTo(own.Addr().String())
	}
	p.Timeout = max(p.Timeout, minTimeout)
	result = send(ctx, p)
	if c.rejectsExpired && result.Certificate != nil && result.At.After(result.Certificate.NotAfter) {
		expired := x509.CertificateInvalidError{Cert: result.Certificate, Reason: x509.Expired}
		result = health.Result{Outcome: health.Wrong, Err: &tls.CertificateVerificationError{Err: expired}}
	}

	if c.id.node != "" {
		return result, targetOf(p)
	}
	return result, serviceEndpoint(p)
}

func targetOf(p health.Spec) string {
	return net.JoinHostPort(p.TargetHost(), strconv.Itoa(p.TargetPort()))
}

// serviceEndpoint returns the value of cluster.Observation.Endpoint for a probe of the service address.
func serviceEndpoint(p health.Spec) string {
	if p.URL == "" {
		return string(p.Kind) + "://" + targetOf(p)
	}
	endpoint, _, _ := strings.Cut(p.URL, "?")
	return endpoint
}

// classifyError returns why a check has received no response, or zero.
func classifyError(r health.Result) cluster.CheckError {
	_, isDNSError := errors.AsType[*net.DNSError](r.Err)
	_, isCertificateError := errors.AsType[*tls.CertificateVerificationError](r.Err)
	switch {
	case isDNSError:
		return cluster.CheckNameNotResolved
	case isCertificateError:
		return cluster.CheckCertificateRejected
	case r.Outcome == health.Timeout:
		return cluster.CheckTimedOut
	case r.Outcome == health.Fail:
		return cluster.CheckRefused
	}
	return 0
}

// addressInNetwork returns the first of a node's cluster addresses (host:port) that is in the network of the virtual IP.
// An address in a separate cluster network would say nothing about the path of the clients. A virtual IP without a
// network, such as a /32, matches any address.
func addressInNetwork(ctx context.Context, addresses []string, network netip.Prefix) (netip.AddrPort, bool) {
	ctx, cancel := context.WithTimeout(ctx, minTimeout)
	defer cancel()
	for _, address := range addresses {
		host, portText, _ := net.SplitHostPort(address)
		port, _ := strconv.ParseUint(portText, 10, 16)
		ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // After an error, the next address may still match.
		for _, ip := range ips {
			if network.IsSingleIP() || network.Contains(ip.Unmap()) {
				return netip.AddrPortFrom(ip.Unmap(), uint16(port)), true
			}
		}
	}
	return netip.AddrPort{}, false
}
