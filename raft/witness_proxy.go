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
type witnessProxy struct {
	log      hclog.Logger
	listener chanStreamLayer
	trans    *hraft.NetworkTransport // decodes the requests of witnesses
	requests chan hraft.RPC          // read by the library

	isDiskHung func() bool
}

// newWitnessProxy returns a proxy that stops when ctx is done. It forwards nothing until run is called.
func newWitnessProxy(ctx context.Context, log hclog.Logger, isDiskHung func() bool) *witnessProxy {
	p := &witnessProxy{log: log, listener: chanStreamLayer{ctx, make(chan net.Conn)}, requests: make(chan hraft.RPC)}
	p.isDiskHung = isDiskHung
	p.trans = hraft.NewNetworkTransportWithConfig(&hraft.NetworkTransportConfig{Logger: hclog.NewNullLogger(),
		Stream: p.listener})
	context.AfterFunc(ctx, func() { p.trans.Close() })
	return p
}

// addConn takes ownership of a connection from a witness.
func (p *witnessProxy) addConn(c net.Conn) {
	select {
	case p.listener.conns <- c:
	case <-p.listener.ctx.Done():
		c.Close()
	}
}

// run forwards the requests from members that pass checkMember, and the valid requests from witnesses.
func (p *witnessProxy) run(members <-chan hraft.RPC, checkMember func(command any) error, validator backfillValidator) {
	for {
		select {
		case <-p.listener.ctx.Done():
			return
		case rpc := <-members:
			if err := checkMember(rpc.Command); err != nil {
				rpc.Respond(nil, err)
				continue
			}
			p.forward(rpc, members)
		case rpc := <-p.trans.Consumer():
			var err error
			if rpc.Command, err = validator.sanitize(rpc.Command); err == nil {
				p.forward(rpc, members)
				continue
			}
			if !errors.Is(err, errNotNeeded) {
				p.log.Error("rejected log entries from a witness; if no leader is elected, start the other members", "error", err)
			}
			rpc.Respond(nil, err)
		}
	}
}

// forward passes a request to the library and waits for the response, so that the next request is validated
// against the updated log.
//
// The library may wait for the disk for days. All further requests are rejected in that time, because each one would
// keep a connection open.
func (p *witnessProxy) forward(rpc hraft.RPC, members <-chan hraft.RPC) {
	if p.isDiskHung() {
		rpc.Respond(nil, errDiskHung)
		return
	}
	replyTo := rpc.RespChan
	response := make(chan hraft.RPCResponse, 1)
	rpc.RespChan = response

	library := p.requests
	for {
		var fromMembers, fromWitnesses <-chan hraft.RPC
		if p.isDiskHung() {
			fromMembers, fromWitnesses = members, p.trans.Consumer()
		}
		select {
		case library <- rpc:
			library = nil
		case a := <-response:
			replyTo <- a // The library's channel is buffered.
			return
		case other := <-fromMembers:
			other.Respond(nil, errDiskHung)
		case other := <-fromWitnesses:
			other.Respond(nil, errDiskHung)
		case <-time.After(diskHangTimeout):
		case <-p.listener.ctx.Done():
			return
		}
	}
}

// chanStreamLayer is an accept-only hraft.StreamLayer that takes its connections from a channel.
type chanStreamLayer struct {
	ctx   context.Context
	conns chan net.Conn
}

func (l chanStreamLayer) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (chanStreamLayer) Dial(hraft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}
func (chanStreamLayer) Close() error   { return nil }
func (chanStreamLayer) Addr() net.Addr { return &net.TCPAddr{} }
