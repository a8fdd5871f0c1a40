package lab

import (
	"bytes"
	"container/heap"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A relay is a switch in user space that forwards frames on disturbed paths. Its packet sockets on the switch
// ports bypass the bridge, whose filter drops the same frames.
type relay struct {
	ports     []relayPort
	poll      *poller
	done      chan struct{}
	closeOnce sync.Once
	rules     atomic.Pointer[relayRules]

	// Only the relay's thread uses these fields.
	queue       frameQueue
	queuedBytes int
	lastSeq     uint64
	lastDue     map[switchPath]time.Time // due time of the latest in-order frame on each path
	buf         [vnetLen + 1<<17]byte
}

// relayRules is an immutable snapshot of the faults that affect the relay.
type relayRules struct {
	disturbed map[switchPath]Disturbance
	cut       set[switchPath]
	silent    set[string]
	loss      map[string]int
}

type relayPort struct {
	name    string
	network int
	fd      int
	mac     net.HardwareAddr // the MAC address of the connected node
}

const (
	// vnetLen is the size of the struct virtio_net_hdr that precedes each frame. It describes pending
	// checksum and segmentation offloads, see PACKET_VNET_HDR in packet(7).
	vnetLen = 10
	// maxQueuedBytes limits the queue. Further frames are dropped, as in a real switch.
	maxQueuedBytes = 64 << 20
)

func newRelay(l *Lab) (_ *relay, err error) {
	r := &relay{done: make(chan struct{}), lastDue: map[switchPath]time.Time{}}
	r.rules.Store(&relayRules{})
	if r.poll, err = newPoller(0); err != nil {
		return nil, fmt.Errorf("starting the relay: %w", err)
	}
	err = l.switchNS.do(func() error {
		for _, n := range l.nodes {
			for _, p := range n.ports {
				fd, err := openRelaySocket(p.switchIndex)
				if err != nil {
					return err
				}
				r.ports = append(r.ports, relayPort{name: p.switchPort, network: p.network, fd: fd, mac: p.mac})
				if err := r.poll.add(fd, unix.EPOLLIN); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil {
		r.closeSockets()
		return nil, fmt.Errorf("starting the relay: %w", err)
	}
	onInstrumentThread(r.loop)
	l.closers = append(l.closers, r.Close) // The caller holds l.mu.
	return r, nil
}

// openRelaySocket opens a packet socket that exchanges frames with the node on the switch port with the given
// interface index.
func openRelaySocket(index int) (fd int, err error) {
	if fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0); err != nil {
		return -1, err
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 4<<20)
	for _, option := range []int{unix.PACKET_VNET_HDR, unix.PACKET_IGNORE_OUTGOING} {
		if err = unix.SetsockoptInt(fd, unix.SOL_PACKET, option, 1); err != nil {
			unix.Close(fd)
			return -1, err
		}
	}
	if err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: allProtocols, Ifindex: index}); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

func (r *relay) loop() {
	defer close(r.done)
	for {
		ready, _, stop := r.poll.wait()
		for _, e := range ready {
			i := slices.IndexFunc(r.ports, func(p relayPort) bool { return p.fd == int(e.Fd) })
			r.readFrames(&r.ports[i])
		}
		now := time.Now()
		for len(r.queue) > 0 && (stop || !r.queue[0].due.After(now)) {
			r.deliverNext()
		}
		if stop {
			return
		}
		if len(r.queue) > 0 {
			r.poll.arm(max(r.queue[0].due.Sub(now), 1))
		}
	}
}

// readFrames reads all pending frames from a port and queues them for their destinations.
func (r *relay) readFrames(from *relayPort) {
	for {
		n, _, err := unix.Recvfrom(from.fd, r.buf[:], unix.MSG_TRUNC)
		if err != nil {
			return // The socket is empty, or the port is down.
		}
		if n < vnetLen+ethLen || n > len(r.buf) {
			continue
		}
		frame := r.buf[:n]
		dstMAC := frame[vnetLen : vnetLen+6]
		isMulticast := dstMAC[0]&1 != 0
		for i := range r.ports {
			p := &r.ports[i]
			if p == from || p.network != from.network {
				continue
			}
			if isMulticast || bytes.Equal(dstMAC, p.mac) {
				r.enqueue(frame, from, p)
			}
		}
	}
}

// chance returns true with the given probability.
func chance(percent int) bool { return percent > 0 && rand.IntN(100) < percent }

// enqueue applies the disturbance of a path to a frame, which it drops, delays or duplicates.
func (r *relay) enqueue(frame []byte, from, to *relayPort) {
	rules := r.rules.Load()
	path := switchPath{from: from.name, to: to.name}
	d, disturbed := rules.disturbed[path]
	if !disturbed {
		return // The bridge forwards the frame.
	}
	lost := chance(rules.loss[from.name]) || chance(rules.loss[to.name]) || chance(d.Loss)
	if lost || rules.isBlocked(from, to) {
		return
	}
	due := time.Now().Add(d.Delay)
	if d.Jitter > 0 {
		due = due.Add(rand.N(d.Jitter))
	}
	if chance(d.Reorder) {
		due = due.Add(d.ReorderDelay)
	} else {
		if last := r.lastDue[path]; due.Before(last) {
			due = last
		}
		r.lastDue[path] = due
	}
	copies := 1
	if chance(d.Duplicate) {
		copies = 2
	}
	for range copies {
		if r.queuedBytes+len(frame) > maxQueuedBytes {
			return
		}
		r.queuedBytes += len(frame)
		r.lastSeq++
		heap.Push(&r.queue, queuedFrame{due: due, seq: r.lastSeq, from: from, to: to, frame: bytes.Clone(frame)})
	}
}

// isBlocked reports whether a partition or a silenced port blocks a path. These faults take precedence over
// disturbances.
func (f *relayRules) isBlocked(from, to *relayPort) bool {
	return f.silent[from.name] || f.silent[to.name] || f.cut[switchPath{from: from.name, to: to.name}]
}

// deliverNext sends the frame that is due first, unless its path has been blocked since it was queued.
func (r *relay) deliverNext() {
	f := heap.Pop(&r.queue).(queuedFrame)
	r.queuedBytes -= len(f.frame)
	if !r.rules.Load().isBlocked(f.from, f.to) {
		_, _ = unix.Write(f.to.fd, f.frame) // The frame is lost if the port is down.
	}
}

// Close delivers all queued frames immediately and stops the relay.
func (r *relay) Close() error {
	r.closeOnce.Do(func() {
		r.poll.stop()
		<-r.done
		r.closeSockets()
	})
	return nil
}

func (r *relay) closeSockets() {
	for _, p := range r.ports {
		unix.Close(p.fd)
	}
	r.poll.close()
}

type queuedFrame struct {
	due      time.Time
	seq      uint64 // orders frames with the same due time
	from, to *relayPort
	frame    []byte
}

// frameQueue implements heap.Interface, with the earliest due time first.
type frameQueue []queuedFrame

func (f frameQueue) Len() int { return len(f) }
func (f frameQueue) Less(i, j int) bool {
	if f[i].due.Equal(f[j].due) {
		return f[i].seq < f[j].seq
	}
	return f[i].due.Before(f[j].due)
}
func (f frameQueue) Swap(i, j int) { f[i], f[j] = f[j], f[i] }
func (f *frameQueue) Push(x any)   { *f = append(*f, x.(queuedFrame)) }
func (f *frameQueue) Pop() any {
	old := *f
	last := old[len(old)-1]
	old[len(old)-1] = queuedFrame{}
	*f = old[:len(old)-1]
	return last
}
