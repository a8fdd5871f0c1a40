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

// openMetrics makes the port for monitoring and load balancers, if there is to be one.
func (n *Node) openMetrics() {
	if len(n.Config.Metrics) == 0 {
		return
	}
	port := metrics.New(metrics.Config{Node: n.id.Name, Version: n.Version, Listen: n.Config.Metrics, Log: n.Log,
		Progress: n.Progress, Lease: n.leases.Remaining, Raft: n.raft,
		Shut: n.shut.of("metrics", n.Log, n.bell.Ring), Status: func() api.Status {
			ctx, cancel := context.WithTimeout(n.ctx, time.Second)
			defer cancel()
			return n.backend.Local(ctx)
		}})
	n.actor.Runners.Probed = append(n.actor.Runners.Probed, port.Probed)
	n.background = append(n.background, port.Loop)
}

// shutPorts has a warning for each port that cannot be opened. Nothing else shows that on a standby, and a load
// balancer would find no owner after a failover.
type shutPorts struct {
	mu sync.Mutex
	at map[string]string
}

func (s *shutPorts) Warnings() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Values(s.at))
}

// of notes whether the ports of a table of had.toml are open.
func (s *shutPorts) of(table string, log *slog.Logger, news func()) func(at string, err error) {
	return func(at string, err error) {
		defer news()
		s.mu.Lock()
		defer s.mu.Unlock()
		if delete(s.at, at); err == nil {
			return
		}
		if s.at == nil {
			s.at = map[string]string{}
		}
		s.at[at] = fmt.Sprintf("the port of [%s] cannot be opened: %v; correct `listen` in had.toml and restart had, or "+
			"end the program that has the port", table, err)
		log.Warn("a port cannot be opened; trying again", "table", table, "listen", at, "err", err)
	}
}

// listen opens the local socket and returns its servers and those of the cluster port's protocols.
func (n *Node) listen() ([]func(), error) {
	local, err := localsock.Listen(n.Config.Socket)
	if err != nil {
		return nil, err
	}
	// A build with cgo asks a directory for the groups, which may be slow or away: the lease must not wait for it.
	go func() {
		n.logError("opening the control socket for others than root", localsock.Share(n.Config.Socket))
	}()
	b, o := n.backend, api.Options{Node: n.id.Name, Version: n.Version, Log: n.Log, Diagnose: n.diagnose,
		Drift: func(ctx context.Context) []drift.Difference { return n.files.differences(ctx, "", "") },
		Traps: inspector{n.id.Name, n.raft.State, n.network.Slow, n.balancers, n.directory.Witness}.look,
		View:  func() api.View { return admin.View(n.backend) }, Users: n.users, Tokens: &n.tokens,
		Memory: n.memory}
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
	joins := &netutil.LimitListener{Listener: n.network.Mux.Listener(transport.ALPNJoin), MaxConns: transport.MaxJoins} // anybody may call
	return []func(){
		serve(full, local, n.local),
		serve(full, n.network.Mux.Listener(transport.ALPNAPI), fromNode(n.directory.Witness)),
		serve(full, n.network.Mux.Listener(transport.Users), n.fromUser),
		serve(join, joins, func(net.Conn) api.Caller { return api.Caller{} }),
		func() { n.network.Server.Serve(n.ctx, leases) },
	}, nil
}

// local is a person on this machine.
func (n *Node) local(c net.Conn) api.Caller {
	return api.Caller{Role: sync.OnceValue(func() localsock.Role { return localsock.RoleOf(c) }), Name: func() string {
		if who := localsock.User(c); who != "" {
			return who + " on " + n.id.Name
		}
		return ""
	}}
}

// fromNode is another node, or a person who may read its key.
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

// fromUser is somebody with a certificate of `hactl user add`.
func (n *Node) fromUser(c net.Conn) api.Caller {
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

// users are those that this node knows.
func (n *Node) users() cluster.Users { return n.directory.Known().Users }
