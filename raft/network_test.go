package raft

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// memNetwork connects nodes by name with net.Pipe, so that a cluster can run on the fake clock of synctest.
type memNetwork struct {
	down atomic.Bool // no new connections

	mu        sync.Mutex
	listeners map[string]*memListener
}

// attach connects a node to the network, replacing any earlier node of that name.
func (n *memNetwork) attach(cfg *Config) {
	ctx, cancel := context.WithCancel(context.Background())
	ln := &memListener{chanStreamLayer: chanStreamLayer{ctx: ctx, conns: make(chan net.Conn)}, cancel: cancel}
	cfg.Listener = ln
	cfg.Dialer = memDialer{network: n, from: cfg.Name}
	cfg.peerName = func(c net.Conn) string { return c.(memConn).peer }
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[cfg.Name] = ln
}

type memListener struct {
	chanStreamLayer
	cancel context.CancelFunc
}

func (l *memListener) Close() error {
	l.cancel()
	return nil
}

type memConn struct {
	net.Conn
	peer string
}

type memDialer struct {
	network *memNetwork
	from    string
}

func (d memDialer) Dial(ctx context.Context, node, _ string) (net.Conn, error) {
	d.network.mu.Lock()
	ln := d.network.listeners[node]
	d.network.mu.Unlock()
	if ln == nil || d.network.down.Load() {
		return nil, errors.New("unreachable node")
	}
	client, server := net.Pipe()
	select {
	case ln.conns <- memConn{Conn: server, peer: d.from}:
		return client, nil
	case <-ln.ctx.Done():
		return nil, errors.New("connection refused")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

type fixedDialPolicy struct{ leader bool }

func (p fixedDialPolicy) isDialingAsLeader() bool  { return p.leader }
func (fixedDialPolicy) dialTimeout() time.Duration { return time.Minute }
