package vip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Announcer makes Windows ask the neighbours for their hardware addresses, from the floating address: whoever receives
// the question learns where that address is (RFC 826). Windows lets no program send or receive such packets itself.
type Announcer struct {
	vips  *Manager
	tasks sync.WaitGroup // questions; each ends after a few seconds
}

// most is how many neighbours are asked. The question goes to the whole network, so one is enough for all who know the
// address already.
const most = 8

// NewAnnouncer returns the Announcer for the addresses of a Manager.
func NewAnnouncer(vips *Manager) *Announcer { return &Announcer{vips: vips} }

// Close waits for the questions.
func (a *Announcer) Close() error {
	a.tasks.Wait()
	return nil
}

// Announce asks the gateway and other neighbours, and does not wait for their answers. vip.ErrGone: the address is not
// here.
func (a *Announcer) Announce(s Spec) error {
	v, err := a.vips.Snapshot()
	if err != nil {
		return err
	}
	link, err := v.HeldLink(s)
	if err != nil {
		return fmt.Errorf("announcing VIP %s: %w", s, err)
	}
	if link.NoARP {
		return nil
	}
	known, err := neighbours(s.Address, link.Index)
	if err != nil {
		return fmt.Errorf("announcing VIP %s: %w", s, err)
	}
	from := toSockaddr(s.Address.Addr())
	for _, to := range known {
		a.tasks.Go(func() { _ = resolve(&to, &from) }) // its answer does not matter
	}
	return nil
}

// Conflict asks the network whether another machine has the address, and waits that long for the answer.
func (a *Announcer) Conflict(ctx context.Context, s Spec, wait time.Duration) (Holder, bool, error) {
	v, err := a.vips.Snapshot()
	if err != nil {
		return Holder{}, false, err
	}
	link, err := v.Resolve(s)
	if err != nil || link.NoARP {
		return Holder{}, false, err
	}
	answers := make(chan net.HardwareAddr, 1)
	a.tasks.Go(func() {
		to := neighbour{Address: toSockaddr(s.Address.Addr()), InterfaceIndex: uint32(link.Index)}
		if resolve(&to, nil) == nil {
			answers <- to.mac()
		}
	})
	select {
	case mac := <-answers:
		if len(mac) == 0 || v.MACs()[string(mac)] {
			break
		}
		return Holder{MAC: mac, Interface: link.Name}, true, nil
	case <-ctx.Done():
		return Holder{}, false, ctx.Err()
	case <-time.After(wait):
	}
	return Holder{}, false, nil
}

// askedAtOnce bounds the questions that are under way, each of which takes a thread.
const askedAtOnce = 512

// Conflicts is Conflict for many addresses. The error is about those that could not be asked for; the result is valid
// for the others.
func (a *Announcer) Conflicts(ctx context.Context, specs []Spec, wait time.Duration) (map[netip.Addr]Holder,
	error) {
	held, turns := map[netip.Addr]Holder{}, make(chan struct{}, askedAtOnce)
	var errs []error
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, s := range specs {
		turns <- struct{}{}
		asked.Go(func() {
			by, found, err := a.Conflict(ctx, s, wait)
			<-turns
			mu.Lock()
			defer mu.Unlock()
			if errs = append(errs, err); found {
				held[s.Address.Addr()] = by
			}
		})
	}
	asked.Wait()
	return held, errors.Join(errs...)
}

// WatchConflicts reports nothing: Windows itself watches for other users of its addresses, and the table of addresses shows
// what it finds.
func (*Announcer) WatchConflicts(ctx context.Context, _ Spec, _ func(Holder)) error {
	<-ctx.Done()
	return nil
}

// Probe does nothing, for the same reason.
func (*Announcer) Probe(Spec) error { return nil }

// neighbour is MIB_IPNET_ROW2.
type neighbour struct {
	Address               windows.RawSockaddrInet6
	InterfaceIndex        uint32
	InterfaceLuid         uint64
	PhysicalAddress       [32]byte
	PhysicalAddressLength uint32
	State                 uint32
	Flags                 uint8
	ReachabilityTime      uint32
}

const isRouter = 1 // in Flags

// neighbourTable is MIB_IPNET_TABLE2.
type neighbourTable struct {
	NumEntries uint32
	Table      [1]neighbour
}

func (n *neighbour) mac() net.HardwareAddr {
	return bytes.Clone(n.PhysicalAddress[:min(int(n.PhysicalAddressLength), len(n.PhysicalAddress))])
}

var (
	iphlpapi           = windows.NewLazySystemDLL("iphlpapi.dll")
	getIpNetTable2     = iphlpapi.NewProc("GetIpNetTable2")
	resolveIpNetEntry2 = iphlpapi.NewProc("ResolveIpNetEntry2")
)

// neighbours lists machines of the subnet, and gateways, that this machine has talked to on an interface.
func neighbours(subnet netip.Prefix, index int) (out []neighbour, err error) {
	if err := getIpNetTable2.Find(); err != nil {
		return nil, err
	}
	family := uintptr(windows.AF_INET6)
	if subnet.Addr().Is4() {
		family = windows.AF_INET
	}
	var t *neighbourTable
	if code, _, _ := getIpNetTable2.Call(family, uintptr(unsafe.Pointer(&t))); code != 0 {
		return nil, fmt.Errorf("reading the table of neighbours: %w", windows.Errno(code))
	}
	defer windows.FreeMibTable(unsafe.Pointer(t))
	var others []neighbour
	for _, n := range unsafe.Slice(&t.Table[0], t.NumEntries) {
		at := fromSockaddr(n.Address)
		switch {
		case int(n.InterfaceIndex) != index || n.PhysicalAddressLength == 0 || at.IsMulticast() ||
			n.PhysicalAddress[0]&1 != 0:
		case n.Flags&isRouter != 0:
			out = append(out, n)
		case subnet.Contains(at):
			others = append(others, n)
		}
	}
	out = append(out, others...)
	return out[:min(len(out), most)], nil
}

// resolve asks a neighbour for its hardware address. from chooses the sender; nil leaves that to Windows.
func resolve(to *neighbour, from *windows.RawSockaddrInet6) error {
	if err := resolveIpNetEntry2.Find(); err != nil {
		return err
	}
	if code, _, _ := resolveIpNetEntry2.Call(uintptr(unsafe.Pointer(to)), uintptr(unsafe.Pointer(from))); code != 0 {
		return windows.Errno(code)
	}
	return nil
}
