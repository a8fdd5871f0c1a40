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

	"hacluster/internal/clock"
)

// row is an address in the table of Windows.
type row struct {
	windows.MibUnicastIpAddressRow
	ours bool // had added it
}

// rows reads all addresses of this machine.
func rows() ([]row, error) {
	marks, err := readMarks()
	if err != nil {
		return nil, err
	}
	var t *windows.MibUnicastIpAddressTable
	if err := windows.GetUnicastIpAddressTable(windows.AF_UNSPEC, &t); err != nil {
		return nil, fmt.Errorf("reading the table of addresses: %w", err)
	}
	defer windows.FreeMibTable(unsafe.Pointer(t))
	all := make([]row, t.NumEntries)
	for i, r := range unsafe.Slice(&t.Table[0], t.NumEntries) {
		all[i] = row{MibUnicastIpAddressRow: r}
		made, marked := marks[all[i].key()]
		all[i].ours = marked && (made == anyTime || made == all[i].created())
	}
	return all, nil
}

// find lists where on this machine an address is, ours or not.
func find(a netip.Addr) (there []row, err error) {
	all, err := rows()
	for _, r := range all {
		if r.addr() == a {
			there = append(there, r)
		}
	}
	return there, err
}

// newRow is an address that can be used at once, is not chosen as a source, and has no lifetime yet.
func newRow(s Spec, link Link) (r row, err error) {
	on := windows.MibIfRow2{InterfaceIndex: uint32(link.Index)}
	if err := windows.GetIfEntry2Ex(windows.MibIfEntryNormal, &on); err != nil {
		return r, fmt.Errorf("asking for interface %s: %w", link.Name, err)
	}
	if err := initAddress(&r.MibUnicastIpAddressRow); err != nil {
		return r, err
	}
	r.InterfaceLuid, r.InterfaceIndex = on.InterfaceLuid, on.InterfaceIndex
	r.Address = toSockaddr(s.Address.Addr())
	r.OnLinkPrefixLength = uint8(s.hostPrefix().Bits())
	if !link.InSubnet { // then nothing else tells Windows that the clients of the subnet are on this link
		r.OnLinkPrefixLength = uint8(s.Address.Bits())
	}
	r.SkipAsSource = 1
	// Since Windows 10 this makes the address usable while the detection of duplicates runs. It takes 3 s for IPv4.
	r.DadState = windows.IpDadStatePreferred
	return r, nil
}

func (r *row) addr() netip.Addr { return fromSockaddr(r.Address) }

// RenewalCreates reports whether Windows creates a missing address when it is renewed, and removes it again. Renewals
// are described for existing addresses only.
func RenewalCreates(s Spec) (bool, error) {
	v, err := (&Manager{}).Snapshot()
	if err != nil {
		return false, err
	}
	link, err := v.Resolve(s)
	if err != nil {
		return false, err
	}
	r, err := newRow(s, link)
	if err == nil {
		err = r.live(clock.Now().Add(5 * time.Second))
	}
	if err != nil {
		return false, err
	}
	_ = renewAddress(&r.MibUnicastIpAddressRow) // the table tells
	there, err := find(r.addr())
	if err != nil || len(there) == 0 {
		return false, err
	}
	return true, r.remove()
}

// toSockaddr is the address as a SOCKADDR_INET of Windows, which has room for both families.
func toSockaddr(a netip.Addr) (s windows.RawSockaddrInet6) {
	if a.Is4() {
		*(*windows.RawSockaddrInet4)(unsafe.Pointer(&s)) = windows.RawSockaddrInet4{Family: windows.AF_INET, Addr: a.As4()}
		return s
	}
	return windows.RawSockaddrInet6{Family: windows.AF_INET6, Addr: a.As16()}
}

// fromSockaddr is the reverse of Sockaddr.
func fromSockaddr(s windows.RawSockaddrInet6) netip.Addr {
	if s.Family == windows.AF_INET {
		return netip.AddrFrom4((*windows.RawSockaddrInet4)(unsafe.Pointer(&s)).Addr)
	}
	return netip.AddrFrom16(s.Addr)
}

// address returns the row in the form that both operating systems share.
func (r *row) address() kernelAddr {
	a := kernelAddr{prefix: netip.PrefixFrom(r.addr(), int(r.OnLinkPrefixLength)), index: int(r.InterfaceIndex),
		valid: r.ValidLifetime}
	if r.ours {
		a.proto = protoHad
	}
	if r.duplicate() {
		a.flags = ifaFDADFailed
	}
	return a
}

// duplicate reports that another machine uses the address, as Windows has found out.
func (r *row) duplicate() bool { return r.DadState == windows.IpDadStateDuplicate }

// live sets the lifetime that ends no later than deadline.
func (r *row) live(deadline time.Time) error {
	seconds, err := wholeSeconds(deadline.Sub(clock.Now()))
	r.ValidLifetime, r.PreferredLifetime = seconds, seconds
	return err
}

// remove removes the address, and reads back that it is gone.
func (r *row) remove() error {
	failed := deleteAddress(&r.MibUnicastIpAddressRow)
	there, err := find(r.addr())
	if err != nil {
		return errors.Join(failed, err)
	}
	for _, left := range there {
		if left.InterfaceLuid == r.InterfaceLuid {
			return errors.Join(fmt.Errorf("%s is still there after its removal", r.addr()), failed)
		}
	}
	return r.unmark()
}

// Windows has no mark on an address that says who added it. So the registry has a value for each address of ours: when
// it was created. Each value is written as a whole, which matters because the agent and the supervisor use them.
const marksKey = `SOFTWARE\had\addresses`

// anyTime marks an address that is about to be created.
const anyTime = 0

// key names an address on an interface.
func (r *row) key() string { return fmt.Sprintf("%s %x", r.addr(), r.InterfaceLuid) }

// created is when Windows created the address, in units of 100 ns.
func (r *row) created() uint64 {
	return uint64(r.CreationTimeStamp.HighDateTime)<<32 | uint64(r.CreationTimeStamp.LowDateTime)
}

func (r *row) mark(created uint64) error {
	k, _, err := registry.CreateKey(registry.LOCAL_MACHINE, marksKey, registry.SET_VALUE)
	if err == nil {
		defer k.Close()
		err = k.SetQWordValue(r.key(), created)
	}
	if err != nil {
		return fmt.Errorf("noting in the registry that %s is ours: %w", r.addr(), err)
	}
	return nil
}

func (r *row) unmark() error {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, marksKey, registry.SET_VALUE)
	if err == nil {
		defer k.Close()
		err = k.DeleteValue(r.key())
	}
	if err != nil && !errors.Is(err, registry.ErrNotExist) {
		return fmt.Errorf("noting in the registry that %s is gone: %w", r.addr(), err)
	}
	return nil
}

func readMarks() (map[string]uint64, error) {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, marksKey, registry.QUERY_VALUE)
	if errors.Is(err, registry.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading from the registry which addresses are ours: %w", err)
	}
	defer k.Close()
	names, err := k.ReadValueNames(0)
	if err != nil {
		return nil, fmt.Errorf("reading from the registry which addresses are ours: %w", err)
	}
	marks := make(map[string]uint64, len(names))
	for _, name := range names {
		if created, _, err := k.GetIntegerValue(name); err == nil { // else it was deleted meanwhile
			marks[name] = created
		}
	}
	return marks, nil
}

// filterInterface is FilterInterface of MIB_IF_ROW2: a driver between an adapter and the protocols, listed like an
// adapter.
const filterInterface = 1 << 1

// links reads all interfaces by index.
func links() (map[int]kernelLink, error) {
	var t *windows.MibIfTable2
	if err := windows.GetIfTable2Ex(windows.MibIfEntryNormal, &t); err != nil {
		return nil, fmt.Errorf("reading the table of interfaces: %w", err)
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
			l.hardware = hardwareEthernet
		}
		all[l.index] = l
	}
	return all, nil
}

// adminUp is NET_IF_ADMIN_STATUS_UP.
const adminUp = 1
