package lab

import (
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

// ObserveOptions describes what to watch.
type ObserveOptions struct {
	Addrs []netip.Addr // required
}

// dumpInterval is the period of the dumps that back the events up. They run on a goroutine of their own: a dump may
// wait for a lock that a link change holds for 15 ms.
const dumpInterval = 20 * time.Millisecond

// eventPollInterval is the longest time between two looks at the kernel's events.
const eventPollInterval = 2 * time.Millisecond

// Observer watches which nodes hold the given addresses, by the kernel's own address events in each namespace, backed
// up by samples. One thread reads all namespaces: what it sees in one go gets one timestamp, and it reads every
// namespace again until all are empty, so that "released here, then added there" is never read the wrong way round.
//
// An IPv6 address counts as held once it is usable: tentative and duplicate ones do not answer.
type Observer struct {
	poll      *poller
	socks     []nodeSockets
	done      chan struct{}
	closeOnce sync.Once
	quit      chan struct{} // ends the sampler
	wg        sync.WaitGroup

	dumpMu  sync.Mutex // one dump at a time; taken before mu
	dumpBuf [32 << 10]byte

	mu       sync.Mutex // guards the rest
	buf      [32 << 10]byte
	version  map[string]int // address events seen, by node
	history  ownershipHistory
	held     map[nodeAddr]bool
	lastRead time.Time
	gaps     []samplingGap // gaps between looks worth remembering
	err      error
}

// samplingGap is a time in which the observer was not looking, clearly longer than its period.
type samplingGap struct {
	at     time.Time
	length time.Duration
}

type nodeSockets struct {
	node          string
	events, dumps int // netlink sockets: subscription, and dump requests
}

// Observe starts an observer over all nodes. Close ends it, at the latest Lab.Close does.
func (l *Lab) Observe(o ObserveOptions) (*Observer, error) {
	if len(o.Addrs) == 0 {
		return nil, errors.New("observing: no address given")
	}
	poll, err := newPoller(unix.NsecToTimespec(int64(eventPollInterval)))
	if err != nil {
		return nil, fmt.Errorf("observing: %w", err)
	}
	ob := &Observer{poll: poll, done: make(chan struct{}), held: map[nodeAddr]bool{},
		version: map[string]int{}, quit: make(chan struct{}), lastRead: time.Now()}
	ob.history.addrs = slices.Clone(o.Addrs)
	for _, n := range l.nodes {
		s := nodeSockets{node: n.Name, events: -1, dumps: -1}
		err := n.Do(func() (err error) { return s.open() })
		ob.socks = append(ob.socks, s)
		if err == nil {
			err = poll.add(s.events, unix.EPOLLIN)
		}
		if err != nil {
			ob.closeSockets()
			return nil, fmt.Errorf("observing node %s: %w", n.Name, err)
		}
	}
	l.onAnswering(ob.setReachable)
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
	// Room for a burst while this process waits for the processor.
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

// readEvents reads all events there are.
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
					break // nothing more; or events were lost (ENOBUFS), which the samples put right
				}
				again = true
				ob.version[s.node]++
				ob.applyEvents(s.node, ob.buf[:n], now)
			}
		}
	}
}

// sampleAll compares a dump of each namespace with what the events told.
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
		case ob.version[s.node] == version: // else the dump may be older than the newest event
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

// applyEvents applies address events of one node.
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

// setReachable learns from the lab which nodes clients can hear.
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

// dump asks a namespace which of the observed addresses it has.
func (ob *Observer) dump(s nodeSockets) (found []netip.Addr, err error) {
	var req [unix.SizeofNlMsghdr + unix.SizeofIfAddrmsg]byte
	h := (*unix.NlMsghdr)(unsafe.Pointer(&req[0]))
	h.Len, h.Type, h.Flags = uint32(len(req)), unix.RTM_GETADDR, unix.NLM_F_REQUEST|unix.NLM_F_DUMP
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

// forEachAddrMessage walks rtnetlink messages and calls f for each RTM_NEWADDR and RTM_DELADDR; usable is false for an IPv6
// address in duplicate detection or found duplicate. It returns true at the end of a dump, and on garbage.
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
				a := local // IPv4: IFA_ADDRESS is the peer's on point-to-point links
				if !a.IsValid() {
					a = address
				}
				if a.IsValid() {
					f(kind, a, flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == 0)
				}
			}
		}
		b = b[min(len(b), (size+3)&^3):]
	}
	return false
}

// parseAddrMessage reads a struct ifaddrmsg and its attributes (rtnetlink(7)).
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
		case unix.IFA_FLAGS: // 32 bits, supersedes the 8 bits of the header
			if len(v) == 4 {
				flags = binary.NativeEndian.Uint32(v)
			}
		}
		at = at[min(len(at), (size+3)&^3):]
	}
	return flags, local, address
}

// Report tells who held what from since until now. An error says that the observer went blind and the report is worth
// nothing.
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

// Close ends the observer; Report still works on what was seen until then.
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
