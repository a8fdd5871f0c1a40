package vip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"

	"hacluster/internal/base/clock"
)

// addressRow is an entry of the Windows unicast address table.
type addressRow struct {
	windows.MibUnicastIpAddressRow
	managed bool // had added the address
}

// readAddressRows returns all addresses of this machine.
func readAddressRows() ([]addressRow, error) {
	marks, err := readMarks()
	if err != nil {
		return nil, err
	}
	var t *windows.MibUnicastIpAddressTable
	if err := windows.GetUnicastIpAddressTable(windows.AF_UNSPEC, &t); err != nil {
		return nil, fmt.Errorf("reading the IP address table: %w", err)
	}
	defer windows.FreeMibTable(unsafe.Pointer(t))
	all := make([]addressRow, t.NumEntries)
	for i, r := range unsafe.Slice(&t.Table[0], t.NumEntries) {
		all[i] = addressRow{MibUnicastIpAddressRow: r}
		created, marked := marks[all[i].markName()]
		all[i].managed = marked && (created == creationPending || created == all[i].creationTime())
	}
	return all, nil
}

// findCopies returns the managed and foreign copies of an address on all interfaces.
func findCopies(a netip.Addr) (copies []addressRow, err error) {
	all, err := readAddressRows()
	for _, r := range all {
		if r.addr() == a {
			copies = append(copies, r)
		}
	}
	return copies, err
}

// newAddressRow returns a row for a VIP that is usable immediately and is never chosen as a source address.
// The caller must set the lifetime.
func newAddressRow(s Spec, link Link) (r addressRow, err error) {
	on := windows.MibIfRow2{InterfaceIndex: uint32(link.Index)}
	if err := windows.GetIfEntry2Ex(windows.MibIfEntryNormal, &on); err != nil {
		return r, fmt.Errorf("querying interface %s: %w", link.Name, err)
	}
	if err := initAddress(&r.MibUnicastIpAddressRow); err != nil {
		return r, err
	}
	r.InterfaceLuid, r.InterfaceIndex = on.InterfaceLuid, on.InterfaceIndex
	r.Address = toSockaddr(s.Address.Addr())
	r.OnLinkPrefixLength = uint8(s.hostPrefix().Bits())
	if s.needsSubnetRoute(link) { // the prefix gives Windows the missing on-link route to the subnet
		r.OnLinkPrefixLength = uint8(s.Address.Bits())
	}
	r.SkipAsSource = 1
	// Since Windows 10 this makes the address usable during duplicate address detection, which takes 3 s for
	// IPv4.
	r.DadState = windows.IpDadStatePreferred
	return r, nil
}

func (r *addressRow) addr() netip.Addr { return fromSockaddr(r.Address) }

// RenewalCreates tests whether renewing a missing address creates it, which Microsoft does not document. If
// so, it removes the address again.
func RenewalCreates(s Spec) (bool, error) {
	snap, err := (&Manager{}).Snapshot()
	if err != nil {
		return false, err
	}
	link, err := snap.Resolve(s)
	if err != nil {
		return false, err
	}
	r, err := newAddressRow(s, link)
	if err == nil {
		err = r.setLifetime(clock.Now().Add(5 * time.Second))
	}
	if err != nil {
		return false, err
	}
	_ = renewAddress(&r.MibUnicastIpAddressRow) // the result is read from the table
	copies, err := findCopies(r.addr())
	if err != nil || len(copies) == 0 {
		return false, err
	}
	return true, r.remove()
}

// toSockaddr converts an address of either family to a SOCKADDR_INET.
func toSockaddr(a netip.Addr) (s windows.RawSockaddrInet6) {
	if a.Is4() {
		*(*windows.RawSockaddrInet4)(unsafe.Pointer(&s)) = windows.RawSockaddrInet4{Family: windows.AF_INET, Addr: a.As4()}
		return s
	}
	return windows.RawSockaddrInet6{Family: windows.AF_INET6, Addr: a.As16()}
}

// fromSockaddr is the inverse of toSockaddr.
func fromSockaddr(s windows.RawSockaddrInet6) netip.Addr {
	if s.Family == windows.AF_INET {
		return netip.AddrFrom4((*windows.RawSockaddrInet4)(unsafe.Pointer(&s)).Addr)
	}
	return netip.AddrFrom16(s.Addr)
}

// toKernelAddr converts the row to the platform-independent form.
func (r *addressRow) toKernelAddr() kernelAddr {
	a := kernelAddr{prefix: netip.PrefixFrom(r.addr(), int(r.OnLinkPrefixLength)), index: int(r.InterfaceIndex),
		validSeconds: r.ValidLifetime}
	if r.managed {
		a.metric = metricHad
	}
	if r.isDuplicate() {
		a.flags = ifaFDADFailed
	}
	return a
}

// isDuplicate reports whether Windows has detected another machine with the address.
func (r *addressRow) isDuplicate() bool { return r.DadState == windows.IpDadStateDuplicate }

// setLifetime gives the row a lifetime that ends no later than deadline.
func (r *addressRow) setLifetime(deadline time.Time) error {
	seconds, err := wholeSeconds(deadline.Sub(clock.Now()))
	r.ValidLifetime, r.PreferredLifetime = seconds, seconds
	return err
}

// remove deletes the address, verifies that it is gone, and deletes its mark.
func (r *addressRow) remove() error {
	deleteErr := deleteAddress(&r.MibUnicastIpAddressRow)
	copies, err := findCopies(r.addr())
	if err != nil {
		return errors.Join(deleteErr, err)
	}
	for _, left := range copies {
		if left.InterfaceLuid == r.InterfaceLuid {
			return errors.Join(fmt.Errorf("%s is still assigned after it was removed", r.addr()), deleteErr)
		}
	}
	return r.unmark()
}

// marksKey is the registry key that records which addresses had added, because Windows cannot tag an address.
// Each address has a mark: a value that holds its creation time. Values are written atomically, so the agent
// and the supervisor can share them.
const marksKey = `SOFTWARE\had\addresses`

// creationPending is the mark of an address that is about to be created. It matches any creation time.
const creationPending = 0

// markName returns the name of the registry value for this address and interface.
func (r *addressRow) markName() string { return fmt.Sprintf("%s %x", r.addr(), r.InterfaceLuid) }

// creationTime returns when Windows created the address, in units of 100 ns.
func (r *addressRow) creationTime() uint64 {
	return uint64(r.CreationTimeStamp.HighDateTime)<<32 | uint64(r.CreationTimeStamp.LowDateTime)
}

func (r *addressRow) mark(created uint64) error {
	k, _, err := registry.CreateKey(registry.LOCAL_MACHINE, marksKey, registry.SET_VALUE)
	if err == nil {
		defer k.Close()
		err = k.SetQWordValue(r.markName(), created)
	}
	if err != nil {
		return fmt.Errorf("recording VIP %s in the registry: %w", r.addr(), err)
	}
	return nil
}

func (r *addressRow) unmark() error {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, marksKey, registry.SET_VALUE)
	if err == nil {
		defer k.Close()
		err = k.DeleteValue(r.markName())
	}
	if err != nil && !errors.Is(err, registry.ErrNotExist) {
		return fmt.Errorf("deleting VIP %s from the registry: %w", r.addr(), err)
	}
	return nil
}

func readMarks() (map[string]uint64, error) {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, marksKey, registry.QUERY_VALUE)
	if errors.Is(err, registry.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the managed VIPs from the registry: %w", err)
	}
	defer k.Close()
	names, err := k.ReadValueNames(0)
	if err != nil {
		return nil, fmt.Errorf("reading the managed VIPs from the registry: %w", err)
	}
	marks := make(map[string]uint64, len(names))
	for _, name := range names {
		if created, _, err := k.GetIntegerValue(name); err == nil { // the value may have been deleted since it was listed
			marks[name] = created
		}
	}
	return marks, nil
}

// filterInterface is the FilterInterface flag of MIB_IF_ROW2. It identifies filter drivers, which Windows
// lists as if they were adapters.
const filterInterface = 1 << 1

// readLinks returns all interfaces by index.
func readLinks() (map[int]kernelLink, error) {
	var t *windows.MibIfTable2
	// Statistics require a query of every network driver. Windows Server 2016 cannot omit them.
	err := windows.GetIfTable2Ex(windows.MibIfTableNormalWithoutStatistics, &t)
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) {
		err = windows.GetIfTable2Ex(windows.MibIfTableNormal, &t)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the interface table: %w", err)
	}
	defer windows.FreeMibTable(unsafe.Pointer(t))
	all := make(map[int]kernelLink, t.NumEntries)
	for _, r := range unsafe.Slice(&t.Table[0], t.NumEntries) {
		if r.InterfaceAndOperStatusFlags&filterInterface != 0 {
			continue
		}
		l := kernelLink{name: windows.UTF16ToString(r.Alias[:]), index: int(r.InterfaceIndex),
			mac: net.HardwareAddr(append([]byte(nil), r.PhysicalAddress[:r.PhysicalAddressLength]...))}
		if r.AdminStatus == adminUp {
			l.flags |= iffUp
		}
		if r.OperStatus == windows.IfOperStatusUp {
			l.flags |= iffLowerUp
		}
		switch r.Type {
		case windows.IF_TYPE_SOFTWARE_LOOPBACK:
			l.flags |= iffLoopback
		case windows.IF_TYPE_ETHERNET_CSMACD:
			l.ethernet = true
		}
		all[l.index] = l
	}
	return all, nil
}

// adminUp is NET_IF_ADMIN_STATUS_UP.
const adminUp = 1
