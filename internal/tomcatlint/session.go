package tomcatlint

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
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

	"hacluster/internal/clock"
	"hacluster/internal/fsutil"
)

// Session is a test of session replication: one Tomcat creates the session, and another must recognize it.
type Session struct {
	Base   string `json:"base"`             // The Tomcat's CATALINA_BASE.
	Page   string `json:"page"`             // The path and query to request.
	Cookie string `json:"cookie,omitempty"` // NAME=VALUE, or empty if the session is yet to be created.
}

var (
	errNoSession      = errors.New("no page of it makes a session before somebody logs in")
	errSessionUnknown = errors.New("it is not known there")
)

// Try sends the test request to the local Tomcat. Without a Cookie, it creates a session and returns it. With
// a Cookie, it returns an error unless Tomcat recognizes the session.
func (s Session) Try(ctx context.Context) (Session, error) {
	t, err := fsutil.RunGuarded(ctx, readGuard, func() *Tomcat {
		for _, p := range findTomcats() {
			if systemProperties(p.options)[baseProperty] == s.Base {
				return new(p.readConfig(nil))
			}
		}
		return nil
	})
	if t == nil {
		return s, cmp.Or(err, errors.New("it does not run"))
	}
	for _, c := range t.Connectors {
		if !c.AJP {
			return s.request(ctx, c.localURL())
		}
	}
	return s, errors.New("it has no port for HTTP")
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

// request sends the request. To make a session it follows redirects, but stays on this Tomcat.
func (s Session) request(ctx context.Context, at *url.URL) (Session, error) {
	c := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}, // it is this machine, whatever the certificate says
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	for range maxRedirects {
		page, err := url.Parse(s.Page)
		if err != nil {
			return s, errNoSession
		}
		page.Scheme, page.Host, page.User = at.Scheme, at.Host, nil
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, page.String(), nil)
		if err != nil {
			return s, err
		}
		if s.Cookie != "" {
			req.Header.Set("Cookie", s.Cookie)
		}
		resp, err := c.Do(req)
		if err != nil {
			return s, err
		}
		resp.Body.Close()
		made := slices.IndexFunc(resp.Cookies(), func(k *http.Cookie) bool { return sessionID.MatchString(k.Value) })
		switch {
		case s.Cookie != "" && resp.StatusCode >= 404:
			return s, fmt.Errorf("it answers %s", resp.Status)
		case s.Cookie != "" && (made < 0 || strings.Contains(s.Cookie, sessionID.FindString(resp.Cookies()[made].Value))):
			return s, nil
		case s.Cookie != "":
			return s, errSessionUnknown
		case made >= 0:
			s.Cookie = resp.Cookies()[made].Name + "=" + resp.Cookies()[made].Value
			return s, nil
		}
		next, err := resp.Location()
		if err != nil {
			return s, errNoSession
		}
		s.Page = next.RequestURI()
	}
	return s, errNoSession
}

// replicationDelays are the waits before each attempt to find the session on the second node.
var replicationDelays = []time.Duration{500 * time.Millisecond, 2 * time.Second}

// CheckSessions tries whether sessions outlive a move, where the settings say so. try has a node do what Session.Try does.
func CheckSessions(ctx context.Context, nodes map[string]Facts, try func(ctx context.Context, node string, s Session) (
	Session, error)) (all []Finding) {
	names := slices.Sorted(maps.Keys(nodes))
	for i, node := range names {
		for _, t := range nodes[node].Tomcats {
			next := ""
			for j := range names[1:] {
				other := names[(i+1+j)%len(names)]
				if next == "" && slices.ContainsFunc(nodes[other].Tomcats, func(o Tomcat) bool {
					return o.Base == t.Base && o.ReplicatesSessions
				}) {
					next = other
				}
			}
			for _, a := range t.Apps {
				if next == "" || !t.ReplicatesSessions || !a.Distributable {
					continue
				}
				all = append(all, checkReplication(ctx, t.Base, a.Path, node, next, try))
			}
		}
	}
	return all
}

// checkReplication creates a session of app on one node and looks it up on another.
func checkReplication(ctx context.Context, base, app, from, to string,
	try func(context.Context, string, Session) (Session, error)) Finding {
	s, err := try(ctx, from, Session{Base: base, Page: strings.TrimSuffix(app, "/") + "/"})
	if err != nil {
		return Finding{"session", from, false,
			fmt.Sprintf("whether sessions of %s outlive a move was not tried: %v", app, err)}
	}
	for _, wait := range replicationDelays {
		clock.Sleep(ctx, wait)
		if _, err = try(ctx, to, s); err == nil {
			return Finding{"session", from, false, fmt.Sprintf("a session of %s was known to %s, too", app, to)}
		}
	}
	return Finding{"session", from, true, fmt.Sprintf("a new session of %s was asked for on %s: %v. Users would log in "+
		"again after a move: look at the Cluster element of both server.xml, and at the firewall between the two", app, to,
		err)}
}
