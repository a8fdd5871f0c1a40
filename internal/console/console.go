// Package console shows the cluster in a browser. It does nothing that the API does not: each request of a page is one
// of the API, with the role of the person who has signed in. See DESIGN.md.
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

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/explain"
	"hacluster/internal/forecast"
	"hacluster/internal/localsock"
	"hacluster/internal/netutil"
	"hacluster/internal/pki"
	"hacluster/internal/text"
)

const (
	maxConnections       = 128 // connections at a time; a browser has up to six
	maxStreamsPerBrowser = 5   // live pages of one browser: each keeps a connection, and orders need the sixth
	maxStreamsPerPerson  = 20  // of one person that are live at the same time
	maxForecasts         = 4   // forecasts that run or wait: a long queue would outlast the sessions that have filled it

	// requests that begin in a second, after a first page: thousands would leave the lease of this node no processor
	requestsPerSecond, requestBurst = 500, 50
)

// Config of a Console. All of it is required.
type Config struct {
	Node    string // this one
	Listen  []string
	Hosts   []string // by which browsers reach this node, best first
	Log     *slog.Logger
	API     http.Handler // an api.Server
	Backend interface {
		Status(ctx context.Context) (api.Status, error)
		Events(ctx context.Context, since uint64) ([]cluster.Event, <-chan struct{}, error)
		Config(ctx context.Context) (api.Config, error)
	}
	View          func() api.View              // what a forecast needs
	State         func() cluster.State         // who the nodes and the users are
	Sign          func(text []byte) []byte     // by which the others know that this node has made a pass
	Verify        func(text, seal []byte) bool // by a node that is a member now
	Certificate   func() (*tls.Certificate, error)
	FailedLogins  api.FailureLimiter         // counts wrong links
	OnListenError func(at string, err error) // reports that an address cannot be listened on; see places.Serve
}

// Console serves the pages.
type Console struct {
	Config
	*tokenIssuer

	streamsMu sync.Mutex
	streams   map[string]int // that are live, by person and by browser

	refusalLog       text.LogLimiter // logs who may not sign in
	passwordMu       sync.Mutex      // a password is checked
	wrongPasswords   *rate.Limiter   // wrong ones, from all addresses: each takes the processor that the lease needs
	forecastMu       sync.Mutex      // one at a time: an agent has more important work
	pendingForecasts atomic.Int32    // run or wait

	statusMu  sync.Mutex
	status    api.Status // the newest one, which all pages share
	statusErr error      // why there is none
	statusAt  time.Time
}

// New makes a Console. It answers while Loop runs.
func New(c Config) *Console {
	return &Console{Config: c, tokenIssuer: &tokenIssuer{cfg: &c, used: map[string]time.Time{}}, streams: map[string]int{},
		wrongPasswords: rate.NewLimiter(1, 20)}
}

// Loop answers until ctx ends.
func (c *Console) Loop(ctx context.Context) {
	var protocols http.Protocols
	protocols.SetHTTP1(true) // only: by HTTP/2 a stranger can leave 16 MB in memory with each connection
	server := &http.Server{Handler: c.Handler(), ReadTimeout: 30 * time.Second, ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 16 << 10,
		Protocols:   &protocols,
		ErrorLog:    slog.NewLogLogger(c.Log.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return ctx },
		TLSConfig: &tls.Config{MinVersion: tls.VersionTLS12,
			CurvePreferences: pki.CheapCurves,
			GetCertificate:   func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.Certificate() }}}
	netutil.Serve(ctx, c.Listen, maxConnections, server, c.OnListenError)
}

// Handler is everything below the address of the console.
func (c *Console) Handler() http.Handler {
	mux, pages := http.NewServeMux(), loadAssets()
	mux.HandleFunc("GET /{$}", pages.serveIndex)
	mux.HandleFunc("GET /static/{edition}/{file}", pages.serveFile)
	mux.HandleFunc("GET /alive", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("POST /session", func(w http.ResponseWriter, r *http.Request) { c.signIn(w, r, c.authenticateLink) })
	mux.HandleFunc("POST /password", func(w http.ResponseWriter, r *http.Request) { c.signIn(w, r, c.authenticatePassword) })
	mux.HandleFunc("DELETE /session", c.signOut)
	mux.Handle("GET /live", c.requireSession(c.streamStatus))
	mux.Handle("GET /why/{group}", c.requireSession(jsonHandler(c.handleWhy)))
	mux.Handle("GET /simulate", c.requireSession(jsonHandler(c.handleSimulate)))
	mux.Handle("GET /config", c.requireSession(jsonHandler(c.handleConfig)))
	mux.Handle("/v1/", c.requireSession(c.API.ServeHTTP))
	mux.Handle("GET /v1/console", http.NotFoundHandler()) // with a link of its own a session would never end
	// an order that another site has a browser send is refused
	guarded := http.NewCrossOriginProtection().Handler(mux)
	requests := rate.NewLimiter(requestsPerSecond, requestBurst)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A request that is given up keeps its turn. Without a bound a flood would use up the turns of minutes.
		turn, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		if requests.Wait(turn) != nil {
			http.Error(w, "too many requests: try again", http.StatusTooManyRequests)
			return
		}
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; "+
			"connect-src "+strings.Join(slices.Concat([]string{"'self'"}, c.peerURLs()), " ")+
			"; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-cache")
		guarded.ServeHTTP(w, r)
	})
}

// peerURLs are the consoles of the other members: a page goes on there when this node is lost. Their port is the same.
func (c *Console) peerURLs() (list []string) {
	nodes := c.State().Nodes
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		n := nodes[name]
		if name == c.Node || n.Role != cluster.RoleMember || len(n.Addresses) == 0 {
			continue
		}
		if host, _, err := net.SplitHostPort(n.Addresses[0]); err == nil {
			list = append(list, c.urlFor(host))
		}
	}
	return list
}

// urlFor is the console at an address.
func (c *Console) urlFor(host string) string {
	_, port, _ := net.SplitHostPort(c.Listen[0])
	return "https://" + net.JoinHostPort(host, port)
}

// jsonHandler makes a handler of what a page may ask besides the API: what hactl works out itself, from the same answers.
func jsonHandler(handle func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		answer, err := handle(r)
		api.Respond(w, answer, err)
	}
}

// groupDetails are what the page of a group shows besides the status.
type groupDetails struct {
	explain.Explanation
	Move      *api.Move            `json:"move,omitempty"` // the newest one
	Resources []api.ResourceStatus `json:"resources"`
}

// handleWhy is `hactl why`, and how long each phase of the newest move took.
func (c *Console) handleWhy(r *http.Request) (any, error) {
	st, err := c.Backend.Status(r.Context())
	if err != nil {
		return nil, err
	}
	g, err := st.FindGroup(r.PathValue("group"))
	if err != nil {
		return nil, err
	}
	events, _, err := c.Backend.Events(r.Context(), 0)
	return groupDetails{explain.Group(st, events, g), g.Move, g.Resources}, err
}

// handleSimulate is `hactl simulate`.
func (c *Console) handleSimulate(r *http.Request) (any, error) {
	defer c.pendingForecasts.Add(-1)
	if c.pendingForecasts.Add(1) > maxForecasts {
		return nil, api.Errorf(api.CodeNotReady, "try again, or run hactl simulate", "other simulations are waiting")
	}
	f, err := c.Backend.Config(r.Context())
	if err != nil {
		return nil, err
	}
	history, _, err := c.Backend.Events(r.Context(), 0)
	if err != nil {
		return nil, err
	}
	cluster, err := forecast.FromAPI(c.View(), f, history)
	if err != nil {
		return nil, err
	}
	events, err := cluster.ParseEvents(r.URL.Query()["event"])
	if err != nil {
		return nil, err
	}
	c.forecastMu.Lock()
	defer c.forecastMu.Unlock()
	if err := r.Context().Err(); err != nil { // the viewer has not waited for earlier forecasts
		return nil, err
	}
	return cluster.Play(events), nil
}

// handleConfig is `hactl config show`, of all versions that are kept.
func (c *Console) handleConfig(r *http.Request) (any, error) {
	f, err := c.Backend.Config(r.Context())
	f.Text, _ = config.HideSecrets(f.Text)
	f.Former = slices.Clone(f.Former) // the backend keeps it
	for i := range f.Former {
		f.Former[i].Text, _ = config.HideSecrets(f.Former[i].Text)
	}
	return f, err
}

// Link is how a person signs in, once.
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
	link := c.issue(token{Use: useLink, Node: c.Node, Who: api.CallerName(ctx), User: api.CallerUserID(ctx), Role: role}, linkTTL)
	out := api.ConsoleLink{Lasts: linkTTL}
	for _, host := range c.Hosts {
		out.URLs = append(out.URLs, c.urlFor(host)+"/#"+link)
	}
	return out, nil
}
