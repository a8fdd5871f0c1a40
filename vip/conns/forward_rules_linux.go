package conns

import (
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"hacluster/vip/filter"
)

const (
	chainPriority   = -310    // before the filter and connection tracking
	maxTrackedConns = 1 << 20 // per set
	// openConnTimeout keeps an open connection tracked for longer than any drain.
	openConnTimeout = 2 * MaxDrainTime
	// closedConnTimeout is how long a connection stays tracked after the client closes it. The server may
	// still be sending.
	closedConnTimeout = 10 * time.Minute
	// rejectedConnTimeout outlasts the time between two scans of CloseIdle.
	rejectedConnTimeout = 5 * time.Second
)

// drainTable describes the nftables table that forwards the connections of one address family. The table
// exists only during a drain.
type drainTable struct {
	table              *nftables.Table
	newOwner, oldOwner *nftables.Set // map a VIP to the peer that packets are forwarded to
	// peerMACs holds pairs of VIP and peer MAC address. Packets from a peer are never forwarded back.
	peerMACs                   *nftables.Set
	localConns, forwardedConns *nftables.Set // connections whose SYN arrived at this node
	idleConns                  *nftables.Set // connections on the old owner that may not begin another request
	rejectedConns              *nftables.Set // idle connections whose client has just been sent a reset
	sourceOffset               uint32        // in the IP header; the destination follows the source
	hopLimitOffset             uint32        // in the IP header
	addrLen                    uint32        // in bytes
}

var drainTables = []drainTable{
	newDrainTable(nftables.TableFamilyIPv4, nftables.TypeIPAddr, 12, 8, 51),
	newDrainTable(nftables.TableFamilyIPv6, nftables.TypeIP6Addr, 8, 7, 61),
}

func newDrainTable(f nftables.TableFamily, key nftables.SetDatatype, sourceOffset, hopLimitOffset, id uint32) drainTable {
	t := &nftables.Table{Family: f, Name: drainTableName}
	conn := nftables.MustConcatSetType(key, key, nftables.TypeMark) // source, destination, both ports
	connSet := func(name string, id uint32) *nftables.Set {
		return &nftables.Set{Table: t, Name: name, KeyType: conn, Concatenation: true, HasTimeout: true, Dynamic: true,
			Size: maxTrackedConns, ID: id}
	}
	peerMap := func(name string, id uint32) *nftables.Set {
		return &nftables.Set{Table: t, Name: name, KeyType: key, DataType: key, IsMap: true, HasTimeout: true, ID: id}
	}
	return drainTable{
		table:    t,
		newOwner: peerMap("there", id),
		oldOwner: peerMap("back", id+1),
		peerMACs: &nftables.Set{Table: t, Name: "from", KeyType: nftables.MustConcatSetType(key, nftables.TypeEtherAddr),
			Concatenation: true, HasTimeout: true, ID: id + 2},
		localConns:     connSet("mine", id+3),
		forwardedConns: connSet("theirs", id+4),
		idleConns:      connSet("idle", id+5),
		rejectedConns:  connSet("rejected", id+6),
		sourceOffset:   sourceOffset,
		hopLimitOffset: hopLimitOffset,
		addrLen:        key.Bytes,
	}
}

func (dt drainTable) sets() []*nftables.Set {
	return []*nftables.Set{dt.newOwner, dt.oldOwner, dt.peerMACs, dt.localConns, dt.forwardedConns, dt.idleConns, dt.rejectedConns}
}

// peerSets returns the sets that are keyed by VIP rather than by connection.
func (dt drainTable) peerSets() []*nftables.Set {
	all := []*nftables.Set{dt.newOwner, dt.oldOwner, dt.peerMACs}
	if dt.table.Family == nftables.TableFamilyIPv4 {
		all = append(all, filter.ARPSenders)
	}
	return all
}

// keyRegister is NFT_REG32_00, the first of the 4-byte registers in which concatenated keys are built.
const keyRegister = 8

// loadConnKey loads the packet's addresses and ports, in the layout of Conn.Key.
func (dt drainTable) loadConnKey() []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: keyRegister, Base: expr.PayloadBaseNetworkHeader,
			Offset: dt.sourceOffset, Len: 2 * dt.addrLen},
		&expr.Payload{DestRegister: keyRegister + 2*dt.addrLen/4, Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 4},
	}
}

func (dt drainTable) loadDestination() []expr.Any {
	return filter.Load(expr.PayloadBaseNetworkHeader, dt.sourceOffset+dt.addrLen, dt.addrLen)
}

// lookUpPeer matches packets whose destination is in the map s, and loads the peer for forwardToPeer.
func (dt drainTable) lookUpPeer(s *nftables.Set) []expr.Any {
	return append(dt.loadDestination(), loadPeer(s))
}

// loadPeer matches if the loaded address is in the map s.
func loadPeer(s *nftables.Set) expr.Any {
	return &expr.Lookup{SourceRegister: 1, DestRegister: 2, IsDestRegSet: true, SetName: s.Name, SetID: s.ID}
}

// isTracked matches packets whose connection is in the set.
func (dt drainTable) isTracked(s *nftables.Set) []expr.Any {
	return append(dt.loadConnKey(), &expr.Lookup{SourceRegister: keyRegister, SetName: s.Name, SetID: s.ID})
}

// track adds the packet's connection to the set, or updates it, with timeout d.
func (dt drainTable) track(s *nftables.Set, d time.Duration) []expr.Any {
	return append(dt.loadConnKey(), &expr.Dynset{SrcRegKey: keyRegister, SetName: s.Name, SetID: s.ID,
		Operation: unix.NFT_DYNSET_OP_UPDATE, Timeout: d})
}

// mayForward matches packets that did not come from the peer and have hops left. The kernel decrements the
// hop limit of duplicated packets but never checks it, so a packet that neither node recognizes would
// otherwise loop forever.
func (dt drainTable) mayForward() []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: keyRegister, Base: expr.PayloadBaseNetworkHeader,
			Offset: dt.sourceOffset + dt.addrLen, Len: dt.addrLen},
		&expr.Payload{DestRegister: keyRegister + dt.addrLen/4, Base: expr.PayloadBaseLLHeader, Offset: 6, Len: 6},
		&expr.Lookup{SourceRegister: keyRegister, SetName: dt.peerMACs.Name, SetID: dt.peerMACs.ID, Invert: true},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: dt.hopLimitOffset, Len: 1},
		&expr.Cmp{Op: expr.CmpOpGt, Register: 1, Data: []byte{1}},
	}
}

// forwardToPeer sends a copy of the packet to the peer loaded by lookUpPeer and drops the original.
var forwardToPeer = append([]expr.Any{&expr.Dup{RegAddr: 2}}, filter.Drop...)

var finOrRST = filter.TCPFlags(0x05, expr.CmpOpNeq, 0)

// chain returns the forwarding rules. See "Draining connections" in vip/DESIGN.md.
func (dt drainTable) chain() filter.Chain {
	return filter.NewChain(dt.table, "drain", nftables.ChainHookPrerouting, chainPriority,
		filter.Join(filter.Loopback, filter.Accept),

		// The old owner tracks and forwards new connections. The new owner tracks and keeps them.
		filter.Join(filter.TCP, dt.lookUpPeer(dt.newOwner), filter.SYN, dt.track(dt.forwardedConns, openConnTimeout)),
		filter.Join(filter.TCP, filter.SYN, dt.mayForward(), dt.lookUpPeer(dt.newOwner), forwardToPeer),
		filter.Join(filter.TCP, dt.lookUpPeer(dt.oldOwner), filter.SYN, dt.track(dt.localConns, openConnTimeout)),
		filter.Join(filter.TCP, filter.SYN, filter.Accept),

		// Closed connections expire sooner.
		filter.Join(filter.TCP, finOrRST, dt.isTracked(dt.forwardedConns), dt.track(dt.forwardedConns, closedConnTimeout)),
		filter.Join(filter.TCP, finOrRST, dt.isTracked(dt.localConns), dt.track(dt.localConns, closedConnTimeout)),

		// Packets of tracked connections follow their SYN. All others belong to the old owner.
		filter.Join(filter.TCP, dt.isTracked(dt.forwardedConns), dt.mayForward(), dt.lookUpPeer(dt.newOwner), forwardToPeer),
		filter.Join(filter.TCP, dt.isTracked(dt.localConns), filter.Accept),
		filter.Join(filter.TCP, dt.mayForward(), dt.lookUpPeer(dt.oldOwner), forwardToPeer),
	)
}

// maxControlSegment is the size of a TCP header with timestamps and 80 bytes of data. Acknowledgments, the end of a TLS 1.3
// handshake and the control frames of HTTP/2 fit into it. An HTTP/1.1 request with a session cookie does not.
const maxControlSegment = 32 + 80

var rejectWithReset = []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}}

// idleChain returns the rules that answer a new request on an idle connection with a reset, for as long as the VIP has
// another owner. The server's socket does not see that reset, so the first rule records the connection for CloseIdle. Older
// kernels cannot reject in the prerouting hook.
func (dt drainTable) idleChain() filter.Chain {
	// Any value matches, but loading a byte beyond the end of the packet ends the rule.
	isRequest := append(filter.Load(expr.PayloadBaseTransportHeader, maxControlSegment, 1),
		&expr.Cmp{Op: expr.CmpOpGte, Register: 1, Data: []byte{0}})
	isUnwanted := filter.Join(filter.TCP, isRequest, dt.lookUpPeer(dt.newOwner), dt.isTracked(dt.idleConns))
	return filter.NewChain(dt.table, "close-idle", nftables.ChainHookInput, chainPriority,
		filter.Join(isUnwanted, dt.track(dt.rejectedConns, rejectedConnTimeout)),
		filter.Join(isUnwanted, rejectWithReset))
}

// handshakeChain returns the rules that keep the old owner from repeating a lost SYN-ACK. The client repeats its SYN at
// the same time, and the new owner would reset a client that acknowledges the old owner's sequence number.
func (dt drainTable) handshakeChain() filter.Chain {
	isSYNACK := filter.TCPFlags(0x12, expr.CmpOpEq, 0x12)
	fromDrainingVIP := append(filter.Load(expr.PayloadBaseNetworkHeader, dt.sourceOffset, dt.addrLen), loadPeer(dt.newOwner))
	return filter.NewChain(dt.table, "end-handshakes", nftables.ChainHookOutput, chainPriority,
		filter.Join(filter.ToLoopback, filter.Accept),
		filter.Join(filter.TCP, isSYNACK, fromDrainingVIP, filter.Drop))
}

// drainRuleset returns the forwarding tables of both address families.
func drainRuleset() (t filter.Tables) {
	for _, dt := range drainTables {
		t.Markers = append(t.Markers, dt.forwardedConns)
		t.Sets = append(t.Sets, dt.sets()...)
		t.Chains = append(t.Chains, dt.chain(), dt.idleChain(), dt.handshakeChain())
	}
	return t
}

// mapEntry returns a single map element with timeout d.
func mapEntry(key, value []byte, d time.Duration) []nftables.SetElement {
	return []nftables.SetElement{{Key: key, Val: value, Timeout: d}}
}
