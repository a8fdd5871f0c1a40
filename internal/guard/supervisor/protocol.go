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

	"hacluster/internal/guard/supervisor/deadline"
)

// Action describes something that the supervisor did, or failed to do, when a lease expired. The agent
// records it as an event.
type Action struct {
	Group    string    `json:"group,omitempty"`
	Resource string    `json:"resource,omitempty"` // empty unless the action concerns a single resource
	Reason   string    `json:"why"`
	At       time.Time `json:"at"` // wall clock time, for display

	Removed []netip.Addr `json:"removed,omitempty"` // removed VIPs, which the agent may have been about to remove itself
	// Killed reports the kill of the exclusive services. The supervisor does not know which of them were running.
	Killed bool `json:"killed,omitempty"`
}

// maxActions limits the actions that are queued for an unresponsive agent.
const maxActions = 16

// maxMessageSize is the maximum size of an encoded message, in bytes.
const maxMessageSize = 128 << 10

// encodeMessage encodes m as JSON, and compresses it if it exceeds maxMessageSize. That happens on a node
// with thousands of exclusive services.
func encodeMessage(m deadline.Message) ([]byte, error) {
	text, err := json.Marshal(m)
	if err != nil || len(text) <= maxMessageSize {
		return text, err
	}
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, err = z.Write(text)
	err = errors.Join(err, z.Close())
	if err == nil && b.Len() > maxMessageSize {
		err = fmt.Errorf("message of %d bytes to the supervisor exceeds %d", b.Len(), maxMessageSize)
	}
	return b.Bytes(), err
}

// decodeMessage is the inverse of encodeMessage. It rejects a negative deadline.
func decodeMessage(text []byte) (m deadline.Message, err error) {
	if bytes.HasPrefix(text, []byte("\x1f\x8b")) { // the gzip magic number (RFC 1952)
		var z *gzip.Reader
		if z, err = gzip.NewReader(bytes.NewReader(text)); err == nil {
			text, err = io.ReadAll(z)
		}
	}
	if err = errors.Join(err, json.Unmarshal(text, &m)); err != nil {
		return deadline.Message{}, fmt.Errorf("decoding a message from the agent: %w", err)
	}
	if m.Until != nil && *m.Until < 0 {
		return deadline.Message{}, fmt.Errorf("invalid deadline %d", *m.Until)
	}
	return m, nil
}

// signalMessage is the format of the message that replaces a signal to the agent on Windows.
const signalMessage = "signal %d"

// messageConn is one end of the connection between supervisor and agent. It preserves message boundaries.
// Only wait blocks.
type messageConn interface {
	send(text []byte) error
	receive(buf []byte) (n int, err error) // returns 0 if no message is queued, and errClosed at the end
	// wait calls tryReceive whenever a message may have arrived, until it returns true.
	wait(take func() bool) error
	// shutdown ends the connection even if other processes still have the remote end open. Queued messages
	// can still be received.
	shutdown()
	close()
}
