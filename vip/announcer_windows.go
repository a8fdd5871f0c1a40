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

// Announcer announces VIPs and detects address conflicts. Programs cannot send or receive ARP on Windows, so
// it makes Windows resolve neighbors with the VIP as the sender. Receivers of such a request update their
// caches (RFC 826).
type Announcer struct {
	vips  *Manager
	tasks sync.WaitGroup // running resolutions, each of which times out after a few seconds
}

// maxNeighbors limits the neighbors that one announcement resolves. Requests are broadcast, so a single one
// reaches every machine that has already cached the VIP.
const maxNeighbors = 8

// NewAnnouncer returns an Announcer for the VIPs of a Manager.
func NewAnnouncer(vips *Manager) *Announcer { return &Announcer{vips: vips} }

// Close waits for running resolutions.
func (a *Announcer) Close() error {
	a.tasks.Wait()
	return nil
}

// Announce starts resolving the gateway and other neighbors, without waiting for replies. It returns ErrGone
// or ErrForeign if this node does not hold the VIP.
func (a *Announcer) Announce(s Spec) error {
	snap, err := a.vips.Snapshot()
	if err != nil {
		return err
	}
	link, err := snap.HeldLink(s)
	if err != nil {
		return fmt.Errorf("announcing VIP %s: %w", s, err)
	}
	if link.NoARP {
		return nil
	}
	known, err := listNeighbors(s.Address, link.Index)
	if err != nil {
		return fmt.Errorf("announcing VIP %s: %w", s, err)
	}
	from := toSockaddr(s.Address.Addr())
	for _, to := range known {
		a.tasks.Go(func() { _ = resolveNeighbor(&to, &from) }) // only the request matters
	}
	return nil
}

// Conflict reports whether another machine replies for the VIP within wait.
func (a *Announcer) Conflict(ctx context.Context, s Spec, wait time.Duration) (Holder, bool, error) {
	snap, err := a.vips.Snapshot()
	if err != nil {
		return Holder{}, false, err
	}
	link, err := snap.Resolve(s)
	if err != nil || link.NoARP {
		return Holder{}, false, err
	}
	answers := make(chan net.HardwareAddr, 1)
	a.tasks.Go(func() {
		to := neighborRow{Address: toSockaddr(s.Address.Addr()), InterfaceIndex: uint32(link.Index)}
		if resolveNeighbor(&to, nil) == nil {
			answers <- to.mac()
		}
	})
	select {
	case mac := <-answers:
		if len(mac) == 0 || snap.MACs()[string(mac)] {
			break
		}
		return Holder{MAC: mac, Interface: link.Name}, true, nil
	case <-ctx.Done():
		return Holder{}, false, ctx.Err()
	case <-time.After(wait):
	}
	return Holder{}, false, nil
}

// maxConcurrentProbes limits concurrent probes, because each one blocks a thread.
const maxConcurrentProbes = 512

// Conflicts returns the VIPs that other machines hold. The error covers the VIPs that could not be probed.
// The result is still valid for the others.
func (a *Announcer) Conflicts(ctx context.Context, specs []Spec, wait time.Duration) (map[netip.Addr]Holder,
	error) {
	held := map[netip.Addr]Holder{}
	slots := make(chan struct{}, maxConcurrentProbes)
	var errs []error
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, s := range specs {
		slots <- struct{}{}
		wg.Go(func() {
			holder, found, err := a.Conflict(ctx, s, wait)
			<-slots
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, err)
			if found {
				held[s.Address.Addr()] = holder
			}
		})
	}
	wg.Wait()
	return held, errors.Join(errs...)
}

// WatchConflicts blocks until ctx is canceled and reports nothing. Windows detects conflicts itself and marks
// them in its address table.
func (*Announcer) WatchConflicts(ctx context.Context, _ Spec, _ func(Holder)) error {
	<-ctx.Done()
	return nil
}

// Probe does nothing, because Windows detects conflicts itself.
func (*Announcer) Probe(Spec) error { return nil }

// neighborRow is MIB_IPNET_ROW2.
type neighborRow struct {
	Address               windows.RawSockaddrInet6
	InterfaceIndex        uint32
	InterfaceLuid         uint64
	PhysicalAddress       [32]byte
	PhysicalAddressLength uint32
	State                 uint32
	Flags                 uint8
	ReachabilityTime      uint32
}

const flagIsRouter = 1 // a bit of neighborRow.Flags

// neighborTable is MIB_IPNET_TABLE2.
type neighborTable struct {
	NumEntries uint32
	Table      [1]neighborRow
}

func (n *neighborRow) mac() net.HardwareAddr {
	return bytes.Clone(n.PhysicalAddress[:min(int(n.PhysicalAddressLength), len(n.PhysicalAddress))])
}

var (
	iphlpapi           = windows.NewLazySystemDLL("iphlpapi.dll")
	getIpNetTable2     = iphlpapi.NewProc("GetIpNetTable2")
	resolveIpNetEntry2 = iphlpapi.NewProc("ResolveIpNetEntry2")
)

// listNeighbors returns up to maxNeighbors entries of an interface's neighbor cache: routers first, then
// hosts in the subnet.
func listNeighbors(subnet netip.Prefix, index int) (out []neighborRow, err error) {
	if err := getIpNetTable2.Find(); err != nil {
		return nil, err
	}
	family := uintptr(windows.AF_INET6)
	if subnet.Addr().Is4() {
		family = windows.AF_INET
	}
	var t *neighborTable
	if code, _, _ := getIpNetTable2.Call(family, uintptr(unsafe.Pointer(&t))); code != 0 {
		return nil, fmt.Errorf("reading the neighbor table: %w", windows.Errno(code))
	}
	defer windows.FreeMibTable(unsafe.Pointer(t))
	var others []neighborRow
	for _, n := range unsafe.Slice(&t.Table[0], t.NumEntries) {
		addr := fromSockaddr(n.Address)
		isResolved := n.PhysicalAddressLength != 0
		isMulticast := addr.IsMulticast() || n.PhysicalAddress[0]&1 != 0
		if int(n.InterfaceIndex) != index || !isResolved || isMulticast {
			continue
		}
		switch {
		case n.Flags&flagIsRouter != 0:
			out = append(out, n)
		case subnet.Contains(addr):
			others = append(others, n)
		}
	}
	out = append(out, others...)
	return out[:min(len(out), maxNeighbors)], nil
}

// resolveNeighbor resolves a neighbor's MAC address. from is the sender address; if it is nil, Windows
// chooses.
func resolveNeighbor(to *neighborRow, from *windows.RawSockaddrInet6) error {
	if err := resolveIpNetEntry2.Find(); err != nil {
		return err
	}
	if code, _, _ := resolveIpNetEntry2.Call(uintptr(unsafe.Pointer(to)), uintptr(unsafe.Pointer(from))); code != 0 {
		return windows.Errno(code)
	}
	return nil
}
