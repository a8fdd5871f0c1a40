package mirror

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
)

const (
	protocolVersion = 1
	maxFrame        = blockSize + 2*maxPath
	maxLabel        = 4096
	maxBatch        = 2000 // entries between two kindAsk, and names in one answer to kindList
)

// A kind is the type of a message. The comments name the fields that it uses.
type kind uint8

// These messages of the sender are requests. Each answer ends with kindEnd.
const (
	kindHello kind = iota + 1 // index: version; sum: seed. It begins a comparison. The answer has flagIncomplete.
	kindAsk                   // The answer has a kindDiffers for some of the entries since the last kindAsk.
	kindList                  // path: a directory, or empty to continue. The answer has a kindName for each name.
	kindSums                  // path, size. The answer has kindSums with the checksums of the copy's blocks as data.
	kindCut                   // time, data: label, flagFinal. The answer has the time, or a kindName for each file to resend.
)

// These messages of the sender have no answer.
const (
	kindEntry     kind = iota + 16 // path, mode, group, size, time, data: target of a link, flagDoubtful
	kindNames                      // an entry too; path: a directory; sum: of its names
	kindLose                       // path: what the copy has there is a lost file
	kindRemove                     // path
	kindDirectory                  // path, mode, group
	kindLink                       // path, data: target
	kindFile                       // path, mode, group, size, time; flagPatch with baseSize and baseTime
	kindBlock                      // index, data: empty for zeros
	kindFileEnd
)

// These messages come from the receiver.
const (
	kindEnd     kind = iota + 32
	kindDiffers      // index of the entry; flagMissing, flagOtherType, or flagDoubtful with the sum of a small file
	kindName         // path; flagMissing if everything at and below it must be sent again
	kindWorking      // It is sent at any time, and shows that the receiver makes progress.
)

const (
	flagIncomplete = 1 << iota
	flagFinal
	flagChanged  // in the answer to a cut
	flagDoubtful // The size and the time do not prove that the content is the same.
	flagPatch    // The blocks that are not sent stay as they are.
	flagMissing
	flagOtherType
)

// A message is one frame of the stream: its length in four bytes, then every field as a varint or a counted string.
type message struct {
	kind               kind
	flags, mode        uint32
	size, time, index  int64
	baseSize, baseTime int64
	sum                uint64
	path, group        string
	data               []byte
}

func (m *message) has(flag uint32) bool { return m.flags&flag != 0 }

func (m *message) appendTo(b []byte) []byte {
	start := len(b)
	b = append(b, 0, 0, 0, 0)
	for _, n := range [...]int64{int64(m.kind), int64(m.flags), int64(m.mode), m.size, m.time, m.index, m.baseSize,
		m.baseTime, int64(m.sum), int64(len(m.path)), int64(len(m.group))} {
		b = binary.AppendVarint(b, n)
	}
	b = append(append(append(b, m.path...), m.group...), m.data...)
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-4))
	return b
}

func violation(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrProtocol, fmt.Sprintf(format, args...))
}

// An inbox decodes messages.
type inbox struct{ *bufio.Reader }

func newInbox(r io.Reader) inbox { return inbox{bufio.NewReaderSize(r, 4*blockSize)} }

// read returns the next message. Its data is valid until the next call.
func (in inbox) read() (message, error) {
	b, err := in.Peek(4)
	if err != nil {
		return message{}, fmt.Errorf("reading from the other side: %w", err)
	}
	length := binary.BigEndian.Uint32(b)
	if length > maxFrame {
		return message{}, violation("a message has %d bytes", length)
	}
	if b, err = in.Peek(4 + int(length)); err != nil {
		return message{}, fmt.Errorf("reading from the other side: %w", err)
	}
	_, _ = in.Discard(len(b)) // The bytes are in the buffer.
	b = b[4:]

	var n [11]int64
	for i := range n {
		var used int
		if n[i], used = binary.Varint(b); used <= 0 {
			return message{}, violation("a message is cut short")
		}
		b = b[used:]
	}
	pathEnd, groupEnd := n[9], n[9]+n[10]
	if n[9] < 0 || n[9] > maxPath || n[10] < 0 || n[10] > 255 || groupEnd > int64(len(b)) {
		return message{}, violation("a string exceeds its message")
	}
	if n[3] < 0 || n[3] > 1<<62 || n[5] < 0 {
		return message{}, violation("a size or an index is out of range")
	}
	return message{kind: kind(n[0]), flags: uint32(n[1]), mode: uint32(n[2]), size: n[3], time: n[4], index: n[5],
		baseSize: n[6], baseTime: n[7], sum: uint64(n[8]), path: string(b[:pathEnd]), group: string(b[pathEnd:groupEnd]),
		data: b[groupEnd:]}, nil
}

// A link is the sender's end of a connection. It buffers 4 MB, so that the quiet moment that a cut needs does not
// depend on the network.
type link struct {
	ctx        context.Context
	chunk      []byte
	full, free chan []byte
	answers    chan message
}

const (
	chunkSize  = 4 * blockSize
	chunkCount = 16
)

func newLink(ctx context.Context) *link {
	l := &link{ctx: ctx, full: make(chan []byte, chunkCount+1), free: make(chan []byte, chunkCount+1), answers: make(chan message, 64)}
	for range chunkCount {
		l.free <- nil
	}
	return l
}

// writeLoop and readLoop run until the connection fails. They call step for each sign of progress.
func (l *link) writeLoop(w io.Writer, step func()) error {
	for {
		select {
		case chunk := <-l.full:
			if _, err := w.Write(chunk); err != nil {
				return fmt.Errorf("writing to the other side: %w", err)
			}
			step()
			l.free <- chunk[:0]
		case <-l.ctx.Done():
			return nil
		}
	}
}

func (l *link) readLoop(r io.Reader, step func()) error {
	for in := newInbox(r); ; {
		m, err := in.read()
		if err != nil {
			return err
		}
		step()
		if m.kind == kindWorking {
			continue
		}
		m.data = slices.Clone(m.data)
		select {
		case l.answers <- m:
		case <-l.ctx.Done():
			return nil
		}
		// The receiver closes the connection after this answer, which is no failure.
		if m.kind == kindEnd && m.has(flagFinal) {
			return nil
		}
	}
}

func (l *link) send(m message) error {
	if l.chunk = m.appendTo(l.chunk); len(l.chunk) < chunkSize {
		return context.Cause(l.ctx)
	}
	return l.flush()
}

func (l *link) flush() error {
	l.full <- l.chunk
	select {
	case l.chunk = <-l.free:
		return nil
	case <-l.ctx.Done():
		l.chunk = nil
		return context.Cause(l.ctx)
	}
}

// ask sends a request, and returns the end of its answer and the messages before, which must be of the given kind.
func (l *link) ask(request message, want kind) (parts []message, end message, err error) {
	if err := l.send(request); err != nil {
		return nil, end, err
	}
	if err := l.flush(); err != nil {
		return nil, end, err
	}
	for bytes := 0; ; {
		select {
		case m := <-l.answers:
			if m.kind == kindEnd {
				return parts, m, nil
			}
			bytes += len(m.data)
			if m.kind != want || len(parts) >= 2*maxBatch || bytes > maxPatchSize/blockSize*8 {
				return nil, end, violation("unexpected answer %d to request %d", m.kind, request.kind)
			}
			parts = append(parts, m)
		case <-l.ctx.Done():
			return nil, end, context.Cause(l.ctx)
		}
	}
}
