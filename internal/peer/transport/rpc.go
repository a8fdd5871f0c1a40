package transport

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

const (
	maxFrameSize             = 4 << 20   // bytes
	maxRestrictedFrameSize   = 64 << 10  // bytes, for restricted peers and Client.SmallResponses
	restrictedBytesPerSecond = 512 << 10 // shared by all restricted peers; a heartbeat has a few hundred bytes
	frameOverhead            = 1 << 10   // bytes that the rate limit charges per frame in addition to its size

	maxRateLimitDelay = time.Second // A later response would be useless.
)

// frame is one RPC message: a request, or the response with the same ID. On the wire it is a 4-byte
// big-endian length followed by JSON.
type frame struct {
	ID     uint64          `json:"id"`
	Method string          `json:"kind,omitempty"` // requests only
	Body   json.RawMessage `json:"body,omitempty"`
	Error  string          `json:"refused,omitempty"` // responses only; replaces Body
	// ReverseALPN is sent by the server to request a reverse connection with this protocol. Such a frame has
	// no ID and gets no response.
	ReverseALPN string `json:"call,omitempty"`
}

func writeFrame(w io.Writer, f frame) error {
	body, err := json.Marshal(f)
	if err != nil {
		return fmt.Errorf("encoding message: %w", err)
	}
	if len(body) > maxFrameSize {
		return fmt.Errorf("message of %d bytes exceeds %d", len(body), maxFrameSize)
	}
	out := make([]byte, 4, 4+len(body))
	binary.BigEndian.PutUint32(out, uint32(len(body)))
	_, err = w.Write(append(out, body...))
	return err
}

// readFrame reads one frame and also returns its encoded size in bytes, which includes ignored fields.
func readFrame(r *bufio.Reader, maxSize uint32) (frame, int, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return frame{}, 0, err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n == 0 || n > maxSize {
		return frame{}, 0, fmt.Errorf("frame of %d bytes: the peer uses another protocol", n)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return frame{}, 0, err
	}
	var f frame
	if err := json.Unmarshal(body, &f); err != nil {
		return frame{}, 0, fmt.Errorf("decoding frame: %w", err)
	}
	return f, len(body), nil
}

// ErrUnknownMethod is the error that a Server sends for a method without a handler.
var ErrUnknownMethod = errors.New("this agent does not support the request. Upgrade had on this node")

// ErrWitnessRefused is the error that a Server sends to a witness for a method without AllowsWitness.
var ErrWitnessRefused = errors.New("a witness is not allowed to make this request; run the command on a member")

// Method describes an RPC with its request and response types, which are encoded as JSON.
type Method[Req, Resp any] struct {
	Name   string // identifies the method on the wire
	Inline bool   // the handler never blocks, so it runs on the goroutine that reads the connection

	// AllowsWitness lets a witness call the method. A witness often runs on a less protected machine, so the handler
	// must then be safe against a compromised caller, and its response must contain no secrets.
	AllowsWitness bool

	// Repeatable means that a request may safely arrive twice. Call then repeats it once, with a new timeout, if the
	// connection breaks. After a peer has crashed and restarted, only a request reveals that its connection is dead.
	Repeatable bool
}

// RemoteError is an error that the peer returned instead of a response.
type RemoteError struct{ Message string }

func (r RemoteError) Error() string { return r.Message }

// Call sends a request to a peer and waits up to timeout for the response. A RemoteError means that the peer
// rejected the request. After any other error it is unknown whether the peer received it.
func Call[Req, Resp any](ctx context.Context, client *Client, peer string, method Method[Req, Resp], request Req,
	timeout time.Duration) (response Resp, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return response, fmt.Errorf("encoding the request: %w", err)
	}
	f, err := client.forPeer(peer).call(ctx, frame{Method: method.Name, Body: body}, timeout)
	if method.Repeatable && errors.Is(err, ErrConnectionLost) {
		f, err = client.forPeer(peer).call(ctx, frame{Method: method.Name, Body: body}, timeout)
	}
	if err != nil {
		return response, err
	}
	if err := json.Unmarshal(f.Body, &response); err != nil {
		return response, fmt.Errorf("decoding the response from %s: %w", peer, err)
	}
	return response, nil
}
