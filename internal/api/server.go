package api

import (
	"context"
	"log/slog"
	"net/http"
	"path"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"hacluster/internal/cluster"
	"hacluster/internal/drift"
	"hacluster/internal/localsock"
	"hacluster/internal/tomcatlint"
)

// MaxBody bounds every request body, in bytes. It has room for the longest configuration, as JSON writes it.
const MaxBody = 2 << 20

// maxUntrustedBody is the same for who joins, and for a witness, which may be stolen. A body can take twenty times its size
// when it is decoded.
const maxUntrustedBody = 16 << 10

// The calls of all who may give no orders are answered at this rate in all, after a burst. Otherwise a stolen witness
// or a viewer could take the time that the agent needs for its lease.
const (
	viewerRate    = 50 // in a second
	viewerBurst   = 200
	viewerMaxWait = 3 * time.Second // bounds how many wait: one that has hung up may not be noticed
)

// Options of a server. All are optional.
type Options struct {
	Node              string        // name of this node: group health answers 200 only for groups it owns. Empty: Status().Node
	Version           string        // of the agent
	Log               *slog.Logger  // nil: discard
	KeepAliveInterval time.Duration // between two comments on a silent event stream; 0: 10s
	// for those who help from afar: it reads, and runs nothing; nil: the node knows nothing
	Diagnose func(context.Context) Diagnosis
	Drift    func(context.Context) []drift.Difference   // of all nodes; nil: nothing is compared
	Traps    func(context.Context) []tomcatlint.Finding // between web servers and Tomcats; nil: nothing is known
	Console  func(context.Context) (ConsoleLink, error) // nil: this node has none
	Memory   Diagnostics                                // nil: the node remembers nothing
	View     func() View                                // nil: the node knows nothing
	Users    func() cluster.Users                       // as this node knows them; nil: there are none
	Tokens   FailureLimiter                             // counts wrong join tokens; nil: they are not limited
}

// Diagnostics is what the nodes remember of their services.
type Diagnostics interface {
	Latency(ctx context.Context, group string, at time.Time) []Latency
	Evidence(ctx context.Context, node, file string) (string, error)
}

// Server answers the API over a Backend. It is an http.Handler.
type Server struct {
	backend       Backend
	opt           Options
	mux           *http.ServeMux
	viewerLimiter *rate.Limiter
}

// route is one path of the API.
type route struct {
	method, path string
	role         localsock.Role // that the caller needs; empty: it is for nobody
	serve        func(*Server, http.ResponseWriter, *http.Request)
}

// jsonHandler serves what a function returns.
func jsonHandler(f func(*Server, *http.Request) (any, error)) func(*Server, http.ResponseWriter, *http.Request) {
	return func(s *Server, w http.ResponseWriter, r *http.Request) {
		v, err := f(s, r)
		Respond(w, v, err)
	}
}

// routes is the whole API, in the order of the documentation.
var routes = []route{
	{"GET", "/v1/status", localsock.Viewer, jsonHandler((*Server).handleStatus)},
	{"GET", "/v1/nodes", localsock.Viewer, jsonHandler((*Server).handleNodes)},
	{"GET", "/v1/nodes/{node}", localsock.Viewer, jsonHandler((*Server).handleNode)},
	{"GET", "/v1/groups", localsock.Viewer, jsonHandler((*Server).handleGroups)},
	{"GET", "/v1/groups/{group}", localsock.Viewer, jsonHandler((*Server).handleGroup)},
	{"GET", "/v1/groups/{group}/health", localsock.Viewer, (*Server).handleGroupHealth},
	{"GET", "/v1/groups/{group}/latency", localsock.Viewer, jsonHandler(latency)},
	// logs may say more than everybody should know
	{"GET", "/v1/nodes/{node}/evidence/{file}", localsock.Operator, jsonHandler(evidence)},
	{"GET", "/v1/resources", localsock.Viewer, jsonHandler((*Server).handleResources)},
	{"GET", "/v1/events", localsock.Viewer, (*Server).handleEvents},
	{"GET", "/v1/version", localsock.Viewer, jsonHandler((*Server).handleVersion)},
	{"GET", "/v1/config", localsock.Viewer, jsonHandler((*Server).handleConfig)},
	{"GET", "/v1/diagnosis", localsock.Admin, jsonHandler((*Server).handleDiagnosis)},
	{"GET", "/v1/drift", localsock.Operator, jsonHandler((*Server).handleDrift)},
	{"GET", "/v1/traps", localsock.Viewer, jsonHandler((*Server).handleTraps)},
	{"GET", "/v1/console", localsock.Viewer, jsonHandler(consoleLink)},
	{"GET", "/v1/view", localsock.Viewer, jsonHandler((*Server).handleView)},
	writeRoute(localsock.Admin, func(Names) ApplyRequest { return ApplyRequest{} }),
	writeRoute(localsock.Operator, func(n Names) MoveRequest { return MoveRequest{Group: n.Group} }),
	writeRoute(localsock.Operator, func(n Names) CancelMoveRequest { return CancelMoveRequest{Group: n.Group} }),
	writeRoute(localsock.Operator, func(n Names) GroupStateRequest { return GroupStateRequest{Group: n.Group} }),
	writeRoute(localsock.Operator, func(n Names) GroupStateRequest {
		return GroupStateRequest{Group: n.Group, Offline: true}
	}),
	writeRoute(localsock.Operator, func(n Names) ResourceStateRequest {
		return ResourceStateRequest{Group: n.Group, Resource: n.Resource}
	}),
	writeRoute(localsock.Operator, func(n Names) ResourceStateRequest {
		return ResourceStateRequest{Group: n.Group, Resource: n.Resource, Offline: true}
	}),
	writeRoute(localsock.Operator, func(n Names) FailResourceRequest {
		return FailResourceRequest{Group: n.Group, Resource: n.Resource}
	}),
	writeRoute(localsock.Operator, func(n Names) PauseRequest { return PauseRequest{Node: n.Node} }),
	writeRoute(localsock.Operator, func(n Names) DrainRequest { return DrainRequest{Node: n.Node} }),
	writeRoute(localsock.Operator, func(n Names) ResumeRequest { return ResumeRequest{Node: n.Node} }),
	writeRoute(localsock.Admin, func(n Names) RemoveNodeRequest { return RemoveNodeRequest{Node: n.Node} }),
	writeRoute(localsock.Admin, func(n Names) FenceRequest { return FenceRequest{Node: n.Node} }),
	writeRoute(localsock.Operator, func(n Names) BalancerRequest { return BalancerRequest{Node: n.Node} }),
	writeRoute(localsock.Operator, func(Names) MaintenanceRequest { return MaintenanceRequest{} }),
	writeRoute(localsock.Operator, func(Names) MaintenanceRequest { return MaintenanceRequest{Off: true} }),
	writeRoute(localsock.Operator, func(Names) StartRollingRequest { return StartRollingRequest{} }),
	writeRoute(localsock.Operator, func(Names) RollingTurnRequest { return RollingTurnRequest{} }),
	writeRoute(localsock.Operator, func(Names) AbortRollingRequest { return AbortRollingRequest{} }),
	writeRoute(localsock.Admin, func(Names) RotateKeysRequest { return RotateKeysRequest{} }),
	writeRoute(localsock.Operator, func(Names) FenceCheckRequest { return FenceCheckRequest{} }),
	writeRoute(localsock.Operator, func(Names) NotifyTestRequest { return NotifyTestRequest{} }),
	writeRoute(localsock.Admin, func(Names) TokenRequest { return TokenRequest{} }),
	{"GET", "/v1/users", localsock.Viewer, jsonHandler((*Server).handleUsers)},
	writeRoute(localsock.Admin, func(Names) AddUserRequest { return AddUserRequest{} }),
	writeRoute(localsock.Admin, func(n Names) RemoveUserRequest { return RemoveUserRequest{User: n.User} }),
	writeRoute(localsock.Admin, func(n Names) SetPasswordRequest { return SetPasswordRequest{User: n.User} }),
	{"POST", "/v1/join", noRoleRequired, jsonHandler((*Server).handleJoin)},
}

// NewServer returns the whole API. It serves those whom the listener has introduced by WithCaller, as far as their role
// allows.
func NewServer(b Backend, o Options) *Server { return newServer(b, o, routes) }

// NewJoinServer returns only POST /v1/join, for peers that have no certificate yet.
func NewJoinServer(b Backend, o Options) *Server {
	s := newServer(b, o, slices.DeleteFunc(slices.Clone(routes), func(r route) bool { return r.path != "/v1/join" }))
	s.viewerLimiter.SetLimit(rate.Inf) // its listener slows a flood down, and lets each machine have its turn
	return s
}

func newServer(b Backend, o Options, rs []route) *Server {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Users == nil {
		o.Users = func() cluster.Users { return nil }
	}
	if o.KeepAliveInterval <= 0 {
		o.KeepAliveInterval = 10 * time.Second
	}
	s := &Server{backend: b, opt: o, mux: http.NewServeMux(), viewerLimiter: rate.NewLimiter(viewerRate, viewerBurst)}
	allowed := map[string][]string{}
	var list []string
	for _, r := range rs {
		s.mux.HandleFunc(r.method+" "+r.path, s.handler(r))
		allowed[r.path] = append(allowed[r.path], r.method)
		list = append(list, r.method+" "+r.path)
	}
	for p, methods := range allowed {
		s.mux.HandleFunc(p, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Allow", strings.Join(methods, ", "))
			writeError(w, Errorf(CodeMethod, "use "+strings.Join(methods, " or ")+" "+p,
				"%s is not possible on %s", r.Method, r.URL.Path))
		})
	}
	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, Errorf(CodeNotFound, "the routes are: "+strings.Join(list, ", "), "there is no %s", r.URL.Path))
	})
	return s
}

// handler turns the function of a route into an HTTP handler.
func (s *Server) handler(r route) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		if err := r.authorize(req.Context()); err != nil {
			writeError(w, err)
			return
		}
		r.serve(s, w, req)
	}
}

// ServeHTTP answers one call. A panic in a handler becomes a 500 and a log record, and the agent continues.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if p == http.ErrAbortHandler {
			panic(p)
		}
		s.opt.Log.Error("handling an API call panicked", "method", r.Method, "path", r.URL.Path, "panic", p,
			"stack", string(debug.Stack()))
		writeError(w, Errorf(CodeInternal, "", "the agent failed on %s %s", r.Method, r.URL.Path))
	}()
	r = r.WithContext(s.contextForForwarded(r))
	if !s.waitForRateLimit(r.Context()) {
		w.Header().Set("Connection", "close") // further calls on it would be refused without a limit
		writeError(w, Errorf(CodeTimeout, "ask less often", "too many calls of viewers wait"))
		return
	}
	// ServeMux would answer an unclean path with a redirect in HTML.
	if p := r.URL.Path; !strings.HasPrefix(p, "/") || (p != "/" && path.Clean(p) != p) {
		writeError(w, Errorf(CodeNotFound, "use a path without //, . and a slash at the end", "there is no %s", p))
		return
	}
	if r.Body != nil && (callerOf(r.Context()).Witness || r.URL.Path == "/v1/join") {
		r.Body = http.MaxBytesReader(w, r.Body, maxUntrustedBody)
	} else if r.Body != nil {
		r.Body = http.MaxBytesReader(w, r.Body, MaxBody)
	}
	s.mux.ServeHTTP(w, r)
}

// waitForRateLimit lets a caller wait who may give no orders. false: too many wait already.
func (s *Server) waitForRateLimit(ctx context.Context) bool {
	if c := callerOf(ctx); !c.Witness && c.role().Includes(localsock.Operator) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, viewerMaxWait)
	defer cancel()
	return s.viewerLimiter.Wait(ctx) == nil
}

// HTTP returns an http.Server around s with every read bounded.
func (s *Server) HTTP() *http.Server {
	return &http.Server{
		Handler:           s,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       30 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          slog.NewLogLogger(s.opt.Log.Handler(), slog.LevelDebug),

		DisableGeneralOptionsHandler: true, // it would answer without the limit of viewers
	}
}
