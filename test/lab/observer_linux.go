package lab

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ObserveOptions configures an Observer.
type ObserveOptions struct {
	Addrs []netip.Addr // required
}

// dumpInterval is the time between the address dumps that correct for lost events. Dumps run on a separate
// goroutine, because a link change can block them for 15 ms.
const dumpInterval = 20 * time.Millisecond

// eventPollInterval is the longest intended time between reads of the kernel's address events.
const eventPollInterval = 2 * time.Millisecond

// An Observer records which nodes have the given addresses configured. It follows the kernel's address events
// in each namespace and checks them against periodic dumps.
//
// Each pass reads all namespaces until none has events left, and gives these events one timestamp. An address
// that is removed from one node and then added to another therefore never appears as an overlap.
//
// An IPv6 address counts only while it is usable, because tentative and duplicate addresses do not answer.
type Observer struct {
	poll      *poller
	socks     []nodeSockets
	done      chan struct{}
	closeOnce sync.Once
	quit      chan struct{} // closed to stop sampleLoop
	wg        sync.WaitGroup

	dumpMu  sync.Mutex // serializes dumps; acquired before mu
	dumpBuf [32 << 10]byte

	mu       sync.Mutex // guards the fields below
	buf      [32 << 10]byte
	version  map[string]int // number of address events received, by node
	history  ownershipHistory
	held     map[nodeAddr]bool
	lastRead time.Time
	gaps     []samplingGap
	err      error
}

// A samplingGap is an unusually long time in which an instrument took no samples.
type samplingGap struct {
	at     time.Time
	length time.Duration
}

type nodeSockets struct {
	node          string
	events, dumps int // netlink sockets
}

// Observe starts an Observer for all nodes. It runs until the Observer or the lab is closed.
func (l *Lab) Observe(o ObserveOptions) (*Observer, error) {
	if len(o.Addrs) == 0 {
		return nil, errors.New("observing: no address given")
	}
	poll, err := newPoller(eventPollInterval)
	if err != nil {
		return nil, fmt.Errorf("observing: %w", err)
	}
	ob := &Observer{poll: poll, done: make(chan struct{}), held: map[nodeAddr]bool{},
		version: map[string]int{}, quit: make(chan struct{}), lastRead: time.Now()}
	ob.history.addrs = slices.Clone(o.Addrs)
	for _, n := range l.nodes {
		s := nodeSockets{node: n.Name, events: -1, dumps: -1}
		err := n.Do(s.open)
		ob.socks = append(ob.socks, s)
		if err == nil {
			err = poll.add(s.events, unix.EPOLLIN)
		}
		if err != nil {
			ob.closeSockets()
			return nil, fmt.Errorf("observing node %s: %w", n.Name, err)
		}
	}
	l.addObserver(ob)
	ob.readEvents()
	ob.sampleAll()
	onInstrumentThread(ob.loop)
	ob.wg.Go(ob.sampleLoop)
	l.onClose(ob.Close)
	return ob, nil
}

func (s *nodeSockets) open() (err error) {
	const kind = unix.SOCK_RAW | unix.SOCK_CLOEXEC
	if s.events, err = unix.Socket(unix.AF_NETLINK, kind|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE); err != nil {
		return err
	}
	// The buffer must hold a burst that arrives while this process waits for the CPU.
	_ = unix.SetsockoptInt(s.events, unix.SOL_SOCKET, unix.SO_RCVBUF, 1<<20)
	groups := uint32(1<<(unix.RTNLGRP_IPV4_IFADDR-1) | 1<<(unix.RTNLGRP_IPV6_IFADDR-1))
	if err = unix.Bind(s.events, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups}); err != nil {
		return err
	}
	if s.dumps, err = unix.Socket(unix.AF_NETLINK, kind, unix.NETLINK_ROUTE); err != nil {
		return err
	}
	return unix.Bind(s.dumps, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
}

func (ob *Observer) loop() {
	defer close(ob.done)
	for {
		if _, _, stop := ob.poll.wait(); stop {
			return
		}
		ob.readEvents()
	}
}

func (ob *Observer) sampleLoop() {
	tick := time.NewTicker(dumpInterval)
	defer tick.Stop()
	for {
		select {
		case <-ob.quit:
			return
		case <-tick.C:
			ob.sampleAll()
		}
	}
}

// readEvents processes all pending address events.
func (ob *Observer) readEvents() {
	ob.mu.Lock()
	defer ob.mu.Unlock()
	ob.readEventsLocked()
}

func (ob *Observer) readEventsLocked() {
	now := time.Now()
	if gap := now.Sub(ob.lastRead); gap > eventPollInterval*3/2 {
		ob.gaps = append(ob.gaps, samplingGap{now, gap})
	}
	ob.lastRead = now
	for again := true; again; {
		again = false
		for _, s := range ob.socks {
			for {
				n, err := unix.Read(s.events, ob.buf[:])
				if err != nil {
					break // The socket is empty, or events were lost (ENOBUFS) and the next dump corrects the state.
				}
				again = true
				ob.version[s.node]++
				ob.applyEvents(s.node, ob.buf[:n], now)
			}
		}
	}
}

// sampleAll dumps the addresses of each node and corrects the state that was derived from events.
func (ob *Observer) sampleAll() {
	ob.dumpMu.Lock()
	defer ob.dumpMu.Unlock()
	for _, s := range ob.socks {
		ob.mu.Lock()
		ob.readEventsLocked()
		version := ob.version[s.node]
		ob.mu.Unlock()
		found, err := ob.dump(s)
		ob.mu.Lock()
		ob.readEventsLocked()
		switch {
		case err != nil:
			ob.err = errors.Join(ob.err, fmt.Errorf("sampling node %s: %w", s.node, err))
		case ob.version[s.node] == version: // Otherwise the dump may be older than the latest event.
			for _, a := range ob.history.addrs {
				ob.setHeld(s.node, a, slices.Contains(found, a), ob.lastRead)
			}
		}
		ob.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// applyEvents records the address changes in a buffer of netlink messages from one node.
func (ob *Observer) applyEvents(node string, b []byte, now time.Time) {
	forEachAddrMessage(b, func(kind uint16, a netip.Addr, usable bool) {
		ob.setHeld(node, a, kind == unix.RTM_NEWADDR && usable, now)
	})
}

func (ob *Observer) setHeld(node string, a netip.Addr, held bool, now time.Time) {
	k := nodeAddr{node, a}
	if !slices.Contains(ob.history.addrs, a) || ob.held[k] == held {
		return
	}
	ob.held[k] = held
	ob.history.events = append(ob.history.events, HoldEvent{At: now, Node: node, Addr: a, Held: held})
}

// setReachable records whether clients can reach a node from the given time on.
func (ob *Observer) setReachable(node string, reachable bool, at time.Time) {
	ob.mu.Lock()
	defer ob.mu.Unlock()
	e := HoldEvent{At: at, Node: node, Reachable: reachable}
	i := len(ob.history.events)
	for i > 0 && ob.history.events[i-1].At.After(at) {
		i--
	}
	ob.history.events = slices.Insert(ob.history.events, i, e)
}

// dump returns those of the observed addresses that are usable on a node.
func (ob *Observer) dump(s nodeSockets) (found []netip.Addr, err error) {
	var req [unix.SizeofNlMsghdr + unix.SizeofIfAddrmsg]byte
	h := (*unix.NlMsghdr)(unsafe.Pointer(&req[0]))
	h.Len = uint32(len(req))
	h.Type = unix.RTM_GETADDR
	h.Flags = unix.NLM_F_REQUEST | unix.NLM_F_DUMP
	if _, err := unix.Write(s.dumps, req[:]); err != nil {
		return nil, err
	}
	for done := false; !done; {
		n, err := unix.Read(s.dumps, ob.dumpBuf[:])
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return nil, err
		}
		done = forEachAddrMessage(ob.dumpBuf[:n], func(_ uint16, a netip.Addr, usable bool) {
			if usable && slices.Contains(ob.history.addrs, a) {
				found = append(found, a)
			}
		})
	}
	return found, nil
}

// forEachAddrMessage calls f for each RTM_NEWADDR and RTM_DELADDR message in b. usable is false for a
// tentative or duplicate IPv6 address. The result is true at the end of a dump and for malformed input.
func forEachAddrMessage(b []byte, f func(kind uint16, a netip.Addr, usable bool)) (done bool) {
	for len(b) >= unix.SizeofNlMsghdr {
		size := int(binary.NativeEndian.Uint32(b))
		kind := binary.NativeEndian.Uint16(b[4:])
		if size < unix.SizeofNlMsghdr || size > len(b) {
			return true
		}
		switch kind {
		case unix.NLMSG_DONE, unix.NLMSG_ERROR:
			return true
		case unix.RTM_NEWADDR, unix.RTM_DELADDR:
			if body := b[unix.SizeofNlMsghdr:size]; len(body) >= unix.SizeofIfAddrmsg {
				flags, local, address := parseAddrMessage(body)
				// Prefer IFA_LOCAL, because IFA_ADDRESS is the peer on a point-to-point link.
				a := cmp.Or(local, address)
				if a.IsValid() {
					f(kind, a, flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == 0)
				}
			}
		}
		b = b[min(len(b), netlinkAlign(size)):]
	}
	return false
}

// parseAddrMessage parses a struct ifaddrmsg and its attributes, see rtnetlink(7).
func parseAddrMessage(body []byte) (flags uint32, local, address netip.Addr) {
	flags = uint32(body[2])
	for at := body[unix.SizeofIfAddrmsg:]; len(at) >= 4; {
		size, typ := int(binary.NativeEndian.Uint16(at)), binary.NativeEndian.Uint16(at[2:])
		if size < 4 || size > len(at) {
			return flags, local, address
		}
		switch v := at[4:size]; typ {
		case unix.IFA_LOCAL:
			local, _ = netip.AddrFromSlice(v)
		case unix.IFA_ADDRESS:
			address, _ = netip.AddrFromSlice(v)
		case unix.IFA_FLAGS: // These 32 bits supersede the 8 bits in the header.
			if len(v) == 4 {
				flags = binary.NativeEndian.Uint32(v)
			}
		}
		at = at[min(len(at), netlinkAlign(size)):]
	}
	return flags, local, address
}

// Report returns which nodes held the addresses between since and now. An error means that a dump failed and
// the report is invalid.
func (ob *Observer) Report(since time.Time) (OwnershipReport, error) {
	select {
	case <-ob.done:
	default:
		ob.sampleAll()
	}
	ob.mu.Lock()
	defer ob.mu.Unlock()
	r := ob.history.report(since, ob.lastRead)
	for _, g := range ob.gaps {
		if !g.at.Before(since) {
			r.LongestGap = max(r.LongestGap, g.length)
		}
	}
	return r, ob.err
}

// Close stops the observer. Report can still be called afterward.
func (ob *Observer) Close() error {
	ob.closeOnce.Do(func() {
		close(ob.quit)
		ob.wg.Wait()
		ob.poll.stop()
		<-ob.done
		ob.dumpMu.Lock()
		defer ob.dumpMu.Unlock()
		ob.mu.Lock()
		defer ob.mu.Unlock()
		ob.closeSockets()
	})
	return nil
}

func (ob *Observer) closeSockets() {
	for _, s := range ob.socks {
		for _, fd := range []int{s.events, s.dumps} {
			if fd >= 0 {
				unix.Close(fd)
			}
		}
	}
	ob.socks = nil
	ob.poll.close()
}

// netlinkAlign rounds size up to the 4-byte alignment of netlink messages and attributes.
func netlinkAlign(size int) int { return (size + 3) &^ 3 }
