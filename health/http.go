package health

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/secret"
	"hacluster/internal/text"
)

// maxBody is how many bytes of a response body are read; maxHeader is the same for its header.
const (
	maxBody   = 64 << 10
	maxHeader = 64 << 10
)

// KindHTTP requests a page, by http or https.
const KindHTTP Kind = "http"

var httpType = Type{Kind: KindHTTP, Keys: []string{"url", "status", "body", "header", "want_header", "max_latency",
	"timeout_min", "ca_file", "server_name"}, SettingsHint: "port and path",
	Level: IsAlive, Fall: 3, Rise: 2, Source: FromService, Parse: parseHTTP, NewCheck: newHTTPCheck}

// newHTTPCheck builds a probe that requests a page. Redirects count as answers and are not followed. There is no proxy,
// and no connection is kept.
func newHTTPCheck(s Spec, _ UnitStateFunc) CheckFunc {
	return func(ctx context.Context) Observation {
		req, err := s.newRequest(ctx)
		if err != nil {
			return observef(Skip, "%v", err)
		}
		resp, err := s.roundTrip(req)
		if err != nil {
			return s.classifyRequestError(err)
		}
		defer resp.Body.Close()
		return s.classifyResponse(resp)
	}
}

// classifyRequestError judges an error of roundTrip, which may quote a line of the server.
func (s Spec) classifyRequestError(err error) Observation {
	a := classifyError(err)
	a.Detail = secret.RedactKnown(a.Detail, s.Secrets())
	return a
}

// isConnectionError reports an error of the connection, as opposed to one in what was received.
func isConnectionError(err error) bool {
	return isAny(err, []error{io.EOF, io.ErrUnexpectedEOF}) || errors.As(err, new(*net.OpError))
}

// missingPagePath is a page that no application has.
const missingPagePath = "/had-probe"

// newMissingPageCheck asks the same server for a page that it does not have. It answers 404 unless it hangs as a whole.
func newMissingPageCheck(s Spec) CheckFunc {
	s.Body, s.WantHeader = "", nil
	if u, err := url.Parse(s.URL); err == nil {
		u.Path, u.RawPath, u.RawQuery = missingPagePath, "", ""
		s.URL = u.String()
	}
	return newHTTPCheck(s, nil)
}

// roundTrip sends one request on a new connection, without proxy, redirects or cookies: a kept connection can still
// work when the service accepts no new ones. The CA file is read each time. Its errors are for judge.
func (s Spec) roundTrip(req *http.Request) (*http.Response, error) {
	conf, err := secret.ClientTLSConfig(req.Context(), s.CAFile, cmp.Or(s.ServerName, s.TargetHost()))
	if err != nil {
		return nil, &classifiedError{outcome: Skip, err: err}
	}
	port := cmp.Or(req.URL.Port(), map[string]string{"http": "80", "https": "443"}[req.URL.Scheme])
	conn, err := s.dial(req.Context(), req.URL.Hostname(), port)
	if err != nil {
		return nil, err
	}
	release := bindDeadline(req.Context(), conn)
	end := closerFunc(func() error { release(); return conn.Close() })
	resp, err := exchange(conn, conf, req)
	if err != nil {
		end()
		return nil, err
	}
	resp.Body = struct {
		io.Reader
		io.Closer
	}{resp.Body, end}
	if code, words, ok := strings.Cut(resp.Status, " "); ok {
		resp.Status = code + " " + secret.RedactKnown(words, s.Secrets()) // the server may echo one
	}
	return resp, nil
}

type closerFunc func() error

func (c closerFunc) Close() error { return c() }

// exchange writes a request and reads the header of its answer. http.Transport would not say whether the server has
// said anything, and it drops an answer that comes before the request is written.
func exchange(conn net.Conn, conf *tls.Config, req *http.Request) (*http.Response, error) {
	unanswered := func(err error) error { return err }
	if req.URL.Scheme == "https" {
		// The alert by which a server refuses a client can get lost: Windows drops it when the reset follows.
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			unanswered = explainClientCertReset
			return new(tls.Certificate), nil
		}
		secure := tls.Client(conn, conf)
		if err := secure.Handshake(); isConnectionError(err) {
			return nil, unanswered(err)
		} else if err != nil {
			return nil, wrongResponse(err)
		}
		conn = secure
	}
	req.Close = true
	_ = req.Write(conn) // the server may have answered all the same, or said why not: reading tells
	limited := &io.LimitedReader{R: conn, N: maxHeader}
	in := bufio.NewReader(limited)
	if _, err := in.Peek(1); err != nil {
		return nil, unanswered(fmt.Errorf("waiting for the answer: %w", err))
	}
	for {
		resp, err := http.ReadResponse(in, req)
		switch {
		case err != nil && limited.N == 0:
			return nil, wrongResponse(fmt.Errorf("its header has more than %d bytes", maxHeader))
		case err != nil:
			return nil, wrongResponseOrTimeout(req.Context(), err)
		case resp.StatusCode/100 != 1 || resp.StatusCode == http.StatusSwitchingProtocols:
			limited.N = math.MaxInt64
			return resp, nil
		}
	}
}

// explainClientCertReset takes the reset of a server that has asked for a client's certificate for its refusal.
func explainClientCertReset(err error) error {
	if !isAny(err, peerErrors) {
		return err
	}
	return wrongResponse(fmt.Errorf("certificate required, and a probe has none: %w", err))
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

// setBasicAuthFromURL uses the user of the URL, as http.Client does.
func setBasicAuthFromURL(req *http.Request) {
	if u := req.URL.User; u != nil {
		password, _ := u.Password()
		req.SetBasicAuth(u.Username(), password)
	}
}

// classifyResponse reads the body even when no pattern is configured: a server that stops in the middle of a small
// answer hangs as much as one that never begins.
func (s Spec) classifyResponse(resp *http.Response) Observation {
	if !s.acceptsStatus(resp.StatusCode) {
		return observef(Wrong, "status %s%s", strings.TrimSpace(resp.Status), s.bodyExcerpt(resp.Body))
	}
	for _, name := range slices.Sorted(maps.Keys(s.WantHeader)) { // so that each check names the same fault
		if !slices.ContainsFunc(resp.Header.Values(name), func(v string) bool { return matchesPattern(s.WantHeader[name], v) }) {
			got := secret.Redact(secret.RedactKnown(resp.Header.Get(name), s.Secrets())) // the server may echo it
			return observef(Wrong, "status %s, but header %s is %q", resp.Status, name, got)
		}
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil {
		return classifyError(wrongResponseOrTimeout(resp.Request.Context(), fmt.Errorf("status %s, but the page breaks off after %d bytes: %w",
			strings.TrimSpace(resp.Status), len(body), err)))
	}
	if !matchesPattern(s.Body, string(body)) {
		return observef(Wrong, "status %s, but the first %d bytes of the body do not match %q", resp.Status, len(body), s.Body)
	}
	return observef(Pass, "status %s", resp.Status)
}

// bodyExcerpt is the beginning of a refusal, which says what is wrong, unless it is a page for a browser.
func (s Spec) bodyExcerpt(body io.Reader) string {
	content, _ := io.ReadAll(io.LimitReader(body, maxBody))
	line := text.Abbreviate(secret.Redact(secret.RedactKnown(string(content), s.Secrets())), 120)
	if line == "" || line[0] == '<' {
		return ""
	}
	return ": " + line
}

// Secrets are what a request tells the server, by name. A server may repeat a login without its scheme, or decoded.
func (s Spec) Secrets() map[string]string {
	all := map[string]string{}
	maps.Copy(all, s.Header)
	maps.DeleteFunc(all, func(name, _ string) bool { return strings.EqualFold(name, "Host") })
	_, query, _ := strings.Cut(s.URL, "?")
	for parameter := range strings.SplitSeq(query, "&") {
		if name, value, _ := strings.Cut(parameter, "="); secret.IsSensitiveQueryParam(name) {
			all[name] = value
			all[name+"_decoded"], _ = url.QueryUnescape(value) // empty if it is not encoded well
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

// matchesPattern reports whether a text matches a pattern, which parseHTTP has checked.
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
