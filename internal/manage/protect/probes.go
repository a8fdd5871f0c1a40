package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/base/text"
)

// These errors of Propose and RunProbes are the cause in a UnitError.
var (
	ErrNoPage       = errors.New("none of its pages works")
	ErrURLFails     = errors.New("the URL does not work on this node")
	ErrNotForwarded = errors.New("it was not seen to forward requests to the service")
	ErrProxyInGroup = errors.New("the proxy that serves the URL is already protected")
	ErrProbeFails   = errors.New("a proposed probe has failed")
)

// maxApplications limits the probes of a Tomcat with many applications.
const maxApplications = 8

// These are the usual pages of an application, relative to its root.
var (
	readinessPages = []string{"actuator/health/readiness", "management/health/readiness", "q/health/ready", "health/ready", "readyz"}
	healthPages    = []string{"actuator/health", "management/health", "q/health", "health", "healthz", "healthcheck", "api/health", "status"}

	// publicPages are generated without a login by products whose start page is not, such as Jenkins, GeoServer and Guacamole.
	publicPages = []string{"login", "web/", "api/languages"}
)

// anyResponse lists the status codes that only show that a web server handles requests.
var anyResponse = []int{200, 301, 302, 303, 307, 308, 401, 403, 404}

// An application is a web application with the pages that show whether it works.
type application struct {
	tomcatlint.Context
	start            page
	readiness, other page // Their evidence is noResponse if the application has no such page.
	isMain           bool // The users' URL leads to it.
}

// root returns the escaped context path with a trailing slash.
func (a application) root() string {
	return (&url.URL{Path: strings.TrimSuffix(a.Path, "/") + "/"}).EscapedPath()
}

// name returns the name by which Tomcat knows the application.
func (a application) name() string {
	name := cmp.Or(strings.ReplaceAll(strings.Trim(a.Path, "/"), "/", "#"), "ROOT")
	return text.Abbreviate(strings.TrimPrefix(a.Host+"/"+name, "/"), 80)
}

func (a application) hasHealthPage() bool { return a.readiness.works() || a.other.works() }

// importance orders applications. Only the most important ones decide, because a service is failing only when all
// deciding applications fail, and a static page never does.
type importance int

const (
	absent importance = iota
	welcomePage
	staticContent
	broken
	working
	chosen
)

func (a application) importance() importance {
	switch {
	case a.isMain:
		return chosen
	case a.start.evidence == serverError, a.start.evidence == noResponse:
		return broken
	case a.hasHealthPage(), a.start.works() && a.start.evidence != staticFile:
		return working
	case !a.start.works():
		return absent
	case a.Path == "/":
		return welcomePage
	}
	return staticContent
}

// A prober chooses the probes of one service.
type prober struct {
	browser
	contexts      []tomcatlint.Context // The applications that the service may serve.
	servesURL     bool                 // The users' URL must work on this service.
	isPassThrough bool                 // The service is a proxy, and the applications behind it have their own probes.
	// backendPages has the start pages of those applications, as they respond without the proxy.
	backendPages map[tomcatlint.Context]page

	probes   []Probe
	deciding []application
	warnings []string
}

func (p *prober) warnf(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

// chooseProbes finds the probes that the service passes now.
func (p *prober) chooseProbes(ctx context.Context) error {
	apps, err := p.findApplications(ctx)
	if err != nil {
		return err
	}
	slices.SortStableFunc(apps, func(a, b application) int { return cmp.Compare(b.importance(), a.importance()) })
	if len(apps) > 0 && apps[0].importance() == broken || len(apps) == 0 && len(p.tried) > 0 && len(p.service.Tomcat.Connectors) > 0 {
		return p.fail(ErrNoPage)
	}

	for i, a := range apps {
		level := a.importance()
		switch {
		case level == absent && i == 0:
			if a.start.result.HTTPStatus != http.StatusNotFound {
				return p.fail(ErrNoPage)
			}
			p.addApplication(a, true)
		case level != absent && level == apps[0].importance():
			p.addApplication(a, true)
		case p.isPassThrough, a.Path == "/" && level <= welcomePage:
		case level == absent, level == broken:
			p.warnf("The application %s gets no probe, because its start page does not work (%s). If users need it, "+
				"repair it, or give one of its pages with --url.", a.name(), p.describe(a.start))
		default:
			p.addApplication(a, false)
		}
	}
	if i := slices.IndexFunc(p.tried, page.needsCertificate); i >= 0 && p.URL == nil {
		p.warnf("Port %d gets no probe, because it requires a client certificate. Give one with --client-cert and --client-key.",
			p.tried[i].port)
	}

	for _, c := range p.service.Tomcat.Connectors {
		at, isLocal := p.siteAt("", c.Port)
		switch {
		case c.State == tomcatlint.Unresponsive:
			p.warnf("The AJP connector on port %d gets no probe, because it does not respond. "+
				"Check the Tomcat log for the cause, such as a missing secret.", c.Port)
		case c.State == tomcatlint.NotListening:
			p.warnf("The connector on port %d gets no probe, because it is not listening. Check the Tomcat log for the cause.", c.Port)
		case c.AJP && isLocal && c.State == tomcatlint.Listening:
			p.add(health.Spec{Name: "ajp", Kind: health.KindAJP, Host: at.host, Port: at.port},
				"The AJP connector responds as long as Tomcat has a free thread.")
		}
	}

	for _, port := range p.service.clientPorts() {
		if at, ok := p.siteAt("", port); ok && len(p.probes) == 0 {
			p.add(health.Spec{Name: "port", Kind: health.KindTCP, Host: at.host, Port: port}, "The port accepts connections.")
			p.warnf("The probe of %s only connects to port %d, so it detects neither errors nor a hang. "+
				"If the service has a web page, give it with --url.", p.service.Unit, port)
		}
	}
	return nil
}

// findApplications opens the start page and the health pages of each application.
func (p *prober) findApplications(ctx context.Context) (apps []application, _ error) {
	if root := (tomcatlint.Context{Path: "/"}); !slices.Contains(p.contexts, root) {
		p.contexts = append(slices.Clone(p.contexts), root)
	}
	sites := p.findSites(ctx)

	if p.URL != nil {
		candidates := sites
		if at, ok := p.siteAt(p.URL.Scheme, p.localPort); ok {
			candidates, p.tried = []site{at}, nil
		}
		start := p.openBest(ctx, candidates, "", p.URL.RequestURI())
		main := application{Context: p.contextOf(start), start: start}
		if p.servesURL && !start.works() {
			return nil, p.fail(ErrURLFails)
		}

		// A proxy may map the URL to another path. A welcome page must not take the place of the real applications.
		if start.works() && (p.servesURL || main.importance() > welcomePage) {
			main.isMain = main.importance() > welcomePage
			apps = append(apps, main)
			sites = slices.Insert(slices.DeleteFunc(sites, func(s site) bool { return s == start.site }), 0, start.site)
		}
		if len(apps) > 0 && len(p.contexts) == 1 {
			p.contexts = nil
		}
	}

	for _, c := range p.contexts {
		if len(sites) == 0 || slices.ContainsFunc(apps, func(a application) bool { return a.Context == c }) {
			continue
		}
		if len(apps) == maxApplications {
			p.warnf("Only %d applications get a probe. Give the most important application with --url.", maxApplications)
			break
		}
		a := application{Context: c}
		a.start = p.openBest(ctx, sites, c.Host, a.root())
		if p.isRefusedByProxy(a) && c.Host == "" {
			a.start = p.tryServerNames(ctx, sites, a)
		}

		// A refusal of the proxy's own root page would keep passing, and so hide a failure of the applications behind it.
		_, isForwarded := p.backendPages[c]
		isOwnRefusal := p.isPassThrough && !isForwarded && a.start.evidence == needsLogin
		leadsElsewhere := c.Path == "/" && p.contextOf(a.start).Path != "/"
		if !leadsElsewhere && !isOwnRefusal {
			apps = append(apps, a)
		}
	}

	for i, a := range apps {
		if !p.isPassThrough && a.importance() != broken {
			p.findHealthPages(ctx, &apps[i], sites)
		}
	}
	return apps, nil
}

// isRefusedByProxy reports whether the proxy itself seems to reject a page that works without it. A probe that accepts such a
// response would pass although the proxy cannot reach the application.
func (p *prober) isRefusedByProxy(a application) bool {
	direct := p.backendPages[a.Context]
	isRejected := a.start.evidence == needsLogin || a.start.evidence == notFound
	return isRejected && direct.works() && a.start.result.HTTPStatus != direct.result.HTTPStatus
}

// tryServerNames opens the start page under the names of Apache's sites. It returns the previous page if none of them forwards it.
func (p *prober) tryServerNames(ctx context.Context, sites []site, a application) page {
	const maxServerNames = 16
	names := slices.DeleteFunc(slices.Clone(p.service.Installation.ServerNames), p.isMemberName)
	for _, name := range names[:min(len(names), maxServerNames)] {
		named := p.openBest(ctx, sites, name, a.root())
		if direct := p.backendPages[a.Context]; named.evidence == direct.evidence && named.result.HTTPStatus == direct.result.HTTPStatus {
			return named
		}
	}
	return a.start
}

// contextOf returns the application that serves a page. A root page that only redirects belongs to its target.
func (p *prober) contextOf(start page) tomcatlint.Context {
	found := tomcatlint.Context{Path: "/"}
	for _, c := range p.contexts {
		if strings.EqualFold(c.Host, start.name) {
			found.Host = c.Host
		}
	}
	path := parseURL(start.path).Path
	if final := parseURL(start.result.URL); path == "/" && final.RawQuery == "" {
		path = final.Path
	}
	for _, c := range p.contexts {
		if c.Host == found.Host && strings.HasPrefix(path+"/", c.Path+"/") && len(c.Path) > len(found.Path) {
			found = c
		}
	}
	return found
}

// findHealthPages looks for the usual health pages of an application.
func (p *prober) findHealthPages(ctx context.Context, a *application, sites []site) {
	// Only a Tomcat reveals its context paths. Other servers, such as Spring Boot, may also have a management port.
	roots := []page{{site: a.start.site, path: a.root()}}
	if len(p.service.Tomcat.Contexts) == 0 && a.Path == "/" {
		if first, _, _ := strings.Cut(pathOf(parseURL(a.start.result.URL))[1:], "/"); first != "" {
			roots = slices.Insert(roots, 0, page{site: a.start.site, path: "/" + first + "/"})
		}
		for _, at := range sites {
			if at.port != a.start.port && !p.service.IsProxy {
				roots = append(roots, page{site: at, path: "/"})
			}
		}
	}

	for _, root := range roots {
		a.readiness, a.other = p.findPage(ctx, root, readinessPages), p.findPage(ctx, root, healthPages)
		if a.hasHealthPage() {
			return
		}
	}
	if a.start.evidence != generated {
		a.other = p.findPage(ctx, roots[0], publicPages)
	}
}

// findPage returns the first of the named pages below root that exists. A redirect does not count, because many
// applications redirect every unknown path to their login page.
func (p *prober) findPage(ctx context.Context, root page, names []string) page {
	request := func(name, body string) page {
		found := page{site: root.site, path: root.path + name, evidence: generated}
		s := p.spec(found)
		s.Status, s.Body = []int{http.StatusOK}, body
		found.result = p.send(ctx, s, pageTimeout)
		return found
	}

	// A single-page application responds to every unknown path with its HTML page.
	const notHTML = `^\s*[^<\s]`
	for _, body := range []string{"", notHTML} {
		missing := request(missingPage, body).result
		if missing.Outcome != health.Wrong {
			continue
		}
		for _, name := range names {
			found := request(name, body)
			if found.result.Outcome.Passed() {
				return found
			}
			if found.result.HTTPStatus >= 500 && missing.HTTPStatus < 500 || found.result.Outcome == health.Timeout {
				p.warnf("A health page gets no probe, because it fails now (%s). Check the application.", p.describe(found))
				break
			}
		}
		break
	}
	return page{}
}

// addApplication adds the probes of an application, and warns if they say little.
func (p *prober) addApplication(a application, decides bool) {
	if decides {
		p.deciding = append(p.deciding, a)
	}
	add := func(found page, suffix string, alertOnly bool, comment string) {
		s := p.spec(found)
		if slices.ContainsFunc(p.probes, func(o Probe) bool { return describeRequest(o.Spec) == describeRequest(s) }) {
			return
		}
		s.Name, s.Application, s.AlertOnly = toName(a.Host+a.Path+"-"+suffix, "page"), a.name(), alertOnly || !decides
		switch found.evidence {
		case redirected:
		case notFound:
			s.Status = anyResponse // The probe must keep passing when someone adds a start page.
		default:
			s.Status = slices.Compact([]int{http.StatusOK, found.result.HTTPStatus})
		}
		if took := found.result.Latency.Round(time.Second); found.result.Latency >= verySlowPage {
			s.Timeout, s.MaxLatency = 3*took, 2*took
		}
		p.add(s, comment)
	}

	// A missing start page only shows that the port responds. A health page on the same port shows that too.
	if a.start.works() || !a.hasHealthPage() || a.start.result.HTTPStatus == http.StatusNotFound &&
		cmp.Or(a.readiness.port, a.other.port) != a.start.port {
		add(a.start, "page", false, "The page that users open.")

		const advice = "so it may pass although the application has failed. Give a page that the application generates with --url."
		switch request := describeRequest(p.spec(a.start)); {
		case a.start.evidence == redirected:
			p.warnf("The probe of %s accepts a redirect, %s", request, advice)
		case a.start.evidence == notFound:
			p.warnf("The probe of %s accepts status 404, %s", request, advice)
		case p.isRefusedByProxy(a):
			p.warnf("The probe of %s accepts status %d, although the application itself responds with status %d. The probe may therefore "+
				"pass while the proxy cannot reach the application. Give a page that the proxy forwards with --url.",
				request, a.start.result.HTTPStatus, p.backendPages[a.Context].result.HTTPStatus)
		case a.hasHealthPage(), !decides, p.isPassThrough:
		case a.start.evidence == needsLogin:
			p.warnf("The probe of %s accepts status %d, %s", request, a.start.result.HTTPStatus, advice)
		case a.start.evidence == staticFile && len(p.Owners) > 1 && p.URL == nil:
			p.warnf("The probe of %s gets a static file, %s If the application is on another server, run this command there.", request, advice)
		case a.start.evidence == staticFile:
			p.warnf("The probe of %s gets a static file, %s", request, advice)
		}
	}

	comment := "A page that shows whether the application works."
	if a.readiness.works() {
		add(a.readiness, "ready", false, comment)
		comment = "The general health page also fails for parts that users may not need, such as mail."
	} else {
		comment += " If it also fails for optional parts, set alert_only = true."
	}
	if a.other.works() {
		add(a.other, "health", a.readiness.works(), comment)
	}
}

func (p *prober) add(s health.Spec, comment string) {
	s.Name = uniqueName(s.Name, func(name string) bool {
		return slices.ContainsFunc(p.probes, func(o Probe) bool { return o.Name == name })
	})
	p.probes = append(p.probes, Probe{Spec: s, Comment: comment})
}

func uniqueName(base string, isTaken func(string) bool) string {
	name := base
	for n := 2; isTaken(name); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}
