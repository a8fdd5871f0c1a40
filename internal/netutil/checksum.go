// Package netutil has what several packages need of the Internet protocols: their checksum, and the addresses of this
// machine.
package netutil

import "encoding/binary"

// Checksum is that of RFC 1071. All parts but the last have an even length. pseudo is what a pseudo header has besides
// the addresses: the protocol and the length. Over parts with a right checksum it returns 0.
func Checksum(pseudo int, parts ...[]byte) uint16 {
	sum := uint32(pseudo)
	for _, p := range parts {
		for ; len(p) >= 2; p = p[2:] {
			sum += uint32(binary.BigEndian.Uint16(p))
		}
		if len(p) == 1 {
			sum += uint32(p[0]) << 8
		}
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
