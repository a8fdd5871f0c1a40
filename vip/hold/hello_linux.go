package hold

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"slices"
)

// maxHelloSize is the size of a full TLS record with its header (RFC 8446, section 5.1).
const maxHelloSize = 5 + 1<<14

// browserExtensions are Encrypted Client Hello, and the old and the new number of Application-Layer Protocol Settings.
// Firefox and Chromium send at least one of them in every handshake.
var browserExtensions = []uint16{65037, 17513, 17613}

// isBrowserHello reports whether data begins with the TLS ClientHello of a browser that connects again after a reset.
func isBrowserHello(data []byte) (isBrowser bool) {
	inspect := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		isBrowser = slices.ContainsFunc(hello.Extensions, func(e uint16) bool { return slices.Contains(browserExtensions, e) })
		return nil, io.EOF
	}
	_ = tls.Server(recordedConn{data: bytes.NewReader(data)}, &tls.Config{GetConfigForClient: inspect}).Handshake() // It always fails.
	return isBrowser
}

// recordedConn lets package tls read recorded bytes, and discards its response.
type recordedConn struct {
	net.Conn
	data io.Reader
}

func (c recordedConn) Read(b []byte) (int, error) { return c.data.Read(b) }
func (recordedConn) Write(b []byte) (int, error)  { return len(b), nil }
