// This file pings a host: it sends echo requests, and recognises their replies.

package health

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"hacluster/internal/netutil"
)

// echoInterval is the interval at which a request is repeated: one lost packet is no evidence.
const echoInterval = 200 * time.Millisecond

// errNoEchoReply says that requests were sent, and none was answered.
var errNoEchoReply = errors.New("did not answer")

// Ping sends echo requests until one is answered. When ctx ends first, the error wraps errNoEchoReply. Any other error is
// that of the operating system: a request was not sent, or was refused on its way.
func Ping(ctx context.Context, to netip.Addr) error { return sendEchoRequests(ctx, to) }

func noEchoReplyError(to netip.Addr, requests int) error {
	return fmt.Errorf("%s %w %d echo requests", to, errNoEchoReply, requests)
}

// ICMP echo, RFC 792 and RFC 4443.
const (
	echoRequest4 = 8
	echoReply4   = 0
	echoRequest6 = 128
	echoReply6   = 129
)

// Echo builds an echo request. It computes the checksum for IPv4; for ICMPv6 the kernel overwrites it.
func Echo(v6 bool, id, seq uint16, payload []byte) []byte {
	b := make([]byte, 8, 8+len(payload))
	b[0] = echoRequest4
	if v6 {
		b[0] = echoRequest6
	}
	binary.BigEndian.PutUint16(b[4:], id)
	binary.BigEndian.PutUint16(b[6:], seq)
	b = append(b, payload...)
	binary.BigEndian.PutUint16(b[2:], netutil.Checksum(0, b))
	return b
}

// IsReply reports whether packet is the reply to the request with this payload. The id is not compared, because the
// kernel replaces it on unprivileged sockets; the random payload is enough. A raw IPv4 socket also delivers the IP
// header.
func IsReply(packet []byte, v6, raw bool, seq uint16, payload []byte) bool {
	if raw && !v6 {
		if len(packet) < 20 {
			return false
		}
		size := int(packet[0]&0x0f) * 4
		if packet[0]>>4 != 4 || size < 20 || size > len(packet) {
			return false
		}
		packet = packet[size:]
	}
	want := byte(echoReply4)
	if v6 {
		want = echoReply6
	}
	return len(packet) == 8+len(payload) && packet[0] == want && packet[1] == 0 &&
		binary.BigEndian.Uint16(packet[6:]) == seq && string(packet[8:]) == string(payload)
}
