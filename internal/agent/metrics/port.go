// Package metrics is the port of a node for monitoring and load balancers. It needs no certificate. So it changes
// nothing and asks no other node, and whoever reaches it costs the agent little, however often or slowly he asks.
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

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/netutil"
)

const (
	// stallTimeout is how long the act loop may finish no round before the agent counts as stuck: it looks every 2 s.
	stallTimeout = 10 * time.Second

	statusCacheTTL = 100 * time.Millisecond // how old the state of a group may be in an answer
	scrapeCacheTTL = time.Second            // the same of /metrics
)

// Config of a Port. All of it is required.
type Config struct {
	Node          string // this one
	Version       string // of the agent
	Listen        []string
	OnListenError func(at string, err error) // reports that an address cannot be listened on; see places.Serve
	Log           *slog.Logger

	Status         func() api.Status    // as this node knows it, without asking the leader
	SinceProgress  func() time.Duration // how long ago the act loop finished a round
	LeaseRemaining func() time.Duration // what is left of this node's lease
	Raft           Raft
}

// Raft is this node's copy of the replicated log.
type Raft interface {
	State() cluster.State
	Term() uint64
	IsCaughtUp(index uint64) bool // a state that ends there has reached the end of the log on this node's disk
}

// Server answers at the addresses of Listen.
type Server struct {
	Config
	probes *prometheus.HistogramVec
	events eventCounter
	status cache[api.Status]
	text   cache[[]byte]
}

// New makes a Port. It answers while Loop runs.
func New(c Config) *Server {
	p := &Server{Config: c, probes: newProbeHistogram()}
	p.status = cache[api.Status]{ttl: statusCacheTTL, load: c.Status}
	p.text = cache[[]byte]{ttl: scrapeCacheTTL, load: p.scrape}
	return p
}

const maxConnections = 64 // connections at a time

// Loop answers until ctx ends.
func (p *Server) Loop(ctx context.Context) {
	server := &http.Server{Handler: p.handler(), ReadTimeout: 5 * time.Second, WriteTimeout: 10 * time.Second,
		MaxHeaderBytes: 8 << 10, ErrorLog: slog.NewLogLogger(p.Log.Handler(), slog.LevelDebug)}
	server.SetKeepAlivesEnabled(false) // so that the oldest is a slow one, which may go when all places are taken
	netutil.Serve(ctx, p.Listen, maxConnections, server, p.OnListenError)
}

// handler knows three paths.
func (p *Server) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", string(format))
		w.Write(p.text.get())
	})
	mux.HandleFunc("GET /live", func(w http.ResponseWriter, _ *http.Request) {
		writeCheckResult(w, "the agent works", p.checkLiveness())
	})
	group := func(w http.ResponseWriter, r *http.Request) {
		h, err := p.status.get().GroupHealth(r.PathValue("group"), p.Node)
		if err == nil && !h.Serve {
			err = errors.New(h.Why)
		}
		writeCheckResult(w, h.Why, err)
	}
	mux.HandleFunc("GET /groups/{group}", group)
	mux.HandleFunc("OPTIONS /groups/{group}", group) // haproxy asks so, unless it is told otherwise
	return mux
}

// writeCheckResult writes one line: 200, or 503 with the reason.
func writeCheckResult(w http.ResponseWriter, text string, err error) {
	w.Header().Set("Cache-Control", "no-store")
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintln(w, text)
}

// checkLiveness is why the agent does not work; nil: it does.
func (p *Server) checkLiveness() error {
	if idle := p.SinceProgress(); idle > stallTimeout {
		return fmt.Errorf("the agent has made no progress for %s", idle.Round(time.Second))
	}
	return nil
}

// cache keeps an answer for a while, so that many askers cost no more than one.
type cache[T any] struct {
	ttl  time.Duration
	load func() T

	mu       sync.Mutex
	loadedAt time.Time
	value    T
}

func (r *cache[T]) get() T {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.loadedAt.IsZero() || time.Since(r.loadedAt) > r.ttl {
		r.value = r.load()
		r.loadedAt = time.Now()
	}
	return r.value
}
