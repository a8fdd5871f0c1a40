package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// The service implements only the CPING and CPONG messages of AJP 1.3. A request consists of the bytes 12 34,
// a 16-bit length and the body.
const (
	ajpPing   = 0x0a
	ajpMaxLen = 8192 // the protocol's default packet size
)

var ajpPong = []byte{0x41, 0x42, 0x00, 0x01, 0x09}

var errNotAJP = errors.New("not an AJP packet")

// readAJP reads one packet and returns its body.
func readAJP(r io.Reader) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint16(head[2:])
	hasMagic := head[0] == 0x12 && head[1] == 0x34
	if !hasMagic || n == 0 || n > ajpMaxLen {
		return nil, fmt.Errorf("%w: header % x", errNotAJP, head)
	}
	body := make([]byte, n)
	_, err := io.ReadFull(r, body)
	return body, err
}

func serveAJP(ln net.Listener, h *hangSwitch) error {
	for {
		c, err := ln.Accept()
		if err != nil {
			return fmt.Errorf("accepting AJP: %w", err)
		}
		go handleAJPConn(c, h)
	}
}

// handleAJPConn answers CPING packets and closes the connection on any other input.
func handleAJPConn(c net.Conn, h *hangSwitch) {
	defer c.Close()
	r := bufio.NewReader(c)
	for {
		c.SetDeadline(time.Now().Add(time.Minute))
		body, err := readAJP(r)
		if err != nil || len(body) != 1 || body[0] != ajpPing {
			return
		}
		h.waitUntilResumed(nil)
		c.SetDeadline(time.Now().Add(time.Minute)) // The previous deadline may have passed during a hang.
		if _, err := c.Write(ajpPong); err != nil {
			return
		}
	}
}
