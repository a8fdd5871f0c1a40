// This file connects this node with the others: it finds them, keeps a connection to each, and closes the
// connections on a network whose cable is out.

package members

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/lease"
	"hacluster/internal/pki"
	"hacluster/internal/text"
	"hacluster/internal/transport"
)

// rpcTimeout bounds a call to another node.
const rpcTimeout = time.Second

// helloRPC only opens a connection.
var helloRPC = transport.Kind[struct{}, struct{}]{Name: "hello", Prompt: true}

// addressesRPC asks a node for its addresses.
var addressesRPC = transport.Kind[struct{}, []string]{Name: "addresses"}

// Config of a Network.
type Config struct {
	Ctx         context.Context // of the node
	Directory   *Directory
	Credentials *pki.Credentials
	Allow       func(pki.Identity) error
	AllowUser   func(pki.User) error
	Timing      func() lease.Timing // in force
	Log         *slog.Logger
	OnChange    func()                              // called when another set of ports is closed; must not wait
	WrapDial    func(transport.Dial) transport.Dial // tests only: wraps the connections of Links; nil: nothing does
}

// Network holds this node's connections.
type Network struct {
	Dialer     *transport.Dialer
	Mux        *transport.Mux // the cluster port
	Links      *transport.Links
	Alternates *transport.Links // to the other addresses of peers that have several
	// Slow are for questions whose answers may be long or late: no heartbeat waits for them, or loses its connection.
	Slow       *transport.Links
	Server     transport.Server // answers requests over links of others
	Ports      *controller.Ports
	Redundancy *RedundancyMonitor

	cfg          Config
	paths        *transport.Paths
	callBackLog  text.LogLimiter               // logs calls that were asked for and failed
	revokedCount atomic.Int64                  // nodes whose certificates are revoked
	users        atomic.Pointer[cluster.Users] // as of the newest state
}

// OpenNetwork opens the cluster port. No request is answered yet.
func OpenNetwork(cfg Config) (*Network, error) {
	n := &Network{cfg: cfg, paths: &transport.Paths{Resolve: cfg.Directory.Resolve}}
	deadAfter := func() time.Duration { return 2 * cfg.Timing().RaftHeartbeat }
	n.Dialer = &transport.Dialer{Credentials: cfg.Credentials, Resolve: cfg.Directory.Resolve,
		Recorded: cfg.Directory.RecordedAddresses, Allow: cfg.Allow, Timeout: rpcTimeout, DeadAfter: deadAfter, Paths: n.paths,
		Hosts: cfg.Directory.hosts, Back: n.requestCallBack, Carriers: n.relayCandidates, Detour: func() { n.Ports.Kick() }}
	n.Ports = controller.NewPorts(cfg.Directory.OtherNodes, n.CheckPort, cfg.OnChange)
	dial := func(ctx context.Context, to string) (net.Conn, error) {
		return n.Dialer.Dial(ctx, to, transport.ALPNLease)
	}
	if cfg.WrapDial != nil {
		dial = cfg.WrapDial(dial)
	}
	n.Links, n.Slow = &transport.Links{Back: n.callBack, Dial: dial}, &transport.Links{Back: n.callBack, Dial: dial}
	n.Alternates = &transport.Links{Small: true, Dial: func(ctx context.Context, route string) (net.Conn, error) {
		to, addr, _ := strings.Cut(route, "@")
		return n.Dialer.To(ctx, to, addr, transport.ALPNLease)
	}}
	n.Redundancy = newSpares(n)
	n.Server.Who = func(c net.Conn) (string, bool) {
		id, ok := transport.PeerOf(c)
		return id.Name, ok
	}
	n.Server.Small = cfg.Directory.IsWitness
	transport.Handle(&n.Server, helloRPC, func(context.Context, string, struct{}) (struct{}, error) { return struct{}{}, nil })
	transport.Handle(&n.Server, addressesRPC, func(context.Context, string, struct{}) ([]string, error) {
		return cfg.Directory.localAddresses(), nil
	})
	var err error
	n.Mux, err = transport.Listen(cfg.Directory.localAddresses(),
		transport.Config{Credentials: cfg.Credentials, Allow: cfg.Allow, AllowUser: cfg.AllowUser, Ours: cfg.Directory.IsClusterAddress,
			Log: cfg.Log, DeadAfter: deadAfter, Paths: n.paths, Hosts: cfg.Directory.hosts})
	if err == nil {
		n.Mux.Carry(n.Dialer, cfg.Directory.RelayTargets)
	}
	return n, err
}

// maxRelays bounds the nodes that are asked at a time to carry a connection.
const maxRelays = 2

// relayCandidates are nodes that this one is connected to, and which may reach another one that it does not reach.
func (n *Network) relayCandidates(to string) (out []string) {
	for _, node := range n.cfg.Directory.OtherNodes() {
		if node != to && len(out) < maxRelays && n.Links.Conn(node) != nil {
			out = append(out, node)
		}
	}
	return out
}

// Close ends every connection.
func (n *Network) Close() error {
	n.Links.Close()
	n.Alternates.Close()
	n.Slow.Close()
	if n.Mux == nil {
		return nil
	}
	return n.Mux.Close()
}

// Applied follows each change of the state: it closes the connections of a removed node or user.
func (n *Network) Applied(st cluster.State) {
	users := n.users.Swap(&st.Users)
	if removed := int64(len(st.Revoked)); n.revokedCount.Swap(removed) != removed ||
		users != nil && !maps.Equal(*users, st.Users) {
		n.Mux.Recheck()
	}
}

// AlternateRoutes are the addresses of a node that the connection to it does not use, as NODE@HOST:PORT. Heartbeats go there as
// well: when a network goes silent, a lease ends before its connection is known to be dead.
func (n *Network) AlternateRoutes(node string) (out []string) {
	addrs, used := n.cfg.Directory.RecordedAddresses(node), ""
	if len(addrs) < 2 {
		return nil
	}
	if conn := n.Links.Conn(node); conn != nil {
		used, _, _ = net.SplitHostPort(conn.RemoteAddr().String())
	}
	for _, a := range addrs {
		if host, _, _ := net.SplitHostPort(a); host != used {
			out = append(out, node+"@"+a)
		}
	}
	return out
}

// CheckPort opens a connection to a node and closes it. Where that works, no other node needs to carry any.
func (n *Network) CheckPort(ctx context.Context, node string) error {
	c, err := n.Dialer.Direct(ctx, node, transport.ALPNAPI)
	if err == nil {
		c.Close()
		n.Dialer.Straight(node)
	}
	return err
}

// QueryAddresses returns the addresses (host:port) of another node, as it says itself. A witness has to answer at a new
// first one: `hactl rolling run` reboots the machine that has it.
func (n *Network) QueryAddresses(ctx context.Context, node string) ([]string, error) {
	all, err := transport.Ask(ctx, n.Links, node, addressesRPC, struct{}{}, rpcTimeout)
	if err = cmp.Or(err, config.CheckAddresses(all)); err != nil {
		return nil, err
	}
	if n.cfg.Directory.IsWitness(node) && slices.Index(n.cfg.Directory.RecordedAddresses(node), all[0]) != 0 {
		c, err := n.Dialer.To(ctx, node, all[0], transport.ALPNAPI)
		if err != nil {
			return nil, err
		}
		c.Close()
	}
	return all, nil
}

// EnsureConnected opens a connection to a node that has none to this one.
func (n *Network) EnsureConnected(ctx context.Context, node string) {
	if !n.Server.Called(node) {
		transport.Ask(ctx, n.Links, node, helloRPC, struct{}{}, rpcTimeout)
	}
}

// requestCallBack asks a node to call this one; see wire.Dialer.Back.
func (n *Network) requestCallBack(ctx context.Context, to, alpn string) (*transport.Conn, error) {
	return n.Mux.Await(ctx, to, alpn, func() error { return n.Server.Call(to, alpn) })
}

// callBack opens the connection that a peer has asked for.
func (n *Network) callBack(to, alpn string) {
	ctx, cancel := context.WithTimeout(n.cfg.Ctx, rpcTimeout)
	defer cancel()
	err := n.Mux.CallBack(ctx, n.Dialer, to, alpn)
	if err == nil || n.cfg.Ctx.Err() != nil {
		return
	}
	if unlogged, ok := n.callBackLog.Allow("", time.Now()); ok {
		n.cfg.Log.Warn("calling a node that cannot call this one", "err", err, "unlogged", unlogged)
	}
}
