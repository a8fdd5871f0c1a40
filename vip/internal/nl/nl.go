// Package nl exchanges netlink(7) messages with the kernel in one network namespace. The packages for floating
// addresses, their gate and their connections use it: for a few kinds of message, sent often, it needs fewer system
// calls than a general library.
package nl

import (
	"encoding/binary"
	"net/netip"
)

// EachAttr visits route attributes; it returns false when one does not fit in b.
func EachAttr(b []byte, visit func(kind uint16, value []byte)) bool {
	for len(b) >= 4 {
		size := int(binary.NativeEndian.Uint16(b))
		if size < 4 || size > len(b) {
			return false
		}
		visit(binary.NativeEndian.Uint16(b[2:])&0x3fff, b[4:size]) // the two high bits are NLA_F_NESTED, NLA_F_NET_BYTEORDER
		b = b[min((size+3)&^3, len(b)):]
	}
	return true
}

// AppendAttr adds one route attribute.
func AppendAttr(b []byte, kind uint16, v []byte) []byte {
	b = binary.NativeEndian.AppendUint16(b, uint16(4+len(v)))
	b = binary.NativeEndian.AppendUint16(b, kind)
	b = append(b, v...)
	for len(b)%4 != 0 {
		b = append(b, 0)
	}
	return b
}

// Canonical returns an address in the form of the kernel's tables.
func Canonical(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }
