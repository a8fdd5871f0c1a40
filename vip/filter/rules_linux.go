package filter

import (
	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// The priorities of the two inet chains: before connection tracking and any address translation on the way in, after
// source translation on the way out, so that the packet shows the VIP in both.
const (
	priorityIn  = -300 // raw
	priorityOut = 300
)

// The hooks of family arp (include/uapi/linux/netfilter_arp.h).
const (
	arpIn  nftables.ChainHook = 0
	arpOut nftables.ChainHook = 1
)

// The types of ICMPv6 that ask for an address, and that answer (RFC 4861).
const solicit, advertise = 135, 136

// ethernet begins an ARP packet for IPv4: hardware type 1, protocol 0x0800, lengths 6 and 4. The operation follows.
var ethernet = []byte{0, 1, 8, 0, 6, 4}

// lane is the sets for one family of addresses in one table. The sets are created once, and only their elements change.
type lane struct {
	managed *nftables.Set    // permanent: the guarded addresses
	alive   [2]*nftables.Set // with timeouts: addresses whose packets pass; one set covers while the other is written
	proof   *nftables.Set    // with timeouts, in no rule: renewal deletes the old element, which fails if expired
	pass    *nftables.Set    // with timeouts: closed, except for open TCP connections
}

var (
	inetTable = &nftables.Table{Family: nftables.TableFamilyINet, Name: TableName}
	arpTable  = &nftables.Table{Family: nftables.TableFamilyARP, Name: TableName}

	inet4 = newLane(inetTable, "4", nftables.TypeIPAddr, 1, true)
	inet6 = newLane(inetTable, "6", nftables.TypeIP6Addr, 11, true)
	arp4  = newLane(arpTable, "4", nftables.TypeIPAddr, 21, false)
	// tickets holds one element for each message that has been sent and not yet handled.
	tickets = &nftables.Set{Table: inetTable, Name: "tickets", KeyType: nftables.TypeMark, HasTimeout: true, ID: 31}

	lanes = []lane{inet4, inet6, arp4}

	// ARPSenders holds the sender address that the kernel uses when it looks for a neighbour for a connection that continues
	// here. It is the node's own address, because the floating one would update the client's cache with the wrong node.
	ARPSenders = &nftables.Set{Table: arpTable, Name: "asks", KeyType: nftables.TypeIPAddr, DataType: nftables.TypeIPAddr,
		IsMap: true, HasTimeout: true, ID: 41}
)

// newLane names the sets. The ids are only used within the transaction that creates the sets.
func newLane(t *nftables.Table, suffix string, key nftables.SetDatatype, id uint32, proof bool) lane {
	timed := func(name string, id uint32) *nftables.Set {
		return &nftables.Set{Table: t, Name: name + suffix, KeyType: key, HasTimeout: true, ID: id}
	}
	l := lane{
		managed: &nftables.Set{Table: t, Name: "managed" + suffix, KeyType: key, ID: id},
		alive:   [2]*nftables.Set{timed("alive_a", id+1), timed("alive_b", id+2)},
	}
	if proof {
		l.proof = timed("proof", id+3)
		l.pass = timed("pass", id+4)
	}
	return l
}

// sets lists the sets of the lane.
func (l lane) sets() []*nftables.Set { return append([]*nftables.Set{l.managed}, l.timed()...) }

// timed lists the sets whose elements have timeouts.
func (l lane) timed() []*nftables.Set {
	all := []*nftables.Set{l.alive[0], l.alive[1]}
	if l.proof != nil {
		all = append(all, l.proof, l.pass)
	}
	return all
}

// tables is all the gate consists of.
func tables() Tables {
	t := Tables{Markers: []*nftables.Set{inet4.managed, arp4.managed}, Sets: []*nftables.Set{tickets, ARPSenders},
		Chains: chains()}
	for _, l := range lanes {
		t.Sets = append(t.Sets, l.sets()...)
	}
	return t
}

// chains are the rules of the gate. "closed" below means: managed and not alive.
func chains() []Chain {
	const nfprotoAt, protoAt = expr.MetaKeyNFPROTO, expr.MetaKeyL4PROTO
	v4 := Meta(nfprotoAt, unix.NFPROTO_IPV4)
	v6 := Meta(nfprotoAt, unix.NFPROTO_IPV6)
	discovery := func(kind byte) []expr.Any {
		return Join(v6, Meta(protoAt, unix.IPPROTO_ICMPV6), match(expr.PayloadBaseTransportHeader, 0, kind),
			closed(inet6, expr.PayloadBaseTransportHeader, 8), Drop)
	}
	request := append(ethernet[:6:6], 0, 1)
	ongoing := func(version []expr.Any, l lane, offset uint32, more ...[]expr.Any) []expr.Any {
		return Join(version, Load(expr.PayloadBaseNetworkHeader, offset, l.pass.KeyType.Bytes), in(l.pass), TCP,
			Join(more...), Accept)
	}
	return []Chain{
		NewChain(inetTable, "in", nftables.ChainHookPrerouting, priorityIn,
			//safeguard:drain-accepts
			ongoing(v4, inet4, 16, NotSYN),
			ongoing(v6, inet6, 24, NotSYN),
			ongoing(v4, inet4, 16, Loopback),
			ongoing(v6, inet6, 24, Loopback),
			Join(v4, closed(inet4, expr.PayloadBaseNetworkHeader, 16), local(false), Drop),
			Join(v6, closed(inet6, expr.PayloadBaseNetworkHeader, 24), local(false), Drop),
			discovery(solicit),
		),
		NewChain(inetTable, "out", nftables.ChainHookPostrouting, priorityOut,
			ongoing(v4, inet4, 12),
			ongoing(v6, inet6, 8),
			// Segments that reset a connection pass when the address leaves: they open nothing and keep nothing open.
			//safeguard:reset-shut-in
			Join(TCP, tcpReset, Accept),
			Join(v4, closed(inet4, expr.PayloadBaseNetworkHeader, 12), local(true), Drop),
			Join(v6, closed(inet6, expr.PayloadBaseNetworkHeader, 8), local(true), Drop),
			discovery(advertise),
		),
		NewChain(arpTable, "in", nftables.ChainHookRef(arpIn), 0,
			// The announcement of the new owner (sender and target are the VIP) must reach this node's own neighbour cache.
			Join(match(expr.PayloadBaseNetworkHeader, 0, request...), Load(expr.PayloadBaseNetworkHeader, 14, 4),
				in(arp4.managed), Accept),
			Join(match(expr.PayloadBaseNetworkHeader, 0, request...), closed(arp4, expr.PayloadBaseNetworkHeader, 24),
				Drop),
		),
		NewChain(arpTable, "out", nftables.ChainHookRef(arpOut), 0,
			Join(match(expr.PayloadBaseNetworkHeader, 0, request...), Load(expr.PayloadBaseNetworkHeader, 14, 4),
				[]expr.Any{
					&expr.Lookup{SourceRegister: 1, DestRegister: 2, IsDestRegSet: true, SetName: ARPSenders.Name, SetID: ARPSenders.ID},
					&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 2,
						Base: expr.PayloadBaseNetworkHeader, Offset: 14, Len: 4},
				}, Accept),
			Join(match(expr.PayloadBaseNetworkHeader, 0, ethernet...), closed(arp4, expr.PayloadBaseNetworkHeader, 14),
				Drop),
		),
	}
}

// tcpReset matches a segment that resets its connection.
var tcpReset = TCPFlags(0x04, expr.CmpOpNeq, 0)

// match compares bytes of the packet.
func match(base expr.PayloadBase, offset uint32, value ...byte) []expr.Any {
	return append(Load(base, offset, uint32(len(value))), &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value})
}

func in(s *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: 1, SetName: s.Name, SetID: s.ID}}
}

// closed matches when the address at the offset is managed and in neither alive set.
func closed(l lane, base expr.PayloadBase, offset uint32) []expr.Any {
	all := append(Load(base, offset, l.managed.KeyType.Bytes), in(l.managed)...)
	for _, s := range l.alive {
		all = append(all, &expr.Lookup{SourceRegister: 1, SetName: s.Name, SetID: s.ID, Invert: true})
	}
	return all
}

// local matches when the packet's destination (or source) is an address of this node. Packets that are only forwarded
// here, to or from another owner of the VIP, must pass.
func local(source bool) []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagSADDR: source, FlagDADDR: !source},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
	}
}
