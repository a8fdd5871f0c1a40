package conns

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/vip/internal/nl"
)

const (
	idlePollInterval = 50 * time.Millisecond

	// clientReactionTime is how long a client may take to continue its request after an interim response, in addition
	// to the round trips. In a TLS handshake it gets handshakeReactionTime, because it has to verify a certificate.
	clientReactionTime, handshakeReactionTime = 50 * time.Millisecond, 250 * time.Millisecond
	// A TLS handshake with its session tickets takes at most this many data segments in each direction.
	handshakeSegmentsIn, handshakeSegmentsOut = 4, 16
	// minResponseSize is in bytes. "100 Continue" and the flow control frames of HTTP/2 are smaller.
	minResponseSize = 64
	// idleTimeout is how long after a response a connection is closed.
	idleTimeout = time.Second
)

// activity is what the kernel knows about the data on a connection.
type activity struct {
	sinceSent, sinceReceived time.Duration // with a resolution of up to 10 ms
	sinceAcknowledged        time.Duration // since the client's latest acknowledgment, with or without data
	roundTrip                time.Duration
	unread, unsent           uint32 // bytes
	unacknowledged           uint32 // bytes, including the unsent ones
	written                  uint64 // bytes
	segmentsIn, segmentsOut  uint32 // only those with data
}

// parseActivity reads a struct inet_diag_msg that is followed by a struct tcp_info (include/uapi/linux/tcp.h). Without
// the latter it returns the zero value, which describes a busy connection.
func parseActivity(msg []byte) activity {
	const msgLen, minInfoLen = 72, 160
	if len(msg) < msgLen {
		return activity{}
	}
	attrs, _ := netlink.UnmarshalAttributes(msg[msgLen:])
	i := slices.IndexFunc(attrs, func(a netlink.Attribute) bool { return a.Type == attrInfo && len(a.Data) >= minInfoLen })
	if i < 0 {
		return activity{}
	}

	info, u32 := attrs[i].Data, binary.NativeEndian.Uint32
	writeQueue := u32(msg[60:])
	return activity{
		unread:            u32(msg[56:]),
		unacknowledged:    writeQueue,
		sinceSent:         time.Duration(u32(info[44:])) * time.Millisecond,
		sinceReceived:     time.Duration(u32(info[52:])) * time.Millisecond,
		sinceAcknowledged: time.Duration(u32(info[56:])) * time.Millisecond,
		roundTrip:         time.Duration(u32(info[68:])) * time.Microsecond,
		written:           binary.NativeEndian.Uint64(info[120:]) + uint64(writeQueue),
		unsent:            u32(info[144:]),
		segmentsIn:        u32(info[152:]),
		segmentsOut:       u32(info[156:]),
	}
}

// isRequestComplete reports whether further data from the client would be a new request. The response may still be
// outstanding.
func (a activity) isRequestComplete() bool {
	clientSentLast := a.sinceReceived < a.sinceSent
	sentOnlyInterimData := a.written < minResponseSize*uint64(a.segmentsOut)
	if clientSentLast || sentOnlyInterimData || a.unread > 0 || a.unsent > 0 {
		return false
	}

	reaction := clientReactionTime
	if a.segmentsIn <= handshakeSegmentsIn {
		reaction = handshakeReactionTime
	}
	return a.sinceSent >= reaction+2*a.roundTrip
}

// isResponseComplete reports whether the client is most probably not waiting for anything.
func (a activity) isResponseComplete() bool {
	// A TLS 1.3 server sends its session tickets after the first request has arrived, and they look like a response.
	if a.segmentsOut <= handshakeSegmentsOut {
		return false
	}

	// If both sides sent in the same clock tick, the request may have come last. A slow response may only be pausing.
	responseTime := a.sinceReceived - a.sinceSent
	if responseTime <= 0 || responseTime >= idleTimeout {
		return false
	}
	return a.unacknowledged == 0 && a.sinceSent >= idleTimeout
}

// CloseIdle lets each connection to a VIP finish its current request, but not begin another one. Call it after DrainTo.
// It runs until ctx is canceled or an error occurs. See "Closing idle connections" in vip/DESIGN.md.
func (f *Forwarder) CloseIdle(ctx context.Context, a netip.Addr) error {
	// The tables of an adopted drain may be those of an earlier version.
	if err := f.Ready(); err != nil {
		return err
	}

	marked := map[Conn]bool{}
	for {
		began := time.Now()
		if err := f.closeIdleOnce(nl.Canonical(a), marked); err != nil {
			return fmt.Errorf("closing idle connections to %s: %w", a, err)
		}

		// With very many connections, the scans must not occupy a whole CPU.
		if !clock.Sleep(ctx, max(idlePollInterval, time.Since(began))) {
			return nil
		}
	}
}

// closeIdleOnce scans the connections. marked holds those that earlier scans have added to the set idleConns.
func (f *Forwarder) closeIdleOnce(a netip.Addr, marked map[Conn]bool) error {
	diag, err := f.conns.openDiag()
	if err != nil {
		return err
	}
	defer diag.Close()
	diag.withActivity = true
	sockets, err := diag.listByAddr(a, 1<<unix.BPF_TCP_ESTABLISHED)
	if err != nil {
		return err
	}

	isRejected, err := f.listRejected(a)
	if err != nil {
		return err
	}

	// A connection is closed only if it was marked before this scan, so no request can have reached the server since.
	var toMark []nftables.SetElement
	var toClose []socket
	for _, s := range sockets {
		switch conn := s.conn(); {
		case conn.Remote.Addr() == a: // A proxy on this node needs the connection for the requests that it is finishing.
		case isRejected[string(conn.Key())]: // The client has lost the connection, which would prolong the drain.
			toClose = append(toClose, s)
		case !s.activity.isRequestComplete():
		case !marked[conn]:
			marked[conn] = true
			toMark = append(toMark, nftables.SetElement{Key: conn.Key(), Timeout: openConnTimeout})
		case s.activity.isResponseComplete():
			toClose = append(toClose, s)
		}
	}

	for batch := range slices.Chunk(toClose, resetBatchSize) {
		_, _ = diag.destroy(batch) // If the kernel cannot do this, the next request still resets the connection.
	}
	if len(toMark) == 0 {
		return nil
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rules.Change(func(c *nftables.Conn) error {
		return changeInChunks(c.SetAddElements, drainTableFor(a).idleConns, toMark)
	})
}

// listRejected returns the keys of the connections whose clients have recently been sent a reset instead of a response.
func (f *Forwarder) listRejected(a netip.Addr) (map[string]bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	elements, err := f.rules.Elements(drainTableFor(a).rejectedConns)
	keys := make(map[string]bool, len(elements))
	for _, e := range elements {
		keys[string(e.Key)] = true
	}
	return keys, err
}
