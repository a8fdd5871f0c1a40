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

	"hacluster/internal/agent/admin"
	"hacluster/internal/agent/metrics"
	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/drift"
	"hacluster/internal/localsock"
	"hacluster/internal/netutil"
	"hacluster/internal/text"
	"hacluster/internal/transport"
)

// buildMetrics creates the endpoint for monitoring and load balancers, if it is configured.
func (n *Node) buildMetrics() {
	if len(n.Config.Metrics) == 0 {
		return
	}
	port := metrics.New(metrics.Config{Node: n.id.Name, Version: n.Version, Listen: n.Config.Metrics, Log: n.Log,
		Progress: n.SinceLastPass, Lease: n.leases.Remaining, Raft: n.raft,
		Shut: n.listenErrors.reporter("metrics", n.Log, n.waker.Wake), Status: func() api.Status {
			ctx, cancel := context.WithTimeout(n.ctx, time.Second)
			defer cancel()
			return n.backend.Local(ctx)
		}})
	n.reconciler.runners.ProbeObservers = append(n.reconciler.runners.ProbeObservers, port.Probed)
	n.background = append(n.background, port.Loop)
}

// listenErrors holds a warning for each port that cannot be opened. Nothing else would reveal the problem on
// a standby, and after a failover a load balancer would find no owner.
type listenErrors struct {
	mu        sync.Mutex
	byAddress map[string]string
}

func (s *listenErrors) Warnings() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Values(s.byAddress))
}

// reporter returns a callback that records the result of each attempt to open a port. table names the table
// of had.toml that configures the port.
func (s *listenErrors) reporter(table string, log *slog.Logger, onChange func()) func(addr string, err error) {
	return func(addr string, err error) {
		defer onChange()
		s.mu.Lock()
		defer s.mu.Unlock()
		if delete(s.byAddress, addr); err == nil {
			return
		}
		if s.byAddress == nil {
			s.byAddress = map[string]string{}
		}
		s.byAddress[addr] = fmt.Sprintf("the port of [%s] cannot be opened: %v; correct `listen` in had.toml and restart had, or "+
			"end the program that has the port", table, err)
		log.Warn("a port cannot be opened; trying again", "table", table, "listen", addr, "err", err)
	}
}

// listen opens the control socket. It returns one function for each server, on that socket and on the cluster
// port. Each function serves until the agent stops.
func (n *Node) listen() ([]func(), error) {
	local, err := localsock.Listen(n.Config.Socket)
	if err != nil {
		return nil, err
	}
	// With cgo, looking up the groups may query a slow or unreachable directory service. The first lease must
	// not wait for that.
	go func() {
		n.logError("opening the control socket for others than root", localsock.GrantGroupAccess(n.Config.Socket))
	}()
	b, o := n.backend, api.Options{Node: n.id.Name, Version: n.Version, Log: n.Log, Diagnose: n.diagnose,
		Drift: func(ctx context.Context) []drift.Difference { return n.drift.differences(ctx, "", "") },
		Traps: tomcatLinter{n.id.Name, n.raft.State, n.network.Slow, n.balancers, n.directory.IsWitness}.lint,
		View:  func() api.View { return admin.View(n.backend) }, Users: n.users, Tokens: &n.tokenAttempts,
		Memory: n.diagnostics}
	pages := openConsole(n)
	if pages != nil {
		o.Console = pages.Link
	}
	full, join := api.NewServer(b, o), api.NewJoinServer(b, o)
	if pages != nil {
		pages.API = full
		n.background = append(n.background, pages.Loop)
	}
	serve := func(handler *api.Server, ln net.Listener, who func(net.Conn) api.Caller) func() {
		server := handler.HTTP()
		if handler == join {
			server.Handler = n.withHistory(join)
		}
		server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
			return api.WithCaller(transport.ConnContext(ctx, c), who(c))
		}
		return func() {
			context.AfterFunc(n.ctx, func() { server.Close() })
			if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) && n.ctx.Err() == nil {
				n.fail(fmt.Errorf("serving %s: %w", ln.Addr(), err))
			}
		}
	}
	leases := n.network.Mux.Listener(transport.ALPNLease)
	joins := &netutil.LimitListener{Listener: n.network.Mux.Listener(transport.ALPNJoin), MaxConns: transport.MaxJoinConns} // anybody may call
	return []func(){
		serve(full, local, n.localCaller),
		serve(full, n.network.Mux.Listener(transport.ALPNAPI), fromNode(n.directory.IsWitness)),
		serve(full, n.network.Mux.Listener(transport.UserProtocol), n.userCaller),
		serve(join, joins, func(net.Conn) api.Caller { return api.Caller{} }),
		func() { n.network.Server.Serve(n.ctx, leases) },
	}, nil
}

// localCaller identifies the operating system user at the other end of the control socket.
func (n *Node) localCaller(c net.Conn) api.Caller {
	return api.Caller{Role: sync.OnceValue(func() localsock.Role { return localsock.PeerRole(c) }), Name: func() string {
		if who := localsock.PeerName(c); who != "" {
			return who + " on " + n.id.Name
		}
		return ""
	}}
}

// nodeCaller identifies a caller with a node certificate: another agent, or a person who can read its key.
func fromNode(witness func(node string) bool) func(net.Conn) api.Caller {
	return func(c net.Conn) api.Caller {
		peer, ok := transport.PeerOf(c)
		if !ok {
			return api.Caller{}
		}
		role := func() localsock.Role {
			if _, still := transport.PeerOf(c); !still {
				return ""
			}
			return localsock.Admin
		}
		return api.Caller{Node: peer.Name, Witness: witness(peer.Name), Role: role,
			Name: func() string { return text.AdminAccount + " on " + peer.Name }}
	}
}

// userCaller identifies a caller with a certificate from `hactl user add`.
func (n *Node) userCaller(c net.Conn) api.Caller {
	user, ok := transport.UserOf(c)
	if !ok {
		return api.Caller{}
	}
	return api.Caller{User: user.KeyID, Role: func() localsock.Role { return localsock.Role(n.users().Role(user.KeyID)) },
		Name: func() string {
			host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
			return user.Name + " from " + host
		}}
}

// users returns the users of the cluster, as far as this node knows them.
func (n *Node) users() cluster.Users { return n.directory.Known().Users }
