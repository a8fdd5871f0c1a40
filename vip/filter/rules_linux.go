package filter

import (
	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// The inet chains run before connection tracking and DNAT on input, and after SNAT on output, so that both
// see the VIP in the packet.
const (
	priorityIn  = -300 // raw
	priorityOut = 300
)

// The hooks of family arp (include/uapi/linux/netfilter_arp.h).
const (
	arpIn  nftables.ChainHook = 0
	arpOut nftables.ChainHook = 1
)

// ICMPv6 types (RFC 4861).
const neighborSolicitation, neighborAdvertisement = 135, 136

// arpEthernetIPv4 is the start of an ARP packet: hardware type 1, protocol 0x0800, address lengths 6 and 4.
var arpEthernetIPv4 = []byte{0, 1, 8, 0, 6, 4}

// familySets holds the sets for one address family in one table. All but managed have timeouts. The arp table
// has no proof or pass set.
type familySets struct {
	managed *nftables.Set    // the guarded VIPs
	alive   [2]*nftables.Set // open VIPs; one side lets packets pass while the other is rewritten
	proof   *nftables.Set    // used by no rule; a renewal deletes the element and so fails if it has expired
	pass    *nftables.Set    // draining VIPs, which are closed except for open TCP connections
}

var (
	inetTable = &nftables.Table{Family: nftables.TableFamilyINet, Name: TableName}
	arpTable  = &nftables.Table{Family: nftables.TableFamilyARP, Name: TableName}

	inet4 = newFamilySets(inetTable, "4", nftables.TypeIPAddr, 1, true)
	inet6 = newFamilySets(inetTable, "6", nftables.TypeIP6Addr, 11, true)
	arp4  = newFamilySets(arpTable, "4", nftables.TypeIPAddr, 21, false)
	// tickets holds a short-lived element for each pending change of a deadline. See trySetDeadline.
	tickets = &nftables.Set{Table: inetTable, Name: "tickets", KeyType: nftables.TypeMark, HasTimeout: true, ID: 31}

	families = []familySets{inet4, inet6, arp4}

	// ARPSenders maps a draining VIP to the node's own address, which replaces it as the sender of ARP
	// requests. Otherwise the requests would point clients' caches back at the old owner.
	ARPSenders = &nftables.Set{Table: arpTable, Name: "asks", KeyType: nftables.TypeIPAddr, DataType: nftables.TypeIPAddr,
		IsMap: true, HasTimeout: true, ID: 41}
)

// newFamilySets defines the sets. Their IDs matter only within the transaction that creates them.
func newFamilySets(t *nftables.Table, suffix string, key nftables.SetDatatype, id uint32, proof bool) familySets {
	timed := func(name string, id uint32) *nftables.Set {
		return &nftables.Set{Table: t, Name: name + suffix, KeyType: key, HasTimeout: true, ID: id}
	}
	family := familySets{
		managed: &nftables.Set{Table: t, Name: "managed" + suffix, KeyType: key, ID: id},
		alive:   [2]*nftables.Set{timed("alive_a", id+1), timed("alive_b", id+2)},
	}
	if proof {
		family.proof = timed("proof", id+3)
		family.pass = timed("pass", id+4)
	}
	return family
}

func (family familySets) all() []*nftables.Set {
	return append([]*nftables.Set{family.managed}, family.timed()...)
}

// timed lists the sets whose elements have timeouts.
func (family familySets) timed() []*nftables.Set {
	all := []*nftables.Set{family.alive[0], family.alive[1]}
	if family.proof != nil {
		all = append(all, family.proof, family.pass)
	}
	return all
}

// filterTables returns the complete ruleset of the filter.
func filterTables() Tables {
	t := Tables{Markers: []*nftables.Set{inet4.managed, arp4.managed}, Sets: []*nftables.Set{tickets, ARPSenders},
		Chains: filterChains()}
	for _, family := range families {
		t.Sets = append(t.Sets, family.all()...)
	}
	return t
}

func filterChains() []Chain {
	const nfprotoAt, protoAt = expr.MetaKeyNFPROTO, expr.MetaKeyL4PROTO
	v4 := Meta(nfprotoAt, unix.NFPROTO_IPV4)
	v6 := Meta(nfprotoAt, unix.NFPROTO_IPV6)
	discovery := func(kind byte) []expr.Any {
		return Join(v6, Meta(protoAt, unix.IPPROTO_ICMPV6), matchBytes(expr.PayloadBaseTransportHeader, 0, kind),
			isClosed(inet6, expr.PayloadBaseTransportHeader, 8), Drop)
	}
	request := append(arpEthernetIPv4[:6:6], 0, 1)
	ongoing := func(version []expr.Any, family familySets, offset uint32, more ...[]expr.Any) []expr.Any {
		return Join(version, Load(expr.PayloadBaseNetworkHeader, offset, family.pass.KeyType.Bytes), inSet(family.pass), TCP,
			Join(more...), Accept)
	}
	return []Chain{
		NewChain(inetTable, "in", nftables.ChainHookPrerouting, priorityIn,
			//safeguard:drain-accepts
			ongoing(v4, inet4, 16, NotSYN),
			ongoing(v6, inet6, 24, NotSYN),
			ongoing(v4, inet4, 16, Loopback),
			ongoing(v6, inet6, 24, Loopback),
			Join(v4, isClosed(inet4, expr.PayloadBaseNetworkHeader, 16), local(false), Drop),
			Join(v6, isClosed(inet6, expr.PayloadBaseNetworkHeader, 24), local(false), Drop),
			discovery(neighborSolicitation),
		),
		NewChain(inetTable, "out", nftables.ChainHookPostrouting, priorityOut,
			ongoing(v4, inet4, 12),
			ongoing(v6, inet6, 8),
			// Segments that reset a connection pass when the address leaves: they open nothing and keep nothing open.
			//safeguard:reset-shut-in
			Join(TCP, tcpReset, Accept),
			Join(v4, isClosed(inet4, expr.PayloadBaseNetworkHeader, 12), local(true), Drop),
			Join(v6, isClosed(inet6, expr.PayloadBaseNetworkHeader, 8), local(true), Drop),
			discovery(neighborAdvertisement),
		),
		NewChain(arpTable, "in", nftables.ChainHookRef(arpIn), 0,
			// The announcement of the new owner (sender and target are the VIP) must reach this node's own neighbour cache.
			Join(matchBytes(expr.PayloadBaseNetworkHeader, 0, request...), Load(expr.PayloadBaseNetworkHeader, 14, 4),
				inSet(arp4.managed), Accept),
			Join(matchBytes(expr.PayloadBaseNetworkHeader, 0, request...), isClosed(arp4, expr.PayloadBaseNetworkHeader, 24),
				Drop),
		),
		NewChain(arpTable, "out", nftables.ChainHookRef(arpOut), 0,
			Join(matchBytes(expr.PayloadBaseNetworkHeader, 0, request...), Load(expr.PayloadBaseNetworkHeader, 14, 4),
				[]expr.Any{
					&expr.Lookup{SourceRegister: 1, DestRegister: 2, IsDestRegSet: true, SetName: ARPSenders.Name, SetID: ARPSenders.ID},
					&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 2,
						Base: expr.PayloadBaseNetworkHeader, Offset: 14, Len: 4},
				}, Accept),
			Join(matchBytes(expr.PayloadBaseNetworkHeader, 0, arpEthernetIPv4...), isClosed(arp4, expr.PayloadBaseNetworkHeader, 14),
				Drop),
		),
	}
}

// tcpReset matches segments with the RST flag.
var tcpReset = TCPFlags(0x04, expr.CmpOpNeq, 0)

// matchBytes matches packets that contain value at the offset.
func matchBytes(base expr.PayloadBase, offset uint32, value ...byte) []expr.Any {
	return append(Load(base, offset, uint32(len(value))), &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value})
}

func inSet(s *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: 1, SetName: s.Name, SetID: s.ID}}
}

// isClosed matches if the address at the offset is guarded and in neither alive set.
func isClosed(family familySets, base expr.PayloadBase, offset uint32) []expr.Any {
	all := append(Load(base, offset, family.managed.KeyType.Bytes), inSet(family.managed)...)
	for _, s := range family.alive {
		all = append(all, &expr.Lookup{SourceRegister: 1, SetName: s.Name, SetID: s.ID, Invert: true})
	}
	return all
}

// matchLocal matches if the packet's source or destination is an address of this node. Packets that this node
// only routes to or from the VIP's owner must pass.
func local(source bool) []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagSADDR: source, FlagDADDR: !source},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
	}
}
