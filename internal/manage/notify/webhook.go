package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"

	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
)

// newTransport disables keep-alive, because the next message may be weeks away. Tests replace it.
var newTransport = func() http.RoundTripper {
	return &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, ForceAttemptHTTP2: true,
		TLSClientConfig: &tls.Config{RootCAs: rootCAs()}, MaxResponseHeaderBytes: maxReadBytes}
}

// newHTTPClient returns a client that does not follow redirects. A redirect would turn the POST into a GET,
// which succeeds without delivering anything.
func newHTTPClient() *http.Client {
	return &http.Client{Transport: newTransport(),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// retryableStatuses are the 4xx statuses that are not caused by the message itself.
var retryableStatuses = []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusProxyAuthRequired,
	http.StatusRequestTimeout, http.StatusTooManyRequests}

// sendWebhook posts the message and returns the status and the start of the response body.
func (r Receiver) sendWebhook(ctx context.Context, limit *deadline, m Message, secrets map[string]string) (string, error) {
	trace := &httptrace.ClientTrace{WroteRequest: func(written httptrace.WroteRequestInfo) {
		if written.Err == nil {
			limit.awaitReply(MaxTimeout)
		}
	}}
	req, err := r.newWebhookRequest(httptrace.WithClientTrace(ctx, trace), m, secrets)
	if err != nil {
		return "", rejectedError{err}
	}
	resp, err := newHTTPClient().Do(req)
	if err != nil {
		if urlErr, ok := errors.AsType[*url.Error](err); ok { // Drop the URL, which may contain a token.
			err = urlErr.Err
		}
		if limit.isSent() {
			return "", fmt.Errorf("waiting for the response of %s: %w", req.URL.Host, err)
		}
		return "", advisedError{fmt.Errorf("sending the request to %s: %w", req.URL.Host, err), adviseOnProxy(req)}
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 4*maxResponseBytes))
	response := resp.Status
	if line := text.OneLine(string(body)); line != "" {
		response += ": " + line
	}
	response = secret.RedactKnown(response, possibleTokens(req))
	switch code := resp.StatusCode; {
	case code/100 == 2:
		return response, nil
	case code/100 == 4 && !slices.Contains(retryableStatuses, code):
		return "", rejectedError{fmt.Errorf("%s responded with %s", req.URL.Host, response)}
	default:
		return "", fmt.Errorf("%s responded with %s", req.URL.Host, response)
	}
}

// adviseOnProxy returns the advice for a request that has not reached its server.
func adviseOnProxy(req *http.Request) string {
	variable := strings.ToUpper(req.URL.Scheme) + "_PROXY"
	if proxy, _ := http.ProxyFromEnvironment(req); proxy != nil {
		return "The request went to the proxy " + proxy.Host + ". Check " + variable + " and NO_PROXY in the environment of the had service"
	}
	return "If this node needs a proxy, set " + variable + " in the environment of the had service"
}

// possibleTokens returns the parts of a request that may be credentials, keyed by a placeholder name. Servers
// can echo them, as in "Cannot POST /hooks/TOKEN".
func possibleTokens(req *http.Request) map[string]string {
	all := map[string]string{}
	collect := func(name, text string) {
		for i, part := range strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune("/?&= ", r) }) {
			if len(part) >= minTokenLength {
				all[fmt.Sprint(name, "_", i+1)] = part
			}
		}
	}
	collect("path", req.URL.Path)
	collect("url", req.URL.RequestURI())
	for name := range req.Header { // order-free: fills another map
		if name != "Content-Type" {
			collect(name, req.Header.Get(name))
		}
	}
	return all
}

// minTokenLength separates tokens from ordinary words, which a response may contain by chance.
const minTokenLength = 10

// newWebhookRequest builds the POST request from the receiver's templates.
func (r Receiver) newWebhookRequest(ctx context.Context, m Message, secrets map[string]string) (*http.Request, error) {
	address, err := renderTemplate(r.HTTP.URL, m, secrets)
	if err != nil {
		return nil, fmt.Errorf("building the URL: %w", err)
	}
	body := r.HTTP.Body
	if body == "" {
		b, err := json.Marshal(m)
		if err != nil {
			return nil, err
		}
		body = string(b)
	} else if body, err = renderTemplate(body, m, secrets); err != nil {
		return nil, fmt.Errorf("building the body: %w", err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(body))
	if err != nil {
		return nil, errors.New("the URL is not valid") // err would reveal the URL.
	}
	if req.URL.Host == "" {
		return nil, errors.New("the URL has no host")
	}
	for _, name := range slices.Sorted(maps.Keys(r.HTTP.Header)) {
		value, err := renderTemplate(r.HTTP.Header[name], m, secrets)
		if err != nil {
			return nil, fmt.Errorf("building header %s: %w", name, err)
		}
		req.Header.Set(name, value)
	}
	req.Header.Set("Content-Type", cmp.Or(req.Header.Get("Content-Type"), "application/json"))
	req.Header.Set("User-Agent", "had")
	return req, nil
}
