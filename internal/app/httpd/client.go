package httpd

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/netutil"
	"hacluster/internal/base/secret"
)

// maxPageBytes limits how much of a status page is read.
const maxPageBytes = 4 << 20

// Access holds the credentials and trust settings for status pages.
type Access struct {
	Username     string // The user for basic authentication, or empty for none.
	PasswordFile string // The first line is the password. The file is read for each request.
	CAFile       string // The only CA to trust for HTTPS, or empty for the system's CAs.
}

// FetchMembers returns the members listed on the status page at statusURL. Errors may wrap ErrAccessDenied,
// ErrServerError or ErrNoStatus.
func (a Access) FetchMembers(ctx context.Context, statusURL string) ([]Member, error) {
	return FetchMembers(ctx, statusURL, a.send, Access{CAFile: a.CAFile}.send)
}

// SendFunc sends one request to a web server.
type SendFunc func(*http.Request) (*http.Response, error)

// FetchMembers reads a status page through send. mod_proxy before 2.4.49 needs a second request, which
// carries the nonce of a balancer.
//
// anonymous must send without credentials. After a 500 response it distinguishes a broken server from one
// that merely cannot read its password file.
func FetchMembers(ctx context.Context, statusURL string, send, anonymous SendFunc) ([]Member, error) {
	fetch := func(send SendFunc, params url.Values) ([]Member, error) {
		req, err := newRequest(ctx, statusURL, params)
		if err != nil {
			return nil, err
		}
		return parseResponse(send(req))
	}
	members, err := fetch(send, nil)
	if errors.Is(err, errStatus500) {
		if _, err := fetch(anonymous, nil); errors.Is(err, ErrAccessDenied) {
			return nil, fmt.Errorf("the login failed with HTTP status 500. Make sure that Apache can read its "+
				"AuthUserFile, and %w", ErrAccessDenied)
		}
	}
	nonces := noncesOf(err)
	if len(nonces) == 0 {
		return members, err
	}
	balancer := slices.Sorted(maps.Keys(nonces))[0] // The nonce of any balancer unlocks the whole page.
	return fetch(send, url.Values{"b": {balancer}, "nonce": {nonces[balancer]}})
}

// SetActivation changes which requests a member gets. m must come from a recent call to FetchMembers. If mod_jk has
// the member in error, activating it also triggers an immediate retry.
func (a Access) SetActivation(ctx context.Context, statusURL string, m Member, to Activation) error {
	if m.proxy {
		return a.setProxyActivation(ctx, statusURL, m, to)
	}
	update := url.Values{"cmd": {"update"}, "w": {m.Balancer}, "sw": {m.Name}, "vwa": {jkActivationCodes[to]}}
	if err := a.sendJKCommand(ctx, statusURL, update); err != nil {
		return err
	}
	if to == Active && m.State == Error {
		return a.sendJKCommand(ctx, statusURL, url.Values{"cmd": {"recover"}, "w": {m.Balancer}, "sw": {m.Name}})
	}
	return nil
}

// jkActivationCodes holds the values of the status worker's "vwa" parameter.
var jkActivationCodes = map[Activation]string{Active: "0", Disabled: "1", Stopped: "2"}

func (a Access) sendJKCommand(ctx context.Context, statusURL string, params url.Values) error {
	req, err := newRequest(ctx, statusURL, params)
	if err != nil {
		return err
	}
	_, err = parseResponse(a.send(req))
	return err
}

func (a Access) setProxyActivation(ctx context.Context, statusURL string, m Member, to Activation) error {
	if m.nonce == "" {
		nonce, err := a.fetchNonce(ctx, statusURL, m.Balancer)
		if err != nil {
			return err
		}
		m.nonce = nonce
	}
	req, err := newProxyUpdate(ctx, statusURL, m, to)
	if err != nil {
		return err
	}
	members, err := parseResponse(a.send(req))
	if err != nil {
		return err
	}
	// mod_proxy reports no error when it ignores a change.
	applied := slices.ContainsFunc(members, func(updated Member) bool {
		return updated.Balancer == m.Balancer && updated.Name == m.Name && updated.Activation == to
	})
	if !applied {
		return fmt.Errorf("balancer-manager ignored the change to member %s of balancer %s", m.Name, m.Balancer)
	}
	return nil
}

// fetchNonce reads a balancer's nonce from the HTML page, for versions of mod_proxy that omit it from the XML.
func (a Access) fetchNonce(ctx context.Context, statusURL, balancer string) (string, error) {
	req, err := newRequest(ctx, statusURL, nil)
	if err != nil {
		return "", err
	}
	req.URL.RawQuery = "" // Without parameters, the response is HTML.
	_, err = parseResponse(a.send(req))
	nonce := noncesOf(err)[balancer]
	if nonce == "" {
		return "", fmt.Errorf("balancer-manager did not provide the nonce that is required to change balancer %s (%w)", balancer, err)
	}
	return nonce, nil
}

// newRequest builds a GET request that makes either module respond with XML.
func newRequest(ctx context.Context, statusURL string, params url.Values) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, statusURL, nil)
	if err != nil {
		return nil, errors.New("the URL of the status page is invalid")
	}
	q := req.URL.Query()
	q.Set("mime", "xml") // mod_jk
	q.Set("xml", "1")    // mod_proxy
	for name, values := range params {
		q[name] = values
	}
	req.URL.RawQuery = q.Encode()
	// mod_proxy ignores the parameters of a request that seems to come from another site.
	req.Header.Set("Referer", req.URL.Scheme+"://"+req.URL.Host+"/")
	req.Header.Set("User-Agent", "had")
	return req, nil
}

// newProxyUpdate builds the form submission that sets the activation of a mod_proxy member. The status flags are
// N (draining), D (disabled) and S (stopped).
func newProxyUpdate(ctx context.Context, statusURL string, m Member, to Activation) (*http.Request, error) {
	req, err := newRequest(ctx, statusURL, nil)
	if err != nil {
		return nil, err
	}
	form := url.Values{"xml": {"1"}, "b": {m.Balancer}, "w": {m.Name}, "nonce": {m.nonce},
		"w_status_N": {"0"}, "w_status_D": {"0"}, "w_status_S": {"0"}}
	switch to {
	case Disabled:
		form.Set("w_status_N", "1")
	case Stopped:
		form.Set("w_status_S", "1")
	}
	body := form.Encode()
	req.Method = http.MethodPost
	req.ContentLength = int64(len(body))
	req.Body = io.NopCloser(strings.NewReader(body))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return req, nil
}

// send authenticates and sends a request. It does not reuse connections, because requests are rare and httpd
// may restart between them.
func (a Access) send(req *http.Request) (*http.Response, error) {
	conf, err := secret.ClientTLSConfig(req.Context(), a.CAFile, req.URL.Hostname())
	if err != nil {
		return nil, err
	}
	t := &http.Transport{Proxy: nil, DisableKeepAlives: true, TLSClientConfig: conf, MaxResponseHeaderBytes: 256 << 10,
		DialContext: (&net.Dialer{Control: netutil.FailFastIfLocal}).DialContext}
	var password string
	if a.Username != "" {
		if password, err = fsutil.ReadGuarded(req.Context(), a.PasswordFile, secret.Read); err != nil {
			return nil, fmt.Errorf("reading the password: %w", err)
		}
		req.SetBasicAuth(a.Username, password)
	}

	resp, err := t.RoundTrip(req) // Unlike a Client, a Transport does not follow redirects.
	if note := secret.NoteHiddenMistake(a.PasswordFile, password); note != "" && err == nil && resp.StatusCode == http.StatusUnauthorized {
		resp.Body.Close()
		return nil, fmt.Errorf("HTTP status %s: %w. %s", resp.Status, ErrAccessDenied, note)
	}
	return resp, err
}

// htmlPageError means that mod_proxy responded with HTML instead of XML. It maps each balancer on that page
// to its nonce.
type htmlPageError map[string]string

func (htmlPageError) Error() string {
	return "balancer-manager rejected the request as cross-site. Use the ServerName of the web server in the URL"
}

// noncesOf returns the nonces by balancer if err is an htmlPageError, and nil otherwise.
func noncesOf(err error) htmlPageError {
	var page htmlPageError
	errors.As(err, &page)
	return page
}

// nonceLinkPattern matches the link to a balancer on the HTML page, and captures the name and the nonce.
var nonceLinkPattern = regexp.MustCompile(`\?b=([^&"']+)&amp;nonce=([0-9a-fA-F-]+)["']`)

// ErrServerError means that the web server responded with a 5xx status.
var ErrServerError = errors.New("web server error")

// errStatus500 is distinct from other server errors because Apache also responds with 500 if it cannot read its
// password file.
var errStatus500 = fmt.Errorf("%w: HTTP status 500 Internal Server Error", ErrServerError)

// ErrAccessDenied means that the web server responded with 401 or 403, or cannot verify passwords.
var ErrAccessDenied = errors.New("check the username, the password and the Require directives in the Apache configuration")

// parseResponse turns the results of a SendFunc into members or a descriptive error. It closes the body.
func parseResponse(resp *http.Response, err error) ([]Member, error) {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil, fmt.Errorf("the web server did not respond in time: %w", err)
	case errors.As(err, &x509.UnknownAuthorityError{}):
		return nil, fmt.Errorf("%w. Set ca_file to the CA certificate of the web server", err)
	case err != nil:
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxPageBytes))
	switch code := resp.StatusCode; {
	case code == http.StatusUnauthorized, code == http.StatusForbidden:
		return nil, fmt.Errorf("the web server returned HTTP status %s: %w", resp.Status, ErrAccessDenied)
	case code == http.StatusInternalServerError:
		return nil, errStatus500
	case code >= http.StatusInternalServerError:
		return nil, fmt.Errorf("%w: HTTP status %s", ErrServerError, resp.Status)
	case code != http.StatusOK:
		return nil, fmt.Errorf("the web server returned HTTP status %s", resp.Status)
	case err != nil:
		return nil, fmt.Errorf("reading the response: %w", err)
	}
	members, err := Parse(text)
	if errors.Is(err, ErrNoStatus) && bytes.Contains(text, []byte("Balancer Manager")) {
		page := htmlPageError{}
		for _, m := range nonceLinkPattern.FindAllSubmatch(text, -1) {
			page[string(m[1])] = string(m[2])
		}
		return nil, page
	}
	return members, err
}
