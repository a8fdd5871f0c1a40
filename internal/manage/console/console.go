// Package console serves the web console. The console can do nothing that the API cannot: pages send API
// requests with the role of the person who is signed in. See DESIGN.md.
package console

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"hacluster/internal/base/localsock"
	"hacluster/internal/base/netutil"
	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/forecast"
	"hacluster/internal/peer/pki"
)

const (
	maxConnections       = 128 // A browser opens up to six.
	maxStreamsPerBrowser = 5   // Each stream holds a connection, and other requests need the sixth.
	maxStreamsPerPerson  = 20
	maxForecasts         = 4 // running or queued; a long queue would outlast the sessions that filled it

	// The rate limit keeps a flood of requests from taking the CPU time that this node needs to renew its
	// lease. The burst is enough to load a page.
	requestsPerSecond, requestBurst = 500, 50
)

// Config configures a Console. All fields are required.
type Config struct {
	Node    string // name of this node
	Listen  []string
	Hosts   []string // names or addresses at which browsers reach this node, best first
	Log     *slog.Logger
	Backend Backend

	View          func() api.View                             // returns the input for forecasts
	State         func() cluster.State                        // returns the current nodes, users and sign-outs
	Sign          func(text []byte) []byte                    // signs text with this node's key
	Verify        func(text, seal []byte) bool                // reports whether a current member made the signature
	SignOut       func(context.Context, cluster.SignIn) error // adds to the SignOuts of State on all members
	Certificate   func() (*tls.Certificate, error)
	FailedLogins  api.FailureLimiter         // counts invalid links and passwords by client address
	OnListenError func(at string, err error) // see netutil.Serve
}

// Backend is the part of api.Backend that the console reads directly.
type Backend interface {
	Status(ctx context.Context) (api.Status, error)
	Events(ctx context.Context, since uint64) ([]cluster.Event, <-chan struct{}, error)
	Config(ctx context.Context) (api.Config, error)
}

// Console is the HTTPS server of the web console.
type Console struct {
	cfg    Config
	tokens *tokenIssuer

	streamsMu sync.Mutex
	streams   map[string]int // number of open status streams, by person and by browser

	refusalLog       text.LogLimiter // limits log lines about failed sign-ins
	passwordMu       sync.Mutex      // serializes password checks
	wrongPasswords   *rate.Limiter   // limits failures from all addresses together, because hashing is expensive
	forecastMu       sync.Mutex      // serializes forecasts to bound their CPU usage
	pendingForecasts atomic.Int32    // running or queued

	statusMu  sync.Mutex
	status    api.Status // cached for all streams
	statusErr error
	statusAt  time.Time
}

// New returns a Console. Call Run to start it.
func New(c Config) *Console {
	return &Console{cfg: c, tokens: &tokenIssuer{cfg: &c, used: map[string]time.Time{}}, streams: map[string]int{},
		wrongPasswords: rate.NewLimiter(1, 20)}
}

// Run serves the console until ctx is canceled. apiServer handles the requests below /v1/.
func (c *Console) Run(ctx context.Context, apiServer http.Handler) {
	var protocols http.Protocols
	protocols.SetHTTP1(true) // With HTTP/2, an unauthenticated client could tie up 16 MB of memory per connection.
	server := &http.Server{Handler: c.handler(apiServer), ReadTimeout: 30 * time.Second, ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 16 << 10,
		Protocols:   &protocols,
		ErrorLog:    slog.NewLogLogger(c.cfg.Log.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return ctx },
		TLSConfig: &tls.Config{MinVersion: tls.VersionTLS12,
			CurvePreferences: pki.CheapCurves,
			GetCertificate:   func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.cfg.Certificate() }}}

	var retries sync.WaitGroup
	defer retries.Wait()
	retries.Go(func() { c.retrySignOuts(ctx) })
	netutil.Serve(ctx, c.cfg.Listen, maxConnections, server, c.cfg.OnListenError)
}

// handler returns the handler for all paths of the console.
func (c *Console) handler(apiServer http.Handler) http.Handler {
	mux := http.NewServeMux()
	pages := loadAssets()
	mux.HandleFunc("GET /{$}", pages.serveIndex)
	mux.HandleFunc("GET /static/{edition}/{file}", pages.serveFile)
	mux.HandleFunc("GET /alive", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("POST /session", func(w http.ResponseWriter, r *http.Request) { c.signIn(w, r, c.authenticateLink) })
	mux.HandleFunc("POST /password", func(w http.ResponseWriter,
		r *http.Request) {
		c.signIn(w, r, c.authenticatePassword)
	})
	mux.HandleFunc("DELETE /session", c.signOut)
	mux.Handle("GET /live", c.requireSession(c.streamStatus))
	mux.Handle("GET /why/{group}", c.requireSession(jsonHandler(c.handleWhy)))
	mux.Handle("GET /events", c.requireSession(jsonHandler(c.handleEvents)))
	mux.Handle("GET /codes", c.requireSession(jsonHandler(handleCodes)))
	mux.Handle("GET /simulate", c.requireSession(jsonHandler(c.handleSimulate)))
	mux.Handle("GET /config", c.requireSession(jsonHandler(c.handleConfig)))
	mux.Handle("POST /config/{version}", c.requireSession(c.applyDraft(apiServer)))
	mux.Handle("/v1/", c.requireSession(apiServer.ServeHTTP))
	mux.Handle("GET /v1/console", http.NotFoundHandler()) // A session that could create links could renew itself forever.
	return limitRequestRate(c.addSecurityHeaders(http.NewCrossOriginProtection().Handler(mux)))
}

// limitRequestRate delays requests beyond requestsPerSecond, and rejects those that would wait for more than a second.
func limitRequestRate(next http.Handler) http.Handler {
	requests := rate.NewLimiter(requestsPerSecond, requestBurst)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// An abandoned request still uses up its reservation. Without a bound on the wait, a flood could
		// reserve minutes ahead.
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		if requests.Wait(ctx) != nil {
			http.Error(w, "Too many requests. Try again in a few seconds.", http.StatusTooManyRequests)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// addSecurityHeaders restricts pages to the console's own files, and their connections to the consoles of the cluster.
func (c *Console) addSecurityHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "+
			"connect-src "+strings.Join(slices.Concat([]string{"'self'"}, c.peerURLs()), " ")+
			"; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-cache")
		next.ServeHTTP(w, r)
	})
}

// peerURLs returns the console URLs of the other members, to which a page fails over when this node is lost.
// All consoles are assumed to use the same port.
func (c *Console) peerURLs() (list []string) {
	nodes := c.cfg.State().Nodes
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		n := nodes[name]
		if name == c.cfg.Node || n.Role != cluster.RoleMember || len(n.Addresses) == 0 {
			continue
		}
		if host, _, err := net.SplitHostPort(n.Addresses[0]); err == nil {
			list = append(list, c.urlFor(host))
		}
	}
	return list
}

// urlFor returns the URL of the console on host.
func (c *Console) urlFor(host string) string {
	_, port, _ := net.SplitHostPort(c.cfg.Listen[0])
	return "https://" + net.JoinHostPort(host, port)
}

// jsonHandler returns a handler that writes the result of handle in the format of the API.
func jsonHandler(handle func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		answer, err := handle(r)
		api.Respond(w, answer, err)
	}
}

// handleSimulate is the equivalent of `hactl simulate`.
func (c *Console) handleSimulate(r *http.Request) (any, error) {
	pending := c.pendingForecasts.Add(1)
	defer c.pendingForecasts.Add(-1)
	if pending > maxForecasts {
		return nil, api.Errorf(api.CodeNotReady, "try again in a few seconds, or run `hactl simulate`", "too many simulations are in progress")
	}
	f, err := c.cfg.Backend.Config(r.Context())
	if err != nil {
		return nil, err
	}
	history, _, err := c.cfg.Backend.Events(r.Context(), 0)
	if err != nil {
		return nil, err
	}
	cluster, err := forecast.FromAPI(c.cfg.View(), f, history)
	if err != nil {
		return nil, err
	}
	events, err := cluster.ParseEvents(r.URL.Query()["event"])
	if err != nil {
		return nil, err
	}
	c.forecastMu.Lock()
	defer c.forecastMu.Unlock()
	if err := r.Context().Err(); err != nil { // The client gave up while the request was queued.
		return nil, err
	}
	result := cluster.Simulate(events)
	for i, step := range result.Steps {
		if step.Event != nil {
			result.Steps[i].Event = new(api.DescribeEvent(*step.Event, nil))
		}
	}
	return result, nil
}

// Link returns a single-use sign-in link for the API caller in ctx, with the caller's highest role. It
// returns an error if the caller has no role.
func (c *Console) Link(ctx context.Context) (api.ConsoleLink, error) {
	role := localsock.Role("")
	for _, r := range localsock.Roles {
		if api.HasRole(ctx, r) {
			role = r
		}
	}
	if role == "" {
		return api.ConsoleLink{}, errors.New("the caller has no role")
	}
	link := c.tokens.issue(token{Use: useLink, Node: c.cfg.Node, Who: api.CallerName(ctx), User: api.CallerUserID(ctx),
		Role: role}, linkTTL)
	out := api.ConsoleLink{TTL: linkTTL}
	for _, host := range c.cfg.Hosts {
		out.URLs = append(out.URLs, c.urlFor(host)+"/#"+link)
	}
	return out, nil
}
