package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"time"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/base/localsock"
	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
)

// maxResponseBytes is the default of Client.MaxResponseBytes.
const maxResponseBytes = 64 << 20

// Dial opens a connection to an agent, either to its local socket or with a completed TLS handshake.
type Dial func(ctx context.Context) (net.Conn, error)

// Client calls one agent. All errors of its methods are *Error. It is safe for concurrent use.
type Client struct {
	ForwardedBy      string // The name of this node, if it forwards requests.
	CallerName       string // The original caller of forwarded requests.
	CallerIsRoot     bool   // Whether that caller is root.
	CallerUserID     string // The key ID of that caller's user certificate, if any.
	NoAgentHint      string // Replaces the default hint for a missing socket.
	MaxResponseBytes int    // 0 means 64 MiB.
	http             *http.Client
	name             string // Identifies the agent in error messages.
}

// NewClient returns a client that uses connections from dial; name identifies the agent in messages.
func NewClient(name string, dial Dial) *Client {
	return &Client{name: name, http: &http.Client{
		Transport: &http.Transport{
			DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
			MaxIdleConnsPerHost: 2,
			IdleConnTimeout:     time.Minute,
			DisableCompression:  true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// NewSocketClient returns a client over the agent's control socket.
func NewSocketClient(path string) *Client {
	return NewClient("the agent at "+path, func(ctx context.Context) (net.Conn, error) {
		return localsock.Dial(ctx, path)
	})
}

// Close drops idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Status returns the status of the cluster.
func (c *Client) Status(ctx context.Context) (Status, error) {
	return get[Status](ctx, c, "/v1/status")
}

// Get decodes the response at a path such as /v1/status into v. Use it with a minimal type to query an
// untrusted agent: a small response can take gigabytes when it is decoded into the types of this package.
func (c *Client) Get(ctx context.Context, path string, v any) error {
	return c.call(ctx, "GET", path, nil, v)
}

// Config returns the current and the previous configurations.
func (c *Client) Config(ctx context.Context) (Config, error) {
	return get[Config](ctx, c, "/v1/config")
}

// Users returns the users of the cluster, without their password hashes.
func (c *Client) Users(ctx context.Context) (cluster.Users, error) {
	return get[cluster.Users](ctx, c, "/v1/users")
}

// JoinTokens returns the join tokens that have not expired, oldest first.
func (c *Client) JoinTokens(ctx context.Context) ([]JoinToken, error) {
	return get[[]JoinToken](ctx, c, "/v1/tokens")
}

// Diagnosis returns the agent's local diagnostics.
func (c *Client) Diagnosis(ctx context.Context) (Diagnosis, error) {
	return get[Diagnosis](ctx, c, "/v1/diagnosis")
}

// Excerpts returns what the services of a group have said about its current or last failure.
func (c *Client) Excerpts(ctx context.Context, group string) ([]Excerpt, error) {
	return get[[]Excerpt](ctx, c, "/v1/groups/"+url.PathEscape(group)+"/excerpts")
}

// RecentErrors returns the errors that the services of a group have logged on its owner in the last minutes.
func (c *Client) RecentErrors(ctx context.Context, group string) ([]Excerpt, error) {
	return get[[]Excerpt](ctx, c, "/v1/groups/"+url.PathEscape(group)+"/errors")
}

// Console creates a sign-in link for the web console.
func (c *Client) Console(ctx context.Context) (ConsoleLink, error) {
	return get[ConsoleLink](ctx, c, "/v1/console")
}

// LintFindings returns the findings of the Apache and Tomcat configuration checks.
func (c *Client) LintFindings(ctx context.Context) ([]tomcatlint.Finding, error) {
	return get[[]tomcatlint.Finding](ctx, c, "/v1/traps")
}

// Drift returns the differences between the files of the nodes.
func (c *Client) Drift(ctx context.Context) (drift.Report, error) {
	return get[drift.Report](ctx, c, "/v1/drift")
}

// View returns the inputs of the scheduler.
func (c *Client) View(ctx context.Context) (View, error) {
	return get[View](ctx, c, "/v1/view")
}

// Version returns the version of the agent.
func (c *Client) Version(ctx context.Context) (Version, error) {
	return get[Version](ctx, c, "/v1/version")
}

// Events returns the events with a sequence number above since.
func (c *Client) Events(ctx context.Context, since uint64) ([]cluster.Event, error) {
	return get[[]cluster.Event](ctx, c, fmt.Sprintf("/v1/events?since=%d", since))
}

// Write sends a request and returns the reply. After an error with CodeTimeout, the request may have taken effect.
func (c *Client) Write(ctx context.Context, req Request) (Reply, error) {
	info := req.Info()
	method, pattern, _ := strings.Cut(info.Endpoint, " ")
	path, err := expandPath(pattern, info.Names)
	if err != nil {
		return Reply{}, err
	}
	connected := false
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected = true },
	})
	var reply Reply
	err = c.call(ctx, method, path, req, &reply)
	if e, ok := errors.AsType[*Error](err); ok && connected && e.Code == CodeUnreachable {
		// The agent may have received the request before the connection broke, so the outcome is unknown.
		e = &Error{Code: CodeTimeout, Message: c.name + " closed the connection before it responded", cause: e}
		return reply, e.withDefaults()
	}
	return reply, err
}

// expandPath replaces the placeholders in a path pattern. It rejects names that would select a different endpoint.
func expandPath(pattern string, names Names) (string, error) {
	values := map[string]string{"group": names.Group, "node": names.Node, "resource": names.Resource, "user": names.User,
		"token": names.Token}
	path := pattern
	for kind, name := range values {
		placeholder := "{" + kind + "}"
		if !strings.Contains(pattern, placeholder) {
			continue
		}
		if name == "" || name == "." || name == ".." {
			return "", Errorf(CodeInvalid, "run `hactl status` to see the valid names", "%q is not a valid %s name", name,
				kind).withDefaults()
		}
		path = strings.Replace(path, placeholder, url.PathEscape(name), 1)
	}
	return path, nil
}

// PostJoin asks the cluster to admit a node.
func (c *Client) PostJoin(ctx context.Context, j JoinRequest) (r JoinResponse, err error) {
	err = c.call(ctx, "POST", "/v1/join", j, &r)
	return r, err
}

func get[T any](ctx context.Context, c *Client, path string) (v T, err error) {
	err = c.Get(ctx, path, &v)
	return v, err
}

// newRequest builds an HTTP request. The host in its URL is a placeholder, because the Dial function chooses
// the destination.
func (c *Client) newRequest(ctx context.Context, method, path string, body any) (*http.Request, error) {
	var r io.Reader
	contentType := "application/json"
	if raw, isRaw := body.([]byte); isRaw {
		r, contentType = bytes.NewReader(raw), "application/octet-stream"
	} else if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return nil, fmt.Errorf("encoding the request: %w", err)
		}
		r = bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://had"+path, r)
	if err != nil {
		return nil, fmt.Errorf("building the request: %w", err)
	}
	if body != nil {
		req.Header.Set("Content-Type", contentType)
	}
	if c.ForwardedBy != "" {
		req.Header.Set(forwardedHeader, c.ForwardedBy)
		if c.CallerName != "" {
			req.Header.Set(callerHeader, c.CallerName)
		}
		if c.CallerIsRoot {
			req.Header.Set(rootHeader, "true")
		}
		if c.CallerUserID != "" {
			req.Header.Set(userHeader, c.CallerUserID)
		}
	}
	return req, nil
}

// call sends a request and decodes the response into v. It ignores unknown fields because the agent may be
// newer than the client.
func (c *Client) call(ctx context.Context, method, path string, body, v any) error {
	req, err := c.newRequest(ctx, method, path, body)
	if err != nil {
		return AsError(err)
	}
	res, err := c.http.Do(req)
	if err != nil {
		return c.transportError(ctx, err)
	}
	defer res.Body.Close()
	b, err := io.ReadAll(http.MaxBytesReader(nil, res.Body, int64(cmp.Or(c.MaxResponseBytes, maxResponseBytes))))
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return Errorf(CodeInternal, "run hactl on that node", "the response from %s is larger than %d bytes", c.name, large.Limit)
	}
	if err != nil {
		return c.transportError(ctx, fmt.Errorf("reading the response: %w", err))
	}
	if e := responseError(res.StatusCode, b); e != nil {
		return e
	}
	if err := json.Unmarshal(b, v); err != nil {
		return &Error{Status: res.StatusCode, Code: CodeInternal,
			Message: fmt.Sprintf("cannot parse the response from %s: %v", c.name, err),
			Hint:    "check that hactl and had have the same version: run `hactl version`", cause: err}
	}
	return nil
}

// responseError returns the error that a response describes, or nil for a 2xx status.
func responseError(status int, body []byte) *Error {
	if status >= 200 && status < 300 {
		return nil
	}
	var eb errorBody
	if err := json.Unmarshal(body, &eb); err == nil && eb.Error != nil {
		eb.Error.Status = status
		return eb.Error.withDefaults()
	}
	return (&Error{Status: status, Code: CodeInternal,
		Message: fmt.Sprintf("the agent returned HTTP status %d without an error message", status)}).withDefaults()
}

// transportError converts a connection error into an *Error with a hint.
func (c *Client) transportError(ctx context.Context, err error) *Error {
	if known, ok := errors.AsType[*Error](err); ok {
		return known.withDefaults() // The Dial function has already classified the error.
	}
	if uerr, ok := errors.AsType[*url.Error](err); ok {
		err = uerr.Err // Omit the placeholder URL from the message.
	}
	if ctx.Err() != nil {
		what := " did not respond in time"
		if errors.Is(ctx.Err(), context.Canceled) {
			what = " had not responded yet when the command was interrupted"
		}
		return (&Error{Code: CodeTimeout, Message: c.name + what,
			cause: errors.Join(ctx.Err(), err)}).withDefaults()
	}
	var remote *net.OpError
	if errors.As(err, &remote) && remote.Op == "remote error" { // crypto/tls reports a TLS alert this way.
		return &Error{Code: CodeUnauthorized, Message: fmt.Sprintf("%s rejected the client certificate: %v", c.name, err), cause: err,
			Hint: "the certificate belongs to a removed node or user, or to another cluster. An administrator can " +
				"check this with `hactl node list` and `hactl user list`"}
	}
	e := &Error{Code: CodeUnreachable, Message: fmt.Sprintf("cannot connect to %s: %v", c.name, err), cause: err}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		e.Hint = cmp.Or(c.NoAgentHint, "start the agent with `"+text.StartCommand("had")+"`. If it exits immediately, "+
			"check its log with `"+
			text.TailLogCommand("had")+
			"`. To connect to a different agent, use --socket or --server")
	case errors.Is(err, fs.ErrPermission):
		e.Hint = localsock.AdviseOnDenial()
	}
	return e.withDefaults()
}
