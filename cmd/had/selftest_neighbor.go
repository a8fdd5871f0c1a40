package main

// The neighbor check imitates a failover as a client sees it. The tested machine connects to the neighbor, so it
// needs no firewall rule. They exchange three JSON messages:
//
//  1. The tested machine sends the test address and its own MAC address.
//  2. The neighbor caches a wrong MAC address for the test address, and replies. The tested machine then adds and
//     announces the address.
//  3. The neighbor replies again when its cache has the right MAC address, or after learnTimeout. It never sends a
//     packet to the test address, so only an announcement can correct the cache.
//
// The connection is not authenticated. The neighbor therefore changes only the cache entry of the unused address on
// its own command line.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"hacluster/internal/base/clock"
)

const (
	learnTimeout = 10 * time.Second
	// maxLearnTime is the longest acceptable time from adding the address until the neighbor has learned it.
	maxLearnTime = time.Second
	// cacheLockTime exceeds the time for which Linux refuses to overwrite a new cache entry (locktime in arp(7)).
	cacheLockTime = 1200 * time.Millisecond
	// neighborTimeout limits the whole conversation.
	neighborTimeout      = 3 * learnTimeout
	announcementInterval = 250 * time.Millisecond
	maxNeighborBytes     = 4096
)

// previousOwnerMAC is a locally administered address that stands for the previous owner of the VIP.
var previousOwnerMAC = net.HardwareAddr{0x02, 0, 0, 0, 0, 0x01}

type neighborRequest struct {
	Address netip.Addr `json:"address"`
	MAC     string     `json:"mac"`
}

type neighborReply struct {
	Error   string `json:"error,omitempty"`
	Learned bool   `json:"learned,omitempty"`
}

// neighborConn exchanges the messages of the neighbor check.
type neighborConn struct {
	*json.Encoder
	*json.Decoder
}

// newNeighborConn wraps conn, and closes it when ctx is canceled.
func newNeighborConn(ctx context.Context, conn net.Conn) neighborConn {
	context.AfterFunc(ctx, func() { conn.Close() })
	return neighborConn{json.NewEncoder(conn), json.NewDecoder(io.LimitReader(conn, maxNeighborBytes))}
}

func (c neighborConn) readReply() (reply neighborReply, err error) {
	if err := c.Decode(&reply); err != nil {
		return reply, skipReason(fmt.Sprintf("failed to read the reply of the neighbor: %v", err))
	}
	if reply.Error != "" {
		return reply, skipReason(fmt.Sprintf("the neighbor reported an error: %q", reply.Error))
	}
	return reply, nil
}

// checkNeighbor measures how long the neighbor keeps a wrong MAC address for the VIP after this machine has added it.
func (cmd *selftest) checkNeighbor(ctx context.Context) finding {
	if cmd.neighbor == "" {
		return finding{err: skipReason(fmt.Sprintf("run \"had selftest --listen %s\" on a second machine, and add "+
			"--neighbor with the address of that machine", cmd.spec.Address))}
	}
	ctx, cancel := context.WithTimeout(ctx, neighborTimeout)
	defer cancel()
	link, err := cmd.network.VIPs.Resolve(cmd.spec)
	if err != nil {
		return finding{err: err}
	}
	conn, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, "tcp", cmd.neighbor)
	if err != nil {
		return finding{err: skipReason(fmt.Sprintf("failed to connect to the neighbor: %v. Check that it runs "+
			"\"had selftest --listen %s\" and that its firewall allows the port", err, cmd.spec.Address))}
	}
	neighbor := newNeighborConn(ctx, conn)
	if err := neighbor.Encode(neighborRequest{cmd.spec.Address.Addr(), link.MAC.String()}); err != nil {
		return finding{err: skipReason(fmt.Sprintf("failed to send the request to the neighbor: %v", err))}
	}
	if _, err := neighbor.readReply(); err != nil {
		return finding{err: err}
	}

	began := time.Now()
	if err := cmd.network.VIPs.Add(cmd.spec, neighborTimeout); err != nil {
		return finding{err: err}
	}
	announced := make(chan error, 1)
	go func() { announced <- cmd.announceRepeatedly(ctx) }()
	reply, replyErr := neighbor.readReply()
	took := time.Since(began).Round(time.Millisecond)
	cancel()
	if err := errors.Join(<-announced, cmd.network.VIPs.Remove(cmd.spec)); err != nil {
		return finding{err: err}
	}
	if replyErr != nil {
		return finding{err: replyErr}
	}
	return judgeLearning(reply.Learned, took)
}

func (cmd *selftest) announceRepeatedly(ctx context.Context) error {
	for {
		if err := cmd.network.ARP.Announce(cmd.spec); err != nil {
			return err
		}
		if !clock.Sleep(ctx, announcementInterval) {
			return nil
		}
	}
}

func judgeLearning(learned bool, took time.Duration) finding {
	if !learned {
		return finding{err: fmt.Errorf("the neighbor did not learn the MAC address of this machine within %v",
			learnTimeout)}
	}
	f := finding{seen: fmt.Sprintf("after %v", took), measurements: map[string]int64{"learned_ms": took.Milliseconds()}}
	if took > maxLearnTime {
		f.err = fmt.Errorf("the neighbor learned the address only after %v (limit: %v)", took, maxLearnTime)
	}
	return f
}

// actAsNeighbor implements --listen. It returns after one complete check.
func (cmd *selftest) actAsNeighbor(ctx context.Context, port string) error {
	l, err := net.Listen("tcp", net.JoinHostPort("", port))
	if err != nil {
		return fmt.Errorf("%w\n  what to do: choose another port with --port on both machines", err)
	}
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	fmt.Fprintf(cmd.progress, "Waiting on TCP port %s. On the machine that you want to test, run:\n"+
		"  had selftest --neighbor ADDRESS-OF-THIS-MACHINE --port %[1]s %s\n", port, cmd.spec.Address)
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		if done, err := cmd.serveNeighborCheck(ctx, conn); done {
			return err
		}
	}
}

// serveNeighborCheck handles one connection. done is false if the connection had no valid request, as in a port scan.
func (cmd *selftest) serveNeighborCheck(ctx context.Context, conn net.Conn) (done bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, neighborTimeout)
	defer cancel()
	tested := newNeighborConn(ctx, conn)
	var request neighborRequest
	if err := tested.Decode(&request); err != nil {
		return false, nil
	}
	if request.Address != cmd.spec.Address.Addr() {
		return false, tested.Encode(neighborReply{Error: fmt.Sprintf("the test address must be %s", cmd.spec.Address)})
	}
	learned, err := cmd.watchCache(ctx, tested, request.MAC)
	if err != nil {
		_ = tested.Encode(neighborReply{Error: err.Error()}) // The error is also printed here.
		return true, err
	}
	if !learned {
		fmt.Fprintf(cmd.progress, "This machine did not learn the address from %s.\n", conn.RemoteAddr())
		return true, silentExit(exitFailed)
	}
	fmt.Fprintf(cmd.progress, "This machine learned the address from %s.\n", conn.RemoteAddr())
	return true, nil
}

// watchCache performs steps 2 and 3, and removes the cache entry afterwards.
func (cmd *selftest) watchCache(ctx context.Context, tested neighborConn, wantMAC string) (learned bool, err error) {
	link, err := cmd.network.VIPs.Resolve(cmd.spec)
	if err != nil {
		return false, err
	}
	entry := cmd.network.VIPs.CacheEntry(link, cmd.spec.Address.Addr())
	defer entry.Delete() // A leftover entry for an unused address is harmless.
	if err := entry.SetStale(previousOwnerMAC); err != nil {
		return false, fmt.Errorf("changing the neighbor cache: %w", err)
	}
	if !clock.Sleep(ctx, cacheLockTime) {
		return false, ctx.Err()
	}
	if err := tested.Encode(neighborReply{}); err != nil {
		return false, err
	}
	for began := time.Now(); !learned && time.Since(began) < learnTimeout; {
		if !clock.Sleep(ctx, 5*time.Millisecond) {
			return false, ctx.Err()
		}
		mac, err := entry.MAC()
		if err != nil {
			return false, fmt.Errorf("reading the neighbor cache: %w", err)
		}
		learned = mac.String() == wantMAC
	}
	return learned, tested.Encode(neighborReply{Learned: learned})
}
