// This file carries typed questions between agents: one connection to each, many questions on it at a time. The
// handler decides who may ask what.

package transport

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"time"
)

const (
	maxFrameSize             = 4 << 20   // bytes of one message
	maxRestrictedFrameSize   = 64 << 10  // of a question from a peer that has little to say
	restrictedBytesPerSecond = 512 << 10 // of all such peers in a second; heartbeats are some hundred bytes
	frameOverhead            = 1 << 10   // that the shortest one counts

	maxRateLimitDelay = time.Second // of a question for its turn; its answer is of no use later
)

// frame is one message on a connection: a question or, with the same ID, its answer.
type frame struct {
	ID     uint64          `json:"id"`
	Method string          `json:"kind,omitempty"` // of a question
	Body   json.RawMessage `json:"body,omitempty"`
	Error  string          `json:"refused,omitempty"` // why there is no answer
	// from the called side: call me by this protocol, I cannot call you; no answer, and no ID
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

// readFrame also returns the length of the frame in bytes, with all that decoding drops.
func readFrame(r *bufio.Reader, maxSize uint32) (frame, int, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return frame{}, 0, err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n == 0 || n > maxSize {
		return frame{}, 0, fmt.Errorf("frame of %d bytes: peer speaks another protocol", n)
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
