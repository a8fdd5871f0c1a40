package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"hacluster/internal/agent/metrics"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/base/localsock"
	"hacluster/internal/base/netutil"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/transport"
)

// buildMetrics creates the endpoint for monitoring and load balancers, if it is configured.
func (n *Node) buildMetrics() {
	if len(n.cfg.Metrics) == 0 {
		return
	}
	server := metrics.New(metrics.Config{
		Node:          n.id.Name,
		Version:       n.opts.Version,
		Listen:        n.cfg.Metrics,
		Log:           n.log,
		Agent:         n,
		Lease:         n.leases,
		Raft:          n.raft,
		OnListenError: n.listenErrors.reporter("metrics", n.log, n.waker.Wake),
	})
	n.runners.AddProbeObserver(server.ObserveProbe)
	n.addLoops(server.Run)
}

// LocalStatus returns the status as this node sees it.
func (n *Node) LocalStatus() api.Status {
	ctx, cancel := context.WithTimeout(n.ctx, time.Second)
	defer cancel()
	return n.backend.LocalStatus(ctx)
}

// listenErrors holds a condition for each port that cannot be opened. Nothing else would reveal the problem on
// a standby, and after a failover a load balancer would find no owner.
type listenErrors struct {
	mu        sync.Mutex
	byAddress map[string]incident.Condition
}

// Conditions returns the conditions in the order of the addresses.
func (e *listenErrors) Conditions() (conditions []incident.Condition) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, addr := range slices.Sorted(maps.Keys(e.byAddress)) {
		conditions = append(conditions, e.byAddress[addr])
	}
	return conditions
}

// reporter returns a callback that records the result of each attempt to open a port. table names the table
// of had.toml that configures the port.
func (e *listenErrors) reporter(table string, log *slog.Logger, onChange func()) func(addr string, err error) {
	return func(addr string, err error) {
		defer onChange()
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.byAddress, addr)
		if err == nil {
			return
		}
		if e.byAddress == nil {
			e.byAddress = map[string]incident.Condition{}
		}
		e.byAddress[addr] = incident.New(catalog.PortUnavailable, incident.Subject{Name: addr},
			"address", addr, "table", table, "error", err)
		log.Warn("failed to open port; retrying", "table", table, "listen", addr, "err", err)
	}
}

// listen opens the control socket. It returns one function for each server, on that socket and on the cluster
// port. Each function serves until the agent stops.
func (n *Node) listen() ([]func(), error) {
	local, err := localsock.Listen(n.cfg.Socket)
	if err != nil {
		return nil, err
	}
	// With cgo, looking up the groups may query a slow or unreachable directory service. The first lease must
	// not wait for that.
	go func() {
		n.logError("failed to give non-root users access to the control socket",
			localsock.GrantGroupAccess(n.cfg.Socket))
	}()
	full, join := n.buildAPIServers()
	joinHTTP := join.HTTP()
	joinHTTP.Handler = n.withHistory(join)
	rpcs := n.network.Mux.Listener(transport.ALPNLease)
	// Joins are not authenticated by a certificate, so their connections are limited.
	joins := &netutil.LimitListener{Listener: n.network.Mux.Listener(transport.ALPNJoin), MaxConns: transport.MaxJoinConns}
	return []func(){
		n.serveFunc(full.HTTP(), local, n.localCaller),
		n.serveFunc(full.HTTP(), n.network.Mux.Listener(transport.ALPNAPI), n.nodeCaller),
		n.serveFunc(full.HTTP(), n.network.Mux.Listener(transport.UserProtocol), n.userCaller),
		n.serveFunc(joinHTTP, joins, func(net.Conn) api.Caller { return api.Caller{} }),
		func() { n.network.Server.Serve(n.ctx, rpcs) },
	}, nil
}

// buildAPIServers creates the handlers of the full API and of the join protocol, and the console if it is configured.
func (n *Node) buildAPIServers() (full, join *api.Server) {
	linter := tomcatLinter{node: n.id.Name, directory: n.directory, isDown: n.isKnownDown, links: n.network.Slow, balancers: n.balancers,
		services: &n.services}
	opts := api.Options{
		Node:     n.id.Name,
		Version:  n.opts.Version,
		Log:      n.log,
		Diagnose: n.diagnose,
		Drift:    n.drift.compareAll,
		Lint: func(ctx context.Context) []tomcatlint.Finding {
			dependencies := make(chan []tomcatlint.Finding)
			go func() { dependencies <- n.lintDependencies(ctx) }()
			firewalls := make(chan []tomcatlint.Finding)
			go func() { firewalls <- n.lintFirewalls(ctx) }()
			return slices.Concat(linter.lint(ctx), n.lintData(ctx), <-dependencies, <-firewalls)
		},
		View:       n.backend.View,
		Backup:     n.backend.Backup,
		Users:      n.users,
		JoinTokens: func() map[string]cluster.Token { return n.raft.State().Tokens },
		Incidents:  func() incident.Log { return n.raft.State().Incidents },
		Tokens:     &n.tokenAttempts,
		Memory:     n.diagnostics,

		Upload:      n.deployer.Upload,
		Deployments: n.backend.Deployments,
	}
	console := n.buildConsole()
	if console != nil {
		opts.Console = console.Link
	}
	full, join = api.NewServer(n.backend, opts), api.NewJoinServer(n.backend, opts)
	if console != nil {
		n.addLoops(func(ctx context.Context) { console.Run(ctx, full) })
	}
	return full, join
}

// serveFunc returns a function that runs server on ln until the agent stops. If the server fails, so does the agent.
// identify determines the caller of each connection.
func (n *Node) serveFunc(server *http.Server, ln net.Listener, identify func(net.Conn) api.Caller) func() {
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return api.WithCaller(transport.ConnContext(ctx, c), identify(c))
	}
	return func() {
		context.AfterFunc(n.ctx, func() { server.Close() })
		err := server.Serve(ln)
		if !errors.Is(err, http.ErrServerClosed) && n.ctx.Err() == nil {
			n.fail(fmt.Errorf("serving %s: %w", ln.Addr(), err))
		}
	}
}

// localCaller identifies the operating system user at the other end of the control socket.
func (n *Node) localCaller(c net.Conn) api.Caller {
	return api.Caller{Role: sync.OnceValue(func() localsock.Role { return localsock.PeerRole(c) }), Name: func() string {
		if who := localsock.PeerName(c); who != "" {
			return who + " on " + n.id.Name
		}
		return ""
	}, IsRoot: localsock.IsPeerRoot(c)}
}

// nodeCaller identifies a caller with a node certificate: another agent, or a person who can read its key.
func (n *Node) nodeCaller(c net.Conn) api.Caller {
	peer, ok := transport.PeerOf(c)
	if !ok {
		return api.Caller{}
	}
	// The role is checked for each request, because the node may be removed while the connection is open.
	role := func() localsock.Role {
		if _, authorized := transport.PeerOf(c); !authorized {
			return ""
		}
		return localsock.Admin
	}
	return api.Caller{
		Node:    peer.Name,
		Witness: n.directory.IsWitness(peer.Name),
		Role:    role,
		IsRoot:  true,
		Name:    func() string { return text.AdminAccount + " on " + peer.Name },
	}
}

// userCaller identifies a caller with a certificate from `hactl user add`.
func (n *Node) userCaller(c net.Conn) api.Caller {
	user, ok := transport.UserOf(c)
	if !ok {
		return api.Caller{}
	}
	return api.Caller{
		User: user.KeyID,
		Role: func() localsock.Role { return localsock.Role(n.users().Role(user.KeyID)) },
		Name: func() string {
			host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
			return user.Name + " from " + host
		},
	}
}

// users returns the users of the cluster, as far as this node knows them.
func (n *Node) users() cluster.Users { return n.directory.MembershipState().Users }
