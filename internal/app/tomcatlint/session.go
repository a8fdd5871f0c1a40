package tomcatlint

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"html"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/catalog"
)

// Session is a test of session replication: one Tomcat creates the session, and another must recognize it.
type Session struct {
	Base   string `json:"base"`             // The Tomcat's CATALINA_BASE.
	Page   string `json:"page"`             // The path and query to request.
	Cookie string `json:"cookie,omitempty"` // NAME=VALUE, or empty if the session is yet to be created.
}

var (
	errNoSession      = errors.New("its start page did not set a session cookie")
	errSessionUnknown = errors.New("the session was not recognized")
)

// SendTestRequest sends the test request to the local Tomcat. Without a Cookie, it creates a session and returns it. With
// a Cookie, it returns an error unless Tomcat recognizes the session.
func (s Session) SendTestRequest(ctx context.Context, services []Service) (Session, error) {
	t, err := fsutil.RunGuarded(ctx, readGuard, func() *Tomcat {
		for _, p := range findTomcats(services) {
			if p.base() == s.Base {
				return new(p.inspect(nil))
			}
		}
		return nil
	})
	if t == nil {
		return s, cmp.Or(err, errors.New("the Tomcat process is not running"))
	}
	for _, c := range t.Connectors {
		if !c.AJP && c.State != NotListening {
			return s.request(ctx, c.localURL())
		}
	}
	return s, errors.New("the Tomcat instance has no HTTP connector")
}

// localURL returns the URL at which this machine reaches the connector.
func (c Connector) localURL() *url.URL {
	u, host := &url.URL{Scheme: "http"}, "127.0.0.1"
	if c.TLS {
		u.Scheme = "https"
	}
	if a, err := netip.ParseAddr(c.Address); err == nil && !a.IsUnspecified() {
		host = c.Address
	}
	u.Host = net.JoinHostPort(host, strconv.Itoa(c.Port))
	return u
}

// sessionID matches a Tomcat session ID without its jvmRoute suffix. The cookie's name is configurable and
// cannot be relied on.
var sessionID = regexp.MustCompile(`^[0-9A-F]{32}\b`)

const maxRedirects = 5

// request creates or verifies the session on the Tomcat at base. To create a session it follows redirects, but
// always sends them to the same Tomcat.
func (s Session) request(ctx context.Context, base *url.URL) (Session, error) {
	for range maxRedirects {
		resp, err := s.fetchPage(ctx, base)
		if err != nil {
			return s, err
		}
		defer resp.Body.Close()
		if s.Cookie != "" {
			return s, s.checkRecognized(resp)
		}
		if cookie := sessionCookie(resp); cookie != nil {
			s.Cookie = cookie.Name + "=" + cookie.Value
			return s, nil
		}
		next, err := findRedirect(resp)
		if err != nil {
			return s, errNoSession
		}
		s.Page = next.RequestURI()
	}
	return s, errNoSession
}

// pageRedirect captures the target of a start page that redirects with <meta http-equiv="refresh"> or with a script.
var pageRedirect = regexp.MustCompile(`(?i)(?:<meta\s[^>]*content\s*=\s*["']\s*\d\s*;\s*url\s*=\s*'?` +
	`|<script[^>]*>\s*(?:\w+\.)?location(?:\.href|\.replace)?\s*[=(]\s*["'])([^"'>\s]+)`)

// findRedirect returns the page to which a browser would continue.
func findRedirect(resp *http.Response) (*url.URL, error) {
	if next, err := resp.Location(); err == nil {
		return next, nil
	}
	const headBytes = 16 << 10
	head, _ := io.ReadAll(io.LimitReader(resp.Body, headBytes))
	m := pageRedirect.FindSubmatch(head)
	if m == nil {
		return nil, http.ErrNoLocation
	}
	return resp.Request.URL.Parse(html.UnescapeString(string(m[1])))
}

// fetchPage requests s.Page from the Tomcat at base, without following redirects.
func (s Session) fetchPage(ctx context.Context, base *url.URL) (*http.Response, error) {
	page, err := url.Parse(s.Page)
	if err != nil {
		return nil, errNoSession
	}
	page.Scheme, page.Host, page.User = base.Scheme, base.Host, nil
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, page.String(), nil)
	if err != nil {
		return nil, err
	}
	if s.Cookie != "" {
		req.Header.Set("Cookie", s.Cookie)
	}
	client := &http.Client{
		Timeout: 3 * time.Second,
		// The server is on this machine, whatever name its certificate has.
		Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
			MaxResponseHeaderBytes: 64 << 10},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Do(req)

	// Viewers see the error. The client's message quotes the URL or the response, and both can contain a token.
	if netErr, ok := errors.AsType[*net.OpError](err); ok {
		return nil, netErr
	}
	if err != nil {
		return nil, errors.New("the application did not send a valid response in time")
	}
	return resp, nil
}

// checkRecognized returns errSessionUnknown if the response replaces the session with a new one.
func (s Session) checkRecognized(resp *http.Response) error {
	if resp.StatusCode >= http.StatusNotFound {
		return fmt.Errorf("the request returned HTTP status %d", resp.StatusCode)
	}
	cookie := sessionCookie(resp)
	if cookie != nil && !strings.Contains(s.Cookie, sessionID.FindString(cookie.Value)) {
		return errSessionUnknown
	}
	return nil
}

// sessionCookie returns the session cookie that resp sets, or nil.
func sessionCookie(resp *http.Response) *http.Cookie {
	for _, cookie := range resp.Cookies() {
		if sessionID.MatchString(cookie.Value) {
			return cookie
		}
	}
	return nil
}

// replicationDelays are the waits before each attempt to find the session on the second node.
var replicationDelays = []time.Duration{500 * time.Millisecond, 2 * time.Second}

// TryFunc runs Session.SendTestRequest on a node.
type TryFunc func(ctx context.Context, node string, s Session) (Session, error)

// CheckSessions tests session replication for each application that is configured for it. Each node is tested
// against the next node that replicates the same Tomcat, in a ring ordered by name.
func CheckSessions(ctx context.Context, nodes map[string]Facts, try TryFunc) (findings []Finding) {
	names := slices.Sorted(maps.Keys(nodes))
	for i, node := range names {
		successors := slices.Concat(names[i+1:], names[:i])
		for _, t := range nodes[node].Tomcats {
			peer := slices.IndexFunc(successors, func(name string) bool { return nodes[name].replicates(t.Base) })
			if !t.ReplicatesSessions {
				continue
			}
			if peer < 0 {
				findings = append(findings, Unchecked("session", node, catalog.New(catalog.UncheckedReplication, "base", t.Base)))
				continue
			}
			for _, app := range t.Apps {
				if app.Distributable {
					findings = append(findings, checkReplication(ctx, t.Base, app.Path, node, successors[peer], try))
				}
			}
		}
	}
	return findings
}

// replicates reports whether the node runs the Tomcat at base with session replication.
func (f Facts) replicates(base string) bool {
	return slices.ContainsFunc(f.Tomcats, func(t Tomcat) bool { return t.Base == base && t.ReplicatesSessions })
}

// checkReplication creates a session of app on one node and looks it up on another.
func checkReplication(ctx context.Context, base, app, from, to string, try TryFunc) Finding {
	skipped := func(why error) Finding {
		return Finding{Check: "session", Subject: from, NotChecked: true,
			Text: fmt.Sprintf("skipped the session replication test for %s: %v. To test it, log in and switch over", app, why)}
	}
	s, err := try(ctx, from, Session{Base: base, Page: startPage(app)})
	if err != nil {
		return skipped(err)
	}

	// Tomcat's login form changes the session ID at each request, which would look like a session that is missing.
	if _, err := try(ctx, from, s); err != nil {
		return skipped(fmt.Errorf("on the node that created the session, %w", err))
	}

	for _, wait := range replicationDelays {
		clock.Sleep(ctx, wait)
		if _, err = try(ctx, to, s); err == nil {
			return Finding{Check: "session", Subject: from,
				Text: fmt.Sprintf("a test session of %s was replicated to %s", app, to)}
		}
	}
	return Finding{Check: "session", Subject: from, IsProblem: true,
		Text: fmt.Sprintf("a test session of %s was not replicated to %s: %v. Users would have to log in again after a "+
			"failover. Check the <Cluster> element in server.xml on both nodes, and the firewall between them", app, to,
			err)}
}
