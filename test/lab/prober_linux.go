package lab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ProbeOptions configures a Prober.
type ProbeOptions struct {
	Addrs    []netip.Addr  // required; must be on the first network
	Interval time.Duration // time between rounds of probes; default 4ms
}

// A Prober detects split brain as clients experience it: by which nodes answer for an address, regardless of
// which nodes have it configured. In each round it sends an ARP request or neighbor solicitation from the
// client's namespace to each node's MAC address. Some rounds add an echo request or a broadcast ARP request.
// A frozen node still answers, because its kernel runs. A node whose filter blocks the address, or that
// clients cannot reach, does not.
//
// An answer proves that the node was answering at some moment between the sending of the probe and the
// arrival of the answer. Answers at most five rounds apart form a streak, which proves the interval from the
// first arrival to the last sending. An overlap is the intersection of such intervals from two nodes, or a
// single answer that lies entirely within another node's interval. As a result:
//   - A clean switchover measures exactly 0, however long frames are delayed.
//   - An overlap is never overstated. It is understated by up to one round, or two if only echo requests are
//     answered.
//   - An overlap shorter than one round plus one round trip may be missed.
//
// Probes use source addresses that nothing else uses, and answers go to the prober's own MAC addresses.
// Probing therefore never updates the client's neighbor cache.
type Prober struct {
	opts          ProbeOptions
	fd            int
	ifIndex       int
	nodes         []*Node
	nodeByMAC     map[[6]byte]string
	poll          *poller
	done          chan struct{}
	closeOnce     sync.Once
	start         time.Time
	echoID        uint16
	primingFrames [][]byte // put the prober into each node's neighbor cache
	toLink        *unix.SockaddrLinklayer

	mu            sync.Mutex // guards the fields below
	seq           int
	sent          [probeSlots]time.Duration // send time of each round, indexed by seq % probeSlots
	broadcastSent [probeSlots]bool          // whether the round included a broadcast request
	answers       answerLog
	gaps          []samplingGap
	err           error
}

const (
	probeSlots           = 512         // sequence numbers wrap after 2s at the default interval
	answerTimeout        = time.Second // later answers are ignored
	roundsPerEcho        = 2           // not every round, to save CPU time
	roundsPerBroadcast   = 5
	roundsPerPriming     = 50
	maxStreakGapRounds   = 5
	echoSourceHost       = 251 // host part of the source address of echo requests
	requestSourceHost    = 250 // host part of the source address of broadcast ARP requests
	echoSourceHost6      = 0x2fb
	requestSourceHost6   = 0x2fa      // source of neighbor solicitations
	probeMACPrefix       = 0x0218fd00 // first four bytes of the addresses from probeMAC
	broadcastFlag        = 1 << 15    // marks the sequence number of a broadcast request
	maxGaps              = 100_000
	defaultProbeInterval = 4 * time.Millisecond
)

// probeMAC returns a source MAC address that encodes a sequence number, because ARP has no field for one.
func probeMAC(seq int) net.HardwareAddr {
	return net.HardwareAddr{0x02, 0x18, 0xfd, 0, byte(seq >> 8), byte(seq)}
}

// proberMAC is the prober's fixed MAC address, which it uses for echo requests and priming frames.
var proberMAC = probeMAC(0xffff)

// Probe starts a Prober for all nodes. It runs until the Prober or the lab is closed.
func (l *Lab) Probe(o ProbeOptions) (*Prober, error) {
	if l.client == nil || len(o.Addrs) == 0 {
		return nil, errors.New("probing: needs Options.Client and an address")
	}
	if o.Interval == 0 {
		o.Interval = defaultProbeInterval
	}
	o.Addrs = slices.Clone(o.Addrs)
	p := &Prober{opts: o, fd: -1, ifIndex: l.client.ports[0].ethIndex,
		nodeByMAC: map[[6]byte]string{}, done: make(chan struct{}), start: time.Now(), answers: answerLog{}}
	p.echoID = uint16(p.start.UnixNano())
	p.toLink = &unix.SockaddrLinklayer{Ifindex: p.ifIndex, Halen: 6}
	for _, n := range l.nodes {
		mac := n.MAC(0)
		p.nodes = append(p.nodes, n)
		p.nodeByMAC[[6]byte(mac)] = n.Name
		p.primingFrames = append(p.primingFrames,
			unicastARPFrame(mac, arpRequest, proberMAC, hostAddr(0, echoSourceHost), unknownMAC, n.Addr(0)))
		if l.opts.IPv6 {
			p.primingFrames = append(p.primingFrames,
				solicitationFrame(mac, proberMAC, hostAddr6(0, echoSourceHost6), n.Addr6(0)))
		}
	}
	err := l.client.Do(p.openSocket)
	if err == nil {
		if p.poll, err = newPoller(o.Interval); err == nil {
			err = p.poll.add(p.fd, unix.EPOLLIN)
		}
	}
	if err != nil {
		unix.Close(p.fd)
		return nil, fmt.Errorf("probing: %w", err)
	}
	onInstrumentThread(p.loop)
	l.onClose(p.Close)
	return p, nil
}

// openSocket opens a packet socket that receives only frames addressed to the prober's MAC addresses.
func (p *Prober) openSocket() (err error) {
	if p.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0); err != nil {
		return err
	}
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: 0},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: probeMACPrefix, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 256},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
	}
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: (*unix.SockFilter)(unsafe.Pointer(&filter[0]))}
	if err = unix.SetsockoptSockFprog(p.fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &prog); err != nil {
		return err
	}
	_ = unix.SetsockoptInt(p.fd, unix.SOL_PACKET, unix.PACKET_QDISC_BYPASS, 1)
	// The buffer must hold a burst that arrives while this process waits for the CPU.
	_ = unix.SetsockoptInt(p.fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 1<<20)
	if err = unix.Bind(p.fd, &unix.SockaddrLinklayer{Protocol: allProtocols, Ifindex: p.ifIndex}); err != nil {
		return err
	}
	return unix.SetsockoptPacketMreq(p.fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP,
		&unix.PacketMreq{Ifindex: int32(p.ifIndex), Type: unix.PACKET_MR_PROMISC})
}

func (p *Prober) loop() {
	defer close(p.done)
	for {
		ready, tick, stop := p.poll.wait()
		if stop {
			return
		}
		if len(ready) > 0 {
			p.readFrames()
		}
		if tick {
			p.sendProbes()
			p.readFrames() // Most answers have already arrived, so this saves a wakeup.
		}
	}
}

// sendProbes sends one round of probes. It records the send time before the first frame goes out.
func (p *Prober) sendProbes() {
	seq, broadcast := p.beginRound()
	slot := seq % probeSlots
	mac := probeMAC(slot)
	for _, a := range p.opts.Addrs {
		for _, n := range p.nodes {
			from := hostAddr(0, echoSourceHost)
			if a.Is4() {
				p.send(unicastARPFrame(n.MAC(0), arpRequest, mac, netip.IPv4Unspecified(), unknownMAC, a))
			} else {
				from = hostAddr6(0, echoSourceHost6)
				p.send(solicitationFrame(n.MAC(0), mac, hostAddr6(0, requestSourceHost6), a))
			}
			if seq%roundsPerEcho == 0 {
				p.send(echoFrame(n.MAC(0), proberMAC, from, a, p.echoID, uint16(slot)))
			}
		}
		if broadcast && a.Is4() {
			p.send(arpFrame(arpRequest, probeMAC(slot|broadcastFlag), hostAddr(0, requestSourceHost), unknownMAC, a))
		}
	}
	if seq%roundsPerPriming == 1 {
		for _, f := range p.primingFrames {
			p.send(f)
		}
	}
}

// beginRound assigns the next sequence number and records its send time, and any unusual gap since the last round.
func (p *Prober) beginRound() (seq int, broadcast bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Since(p.start)
	gap := now - p.sent[p.seq%probeSlots]
	isLate := p.seq > 0 && gap > p.opts.Interval*3/2
	if isLate && len(p.gaps) < maxGaps {
		p.gaps = append(p.gaps, samplingGap{at: p.start.Add(now), length: gap})
	}
	p.seq++
	broadcast = p.seq%roundsPerBroadcast == 0
	p.sent[p.seq%probeSlots] = now
	p.broadcastSent[p.seq%probeSlots] = broadcast
	return p.seq, broadcast
}

// send ignores errors, because a probe that cannot be sent is equivalent to an unanswered one.
func (p *Prober) send(frame []byte) { _ = unix.Sendto(p.fd, frame, 0, p.toLink) }

func (p *Prober) readFrames() {
	var b [256]byte
	for {
		n, _, err := unix.Recvfrom(p.fd, b[:], 0)
		received := time.Since(p.start)
		if err != nil {
			if !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR) && !errors.Is(err, unix.ENETDOWN) {
				p.mu.Lock()
				p.err = fmt.Errorf("reading answers to probes: %w", err)
				p.mu.Unlock()
			}
			return
		}
		frame, ok := parseFrame(b[:n])
		if !ok {
			continue
		}
		if frame.isRequest() {
			p.answerRequest(frame)
		} else {
			p.recordAnswer(frame, received)
		}
	}
}

// answerRequest replies to a node that resolves the prober's address in order to send it an echo reply.
func (p *Prober) answerRequest(req receivedFrame) {
	switch req.addr {
	case hostAddr(0, echoSourceHost):
		p.send(unicastARPFrame(req.src, arpReply, proberMAC, req.addr, req.src, req.from))
	case hostAddr6(0, echoSourceHost6):
		p.send(advertisementFrame(req.src, proberMAC, naSolicited|naOverride, req.addr, req.from))
	}
}

// recordAnswer matches an answer to the round in which its probe was sent. It ignores answers that match none.
func (p *Prober) recordAnswer(frame receivedFrame, received time.Duration) {
	if !slices.Contains(p.opts.Addrs, frame.addr) {
		return // This is the reply to a priming frame.
	}
	if frame.kind == answeredEcho && frame.id != p.echoID {
		return
	}
	kind := frame.kind
	slot := int(frame.seq)
	if kind == answeredARP {
		slot = int(binary.BigEndian.Uint16(frame.dst[4:])) // See probeMAC.
		if slot&broadcastFlag != 0 {
			slot &^= broadcastFlag
			kind = answeredBroadcast
		}
	}
	node, known := p.nodeByMAC[[6]byte(frame.src)]
	if !known || slot >= probeSlots {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	sent := p.sent[slot]
	if sent == 0 || received-sent > answerTimeout {
		return
	}
	if kind == answeredBroadcast && !p.broadcastSent[slot] {
		return
	}
	p.answers.add(nodeAddr{node, frame.addr}, sent, received, kind)
}

// Report summarizes the answers to probes sent at or after since. An error means that the prober itself
// failed and the report is invalid.
func (p *Prober) Report(since time.Time) (AnswerReport, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	from, now := max(0, since.Sub(p.start)), time.Since(p.start)
	r := p.answers.report(p.opts.Addrs, p.start, from, now, maxStreakGapRounds*p.opts.Interval)
	for _, g := range p.gaps {
		if !g.at.Before(since) {
			r.LongestGap = max(r.LongestGap, g.length)
		}
	}
	select {
	case <-p.done:
	default:
		if gap := now - p.sent[p.seq%probeSlots]; gap > p.opts.Interval*3/2 {
			r.LongestGap = max(r.LongestGap, gap)
		}
	}
	return r, p.err
}

// Close stops the prober. Report can still be called afterward.
func (p *Prober) Close() error {
	p.closeOnce.Do(func() {
		p.poll.stop()
		<-p.done
		unix.Close(p.fd)
		p.poll.close()
	})
	return nil
}
