package members

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

// rpcTimeout bounds a connection attempt or a small request to another node.
const rpcTimeout = time.Second

// slowHandshakeTimeout is how long an overloaded node may take to finish a TLS handshake.
const slowHandshakeTimeout = 10 * time.Second

// helloRPC does nothing. It is used to open or test a connection.
var helloRPC = transport.Method[struct{}, struct{}]{Name: "hello", Inline: true, AllowsWitness: true}

// addressesRPC queries the addresses at which a node listens.
var addressesRPC = transport.Method[struct{}, []string]{Name: "addresses"}

// Config configures a Network. All fields but WrapDial are required.
type Config struct {
	Ctx         context.Context // canceled when the agent stops
	Directory   *Directory
	Credentials *pki.Credentials
	Authorizer  *Authorizer
	Timing      func() lease.Timing // returns the current timing
	Log         *slog.Logger
	OnChange    func()                                      // called when the reachability of peers changes; must not block
	WrapDial    func(transport.DialFunc) transport.DialFunc // lets tests intercept the connections of Links and Slow
}

// Network holds the cluster port and this node's connections to the other nodes.
type Network struct {
	Dialer     *transport.Dialer
	Mux        *transport.Mux // the cluster port
	Links      *transport.Client
	Alternates *transport.Client // connections to the other addresses of peers that have several
	// Slow carries requests whose responses may be large or late, so that they cannot delay heartbeats or
	// break their connection.
	Slow       *transport.Client
	Server     transport.Server // handles the requests of other nodes
	Ports      *controller.PortChecker
	Redundancy *RedundancyMonitor

	cfg          Config
	paths        *transport.Paths
	callBackLog  text.LogLimiter               // rate limit for logging failures of callBack
	revokedCount atomic.Int64                  // number of revoked nodes in the latest state
	users        atomic.Pointer[cluster.Users] // users in the latest state
}

// OpenNetwork opens the cluster port. Requests are not handled until the caller starts Network.Server. The
// caller must close the Network even if there is an error.
func OpenNetwork(cfg Config) (*Network, error) {
	n := &Network{cfg: cfg, paths: &transport.Paths{Resolve: cfg.Directory.Resolve}}
	deadAfter := func() time.Duration { return 2 * cfg.Timing().RaftHeartbeat }
	n.Dialer = &transport.Dialer{
		Credentials:      cfg.Credentials,
		Resolve:          cfg.Directory.Resolve,
		TrustedAddresses: cfg.Directory.RecordedAddresses,
		Allow:            cfg.Authorizer.Allow,
		Timeout:          rpcTimeout,
		DeadPeerTimeout:  deadAfter,
		Paths:            n.paths,
		Hosts:            cfg.Directory.hosts,
		Router:           n,

		SlowHandshakeTimeout: slowHandshakeTimeout,
	}
	n.Ports = controller.NewPortChecker(cfg.Directory, n, cfg.OnChange)
	n.buildLinks()
	n.Redundancy = &RedundancyMonitor{network: n, localIPs: cfg.Directory.IPs, onChange: cfg.OnChange}
	n.configureServer()
	var err error
	n.Mux, err = transport.Listen(cfg.Directory.localAddresses(),
		transport.Config{
			Credentials:      cfg.Credentials,
			Allow:            cfg.Authorizer.Allow,
			AllowUser:        cfg.Authorizer.AllowUser,
			IsClusterAddress: cfg.Directory.IsClusterAddress,
			Log:              cfg.Log,
			DeadPeerTimeout:  deadAfter,
			Paths:            n.paths,
			Hosts:            cfg.Directory.hosts,
		})
	if err == nil {
		n.Mux.ServeRelay(n.Dialer, cfg.Directory.RelayTargets)
	}
	return n, err
}

// buildLinks creates the three sets of outgoing RPC connections, which connect on first use.
func (n *Network) buildLinks() {
	dial := func(ctx context.Context, to string) (net.Conn, error) {
		return n.Dialer.Dial(ctx, to, transport.ALPNLease)
	}
	if n.cfg.WrapDial != nil {
		dial = n.cfg.WrapDial(dial)
	}
	n.Links = &transport.Client{DialReverse: n.callBack, Dial: dial}
	n.Slow = &transport.Client{DialReverse: n.callBack, Dial: dial}
	n.Alternates = &transport.Client{SmallResponses: true, Dial: func(ctx context.Context, route string) (net.Conn, error) {
		to, addr, _ := strings.Cut(route, "@")
		return n.Dialer.DialAddress(ctx, to, addr, transport.ALPNLease)
	}}
}

// configureServer sets how the RPC server identifies its callers, and registers the handlers of this package.
func (n *Network) configureServer() {
	n.Server.Authenticate = func(c net.Conn) (string, bool) {
		id, ok := transport.PeerOf(c)
		return id.Name, ok
	}
	n.Server.IsWitness = n.cfg.Directory.IsWitness
	transport.Handle(&n.Server, helloRPC, func(context.Context, string, struct{}) (struct{},
		error) {
		return struct{}{}, nil
	})
	transport.Handle(&n.Server, addressesRPC, func(context.Context, string, struct{}) ([]string, error) {
		return n.cfg.Directory.localAddresses(), nil
	})
}

// maxRelays limits how many nodes are tried as relays for one connection.
const maxRelays = 2

// Relays returns connected nodes that might relay a connection to a node that is not directly
// reachable.
func (n *Network) Relays(to string) (out []string) {
	for _, node := range n.cfg.Directory.OtherNodes() {
		if node != to && len(out) < maxRelays && n.Links.Conn(node) != nil {
			out = append(out, node)
		}
	}
	return out
}

// Close closes the cluster port and all connections.
func (n *Network) Close() error {
	n.Links.Close()
	n.Alternates.Close()
	n.Slow.Close()
	n.Dialer.Close()
	if n.Mux == nil {
		return nil
	}
	return n.Mux.Close()
}

// Applied must be called with each new state. It closes the connections of removed nodes and users.
func (n *Network) Applied(st cluster.State) {
	oldUsers := n.users.Swap(&st.Users)
	usersChanged := oldUsers != nil && !maps.Equal(*oldUsers, st.Users)
	revoked := int64(len(st.Revoked))
	oldRevoked := n.revokedCount.Swap(revoked)
	if usersChanged || revoked != oldRevoked {
		n.Mux.Reauthorize()
	}
}

// AlternateRoutes returns the addresses of a node that its main connection does not use, as NODE@HOST:PORT.
// Heartbeats use them as well: when a network fails silently, a lease would expire before TCP notices.
func (n *Network) AlternateRoutes(node string) (out []string) {
	addrs := n.cfg.Directory.RecordedAddresses(node)
	if len(addrs) < 2 {
		return nil
	}
	used, _, _ := net.SplitHostPort(n.activeAddress(node)) // empty without a connection
	for _, a := range addrs {
		if host, _, _ := net.SplitHostPort(a); host != used {
			out = append(out, node+"@"+a)
		}
	}
	return out
}

// CheckPort tests whether a direct connection to a node can be opened. If so, it stops using relays for that
// node.
func (n *Network) CheckPort(ctx context.Context, node string) error {
	c, err := n.Dialer.DialDirect(ctx, node, transport.ALPNAPI)
	if err == nil {
		c.Close()
		n.Dialer.PreferDirect(node)
	}
	return err
}

// QueryAddresses returns the addresses (HOST:PORT) that another node claims to have. If a witness claims a
// new first address, it must respond there, because `hactl rolling run` reboots the machine at that address.
func (n *Network) QueryAddresses(ctx context.Context, node string) ([]string, error) {
	all, err := transport.Call(ctx, n.Links, node, addressesRPC, struct{}{}, rpcTimeout)
	if err = cmp.Or(err, config.CheckAddresses(all)); err != nil {
		return nil, err
	}
	recorded := n.cfg.Directory.RecordedAddresses(node)
	firstIsNew := len(recorded) == 0 || recorded[0] != all[0]
	if n.cfg.Directory.IsWitness(node) && firstIsNew {
		c, err := n.Dialer.DialAddress(ctx, node, all[0], transport.ALPNAPI)
		if err != nil {
			return nil, err
		}
		c.Close()
	}
	return all, nil
}

// EnsureConnected connects to a node unless that node has connected to this one. It ignores failures.
func (n *Network) EnsureConnected(ctx context.Context, node string) {
	if !n.Server.HasConnFrom(node) {
		transport.Call(ctx, n.Links, node, helloRPC, struct{}{}, rpcTimeout)
	}
}

// RequestReverse uses an existing connection to make a node open a new connection to this node. That works
// when a firewall blocks only one direction.
func (n *Network) RequestReverse(ctx context.Context, to, alpn string) (*transport.Conn, error) {
	return n.Mux.AwaitReverse(ctx, to, alpn, func() error { return n.Server.RequestReverseDial(to, alpn) })
}

// NotifyIndirect implements transport.Router. It triggers a check of the direct routes.
func (n *Network) NotifyIndirect() { n.Ports.TriggerCheck() }

// callBack opens the connection that a peer has requested with RequestReverse.
func (n *Network) callBack(to, alpn string) {
	ctx, cancel := context.WithTimeout(n.cfg.Ctx, rpcTimeout)
	defer cancel()
	err := n.Mux.DialReverse(ctx, n.Dialer, to, alpn)
	if err == nil || n.cfg.Ctx.Err() != nil {
		return
	}
	if unlogged, ok := n.callBackLog.Allow("", time.Now()); ok {
		n.cfg.Log.Warn("failed to open a reverse connection to a node that cannot connect to this node", "err", err, "suppressed", unlogged)
	}
}

// peerAddresses returns the recorded addresses (HOST:PORT) of each other node.
func (n *Network) peerAddresses() map[string][]string {
	addresses := map[string][]string{}
	for _, node := range n.cfg.Directory.OtherNodes() {
		addresses[node] = n.cfg.Directory.RecordedAddresses(node)
	}
	return addresses
}

// activeAddress returns the remote address of the main connection to a node, or "" if there is no connection.
func (n *Network) activeAddress(node string) string {
	if c := n.Links.Conn(node); c != nil {
		return c.RemoteAddr().String()
	}
	return ""
}

// pingRoute checks that a node responds over a route (NODE@HOST:PORT).
func (n *Network) pingRoute(ctx context.Context, route string) error {
	_, err := transport.Call(ctx, n.Alternates, route, helloRPC, struct{}{}, rpcTimeout)
	return err
}

// retainRoutes closes the alternate connections over all other routes.
func (n *Network) retainRoutes(routes map[string]bool) { n.Alternates.Retain(routes) }
