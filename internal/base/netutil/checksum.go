// Package netutil provides the Internet checksum, a check for local addresses, and a listener that withstands
// floods.
package netutil

import "encoding/binary"

// Checksum computes the Internet checksum (RFC 1071) of the concatenated parts. All parts but the last must
// have an even length. pseudo is the sum of the pseudo-header's protocol and length fields. The result is 0
// if the parts already contain a correct checksum.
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
