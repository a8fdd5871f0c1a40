package hold

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"hacluster/vip/filter"
	"hacluster/vip/internal/nl"
)

const (
	priorityIn   = -90  // after the filter and DNAT
	priorityOut  = -101 // before the DNAT of other programs, because only the first translation applies
	priorityFrom = 99   // before their SNAT

	// keyRegister is NFT_REG32_00, the first of the 4-byte registers in which concatenated keys are built.
	keyRegister = 8

	// The client's address stays mapped for longer than the service's port, so that no connection gets the port alone.
	serviceTimeout, clientTimeout = 4 * time.Second, 5 * time.Second
)

var (
	table = &nftables.Table{Family: nftables.TableFamilyINet, Name: filter.TableName + "-hold"}

	ipv4 = family{protocol: unix.NFPROTO_IPV4, sourceOffset: 12, addrLen: 4, originalDestination: expr.CtKeyDSTIP,
		loopback: netip.AddrFrom4([4]byte{127, 0, 0, 1})}.withSets("4", nftables.TypeIPAddr, 81)
	ipv6 = family{protocol: unix.NFPROTO_IPV6, sourceOffset: 8, addrLen: 16, originalDestination: expr.CtKeyDSTIP6,
		loopback: netip.IPv6Loopback()}.withSets("6", nftables.TypeIP6Addr, 91)
	families = []family{ipv4, ipv6}
)

// family holds what differs between IPv4 and IPv6. All set elements have a timeout.
type family struct {
	protocol              byte
	sourceOffset, addrLen uint32 // in the network header, where the destination follows the source
	originalDestination   expr.CtKey
	loopback              netip.Addr // the address of the holder's listener

	arriving *nftables.Set // the VIPs on which other machines reach only the holder
	held     *nftables.Set // maps a VIP and a port to the port of the holder's listener
	// These map a connection from the holder to its closed port: to the service, and to the client's address.
	services, clients *nftables.Set
}

func (f family) withSets(suffix string, address nftables.SetDatatype, id uint32) family {
	port := nftables.TypeInetService
	newMap := func(name string, id uint32, value nftables.SetDatatype, key ...nftables.SetDatatype) *nftables.Set {
		return &nftables.Set{Table: table, Name: name + suffix, ID: id, HasTimeout: true, IsMap: true,
			KeyType: nftables.MustConcatSetType(key...), DataType: value}
	}
	f.arriving = &nftables.Set{Table: table, Name: "arriving" + suffix, ID: id, HasTimeout: true, KeyType: address}
	f.held = newMap("held", id+1, port, address, port)
	f.services = newMap("services", id+2, nftables.MustConcatSetType(address, port), address, address, port, port)
	f.clients = newMap("clients", id+3, address, address, address, port, port)
	return f
}

func familyOf(a netip.Addr) family {
	if a.Is4() {
		return ipv4
	}
	return ipv6
}

// ruleset returns the table. The chain that replaces the source comes first, so that it exists whenever the chain that
// replaces the port does.
func ruleset() filter.Tables {
	t := filter.Tables{Markers: []*nftables.Set{ipv4.held}}
	in := [][]expr.Any{filter.Join(filter.Loopback, filter.Accept), filter.Join(filter.TCP, filter.NotSYN, filter.Accept)}
	var out, from [][]expr.Any
	for _, f := range families {
		t.Sets = append(t.Sets, f.arriving, f.held, f.services, f.clients)
		in = append(in, f.holdRules()...)
		// The address stays the same, but nft(8) cannot read its own listing of a rule that maps only the port.
		out = append(out, f.joinRule(loadPort(2), f.services, &expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(f.protocol),
			RegAddrMin: 1, RegProtoMin: keyRegister + f.addrLen/4}))
		from = append(from, f.joinRule(loadOriginalPort, f.clients, &expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.protocol), RegAddrMin: 1}))
	}
	t.Chains = []filter.Chain{
		newNATChain("from", nftables.ChainHookPostrouting, priorityFrom, from),
		newNATChain("out", nftables.ChainHookOutput, priorityOut, out),
		filter.NewChain(table, "in", nftables.ChainHookPrerouting, priorityIn, in...),
	}
	return t
}

func newNATChain(name string, hook *nftables.ChainHook, priority nftables.ChainPriority, rules [][]expr.Any) filter.Chain {
	chain := filter.NewChain(table, name, hook, priority, rules...)
	chain.Type = nftables.ChainTypeNAT
	return chain
}

// holdRules hand a SYN to the holder without changing it, so the host's firewall still judges it. Without a listener, the
// tproxy rule does not match.
func (f family) holdRules() [][]expr.Any {
	isFamily := filter.Meta(expr.MetaKeyNFPROTO, f.protocol)
	destination := &expr.Payload{DestRegister: keyRegister, Base: expr.PayloadBaseNetworkHeader, Offset: f.sourceOffset + f.addrLen, Len: f.addrLen}
	isArriving := &expr.Lookup{SourceRegister: keyRegister, SetName: f.arriving.Name, SetID: f.arriving.ID}
	toHolder := []expr.Any{
		destination, loadPort(2)(keyRegister + f.addrLen/4), lookUp(f.held),
		&expr.Immediate{Register: 2, Data: f.loopback.AsSlice()},
		&expr.TProxy{Family: f.protocol, RegAddr: 2, RegPort: 1},
	}
	return [][]expr.Any{
		filter.Join(isFamily, filter.TCP, toHolder, filter.Accept),
		// The original destination also covers what REDIRECT forwards. It never matches neighbor discovery, which is not tracked.
		filter.Join(isFamily, []expr.Any{&expr.Ct{Register: keyRegister, Key: f.originalDestination}, isArriving}, filter.Drop),
		// A firewall may exempt a port from connection tracking.
		filter.Join(isFamily, filter.TCP, []expr.Any{destination, isArriving}, filter.Drop),
	}
}

// joinRule translates a connection of the holder with the value that it has in a map.
func (f family) joinRule(loadClosedPort func(register uint32) expr.Any, values *nftables.Set, nat *expr.NAT) []expr.Any {
	words := f.addrLen / 4
	return filter.Join(filter.Meta(expr.MetaKeyNFPROTO, f.protocol), filter.TCP, []expr.Any{
		&expr.Payload{DestRegister: keyRegister, Base: expr.PayloadBaseNetworkHeader, Offset: f.sourceOffset, Len: f.addrLen},
		&expr.Payload{DestRegister: keyRegister + words, Base: expr.PayloadBaseNetworkHeader, Offset: f.sourceOffset + f.addrLen, Len: f.addrLen},
		loadPort(0)(keyRegister + 2*words), loadClosedPort(keyRegister + 2*words + 1), lookUp(values), nat,
	})
}

func loadPort(offset uint32) func(register uint32) expr.Any {
	return func(register uint32) expr.Any {
		return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: 2}
	}
}

func loadOriginalPort(register uint32) expr.Any {
	return &expr.Ct{Register: register, Key: expr.CtKeyPROTODST, Direction: expr.CtDirOriginal}
}

// lookUp matches if the key is in a map, and loads its value into the first register.
func lookUp(m *nftables.Set) expr.Any {
	return &expr.Lookup{SourceRegister: keyRegister, DestRegister: 1, IsDestRegSet: true, SetName: m.Name, SetID: m.ID}
}

// Supported returns nil if the kernel can hold connections. The result is cached for the process.
func Supported() error { return supported() }

var supported = sync.OnceValue(func() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("checking support for holding connections: %w", err)
	}
	t := c.AddTable(&nftables.Table{Family: nftables.TableFamilyINet, Name: fmt.Sprintf("had-check-%d", os.Getpid())})
	in := c.AddChain(filter.NewChain(t, "in", nftables.ChainHookPrerouting, priorityIn).Chain)
	c.AddRule(&nftables.Rule{Table: t, Chain: in, Exprs: append(slices.Clone(filter.TCP), loadOriginalPort(1), &expr.TProxy{RegPort: 1})})
	out := filter.NewChain(t, "out", nftables.ChainHookOutput, priorityOut).Chain
	out.Type = nftables.ChainTypeNAT
	c.AddRule(&nftables.Rule{Table: t, Chain: c.AddChain(out), Exprs: []expr.Any{loadPort(2)(1),
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegProtoMin: 1}}})
	c.DelTable(t)
	if err := c.Flush(); err != nil {
		return fmt.Errorf("this kernel cannot hold connections (requires Linux 5.2, CONFIG_NFT_TPROXY, CONFIG_NFT_NAT and "+
			"CONFIG_NFT_CT): %w", err)
	}
	return nil
})

// TakeDown deletes the table, if it exists. Joined connections do not survive that.
func TakeDown(ns nl.Namespace) error {
	conn := filter.NewConn(ns)
	return errors.Join(conn.Drop(ruleset()), conn.Close())
}

// element is an element of the set arriving or of the map held.
type element struct {
	set      *nftables.Set
	vip      netip.Addr
	port     uint16
	listener uint16
}

func arrivingElement(vip netip.Addr) element { return element{set: familyOf(vip).arriving, vip: vip} }

func heldElement(port netip.AddrPort, listener uint16) element {
	return element{set: familyOf(port.Addr()).held, vip: port.Addr(), port: port.Port(), listener: listener}
}

func (e element) encode(timeout time.Duration) []nftables.SetElement {
	if !e.set.IsMap {
		return []nftables.SetElement{{Key: e.vip.AsSlice(), Timeout: timeout}}
	}
	return []nftables.SetElement{{Key: appendPort(e.vip.AsSlice(), e.port), Val: binary.BigEndian.AppendUint16(nil, e.listener), Timeout: timeout}}
}

// appendPort appends a port to a concatenation, in which each part is padded to 4 bytes.
func appendPort(key []byte, port uint16) []byte {
	return append(binary.BigEndian.AppendUint16(key, port), 0, 0)
}

// rules maintains the table. It is not safe for concurrent use.
type rules struct {
	conn filter.Conn
	// written holds the expiry of each element. It is nil if the content of the table is unknown.
	written  map[element]time.Time
	hasJoins bool
}

// read returns the arriving VIPs and the held ports that the kernel has.
func (r *rules) read() (arriving []netip.Addr, held []netip.AddrPort, err error) {
	for _, f := range families {
		for _, set := range []*nftables.Set{f.arriving, f.held} {
			elements, err := r.conn.Elements(set)
			if err != nil {
				return nil, nil, err
			}
			for _, e := range elements {
				vip, _ := netip.AddrFromSlice(e.Key[:f.addrLen])
				if set == f.arriving {
					arriving = append(arriving, vip)
				} else {
					held = append(held, netip.AddrPortFrom(vip, binary.BigEndian.Uint16(e.Key[f.addrLen:])))
				}
			}
		}
	}
	return arriving, held, nil
}

// ensure creates the table, or restores it after a flush of the ruleset.
func (r *rules) ensure() error {
	if r.conn.Check(ruleset()) == nil {
		return nil
	}
	r.written = nil
	return r.conn.SetUp(ruleset())
}

// write makes the table contain exactly the given elements, each for the given time, and the mappings of joins. An element
// that stays is rarely rewritten, because a packet may find neither its old nor its new version.
func (r *rules) write(wanted map[element]time.Duration, joins []join, closedPort uint16) error {
	if err := r.ensure(); err != nil {
		return err
	}

	now, written := time.Now(), map[element]time.Time{}
	err := r.conn.Change(func(tx *nftables.Conn) (err error) {
		for _, f := range families {
			if r.written == nil {
				tx.FlushSet(f.arriving)
				tx.FlushSet(f.held)
			}
			if r.written == nil || r.hasJoins {
				tx.FlushSet(f.services)
				tx.FlushSet(f.clients)
			}
		}

		for e, expiry := range r.written {
			if timeout, stays := wanted[e]; stays && now.Add(timeout).Sub(expiry) < maxHoldTime/2 {
				written[e] = expiry
				continue
			}
			// Deleting an element that has expired would abort the transaction.
			err = errors.Join(err, tx.SetAddElements(e.set, e.encode(time.Second)), tx.SetDeleteElements(e.set, e.encode(0)))
		}
		for e, timeout := range wanted {
			if _, exists := written[e]; !exists {
				written[e] = now.Add(timeout)
				err = errors.Join(err, tx.SetAddElements(e.set, e.encode(max(timeout, filter.MinTimeout))))
			}
		}
		return errors.Join(err, queueJoins(tx, joins, closedPort))
	})
	r.written, r.hasJoins = written, len(joins) > 0
	if err != nil {
		r.written = nil
	}
	return err
}

// addJoin maps one join until the next call of write.
func (r *rules) addJoin(j join, closedPort uint16) error {
	if err := r.ensure(); err != nil {
		return err
	}
	r.hasJoins = true
	return r.conn.Change(func(tx *nftables.Conn) error { return queueJoins(tx, []join{j}, closedPort) })
}

func queueJoins(tx *nftables.Conn, joins []join, closedPort uint16) (err error) {
	elements := map[*nftables.Set][]nftables.SetElement{}
	for _, j := range joins {
		f, vip := familyOf(j.Service.Addr()), j.Service.Addr().AsSlice()
		key := appendPort(appendPort(slices.Concat(vip, vip), j.SourcePort), closedPort)
		elements[f.clients] = append(elements[f.clients], nftables.SetElement{Key: key, Val: j.Client.AsSlice(), Timeout: clientTimeout})
		elements[f.services] = append(elements[f.services],
			nftables.SetElement{Key: key, Val: appendPort(slices.Clone(vip), j.Service.Port()), Timeout: serviceTimeout})
	}
	for set, list := range elements {
		err = errors.Join(err, tx.SetAddElements(set, list))
	}
	return err
}

// drop deletes the table, which would otherwise keep connection tracking on.
func (r *rules) drop() error {
	r.written = nil
	return errors.Join(r.conn.Drop(ruleset()), r.conn.Close())
}
