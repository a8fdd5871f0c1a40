// Package metrics serves Prometheus metrics and health checks for load balancers over plain HTTP.
//
// The endpoint is unauthenticated. It therefore changes nothing, never queries another node, and bounds the
// work that frequent or slow clients can cause.
package metrics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"hacluster/internal/base/netutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

const (
	// stallTimeout is how long the reconcile loop may go without completing a pass before the agent counts as
	// stuck. The loop runs at least every 2 seconds.
	stallTimeout = 10 * time.Second

	statusCacheTTL = 100 * time.Millisecond
	scrapeCacheTTL = time.Second
)

// Config configures a Server. All fields are required.
type Config struct {
	Node          string // name of this node
	Version       string // version of the agent
	Listen        []string
	OnListenError func(at string, err error) // see netutil.Serve
	Log           *slog.Logger

	Agent Agent
	Lease Lease
	Raft  Raft
}

// Agent is the agent on which the Server reports.
type Agent interface {
	// LocalStatus returns the status of the cluster without querying the leader.
	LocalStatus() api.Status
	// SinceLastPass returns the time since the reconcile loop last completed a pass.
	SinceLastPass() time.Duration
}

// Lease is this node's lease.
type Lease interface {
	// Remaining returns the time until the lease expires, or 0 if the node has none.
	Remaining() time.Duration
}

// Raft is the part of this node's Raft instance that the Server uses.
type Raft interface {
	State() cluster.State
	Term() uint64
	IsCaughtUp(index uint64) bool // reports whether index has reached the end of the log on this node's disk
}

// Server serves /metrics, /live and /groups/NAME.
type Server struct {
	cfg    Config
	probes *prometheus.HistogramVec
	events eventCounter
	status cache[api.Status]
	text   cache[[]byte]

	readTimeout time.Duration // how long a client may take to send its request
}

// New returns a Server. Call Run to start it.
func New(c Config) *Server {
	srv := &Server{cfg: c, probes: newProbeHistogram(), readTimeout: 5 * time.Second,
		events: eventCounter{startedAt: time.Now()}}
	srv.status = cache[api.Status]{ttl: statusCacheTTL, load: c.Agent.LocalStatus}
	srv.text = cache[[]byte]{ttl: scrapeCacheTTL, load: srv.scrape}
	return srv
}

const maxConnections = 64

// Run serves requests until ctx is canceled.
func (srv *Server) Run(ctx context.Context) {
	server := &http.Server{Handler: srv.handler(), ReadTimeout: srv.readTimeout, WriteTimeout: 10 * time.Second,
		MaxHeaderBytes: 8 << 10, ErrorLog: slog.NewLogLogger(srv.cfg.Log.Handler(), slog.LevelDebug)}
	server.SetKeepAlivesEnabled(false) // The oldest connection is then a slow client, which may be dropped at the limit.
	netutil.Serve(ctx, srv.cfg.Listen, maxConnections, server, srv.cfg.OnListenError)
}

func (srv *Server) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", string(format))
		w.Write(srv.text.get())
	})
	mux.HandleFunc("GET /live", func(w http.ResponseWriter, _ *http.Request) {
		writeCheckResult(w, "the agent is running", srv.checkLiveness())
	})
	group := func(w http.ResponseWriter, r *http.Request) {
		h, err := srv.status.get().GroupHealth(r.PathValue("group"), srv.cfg.Node)
		if err == nil && !h.Available {
			err = errors.New(h.Reason)
		}
		writeCheckResult(w, h.Reason, err)
	}
	mux.HandleFunc("GET /groups/{group}", group)
	mux.HandleFunc("OPTIONS /groups/{group}", group) // HAProxy uses OPTIONS by default.
	return mux
}

// writeCheckResult responds with status 200 and text, or with status 503 if err is not nil.
func writeCheckResult(w http.ResponseWriter, text string, err error) {
	w.Header().Set("Cache-Control", "no-store")
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintln(w, text)
}

// checkLiveness returns an error if the agent is stuck.
func (srv *Server) checkLiveness() error {
	if idle := srv.cfg.Agent.SinceLastPass(); idle > stallTimeout {
		return fmt.Errorf("the agent has made no progress for %s", idle.Round(time.Second))
	}
	return nil
}

// cache keeps the result of load for ttl, so that many clients cost no more than one.
type cache[T any] struct {
	ttl  time.Duration
	load func() T

	mu       sync.Mutex
	loadedAt time.Time
	value    T
}

func (c *cache[T]) get() T {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.loadedAt.IsZero() || time.Since(c.loadedAt) > c.ttl {
		c.value = c.load()
		c.loadedAt = time.Now()
	}
	return c.value
}
