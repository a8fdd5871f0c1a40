package agent

import (
	"context"
	"net"
	"time"

	"hacluster/internal/agent/mirror"
	"hacluster/internal/peer/transport"
)

// mirrorStall is how long the other member may leave a mirror's stream unread. A receiver reads nothing while it flushes.
const mirrorStall = time.Minute

// buildMirrors creates the component that copies the mirrored directories, and registers its RPC handler.
func (n *Node) buildMirrors() {
	n.mirrors = mirror.NewManager(n.ctx, mirror.Config{
		Node:   n.id.Name,
		Socket: n.cfg.Socket,
		Log:    n.log,
		Wake:   n.waker.Wake,
		Dial: func(ctx context.Context, node string) (net.Conn, error) {
			conn, err := n.network.Dialer.Dial(ctx, node, transport.ALPNMirror)
			if err == nil {
				transport.TolerateStalls(conn, mirrorStall)
			}
			return conn, err
		},
	})
	transport.Handle(&n.network.Server, mirror.CheckRPC, mirror.Check)
	n.addLoops(n.acceptMirrors)
}

// acceptMirrors serves the streams of the other members until the agent stops.
func (n *Node) acceptMirrors(ctx context.Context) {
	defer n.mirrors.Wait()
	listener := n.network.Mux.Listener(transport.ALPNMirror)
	context.AfterFunc(ctx, func() { listener.Close() })
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		peer, isNode := transport.PeerOf(conn)
		if !isNode || n.directory.IsWitness(peer.Name) {
			conn.Close()
			continue
		}
		transport.TolerateStalls(conn, mirrorStall)
		go n.mirrors.Accept(peer.Name, conn)
	}
}

// checkMirror examines a directory on a member, which may be this one.
func (n *Node) checkMirror(ctx context.Context, node string, r mirror.CheckRequest) (mirror.CheckResult, error) {
	if node != n.id.Name {
		return transport.Call(ctx, n.network.Slow, node, mirror.CheckRPC, r, mirror.CheckTimeout)
	}
	ctx, cancel := context.WithTimeout(ctx, mirror.CheckTimeout)
	defer cancel()
	return mirror.Check(ctx, node, r)
}
