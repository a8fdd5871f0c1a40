package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
)

const (
	pageTimeout = 30 * time.Second // The first request to an application may have to compile its pages.
	portTimeout = 5 * time.Second  // A port that does not speak HTTP may never respond.

	// verySlowPage is the response time from which the default limits of a probe are too tight.
	verySlowPage = 3 * time.Second

	// The service controls how many ports and host names it has.
	maxPorts = 8
	maxNames = 4

	// missingPage shows how a server responds to a page that does not exist.
	missingPage = "had-no-such-page"
)

// A site is a way to send HTTP requests to a service on this machine.
type site struct {
	scheme    string
	host      string // A loopback address or health.OwnAddress, so that it is valid on every member.
	port      int
	name      string // The host name to send, if any.
	behindTLS bool   // The requests say that a proxy has received them with HTTPS.
}

// named returns the site with a host name, unless the name is invalid or an address.
func (s site) named(name string) site {
	_, err := netip.ParseAddr(name)
	if reason, _ := schema.ValidateHost(name); reason == "" && err != nil && name != "localhost" {
		s.name = name
	}
	return s
}

// authority returns host with the port of the site, as a browser writes it.
func (s site) authority(host string) string {
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[s.scheme]
	return strings.TrimSuffix(net.JoinHostPort(host, strconv.Itoa(s.port)), defaultPort)
}

func (s site) url(host, path string) string { return s.scheme + "://" + s.authority(host) + path }

func portOf(u *url.URL) int { return health.Spec{URL: u.String()}.TargetPort() }

// parseURL parses a URL from a response. It returns an empty URL if the text is invalid.
func parseURL(raw string) *url.URL {
	u, _ := url.Parse(raw)
	return cmp.Or(u, &url.URL{})
}

// pathOf returns the escaped path of a URL without a session ID. It begins with a slash, so it cannot extend a host name.
func pathOf(u *url.URL) string {
	path, _, _ := strings.Cut(u.EscapedPath(), ";")
	return "/" + strings.TrimPrefix(path, "/")
}

// evidence orders responses by how much they say about an application.
type evidence int

const (
	noResponse evidence = iota
	notFound            // or rejected for another reason than a missing login
	redirected          // to a server that a probe does not request
	serverError
	needsLogin
	staticFile
	generated
)

// A page is a request with its result.
type page struct {
	site
	path     string
	follow   bool
	result   health.Result
	evidence evidence
}

func (p page) works() bool { return p.evidence == redirected || p.evidence > serverError }

// A browser sends requests to one service.
type browser struct {
	Request
	service Service
	tried   []page
}

// siteAt returns how the probes of every member can reach a port. That is impossible if the service listens only on an
// address that other members do not have.
func (b *browser) siteAt(scheme string, port int) (site, bool) {
	at := site{scheme: scheme, host: "127.0.0.1", port: port}
	if b.URL != nil && !b.isMemberName(b.URL.Hostname()) {
		at = at.named(b.URL.Hostname())
	}
	if _, ok := b.service.findListener(port, netip.Addr.IsUnspecified); ok {
		return at, true
	}
	if addr, ok := b.service.findListener(port, netip.Addr.IsLoopback); ok {
		at.host = addr.String()
		return at, true
	}
	at.host = health.OwnAddress
	_, ok := b.service.findListener(port, func(a netip.Addr) bool { return a == b.NodeAddr })
	return at, ok
}

// isMemberName reports whether a host name belongs to one member, so that the other members may not serve it.
func (r Request) isMemberName(name string) bool {
	first, _, _ := strings.Cut(strings.ToLower(name), ".")
	return slices.Contains(r.Owners, first)
}

// spec returns the probe that requests a page. It does not verify the certificate: the connection stays on this machine,
// and a certificate that is renewed or differs between the members must not restart the service.
func (r Request) spec(p page) health.Spec {
	s := health.Spec{Kind: health.KindHTTP, URL: p.url(p.host, p.path), FollowRedirects: p.follow, Header: map[string]string{}}
	if p.name != "" {
		s.Header["Host"] = p.authority(p.name)
	}
	if p.behindTLS {
		s.Header["X-Forwarded-Proto"] = "https"
	}
	if p.scheme == "https" || p.follow {
		s.SkipVerify, s.CertFile, s.KeyFile = true, r.CertFile, r.KeyFile
	}
	return s
}

func (r Request) send(ctx context.Context, s health.Spec, timeout time.Duration) health.Result {
	s.Timeout = timeout
	probe := health.NewProbe(s.ForNode(r.NodeAddr.String()), nil)
	result := probe.Check(ctx)
	if result.HTTPStatus != 0 && result.Latency >= verySlowPage { // Often only the first request is slow.
		return probe.Check(ctx)
	}
	return result
}

// get requests a page and classifies the response.
func (r Request) get(ctx context.Context, p page) page {
	s := r.spec(p)
	s.WantHeader = map[string]string{"ETag": ".", "Last-Modified": "."} // Web servers send both with a file.
	p.result = r.send(ctx, s, pageTimeout)
	switch status := p.result.HTTPStatus; {
	case status < 200, p.result.Err != nil:
		p.evidence = noResponse
	case status < 300 && p.result.Outcome.Passed():
		p.evidence = staticFile
	case status < 300:
		p.evidence = generated
	case status < 400:
		p.evidence = redirected
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		p.evidence = needsLogin
	case status < 500:
		p.evidence = notFound
	default:
		p.evidence = serverError
	}
	return p
}

// findSites returns the ports that speak HTTP or HTTPS, also with the host names of their certificates. The sites that
// users are more likely to open come first.
func (b *browser) findSites(ctx context.Context) (sites []site) {
	ports := slices.DeleteFunc(b.service.clientPorts(), isDatabasePort)
	for _, port := range ports[:min(len(ports), maxPorts)] {
		schemes, timeout := []string{"http", "https"}, portTimeout
		if slices.ContainsFunc(b.service.Tomcat.Connectors, func(c tomcatlint.Connector) bool { return c.Port == port }) {
			timeout = pageTimeout
		}

		// An HTTPS port responds to plain HTTP with status 400, or not at all.
		var found page
		for _, scheme := range schemes {
			at, ok := b.siteAt(scheme, port)
			if !ok {
				break
			}
			p := page{site: at, path: "/" + missingPage}
			p.result = b.send(ctx, b.spec(p), timeout)
			if p.result.HTTPStatus == 0 && !p.needsCertificate() {
				p.path = "/"
				b.tried = append(b.tried, p)
				continue
			}
			found = p
			if p.result.HTTPStatus != http.StatusBadRequest {
				break
			}
		}
		if found.port == 0 {
			continue
		}

		sites = append(sites, found.site)
		if cert := found.result.Certificate; cert != nil && found.name == "" {
			names := append(slices.Clone(cert.DNSNames), cert.Subject.CommonName)
			for _, name := range names[:min(len(names), maxNames)] {
				if at := found.named(name); !slices.Contains(sites, at) && !b.isMemberName(name) {
					sites = append(sites, at)
				}
			}
		}
	}

	rank := func(s site) (n int) {
		if !b.acceptsVIP(b.service, s.port) {
			n += 2
		}
		if s.scheme == "http" {
			n++
		}
		return n
	}
	slices.SortStableFunc(sites, func(x, y site) int { return rank(x) - rank(y) })
	return sites
}

func (p page) needsCertificate() bool {
	return errors.Is(p.result.Err, health.ErrClientCertificateRequired)
}

// openBest opens a path on the site whose response says the most. hostName replaces the names of the sites if it is set.
func (b *browser) openBest(ctx context.Context, sites []site, hostName, path string) (best page) {
	for i, at := range sites {
		p := b.open(ctx, at.named(hostName), path)
		b.tried = append(b.tried, p)
		if i == 0 || p.evidence > best.evidence {
			best = p
		}
		if best.evidence == generated {
			break
		}
	}
	return best
}

// open requests a path, and follows its redirects as far as this service serves them.
func (b *browser) open(ctx context.Context, at site, path string) page {
	first := b.get(ctx, page{site: at, path: path})
	if first.evidence != redirected {
		first.follow = true // The next version of the application may redirect.
		return first
	}

	// A redirect to another port of the service usually forces HTTPS. A redirect to another host name leads to the
	// service's public name, unless it has a query: a single sign-on server needs one to send the user back.
	target := parseURL(first.result.Location)
	attempts := []page{{site: at, path: path, follow: true}}
	isOtherHost := !strings.EqualFold(target.Hostname(), parseURL(first.result.URL).Hostname())
	if !isOtherHost || at.name == "" && target.RawQuery == "" {
		if !b.isMemberName(target.Hostname()) {
			at = at.named(target.Hostname())
		}
		if other, ok := b.siteAt(target.Scheme, portOf(target)); ok && slices.Contains(b.service.clientPorts(), other.port) {
			attempts = slices.Insert(attempts, 0, page{site: other.named(at.name), path: path, follow: true})
		}

		// Behind a proxy, the redirect leads to the proxy's port, which must not decide about this service.
		at.behindTLS = at.scheme == "http" && target.Scheme == "https"
		attempts = append(attempts, page{site: at, path: path, follow: true}, page{site: at, path: pathOf(target)})
	}

	for i, attempt := range attempts {
		p := b.get(ctx, attempt)
		endsHere := !p.follow || b.service.listensOn(portOf(parseURL(p.result.URL)))
		isDeadEnd := i == 0 && p.evidence <= notFound && b.service.listensOn(portOf(target))
		if endsHere && (p.evidence > redirected || isDeadEnd) {
			return p
		}
	}
	return first
}

// describeRequest returns the target of a probe for display.
func describeRequest(s health.Spec) string {
	if s.Kind != health.KindHTTP {
		return fmt.Sprintf("%s port %d", strings.ToUpper(string(s.Kind)), s.Port)
	}
	if name := s.Header["Host"]; name != "" {
		return s.URL + " (as " + name + ")"
	}
	return s.URL
}

// describeResult returns the result of a probe for display.
func describeResult(s health.Spec, r health.Result) string {
	if r.HTTPStatus == 0 || r.Err != nil {
		return text.OneLine(r.Detail)
	}
	description := fmt.Sprintf("status %d", r.HTTPStatus)
	if final := pathOf(parseURL(r.URL)); final != pathOf(parseURL(s.ForNode("127.0.0.1").URL)) {
		description += " from " + text.Abbreviate(final, 80)
	}
	return description
}

func (r Request) describe(p page) string {
	return describeRequest(r.spec(p)) + ": " + describeResult(r.spec(p), p.result)
}

// fail returns an error with the requests that were sent.
func (b *browser) fail(cause error) error {
	err := &UnitError{Unit: b.service.Unit, Err: cause}
	for _, p := range b.tried {
		if line := b.describe(p); !slices.Contains(err.Tried, line) {
			err.Tried = append(err.Tried, line)
		}
		if p.needsCertificate() {
			err.Err = health.ErrClientCertificateRequired
		}
	}
	return err
}
