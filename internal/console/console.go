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
	mostOpen  = 128 // connections at a time; a browser has up to six
	mostTabs  = 5   // live pages of one browser: each keeps a connection, and orders need the sixth
	mostPages = 20  // of one person that are live at the same time
	mostPlays = 4   // forecasts that run or wait: a long queue would outlast the sessions that have filled it

	// requests that begin in a second, after a first page: thousands would leave the lease of this node no processor
	perSecond, burst = 500, 50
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
	View        func() api.View              // what a forecast needs
	Known       func() cluster.State         // who the nodes and the users are
	Seal        func(text []byte) []byte     // by which the others know that this node has made a pass
	Sealed      func(text, seal []byte) bool // by a node that is a member now
	Certificate func() (*tls.Certificate, error)
	Tries       api.FailureLimiter         // counts wrong links
	Shut        func(at string, err error) // reports that an address cannot be listened on; see places.Serve
}

// Console serves the pages.
type Console struct {
	Config
	*passes

	mu    sync.Mutex
	pages map[string]int // that are live, by person and by browser

	refused     text.LogLimiter // logs who may not sign in
	guessing    sync.Mutex      // a password is checked
	guesses     *rate.Limiter   // wrong ones, from all addresses: each takes the processor that the lease needs
	forecasting sync.Mutex      // one at a time: an agent has more important work
	plays       atomic.Int32    // run or wait

	looking sync.Mutex
	seen    api.Status // the newest one, which all pages share
	fault   error      // why there is none
	seenAt  time.Time
}

// New makes a Console. It answers while Loop runs.
func New(c Config) *Console {
	return &Console{Config: c, passes: &passes{of: &c, used: map[string]time.Time{}}, pages: map[string]int{},
		guesses: rate.NewLimiter(1, 20)}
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
	netutil.Serve(ctx, c.Listen, mostOpen, server, c.Shut)
}

// Handler is everything below the address of the console.
func (c *Console) Handler() http.Handler {
	mux, pages := http.NewServeMux(), newFiles()
	mux.HandleFunc("GET /{$}", pages.first)
	mux.HandleFunc("GET /static/{edition}/{file}", pages.rest)
	mux.HandleFunc("GET /alive", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("POST /session", func(w http.ResponseWriter, r *http.Request) { c.enter(w, r, c.byLink) })
	mux.HandleFunc("POST /password", func(w http.ResponseWriter, r *http.Request) { c.enter(w, r, c.byPassword) })
	mux.HandleFunc("DELETE /session", c.leave)
	mux.Handle("GET /live", c.known(c.live))
	mux.Handle("GET /why/{group}", c.known(answers(c.why)))
	mux.Handle("GET /simulate", c.known(answers(c.simulate)))
	mux.Handle("GET /config", c.known(answers(c.config)))
	mux.Handle("/v1/", c.known(c.API.ServeHTTP))
	mux.Handle("GET /v1/console", http.NotFoundHandler()) // with a link of its own a session would never end
	// an order that another site has a browser send is refused
	guarded := http.NewCrossOriginProtection().Handler(mux)
	requests := rate.NewLimiter(perSecond, burst)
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
			"connect-src "+strings.Join(slices.Concat([]string{"'self'"}, c.others()), " ")+
			"; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-cache")
		guarded.ServeHTTP(w, r)
	})
}

// others are the consoles of the other members: a page goes on there when this node is lost. Their port is the same.
func (c *Console) others() (list []string) {
	nodes := c.Known().Nodes
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		n := nodes[name]
		if name == c.Node || n.Role != cluster.RoleMember || len(n.Addresses) == 0 {
			continue
		}
		if host, _, err := net.SplitHostPort(n.Addresses[0]); err == nil {
			list = append(list, c.at(host))
		}
	}
	return list
}

// at is the console at an address.
func (c *Console) at(host string) string {
	_, port, _ := net.SplitHostPort(c.Listen[0])
	return "https://" + net.JoinHostPort(host, port)
}

// answers makes a handler of what a page may ask besides the API: what hactl works out itself, from the same answers.
func answers(ask func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		answer, err := ask(r)
		api.Respond(w, answer, err)
	}
}

// reasons are what the page of a group shows besides the status.
type reasons struct {
	explain.Explanation
	Move      *api.Move            `json:"move,omitempty"` // the newest one
	Resources []api.ResourceStatus `json:"resources"`
}

// why is `hactl why`, and how long each phase of the newest move took.
func (c *Console) why(r *http.Request) (any, error) {
	st, err := c.Backend.Status(r.Context())
	if err != nil {
		return nil, err
	}
	g, err := st.FindGroup(r.PathValue("group"))
	if err != nil {
		return nil, err
	}
	events, _, err := c.Backend.Events(r.Context(), 0)
	return reasons{explain.Group(st, events, g), g.Move, g.Resources}, err
}

// simulate is `hactl simulate`.
func (c *Console) simulate(r *http.Request) (any, error) {
	defer c.plays.Add(-1)
	if c.plays.Add(1) > mostPlays {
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
	c.forecasting.Lock()
	defer c.forecasting.Unlock()
	if err := r.Context().Err(); err != nil { // the viewer has not waited for earlier forecasts
		return nil, err
	}
	return cluster.Play(events), nil
}

// config is `hactl config show`, of all versions that are kept.
func (c *Console) config(r *http.Request) (any, error) {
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
	link := c.sign(pass{Use: useLink, Node: c.Node, Who: api.CallerName(ctx), User: api.CallerUserID(ctx), Role: role}, linkLasts)
	out := api.ConsoleLink{Lasts: linkLasts}
	for _, host := range c.Hosts {
		out.URLs = append(out.URLs, c.at(host)+"/#"+link)
	}
	return out, nil
}
