package health

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/iotest"
	"time"
)

func TestAJP(t *testing.T) {
	t.Parallel()
	pong := string(cpong)
	tests := []struct {
		name    string
		serve   func(net.Conn)
		timeout time.Duration
		want    Outcome
		detail  string
	}{
		{"a CPONG passes", respondWith(pong), 0, Pass, "CPONG"},
		{"a CPONG byte by byte in time passes", respondSlowly(pong, time.Millisecond), 0, Pass, "CPONG"},
		{"a peer that accepts and never answers times out", neverRespond, time.Second, Timeout, "timed out"},
		{"a peer that accepts and closes fails", closeAfterFirstByte, 0, Fail, ""},
		{"a peer that closes after the CPING fails", func(c net.Conn) { io.ReadFull(c, make([]byte, 5)) }, 0, Fail, "closed"},
		{"a peer that resets fails", resetAfterFirstByte, 0, Fail, ""},
		{"garbage fails at once", respondWith("HTTP/1.1 400 Bad Request\r\n"), 0, Wrong, "unexpected response: got 48"},
		{"half a frame of something else fails at once", respondWith("AB\x00\x02"), 0, Wrong, "unexpected response: got 41 42 00 02"},
		{"half a CPONG times out", respondWith(pong[:3]), time.Second, Timeout, "timed out"},
		{"bytes slower than the timeout time out", respondSlowly(pong, 600*time.Millisecond), time.Second, Timeout, "timed out"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			expect(t, runCheck(t, Spec{Kind: KindAJP, Host: "127.0.0.1", Port: startPeer(t, tt.serve), Timeout: tt.timeout}),
				tt.want, tt.detail)
		})
	}

}

func TestAJPSendsCPING(t *testing.T) {
	got := make(chan []byte, 1)
	port := startPeer(t, func(c net.Conn) {
		b := make([]byte, 5)
		io.ReadFull(c, b)
		got <- b
		c.Write(cpong)
	})
	expect(t, runCheck(t, Spec{Kind: KindAJP, Host: "127.0.0.1", Port: port}), Pass, "")
	if b, want := <-got, []byte{0x12, 0x34, 0, 1, 0x0a}; !bytes.Equal(b, want) {
		t.Errorf("got % x, want % x", b, want)
	}
}

func FuzzReadCPong(f *testing.F) {
	for _, s := range []string{"", "A", string(cpong), "AB\x00\x01\x09more", "AB\x00\x02", "\x12\x34\x00\x01\x0a",
		"HTTP/1.1 200 OK"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		want := bytes.HasPrefix(b, cpong)
		whole := bytes.NewReader(b)
		if err := readCPong(whole); (err == nil) != want {
			t.Errorf("whole % x: %v", b, err)
		}
		if read := len(b) - whole.Len(); read > len(cpong) {
			t.Errorf("read %d bytes", read)
		}
		if err := readCPong(iotest.OneByteReader(bytes.NewReader(b))); (err == nil) != want {
			t.Errorf("byte by byte % x: %v", b, err)
		}
	})
}
