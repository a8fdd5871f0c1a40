package raft

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"
)

// witnessProxy validates requests from witnesses and merges them with the requests from members.
//
// The library trusts every sender, but a witness may be compromised. Each request is validated completely
// before the library sees it, because a request that failed halfway would leave the library inconsistent with
// the log on disk.
type Door struct {
	log      hclog.Logger
	line     line
	trans    *hraft.NetworkTransport // decodes the requests of witnesses
	requests chan hraft.RPC
}

// newWitnessProxy returns a proxy that stops when ctx is done. It forwards nothing until run is called.
func NewDoor(ctx context.Context, log hclog.Logger) *Door {
	d := &Door{log: log, line: line{ctx, make(chan net.Conn)}, requests: make(chan hraft.RPC)}
	d.trans = hraft.NewNetworkTransportWithConfig(&hraft.NetworkTransportConfig{Logger: hclog.NewNullLogger(),
		Stream: d.line})
	context.AfterFunc(ctx, func() { d.trans.Close() })
	return d
}

// addConn takes ownership of a connection from a witness.
func (d *Door) Admit(c net.Conn) {
	select {
	case d.line.conns <- c:
	case <-d.line.ctx.Done():
		c.Close()
	}
}

// Requests is what the library reads, as hraft.Transport.Consumer.
func (d *Door) Requests() <-chan hraft.RPC { return d.requests }

// run forwards all requests from members and the valid requests from witnesses.
func (d *Door) Loop(members <-chan hraft.RPC, this Member) {
	for {
		select {
		case <-d.line.ctx.Done():
			return
		case rpc := <-members:
			d.pass(rpc)
		case rpc := <-d.trans.Consumer():
			var err error
			if rpc.Command, err = this.Check(rpc.Command); err == nil {
				d.pass(rpc)
				continue
			}
			if !errors.Is(err, errNeedless) {
				d.log.Error("entries of a witness were refused; if no leader comes, start the other members", "error", err)
			}
			rpc.Respond(nil, err)
		}
	}
}

// forward passes a request to the library and waits for the response, so that the next request is validated
// against the updated log.
func (d *Door) pass(rpc hraft.RPC) {
	asker, answer := rpc.RespChan, make(chan hraft.RPCResponse, 1)
	rpc.RespChan = answer
	select {
	case d.requests <- rpc:
	case <-d.line.ctx.Done():
	}
	select {
	case a := <-answer:
		asker <- a // The library's channel is buffered.
	case <-d.line.ctx.Done():
	}
}

// chanStreamLayer is an accept-only hraft.StreamLayer that takes its connections from a channel.
type line struct {
	ctx   context.Context
	conns chan net.Conn
}

func (l line) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (line) Dial(hraft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}
func (line) Close() error   { return nil }
func (line) Addr() net.Addr { return &net.TCPAddr{} }
