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

	inet4 = newFamilySets(inetTable, "4", nftables.TypeIPAddr, 1)
	inet6 = newFamilySets(inetTable, "6", nftables.TypeIP6Addr, 11)
	arp4  = newFamilySets(arpTable, "4", nftables.TypeIPAddr, 21)
	// tickets holds a short-lived element for each pending change of a deadline. See trySetDeadline.
	tickets = &nftables.Set{Table: inetTable, Name: "tickets", KeyType: nftables.TypeMark, HasTimeout: true, ID: 31}

	families = []familySets{inet4, inet6, arp4}

	// ARPSenders maps a draining VIP to the node's own address, which replaces it as the sender of ARP
	// requests. Otherwise the requests would point clients' caches back at the old owner.
	ARPSenders = &nftables.Set{Table: arpTable, Name: "asks", KeyType: nftables.TypeIPAddr, DataType: nftables.TypeIPAddr,
		IsMap: true, HasTimeout: true, ID: 41}
)

// newFamilySets defines the sets. Their IDs matter only within the transaction that creates them.
func newFamilySets(t *nftables.Table, suffix string, key nftables.SetDatatype, id uint32) familySets {
	timed := func(name string, id uint32) *nftables.Set {
		return &nftables.Set{Table: t, Name: name + suffix, KeyType: key, HasTimeout: true, ID: id}
	}
	family := familySets{
		managed: &nftables.Set{Table: t, Name: "managed" + suffix, KeyType: key, ID: id},
		alive:   [2]*nftables.Set{timed("alive_a", id+1), timed("alive_b", id+2)},
	}
	if t.Family == nftables.TableFamilyINet {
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
	return []Chain{
		NewChain(inetTable, "in", nftables.ChainHookPrerouting, priorityIn,
			// A draining VIP keeps its open connections, and accepts new ones only from this node.
			//safeguard:drain-accepts
			Join(isIPv4, ipv4Destination, inSet(inet4.pass), TCP, NotSYN, Accept),
			Join(isIPv6, ipv6Destination, inSet(inet6.pass), TCP, NotSYN, Accept),
			Join(isIPv4, ipv4Destination, inSet(inet4.pass), TCP, Loopback, Accept),
			Join(isIPv6, ipv6Destination, inSet(inet6.pass), TCP, Loopback, Accept),

			Join(isIPv4, ipv4Destination, inet4.isClosed(), toLocal, Drop),
			Join(isIPv6, ipv6Destination, inet6.isClosed(), toLocal, Drop),
			Join(isICMPv6(neighborSolicitation), ndTarget, inet6.isClosed(), Drop),
		),
		NewChain(inetTable, "out", nftables.ChainHookPostrouting, priorityOut,
			Join(isIPv4, ipv4Source, inSet(inet4.pass), TCP, Accept),
			Join(isIPv6, ipv6Source, inSet(inet6.pass), TCP, Accept),
			// Resets must reach the clients of a VIP that is being released. They cannot keep a connection alive.
			Join(TCP, tcpReset, Accept),

			Join(isIPv4, ipv4Source, inet4.isClosed(), fromLocal, Drop),
			Join(isIPv6, ipv6Source, inet6.isClosed(), fromLocal, Drop),
			Join(isICMPv6(neighborAdvertisement), ndTarget, inet6.isClosed(), Drop),
		),
		NewChain(arpTable, "in", nftables.ChainHookRef(arpIn), 0,
			// The new owner's gratuitous ARP has the VIP as sender and target, and must update this node's cache.
			Join(isARPRequest, arpSender, inSet(arp4.managed), Accept),
			Join(isARPRequest, arpTarget, arp4.isClosed(), Drop),
		),
		NewChain(arpTable, "out", nftables.ChainHookRef(arpOut), 0,
			Join(isARPRequest, arpSender, rewriteARPSender, Accept),
			Join(isARP, arpSender, arp4.isClosed(), Drop),
		),
	}
}

const arpSenderOffset = 14

// These expressions load an address from the packet for a following inSet or isClosed.
var (
	ipv4Source      = Load(expr.PayloadBaseNetworkHeader, 12, 4)
	ipv4Destination = Load(expr.PayloadBaseNetworkHeader, 16, 4)
	ipv6Source      = Load(expr.PayloadBaseNetworkHeader, 8, 16)
	ipv6Destination = Load(expr.PayloadBaseNetworkHeader, 24, 16)
	arpSender       = Load(expr.PayloadBaseNetworkHeader, arpSenderOffset, 4)
	arpTarget       = Load(expr.PayloadBaseNetworkHeader, 24, 4)
	ndTarget        = Load(expr.PayloadBaseTransportHeader, 8, 16)
)

var (
	isIPv4    = Meta(expr.MetaKeyNFPROTO, unix.NFPROTO_IPV4)
	isIPv6    = Meta(expr.MetaKeyNFPROTO, unix.NFPROTO_IPV6)
	tcpReset  = TCPFlags(0x04, expr.CmpOpNeq, 0)
	fromLocal = matchLocal(true)
	toLocal   = matchLocal(false)

	// ARP for IPv4 on Ethernet starts with hardware type 1, protocol 0x0800 and the address lengths 6 and 4. The
	// operation follows.
	isARP        = matchBytes(expr.PayloadBaseNetworkHeader, 0, []byte{0, 1, 8, 0, 6, 4})
	isARPRequest = matchBytes(expr.PayloadBaseNetworkHeader, 0, []byte{0, 1, 8, 0, 6, 4, 0, 1})

	// rewriteARPSender matches if the loaded address is in ARPSenders, and writes its replacement to the packet.
	rewriteARPSender = []expr.Any{
		&expr.Lookup{SourceRegister: 1, DestRegister: 2, IsDestRegSet: true, SetName: ARPSenders.Name, SetID: ARPSenders.ID},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 2,
			Base: expr.PayloadBaseNetworkHeader, Offset: arpSenderOffset, Len: 4},
	}
)

func isICMPv6(messageType byte) []expr.Any {
	return Join(isIPv6, Meta(expr.MetaKeyL4PROTO, unix.IPPROTO_ICMPV6),
		matchBytes(expr.PayloadBaseTransportHeader, 0, []byte{messageType}))
}

// matchBytes matches packets that contain value at the offset.
func matchBytes(base expr.PayloadBase, offset uint32, value []byte) []expr.Any {
	return append(Load(base, offset, uint32(len(value))), &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value})
}

func inSet(s *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: 1, SetName: s.Name, SetID: s.ID}}
}

// isClosed matches if the loaded address is guarded and in neither alive set.
func (family familySets) isClosed() []expr.Any {
	all := inSet(family.managed)
	for _, s := range family.alive {
		all = append(all, &expr.Lookup{SourceRegister: 1, SetName: s.Name, SetID: s.ID, Invert: true})
	}
	return all
}

// matchLocal matches if the packet's source or destination is an address of this node. Packets that this node
// only routes to or from the VIP's owner must pass.
func matchLocal(source bool) []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagSADDR: source, FlagDADDR: !source},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
	}
}
