package vip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"

	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// batchSize keeps the answers to one batch within the default receive buffer.
const batchSize = 64

// listTries bounds how often a list is requested again because it changed while the kernel sent it.
const listTries = 5

// rtnetlinkClient sends requests to rtnetlink; several goroutines may use it.
type rtnetlinkClient struct {
	ns     nl.Namespace
	mu     sync.Mutex
	sock   *nl.Socket // kept open; nil until needed and after any error, because answers may be left in it
	closed bool

	allAddresses coalescer[addressTable]
	allLinks     coalescer[map[int]kernelLink]
}

// request is one rtnetlink message to be acknowledged.
type request struct {
	kind  uint16
	flags uint16
	body  []byte
}

func openRoute(ns nl.Namespace) (*rtnetlinkClient, error) {
	r := &rtnetlinkClient{ns: ns}
	_, err := r.socket()
	return r, err
}

// socket returns the socket for requests. The caller holds mu.
func (r *rtnetlinkClient) socket() (*nl.Socket, error) {
	if r.closed {
		return nil, net.ErrClosed
	}
	if r.sock == nil {
		s, err := r.ns.Open(unix.NETLINK_ROUTE)
		if err != nil {
			return nil, err
		}
		s.Explain()
		r.sock = s
	}
	return r.sock, nil
}

func (r *rtnetlinkClient) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	_ = r.forget()
}

// forget closes the socket. The caller holds mu.
func (r *rtnetlinkClient) forget() (err error) {
	if r.sock != nil {
		err = r.sock.Close()
		r.sock = nil
	}
	return err
}

// do sends all requests and returns one error for each. Each batch is a single system call, so the process cannot be
// paused between two of its requests.
func (r *rtnetlinkClient) do(reqs ...request) []error {
	r.mu.Lock()
	defer r.mu.Unlock()
	errs := make([]error, len(reqs))
	for first := 0; first < len(reqs); first += batchSize {
		last := min(first+batchSize, len(reqs))
		if err := r.batch(reqs[first:last], errs[first:last]); err != nil {
			for i := first; i < len(reqs); i++ {
				errs[i] = err
			}
			return errs
		}
	}
	return errs
}

// batch fills in one error per request, or returns the error that left the results unknown.
func (r *rtnetlinkClient) batch(reqs []request, errs []error) error {
	s, err := r.socket()
	if err != nil {
		return err
	}
	var b []byte
	base := s.Seq + 1
	for _, q := range reqs {
		s.Seq++
		b = nl.AppendMessage(b, q.kind, q.flags|unix.NLM_F_ACK, s.Seq, q.body)
	}
	err = s.Send(b)
	for missing := len(reqs); err == nil && missing > 0; {
		var answers []byte
		if answers, err = s.Next(); err != nil {
			break
		}
		err = nl.EachMessage(answers, func(h nl.Header, data []byte) error {
			if i := h.Seq - base; i < uint32(len(reqs)) && h.Kind == unix.NLMSG_ERROR {
				errs[i] = nl.AckError(h.Flags, data)
				missing--
			}
			return nil
		})
	}
	if err != nil {
		err = errors.Join(err, r.forget())
	}
	return err
}

// list requests all objects of a kind and visits the payload of each. It calls begin before each attempt.
func (r *rtnetlinkClient) list(kind uint16, body []byte, begin func(), visit func([]byte)) error {
	for range listTries {
		begin()
		err := r.collect(nl.AppendMessage(nil, kind, unix.NLM_F_DUMP, 0, body), visit)
		if !errors.Is(err, nl.ErrInterrupted) {
			return err
		}
	}
	return errors.New("the kernel's list kept changing while it was read")
}

func (r *rtnetlinkClient) collect(ask []byte, visit func([]byte)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, err := r.socket()
	if err != nil {
		return err
	}
	err = s.List(ask, func(data []byte) error {
		visit(data)
		return nil
	})
	if err != nil && !errors.Is(err, nl.ErrInterrupted) {
		err = errors.Join(err, r.forget())
	}
	return err
}

// addresses lists all addresses of both families, as they were at some moment after the call began.
func (r *rtnetlinkClient) addresses() (addressTable, error) {
	return r.allAddresses.get(r.listAddresses)
}

func (r *rtnetlinkClient) listAddresses() (addressTable, error) {
	var all []kernelAddr
	err := r.list(unix.RTM_GETADDR, make([]byte, unix.SizeofIfAddrmsg), func() { all = all[:0] }, func(b []byte) {
		if a, ok := parseAddr(b); ok {
			all = append(all, a)
		}
	})
	if err != nil {
		return addressTable{}, fmt.Errorf("listing addresses: %w", err)
	}
	return newAddressTable(all), nil
}

// skipStats is RTEXT_FILTER_SKIP_STATS (include/uapi/linux/rtnetlink.h): the counters are most of the data about an
// interface.
const skipStats = 1 << 3

// links lists all interfaces by index, as they were at some moment after the call began. The result is read-only.
func (r *rtnetlinkClient) links() (map[int]kernelLink, error) { return r.allLinks.get(r.listLinks) }

func (r *rtnetlinkClient) listLinks() (map[int]kernelLink, error) {
	all := map[int]kernelLink{}
	body := nl.AppendAttr(make([]byte, unix.SizeofIfInfomsg), unix.IFLA_EXT_MASK,
		binary.NativeEndian.AppendUint32(nil, skipStats))
	err := r.list(unix.RTM_GETLINK, body, func() { clear(all) }, func(b []byte) {
		if l, ok := parseLink(b); ok {
			all[l.index] = l
		}
	})
	if err != nil {
		return nil, fmt.Errorf("listing interfaces: %w", err)
	}
	return all, nil
}

// linkName returns the name of an interface.
func (r *rtnetlinkClient) linkName(index int) string {
	links, _ := r.links() // then only its number is known
	return Snapshot{links: links}.linkName(index)
}

// Snapshot reads the state from the kernel. The result is from after the call began, never from before. Simultaneous
// callers share it.
func (m *Manager) Snapshot() (v Snapshot, err error) {
	if v.links, err = m.rtnl.links(); err == nil {
		v.addrs, err = m.rtnl.addresses()
	}
	if err != nil {
		return Snapshot{}, fmt.Errorf("looking at this node's addresses: %w", err)
	}
	return v, nil
}
