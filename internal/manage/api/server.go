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

	"hacluster/internal/app/drift"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// MaxBody limits the size of a request body, in bytes. It is enough for the largest configuration after JSON
// escaping.
const MaxBody = 2 << 20

// maxUntrustedBody is the lower limit that applies to join requests and to a witness, which may be
// compromised. A body can take twenty times its size in memory when it is decoded.
const maxUntrustedBody = 16 << 10

// Viewers, witnesses and callers without a role share one rate limit. Otherwise they could use up the CPU
// time that the agent needs to renew its lease.
const (
	viewerRate    = 50 // Requests per second.
	viewerBurst   = 200
	viewerMaxWait = 3 * time.Second // Bounds the queue, which may include disconnected clients.
)

// Options configures a Server. All fields are optional. An endpoint whose callback is nil returns an empty
// result.
type Options struct {
	Node              string // The name of this node. The default is Status.Node.
	Version           string // The version of the agent.
	Log               *slog.Logger
	KeepAliveInterval time.Duration // The time between comments on an event stream. The default is 10s.
	// Diagnose collects this node's diagnostics. It must not change anything.
	Diagnose func(context.Context) Diagnosis
	Drift    func(context.Context) drift.Report         // Compares the files of all nodes.
	Lint     func(context.Context) []tomcatlint.Finding // Checks Apache and Tomcat configurations.
	Console  func(context.Context) (ConsoleLink, error) // If nil, requests for a link are refused.
	// Backup returns a backup that records the given version of the agent.
	Backup func(ctx context.Context, version string) (BackupResponse, error)
	// Upload stores a part of a file on the members. If it is nil, uploads are refused.
	Upload      func(context.Context, Chunk) error
	Deployments func() []cluster.Deployment

	Memory Diagnostics
	View   func() View
	Users  func() cluster.Users // Returns this node's copy of the users.
	// JoinTokens returns this node's copy of the join tokens, by ID.
	JoinTokens func() map[string]cluster.Token
	Incidents  func() incident.Log // Returns this node's copy of the incidents.
	Tokens     FailureLimiter      // Limits attempts with invalid join tokens.
}

// Diagnostics gives access to what the nodes have recorded about their services.
type Diagnostics interface {
	Latency(ctx context.Context, group string, at time.Time) []Latency
	Evidence(ctx context.Context, node, file string) (string, error)
	Excerpts(ctx context.Context, group string) []Excerpt
	RecentErrors(ctx context.Context, group string) []Excerpt
}

// Server is the http.Handler of the API.
type Server struct {
	backend       Backend
	opt           Options
	mux           *http.ServeMux
	viewerLimiter *rate.Limiter
}

// route is one endpoint of the API.
type route struct {
	method, path string
	role         localsock.Role // The minimum role. An empty role denies all callers.
	endpoint
}

// routes is the whole API, in the order of the documentation. The doc comments of the handlers and of the request
// types are published in docs/schemas/openapi.json.
var routes = []route{
	{"GET", "/v1/status", localsock.Viewer, jsonHandler((*Server).handleStatus)},
	{"GET", "/v1/nodes", localsock.Viewer, jsonHandler((*Server).handleNodes)},
	{"GET", "/v1/nodes/{node}", localsock.Viewer, jsonHandler((*Server).handleNode)},
	{"GET", "/v1/groups", localsock.Viewer, jsonHandler((*Server).handleGroups)},
	{"GET", "/v1/groups/{group}", localsock.Viewer, jsonHandler((*Server).handleGroup)},
	{"GET", "/v1/groups/{group}/health", localsock.Viewer, rawHandler[GroupHealth]((*Server).handleGroupHealth)},
	{"GET", "/v1/groups/{group}/latency", localsock.Viewer, jsonHandler((*Server).handleLatency)},
	// Diagnostics contain logs, which may be too sensitive for viewers.
	{"GET", "/v1/groups/{group}/excerpts", localsock.Operator, jsonHandler((*Server).handleExcerpts)},
	{"GET", "/v1/groups/{group}/errors", localsock.Operator, jsonHandler((*Server).handleRecentErrors)},
	{"GET", "/v1/nodes/{node}/diagnostics/{file}", localsock.Operator, jsonHandler((*Server).handleEvidence)},
	{"GET", "/v1/resources", localsock.Viewer, jsonHandler((*Server).handleResources)},
	{"GET", "/v1/incidents", localsock.Viewer, jsonHandler((*Server).handleIncidents)},
	{"GET", "/v1/events", localsock.Viewer, rawHandler[[]cluster.Event]((*Server).handleEvents)},
	{"GET", "/v1/version", localsock.Viewer, jsonHandler((*Server).handleVersion)},
	{"GET", "/v1/config", localsock.Viewer, jsonHandler((*Server).handleConfig)},
	{"GET", "/v1/diagnosis", localsock.Admin, jsonHandler((*Server).handleDiagnosis)},
	{"GET", "/v1/drift", localsock.Operator, jsonHandler((*Server).handleDrift)},
	{"GET", "/v1/traps", localsock.Viewer, jsonHandler((*Server).handleLint)},
	{"GET", "/v1/console", localsock.Viewer, jsonHandler((*Server).handleConsoleLink)},
	{"GET", "/v1/view", localsock.Viewer, jsonHandler((*Server).handleView)},
	writeRoute(localsock.Admin, func(Names) ApplyRequest { return ApplyRequest{} }),
	{"GET", "/v1/backup", localsock.Admin, jsonHandler((*Server).handleBackup)},
	writeRoute(localsock.Admin, func(Names) RestoreRequest { return RestoreRequest{} }),
	writeRoute(localsock.Operator, func(n Names) MoveRequest { return MoveRequest{Group: n.Group} }),
	writeRoute(localsock.Operator, func(n Names) CancelMoveRequest { return CancelMoveRequest{Group: n.Group} }),
	writeRoute(localsock.Operator, func(n Names) ClearFailureRequest { return ClearFailureRequest{Group: n.Group} }),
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
	writeRoute(localsock.Operator, func(n Names) RestartResourceRequest {
		return RestartResourceRequest{Group: n.Group, Resource: n.Resource}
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
	writeRoute(localsock.Admin, func(Names) PatchRequest { return PatchRequest{} }),
	writeRoute(localsock.Admin, func(Names) SetWitnessRequest { return SetWitnessRequest{} }),
	writeRoute(localsock.Admin, func(Names) RemoveWitnessRequest { return RemoveWitnessRequest{} }),
	{"GET", "/v1/deployments", localsock.Viewer, jsonHandler((*Server).handleDeployments)},
	writeRoute(localsock.Admin, func(Names) DeployRequest { return DeployRequest{} }),
	writeRoute(localsock.Admin, func(n Names) SyncRequest { return SyncRequest{Group: n.Group} }),
	{"PUT", "/v1/groups/{group}/uploads/{upload}/{file}/{offset}", localsock.Admin, jsonHandler((*Server).handleUpload)},
	writeRoute(localsock.Admin, func(Names) RotateKeysRequest { return RotateKeysRequest{} }),
	writeRoute(localsock.Operator, func(Names) FenceCheckRequest { return FenceCheckRequest{} }),
	writeRoute(localsock.Operator, func(Names) NotifyTestRequest { return NotifyTestRequest{} }),
	writeRoute(localsock.Admin, func(Names) TokenRequest { return TokenRequest{} }),
	{"GET", "/v1/tokens", localsock.Admin, jsonHandler((*Server).handleJoinTokens)},
	writeRoute(localsock.Admin, func(n Names) RevokeTokenRequest { return RevokeTokenRequest{ID: n.Token} }),
	{"GET", "/v1/users", localsock.Viewer, jsonHandler((*Server).handleUsers)},
	writeRoute(localsock.Admin, func(Names) AddUserRequest { return AddUserRequest{} }),
	writeRoute(localsock.Admin, func(n Names) RemoveUserRequest { return RemoveUserRequest{User: n.User} }),
	writeRoute(localsock.Admin, func(n Names) RenewUserRequest { return RenewUserRequest{User: n.User} }),
	writeRoute(localsock.Admin, func(n Names) SetPasswordRequest { return SetPasswordRequest{User: n.User} }),
	{"POST", "/v1/join", noRoleRequired, withBody[JoinRequest](jsonHandler((*Server).handleJoin))},
}

// NewServer returns a server for the whole API. The listener must identify each caller with WithCaller.
func NewServer(b Backend, o Options) *Server { return newServer(b, o, routes) }

// NewJoinServer returns only POST /v1/join, for peers that have no certificate yet.
func NewJoinServer(b Backend, o Options) *Server {
	s := newServer(b, o, slices.DeleteFunc(slices.Clone(routes), func(r route) bool { return r.path != "/v1/join" }))
	s.viewerLimiter.SetLimit(rate.Inf) // The join listener has its own limit, which is fair between sources.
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
	s.register(rs)
	return s
}

// register adds the routes to the mux, along with JSON error responses for unknown methods and paths.
func (s *Server) register(rs []route) {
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
				"method %s is not allowed for %s", r.Method, r.URL.Path))
		})
	}
	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, Errorf(CodeNotFound, "available endpoints: "+strings.Join(list, ", "), "unknown API path %s", r.URL.Path))
	})
}

// handler returns a handler that authorizes the caller and then serves the route.
func (s *Server) handler(r route) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		if err := r.authorize(req.Context()); err != nil {
			writeError(w, err)
			return
		}
		r.serve(s, w, req)
	}
}

// ServeHTTP implements http.Handler. A panic in a handler is logged and results in status 500.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if p == http.ErrAbortHandler {
			panic(p)
		}
		s.opt.Log.Error("API handler panicked", "method", r.Method, "path", r.URL.Path, "panic", p,
			"stack", string(debug.Stack()))
		writeError(w, Errorf(CodeInternal, "", "internal error in the agent while handling %s %s", r.Method, r.URL.Path))
	}()
	r = r.WithContext(s.contextForForwarded(r))
	if !s.waitForRateLimit(r.Context()) {
		w.Header().Set("Connection", "close") // Otherwise the client could trigger rejections at any rate.
		writeError(w, Errorf(CodeTimeout, "send requests less frequently", "rate limit exceeded: too many requests from users with "+
			"the viewer role"))
		return
	}
	// ServeMux would respond to a non-canonical path with an HTML redirect instead of JSON.
	if p := r.URL.Path; !strings.HasPrefix(p, "/") || path.Clean(p) != p {
		writeError(w, Errorf(CodeNotFound, "remove double slashes, dot segments and the trailing slash from the path", "unknown API path %s", p))
		return
	}
	if r.Body != nil {
		r.Body = http.MaxBytesReader(w, r.Body, bodyLimit(r))
	}
	s.mux.ServeHTTP(w, r)
}

func bodyLimit(r *http.Request) int64 {
	if callerOf(r.Context()).Witness || r.URL.Path == "/v1/join" {
		return maxUntrustedBody
	}
	return MaxBody
}

// waitForRateLimit delays an unprivileged caller as needed. It returns false if the delay would exceed
// viewerMaxWait.
func (s *Server) waitForRateLimit(ctx context.Context) bool {
	if c := callerOf(ctx); !c.Witness && c.role().Includes(localsock.Operator) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, viewerMaxWait)
	defer cancel()
	return s.viewerLimiter.Wait(ctx) == nil
}

// HTTP returns an http.Server for s with read timeouts and a header size limit.
func (s *Server) HTTP() *http.Server {
	return &http.Server{
		Handler:           s,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       30 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          slog.NewLogLogger(s.opt.Log.Handler(), slog.LevelDebug),

		DisableGeneralOptionsHandler: true, // "OPTIONS *" would bypass the rate limit.
	}
}
