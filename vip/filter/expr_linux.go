package filter

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Chain is one base chain with its rules.
type Chain struct {
	*nftables.Chain
	Rules [][]expr.Any
}

// NewChain returns a base chain with the policy accept.
func NewChain(t *nftables.Table, name string, hook *nftables.ChainHook, priority nftables.ChainPriority,
	rules ...[]expr.Any) Chain {
	policy := nftables.ChainPolicyAccept
	return Chain{&nftables.Chain{Table: t, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: &priority,
		Policy: &policy}, rules}
}

var (
	// Drop and Accept are the verdicts of a rule.
	Drop   = []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	Accept = []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}

	// TCP matches TCP segments.
	TCP = Meta(expr.MetaKeyL4PROTO, unix.IPPROTO_TCP)
	// SYN matches a segment that opens a TCP connection: SYN is set and ACK is clear.
	SYN = TCPFlags(0x12, expr.CmpOpEq, 0x02)
	// NotSYN matches every other segment.
	NotSYN = TCPFlags(0x12, expr.CmpOpNeq, 0x02)
	// Loopback matches packets from this node itself.
	Loopback = isLoopback(expr.MetaKeyIIFTYPE)
	// ToLoopback matches packets to this node itself.
	ToLoopback = isLoopback(expr.MetaKeyOIFTYPE)
)

// Join concatenates expressions into one rule.
func Join(parts ...[]expr.Any) []expr.Any { return slices.Concat(parts...) }

// TCPFlags compares the masked flags of a TCP segment, which are at offset 13 (RFC 9293).
func TCPFlags(mask byte, op expr.CmpOp, value byte) []expr.Any {
	return append(Load(expr.PayloadBaseTransportHeader, 13, 1),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{mask}, Xor: []byte{0}},
		&expr.Cmp{Op: op, Register: 1, Data: []byte{value}})
}

// Meta compares one byte of the packet's metadata.
func Meta(key expr.MetaKey, value byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{value}}}
}

// Load loads bytes of the packet into the first register.
func Load(base expr.PayloadBase, offset, length uint32) []expr.Any {
	return []expr.Any{&expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: length}}
}

func isLoopback(device expr.MetaKey) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: device, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binaryutil.NativeEndian.PutUint16(unix.ARPHRD_LOOPBACK)},
	}
}
