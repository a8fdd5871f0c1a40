package health

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"html"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
)

// These are the maximum numbers of bytes that are read of a response.
const (
	maxBody   = 64 << 10
	maxHeader = 64 << 10
)

// KindHTTP requests a page over HTTP or HTTPS.
const KindHTTP Kind = "http"

var httpType = Type{
	Kind:   KindHTTP,
	Source: FromService,
	Keys: []schema.Key{
		{Name: "url", Type: schema.NonEmptyString, Required: true, Example: `"https://127.0.0.1/health"`,
			Doc: "URL to request, with http or https."},
		{Name: "status", Type: schema.ArrayOf(schema.Integer(100, 599)).NonEmpty(), DefaultDoc: "200 to 399",
			Example: `[200, 302]`,
			Doc:     "HTTP status codes that count as success."},
		{Name: "body", Type: schema.String, Example: `"UP"`,
			Doc: "Regular expression that the first 64 KiB of the response body must match."},
		{Name: "header", Type: schema.MapOf(schema.String), Example: `{ Host = "app.example" }`,
			Doc: "Request headers to send, which may include `Host`."},
		{Name: "expect_header", Type: schema.MapOf(schema.String), Example: `{ X-Role = "^primary$" }`,
			Doc: "Required response headers, each with a regular expression that its value must match."},
		{Name: "follow_redirects", Type: schema.Boolean, Default: false, Example: `true`,
			Doc: "Whether to follow redirects to the same host name, and check the final page. The port and the scheme may change. " +
				"Credentials go only to the ports of the same process. An unexpected redirect to another host only alerts."},
		maxLatencyKey,
		caFileKey,
		serverNameKey,
		verifyCertificateKey,
		certFileKey,
		keyFileKey,
	},
	SettingsHint: "port and path",
	Level:        IsAlive,
	Fall:         3,
	Rise:         2,
	Parse:        parseHTTP,
	NewCheck:     newHTTPCheck,
}

// newHTTPCheck returns a check that requests s.URL, and keeps the cookies of a check that has passed for the next one.
func newHTTPCheck(s Spec, _ UnitStateFunc) CheckFunc {
	v := &visitor{}
	return func(ctx context.Context) (obs Observation) {
		defer func() {
			if !obs.Outcome.Passed() { // Only this session may be stuck.
				v.clearCookies()
			}
		}()

		// After a restart or a failover, the service may reject the old session. Only the response to a new visitor counts
		// against the service.
		if v.hasSession() {
			if obs := s.requestPage(ctx, v); obs.Outcome != Wrong {
				return obs
			}
		}

		v.clearCookies()
		return s.requestPage(ctx, v)
	}
}

// maxRedirects is the number of redirects that one check follows.
const maxRedirects = 10

// requestPage requests s.URL, follows the redirects that s allows, and classifies the last response. It connects only to
// the probe's own target, so the service cannot direct it to another machine.
func (s Spec) requestPage(ctx context.Context, v *visitor) (obs Observation) {
	first, err := s.newRequest(ctx)
	if err != nil {
		return observef(Skip, "%v", err)
	}
	var page Page
	var anonymousPort string // the latest port that was requested without the probe's credentials
	defer func() {
		if anonymousPort != "" {
			obs = excuseMissingCredentials(obs, page.HTTPStatus, anonymousPort)
		}
		obs.Page = page
	}()

	// shown is the URL as the server sees it. The Host header can name another host and port than the connection uses.
	shown := new(*first.URL)
	shown.User, shown.Host = nil, first.Host
	origin := *shown
	for redirects := range maxRedirects + 1 {
		req := first.Clone(ctx)
		req.URL, req.Host = new(*shown), shown.Host
		req.URL.Host = first.URL.Host
		if shown.Scheme != origin.Scheme || portOf(shown) != portOf(&origin) {
			req.URL.Host = net.JoinHostPort(first.URL.Hostname(), portOf(shown))
		}

		sender, jar := s, &v.cookies
		//safeguard:credentials-follow-redirect
		if redirects > 0 && s.identifiesItself(first) && !v.isSameProgram(ctx, first.URL, req.URL) {
			sender.CertFile, jar, anonymousPort = "", &v.anonymousCookies, portOf(req.URL)
			maps.DeleteFunc(req.Header, isPrivateHeader)
		}
		jar.addTo(req)

		page.URL, page.HTTPStatus, page.Location = shown.String(), 0, ""
		resp, err := sender.roundTrip(req, &page)
		if err != nil {
			obs = s.classifyRequestError(err)
			if redirects > 0 && obs.Outcome == Fail { // The server that has sent the redirect is alive.
				obs.Outcome, obs.Detail = Wrong, "after a redirect: "+obs.Detail
			}
			return obs
		}
		page.HTTPStatus = resp.StatusCode
		page.NewCookie = jar.update(resp) || page.NewCookie

		next := redirectTarget(shown, resp)
		if next != nil {
			page.Location = next.String()
		}
		isLocal := next != nil && (strings.EqualFold(next.Hostname(), origin.Hostname()) || next.Hostname() == first.URL.Hostname())
		if !s.FollowRedirects || !isLocal {
			obs = s.classifyResponse(resp, &page)
			resp.Body.Close()
			if s.FollowRedirects && next != nil && obs.Outcome == Wrong { // A new login server is no reason for a restart.
				return observef(Warn, "the page now redirects to the host %s, which the probe does not request", next.Hostname())
			}
			return obs
		}
		resp.Body.Close()
		shown = next
	}
	return observef(Wrong, "more than %d redirects", maxRedirects)
}

// redirectTarget returns the absolute HTTP or HTTPS URL to which the response for base redirects, or nil.
func redirectTarget(base *url.URL, resp *http.Response) *url.URL {
	location := resp.Header.Get("Location")
	target, err := base.Parse(location)
	if resp.StatusCode/100 != 3 || location == "" || err != nil || defaultPorts[target.Scheme] == 0 {
		return nil
	}
	if port, err := strconv.ParseUint(portOf(target), 10, 16); err != nil || port == 0 {
		return nil
	}
	target.User, target.Fragment = nil, ""
	return target
}

func portOf(u *url.URL) string { return cmp.Or(u.Port(), strconv.Itoa(defaultPorts[u.Scheme])) }

// classifyRequestError classifies an error from roundTrip. It redacts secrets, because the error may quote
// the server.
func (s Spec) classifyRequestError(err error) Observation {
	obs := classifyError(err)
	obs.Err = err
	obs.Detail = secret.RedactKnown(obs.Detail, s.Secrets())
	return obs
}

// isConnectionError reports whether err concerns the connection rather than the data received.
func isConnectionError(err error) bool {
	return isAny(err, []error{io.EOF, io.ErrUnexpectedEOF}) || errors.As(err, new(*net.OpError))
}

// newServerCheck returns a check that sends "OPTIONS *" to the server of s.URL (RFC 9110, section 9.3.7). Tomcat and
// Apache respond to that themselves, whereas any path may belong to an application that waits for its database.
func newServerCheck(s Spec) CheckFunc {
	return func(ctx context.Context) Observation {
		req, err := s.newRequest(ctx)
		if err != nil {
			return observef(Skip, "%v", err)
		}
		req.Method, req.URL = http.MethodOptions, &url.URL{Scheme: req.URL.Scheme, Host: req.URL.Host, Path: "*"}
		resp, err := s.roundTrip(req, new(Page))
		if err != nil {
			return s.classifyRequestError(err)
		}
		defer resp.Body.Close()
		return observef(Pass, "HTTP status %s", resp.Status)
	}
}

// roundTrip sends req without proxy, redirects or cookies. It always opens a new connection, because an
// existing one can keep working when the service accepts no new ones. It sets page.Certificate.
// Closing the response body closes the connection. Pass errors to classifyRequestError.
func (s Spec) roundTrip(req *http.Request, page *Page) (*http.Response, error) {
	conf, err := s.tlsConfig(req.Context(), page)
	if err != nil {
		return nil, &classifiedError{outcome: Skip, err: err}
	}
	conn, err := s.dial(req.Context(), req.URL.Hostname(), portOf(req.URL))
	if err != nil {
		return nil, err
	}
	release := bindDeadline(req.Context(), conn)
	resp, err := exchange(conn, conf, req)
	if err != nil {
		release()
		conn.Close()
		return nil, err
	}
	resp.Body = connBody{Reader: resp.Body, conn: conn, release: release}
	if code, phrase, ok := strings.Cut(resp.Status, " "); ok {
		resp.Status = code + " " + secret.RedactKnown(phrase, s.Secrets()) // The server may echo a secret.
	}
	return resp, nil
}

// connBody is a response body that closes its connection instead of draining it.
type connBody struct {
	io.Reader
	conn    net.Conn
	release func() // the result of bindDeadline
}

func (b connBody) Close() error {
	b.release()
	return b.conn.Close()
}

// isInterimStatus reports whether another response follows one with this status code (RFC 9110, section 15.2).
func isInterimStatus(code int) bool { return code/100 == 1 && code != http.StatusSwitchingProtocols }

// exchange writes req and reads the response header. It does not use http.Transport, which hides whether the
// server sent anything at all and drops a response that arrives before the request has been written.
func exchange(conn net.Conn, conf *tls.Config, req *http.Request) (*http.Response, error) {
	clientCertRequested := false
	explainNoResponse := func(err error) error {
		// The TLS alert with which a server rejects a client can be lost: Windows drops it when a reset follows.
		isRejected := clientCertRequested && (isAny(err, peerErrors) || isTLSError(err))
		switch {
		case isRejected && len(conf.Certificates) == 0:
			return wrongResponse(fmt.Errorf("%w: %w", ErrClientCertificateRequired, err))
		case isRejected:
			return wrongResponse(fmt.Errorf("the client certificate was rejected: %w", err))
		}
		return err
	}
	if req.URL.Scheme == "https" {
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			clientCertRequested = true
			if len(conf.Certificates) > 0 {
				return &conf.Certificates[0], nil
			}
			return new(tls.Certificate), nil
		}
		tlsConn := tls.Client(conn, conf)
		err := tlsConn.Handshake()
		if isConnectionError(err) {
			return nil, explainNoResponse(err)
		}
		if err != nil {
			return nil, wrongResponse(err)
		}
		conn = tlsConn
	}
	req.Close = true
	// Even if the write fails, the server may have sent a response or an alert, which the read will find.
	_ = req.Write(conn)
	limited := &io.LimitedReader{R: conn, N: maxHeader}
	in := bufio.NewReader(limited)
	if _, err := in.Peek(1); err != nil {
		return nil, explainNoResponse(fmt.Errorf("waiting for the response: %w", err))
	}
	for {
		resp, err := http.ReadResponse(in, req)
		switch {
		case err != nil && limited.N == 0:
			return nil, wrongResponse(fmt.Errorf("the response header is larger than %d bytes", maxHeader))
		case err != nil:
			return nil, wrongResponseOrTimeout(req.Context(), err)
		case !isInterimStatus(resp.StatusCode):
			limited.N = math.MaxInt64
			return resp, nil
		}
	}
}

func (s Spec) newRequest(ctx context.Context) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", "had-probe")
	setBasicAuthFromURL(req)
	for name, value := range s.Header {
		if strings.EqualFold(name, "Host") {
			req.Host = value
			continue
		}
		req.Header.Set(name, value)
	}
	return req, nil
}

// setBasicAuthFromURL sends the credentials in the URL, as http.Client does.
func setBasicAuthFromURL(req *http.Request) {
	if u := req.URL.User; u != nil {
		password, _ := u.Password()
		req.SetBasicAuth(u.Username(), password)
	}
}

// classifyResponse compares resp with the expected status, headers and body. It reads the body even if no
// pattern is configured, because a server can also hang in the middle of a response. It sets page.Body.
func (s Spec) classifyResponse(resp *http.Response, page *Page) Observation {
	if !s.acceptsStatus(resp.StatusCode) {
		body, _ := io.ReadAll(io.LimitReader(resp.Body, maxBody))
		page.Body = string(body)
		status := strings.TrimSpace(fmt.Sprint(resp.StatusCode, " ", http.StatusText(resp.StatusCode))) // Tomcat sends only the number.
		return observef(Wrong, "HTTP status %s%s", status, s.bodyExcerpt(page.Body))
	}
	for _, name := range slices.Sorted(maps.Keys(s.WantHeader)) { // Sorted, so that each check reports the same header.
		matches := func(value string) bool { return matchesPattern(s.WantHeader[name], value) }
		if !slices.ContainsFunc(resp.Header.Values(name), matches) {
			got := secret.Redact(secret.RedactKnown(resp.Header.Get(name), s.Secrets())) // The server may echo a secret.
			return observef(Wrong, "HTTP status %s, but header %s has the unexpected value %q", resp.Status, name, got)
		}
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil {
		err = fmt.Errorf("HTTP status %s, but the body is truncated after %d bytes: %w",
			strings.TrimSpace(resp.Status), len(body), err)
		return classifyError(wrongResponseOrTimeout(resp.Request.Context(), err))
	}
	if !matchesPattern(s.Body, string(body)) {
		page.Body = string(body)
		return observef(Wrong, "HTTP status %s, but the first %d bytes of the body do not match %q",
			resp.Status, len(body), s.Body)
	}
	return observef(Pass, "HTTP status %s", resp.Status)
}

// tomcatExceptionPattern captures the first line of the stack trace on Tomcat's error page, in any language.
var tomcatExceptionPattern = regexp.MustCompile(`</b></p><pre>(?:\w+\.servlet\.ServletException: )?([^<\r\n]+)`)

// bodyExcerpt returns ": " and the redacted beginning of an error response in quotes, which often names the problem. It
// returns "" for an empty body and for HTML other than Tomcat's report of an exception.
func (s Spec) bodyExcerpt(body string) string {
	if m := tomcatExceptionPattern.FindStringSubmatch(body); m != nil {
		body = html.UnescapeString(m[1])
	}
	line := text.Abbreviate(secret.Redact(secret.RedactKnown(body, s.Secrets())), 120)
	if line == "" || line[0] == '<' {
		return ""
	}
	return `: "` + text.WithoutQuotes(line) + `"` // A reader must not take the text of the service for advice.
}

// Secrets returns, by name, the sensitive values that the probe sends. It includes the forms in which a
// server may echo them: decoded, and without the authorization scheme.
func (s Spec) Secrets() map[string]string {
	if len(s.Command) > 0 {
		return secret.InArguments(s.Command[1:])
	}
	all := map[string]string{}
	maps.Copy(all, s.Header)
	maps.DeleteFunc(all, func(name, _ string) bool { return strings.EqualFold(name, "Host") })
	_, query, _ := strings.Cut(s.URL, "?")
	for parameter := range strings.SplitSeq(query, "&") {
		if name, value, _ := strings.Cut(parameter, "="); secret.IsSensitiveQueryParam(name) {
			all[name] = value
			all[name+"_decoded"], _ = url.QueryUnescape(value) // Empty if the encoding is invalid.
		}
	}
	maps.DeleteFunc(all, func(name, value string) bool {
		return len(value) < secret.MinRedactLength && !secret.IsSensitiveName(name)
	})
	if req, err := s.newRequest(context.Background()); err == nil {
		_, all["credentials"], _ = strings.Cut(req.Header.Get("Authorization"), " ")
		_, all["password"], _ = req.BasicAuth()
		for _, c := range req.Cookies() {
			if len(c.Value) >= secret.MinRedactLength {
				all["cookie_"+c.Name] = c.Value
			}
		}
	}
	return all
}

// matchesPattern reports whether text matches a regular expression that parseHTTP has validated.
func matchesPattern(pattern, text string) bool {
	ok, _ := regexp.MatchString(pattern, text)
	return ok
}

func (s Spec) acceptsStatus(code int) bool {
	if len(s.Status) == 0 {
		return code >= 200 && code < 400
	}
	return slices.Contains(s.Status, code)
}
