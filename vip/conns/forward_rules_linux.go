package conns

import (
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"hacluster/vip/filter"
)

const (
	priority = -310    // before the gate, before connection tracking
	setSize  = 1 << 20 // connections that one set can hold
	// afterEnd is how long a connection is known after its client has closed it. The other side may still send.
	afterEnd = 10 * time.Minute
)

// lane is the sets and rules that forward the connections of one family. Its table exists only while an address is
// drained.
type lane struct {
	table       *nftables.Table
	there, back *nftables.Set // maps with timeouts: floating address to the node it is forwarded to
	// floating address and hardware address of that node: packets from there are not sent back to it
	from         *nftables.Set
	mine, theirs *nftables.Set // connections whose first packet was seen here: kept, and forwarded
	addresses    uint32        // offset of source and destination in the header
	hops         uint32        // offset of the hop count
	size         uint32        // of an address
}

var lanes = []lane{
	newLane(nftables.TableFamilyIPv4, nftables.TypeIPAddr, 12, 8, 51),
	newLane(nftables.TableFamilyIPv6, nftables.TypeIP6Addr, 8, 7, 61),
}

func newLane(f nftables.TableFamily, key nftables.SetDatatype, addresses, hops, id uint32) lane {
	t := &nftables.Table{Family: f, Name: drainTableName}
	conn := nftables.MustConcatSetType(key, key, nftables.TypeMark) // source, destination, both ports
	seen := func(name string, id uint32) *nftables.Set {
		return &nftables.Set{Table: t, Name: name, KeyType: conn, Concatenation: true, HasTimeout: true, Dynamic: true,
			Size: setSize, ID: id}
	}
	node := func(name string, id uint32) *nftables.Set {
		return &nftables.Set{Table: t, Name: name, KeyType: key, DataType: key, IsMap: true, HasTimeout: true, ID: id}
	}
	return lane{table: t, there: node("there", id), back: node("back", id+1),
		from: &nftables.Set{Table: t, Name: "from", KeyType: nftables.MustConcatSetType(key, nftables.TypeEtherAddr),
			Concatenation: true, HasTimeout: true, ID: id + 2},
		mine: seen("mine", id+3), theirs: seen("theirs", id+4), addresses: addresses, hops: hops, size: key.Bytes}
}

func (l lane) sets() []*nftables.Set {
	return []*nftables.Set{l.there, l.back, l.from, l.mine, l.theirs}
}

// nodes lists the sets that name the other node of an address.
func (l lane) nodes() []*nftables.Set {
	all := []*nftables.Set{l.there, l.back, l.from}
	if l.table.Family == nftables.TableFamilyIPv4 {
		all = append(all, filter.ARPSenders)
	}
	return all
}

// register is the first of the 4-byte registers from which keys of several parts are built.
const register = 8

// tuple loads the key of the packet's connection.
func (l lane) tuple() []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: l.addresses, Len: 2 * l.size},
		&expr.Payload{DestRegister: register + 2*l.size/4, Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 4},
	}
}

func (l lane) destination() []expr.Any {
	return filter.Load(expr.PayloadBaseNetworkHeader, l.addresses+l.size, l.size)
}

// to matches packets whose destination has an entry, and loads that entry.
func (l lane) to(s *nftables.Set) []expr.Any {
	return append(l.destination(), &expr.Lookup{SourceRegister: 1, DestRegister: 2, IsDestRegSet: true,
		SetName: s.Name, SetID: s.ID})
}

// known matches packets of connections in the set.
func (l lane) known(s *nftables.Set) []expr.Any {
	return append(l.tuple(), &expr.Lookup{SourceRegister: register, SetName: s.Name, SetID: s.ID})
}

// note has the set know the packet's connection from now on, for the duration d.
func (l lane) note(s *nftables.Set, d time.Duration) []expr.Any {
	return append(l.tuple(), &expr.Dynset{SrcRegKey: register, SetName: s.Name, SetID: s.ID,
		Operation: unix.NFT_DYNSET_OP_UPDATE, Timeout: d})
}

// stranger matches packets that did not come from the node to which packets of their address are forwarded, and that
// have hops left. The kernel decrements the hop count of duplicated packets but never checks it: without this rule a
// packet that no node knows would circulate for ever.
func (l lane) stranger() []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader,
			Offset: l.addresses + l.size, Len: l.size},
		&expr.Payload{DestRegister: register + l.size/4, Base: expr.PayloadBaseLLHeader, Offset: 6, Len: 6},
		//safeguard:drain-goes-round
		&expr.Lookup{SourceRegister: register, SetName: l.from.Name, SetID: l.from.ID, Invert: true},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: l.hops, Len: 1},
		&expr.Cmp{Op: expr.CmpOpGt, Register: 1, Data: []byte{1}},
	}
}

// forward sends the packet unchanged to the node that to has loaded, and ends its processing here.
var forward = append([]expr.Any{&expr.Dup{RegAddr: 2}}, filter.Drop...)

// closing matches a segment with the flag FIN or RST.
var closing = filter.TCPFlags(0x05, expr.CmpOpNeq, 0)

// chain returns the rules that forward: see "Connections on two nodes" in vip/DESIGN.md.
func (l lane) chain() filter.Chain {
	return filter.NewChain(l.table, "drain", nftables.ChainHookPrerouting, priority,
		filter.Join(filter.Loopback, filter.Accept),
		filter.Join(filter.TCP, l.to(l.there), filter.SYN, l.note(l.theirs, 2*MaxDrainTime)),
		//safeguard:drain-openings-dropped
		filter.Join(filter.TCP, filter.SYN, l.stranger(), l.to(l.there), forward),
		filter.Join(filter.TCP, l.to(l.back), filter.SYN, l.note(l.mine, 2*MaxDrainTime)),
		filter.Join(filter.TCP, filter.SYN, filter.Accept),
		filter.Join(filter.TCP, closing, l.known(l.theirs), l.note(l.theirs, afterEnd)),
		filter.Join(filter.TCP, closing, l.known(l.mine), l.note(l.mine, afterEnd)),
		//safeguard:drain-theirs-dropped
		filter.Join(filter.TCP, l.known(l.theirs), l.stranger(), l.to(l.there), forward),
		filter.Join(filter.TCP, l.known(l.mine), filter.Accept),
		//safeguard:drain-strays-kept
		filter.Join(filter.TCP, l.stranger(), l.to(l.back), forward),
	)
}

// tables returns all tables for forwarding.
func tables() (t filter.Tables) {
	for _, l := range lanes {
		t.Markers, t.Sets, t.Chains = append(t.Markers, l.theirs), append(t.Sets, l.sets()...), append(t.Chains, l.chain())
	}
	return t
}

// pairs returns the elements of a map with a timeout.
func pairs(key, value []byte, d time.Duration) []nftables.SetElement {
	return []nftables.SetElement{{Key: key, Val: value, Timeout: d}}
}
