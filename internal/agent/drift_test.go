package agent

import (
	"context"
	"net"
	"testing"
	"time"

	"hacluster/internal/agent/members"
	"hacluster/internal/app/drift"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/transport"
)

// Reading a large file can time out, which closes the connection. That must not be the connection of the
// heartbeats.
func TestDriftTimeoutKeepsHeartbeatConnection(t *testing.T) {
	hello := transport.Method[struct{}, struct{}]{Name: "hello"}
	other := &transport.Server{Authenticate: func(net.Conn) (string, bool) { return "n1", true }}
	transport.Handle(other, hello, func(context.Context, string, struct{}) (struct{}, error) { return struct{}{}, nil })
	transport.Handle(other, filesRPC, func(ctx context.Context, _ string, _ drift.Request) (a drift.Response, err error) {
		<-ctx.Done()
		return a, ctx.Err()
	})
	dial := func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go other.ServeConn(t.Context(), far)
		return near, nil
	}
	n := &members.Network{Links: &transport.Client{Dial: dial}, Alternates: &transport.Client{},
		Slow: &transport.Client{Dial: dial}, Dialer: &transport.Dialer{}}
	defer n.Close()
	if _, err := transport.Call(t.Context(), n.Links, "n2", hello, struct{}{}, time.Minute); err != nil {
		t.Fatal(err)
	}
	heartbeats := n.Links.Conn("n2")
	f := newDriftChecker(&Node{id: identity.Identity{Name: "n1"}, network: n})
	if _, err := transport.Call(t.Context(), f.links, "n2", filesRPC, drift.Request{}, 20*time.Millisecond); err == nil {
		t.Error("a node that does not answer has answered")
	}
	if n.Links.Conn("n2") != heartbeats {
		t.Error("the connection of the heartbeats has ended")
	}
}
