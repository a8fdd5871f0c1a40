// Package supervisor is the parent process that starts the agent and enforces the end of a lease: when the agent has
// not acted by then, it removes the floating addresses and kills the exclusive resources. It has no network, and
// package deadline decides for it. It also feeds the watchdog device. See DESIGN.md.
package supervisor

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"hacluster/internal/supervisor/deadline"
)

// Action reports to the agent what the supervisor did at the end of a lease: for one resource, or for all addresses,
// with the result.
type Action struct {
	Group    string    `json:"group,omitempty"`
	Resource string    `json:"resource,omitempty"` // empty: addresses
	Reason   string    `json:"why"`
	At       time.Time `json:"at"` // wall clock, for people

	Removed []netip.Addr `json:"removed,omitempty"` // addresses, at the end of a lease; the agent may have been about to
	// Killed reports the kill of the exclusive services. The supervisor does not know which of them were running.
	Killed bool `json:"killed,omitempty"`
}

// maxActions bounds what is kept for an agent that does not respond.
const maxActions = 16

// maxMessageSize bounds one message, in bytes.
const maxMessageSize = 128 << 10

// encodeMessage compresses what would not fit: a node may have thousands of exclusive services.
func encodeMessage(m deadline.Message) ([]byte, error) {
	text, err := json.Marshal(m)
	if err != nil || len(text) <= maxMessageSize {
		return text, err
	}
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, err = z.Write(text)
	if err = errors.Join(err, z.Close()); err == nil && b.Len() > maxMessageSize {
		err = fmt.Errorf("message of %d bytes to the supervisor exceeds %d", b.Len(), maxMessageSize)
	}
	return b.Bytes(), err
}

func decodeMessage(text []byte) (m deadline.Message, err error) {
	if bytes.HasPrefix(text, []byte("\x1f\x8b")) { // RFC 1952
		var z *gzip.Reader
		if z, err = gzip.NewReader(bytes.NewReader(text)); err == nil {
			text, err = io.ReadAll(z)
		}
	}
	if err = errors.Join(err, json.Unmarshal(text, &m)); err != nil {
		return deadline.Message{}, fmt.Errorf("decoding a message of the agent: %w", err)
	}
	if m.Until != nil && *m.Until < 0 {
		return deadline.Message{}, fmt.Errorf("a deadline of %d is none", *m.Until)
	}
	return m, nil
}

// signalMessage is a message to the agent in place of a signal, where the system has none.
const signalMessage = "signal %d"

// messageConn is one end of the line between supervisor and agent. Messages keep their bounds. Only wait blocks.
type messageConn interface {
	send(text []byte) error
	receive(buf []byte) (n int, err error) // 0: no message waits; errClosed: no more will come
	// wait calls take until it returns true, each time a message may have arrived. The other end closes with its process.
	wait(take func() bool) error
	// shutdown closes the other end, too, whoever else holds it. What it has sent can still be received.
	shutdown()
	close()
}
