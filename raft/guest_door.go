// This file stands between a witness that hands entries over and the Raft library of a member. The library trusts
// whoever sends entries, and a witness may be stolen. So each of its requests is checked whole before the library sees
// it: one that failed halfway would leave the library and the log on disk at odds. See ../DESIGN.md, Witnesses.

package raft

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"
)

// Door joins the requests of witnesses with those of members.
type Door struct {
	log      hclog.Logger
	line     line
	trans    *hraft.NetworkTransport // reads the requests of witnesses
	requests chan hraft.RPC
}

// NewDoor makes a Door that ends with ctx. Nothing passes it before Loop runs.
func NewDoor(ctx context.Context, log hclog.Logger) *Door {
	d := &Door{log: log, line: line{ctx, make(chan net.Conn)}, requests: make(chan hraft.RPC)}
	d.trans = hraft.NewNetworkTransportWithConfig(&hraft.NetworkTransportConfig{Logger: hclog.NewNullLogger(),
		Stream: d.line})
	context.AfterFunc(ctx, func() { d.trans.Close() })
	return d
}

// Admit takes over the connection of a witness.
func (d *Door) Admit(c net.Conn) {
	select {
	case d.line.conns <- c:
	case <-d.line.ctx.Done():
		c.Close()
	}
}

// Requests is what the library reads, as hraft.Transport.Consumer.
func (d *Door) Requests() <-chan hraft.RPC { return d.requests }

// Loop passes on what members ask, and what witnesses may ask of this node.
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

// pass also waits for the answer, so that the next request is checked against the log that it will meet.
func (d *Door) pass(rpc hraft.RPC) {
	asker, answer := rpc.RespChan, make(chan hraft.RPCResponse, 1)
	rpc.RespChan = answer
	select {
	case d.requests <- rpc:
	case <-d.line.ctx.Done():
	}
	select {
	case a := <-answer:
		asker <- a // the library's channel has room for it
	case <-d.line.ctx.Done():
	}
}

// line is a hraft.StreamLayer of connections that were accepted elsewhere.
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
