package transport

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFrameRoundTrip(t *testing.T) {
	for name, m := range map[string]frame{
		"a question": {ID: 7, Method: "heartbeat", Body: []byte(`{"number":3}`)},
		"an answer":  {ID: 7, Body: []byte(`{"known":2}`)},
		"a refusal":  {ID: 9, Error: "this agent does not support the request"},
		"a call":     {ReverseALPN: "raft"},
		"nothing":    {},
	} {
		t.Run(name, func(t *testing.T) {
			var b bytes.Buffer
			for range 2 { // Two frames in one stream check the framing.
				if err := writeFrame(&b, m); err != nil {
					t.Fatal(err)
				}
			}
			r := bufio.NewReader(&b)
			for range 2 {
				got, _, err := readFrame(r, maxFrameSize)
				if d := cmp.Diff(m, got); d != "" || err != nil {
					t.Fatalf("%v %s", err, d)
				}
			}
			if _, _, err := readFrame(r, maxFrameSize); err == nil {
				t.Fatal("something was read behind the last frame")
			}
		})
	}
}

func TestOversizedFrameIsRejected(t *testing.T) {
	var b bytes.Buffer
	if err := writeFrame(&b, frame{Error: strings.Repeat("x", maxFrameSize)}); err == nil || b.Len() > 0 {
		t.Errorf("writing: %v, %d bytes written", err, b.Len())
	}
	for _, n := range []uint32{0, maxFrameSize + 1, 1<<32 - 1} {
		head := binary.BigEndian.AppendUint32(nil, n)
		if _, _, err := readFrame(bufio.NewReader(bytes.NewReader(append(head, '{', '}'))), maxFrameSize); err == nil ||
			!strings.Contains(err.Error(), "another protocol") {
			t.Errorf("reading %d: %v", n, err)
		}
	}
}

func TestReadFrameRejectsGarbage(t *testing.T) {
	for _, s := range []string{"", "\x00", "\x00\x00\x00\x05{}", "\x00\x00\x00\x02[]", "GET / HTTP/1.1\r\n\r\n",
		"\x00\x00\x00\x04null\x00"} {
		r := bufio.NewReader(strings.NewReader(s))
		m, _, err := readFrame(r, maxFrameSize)
		if err == nil {
			if d := cmp.Diff(frame{}, m); d != "" {
				t.Errorf("%q: %s", s, d)
			}
			_, _, err = readFrame(r, maxFrameSize)
		}
		if err == nil {
			t.Errorf("%q was accepted", s)
		}
	}
}

func FuzzReadFrame(f *testing.F) {
	for _, m := range []frame{{ID: 1, Method: "hello", Body: []byte("{}")}, {ID: 2, Error: "no"}, {ReverseALPN: "raft"}} {
		var b bytes.Buffer
		if err := writeFrame(&b, m); err != nil {
			f.Fatal(err)
		}
		f.Add(b.Bytes())
	}
	f.Add([]byte("\x00\x00\x00\x02{}\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, in []byte) {
		r := bufio.NewReader(bytes.NewReader(in))
		for {
			m, _, err := readFrame(r, maxFrameSize)
			if err != nil {
				return
			}
			var b bytes.Buffer
			if err := writeFrame(&b, m); err != nil {
				t.Fatalf("what was read cannot be written: %v", err)
			}
			again, _, err := readFrame(bufio.NewReader(&b), maxFrameSize)
			if d := cmp.Diff(m, again); d != "" || err != nil {
				t.Fatalf("%v %s", err, d)
			}
		}
	})
}
