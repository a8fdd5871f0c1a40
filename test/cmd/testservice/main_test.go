package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestResponseContainsNodeAndEpoch(t *testing.T) {
	srv := httptest.NewServer(newHandler(options{name: "n1", epoch: "7"}, newHangSwitch()))
	defer srv.Close()
	resp, err := http.Get(srv.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if got := string(b); !strings.HasPrefix(got, "node=n1 pid=") || !strings.HasSuffix(got, " epoch=7\n") {
		t.Errorf("answer %q", got)
	}
}

func TestHungServiceRespondsOnlyAfterResume(t *testing.T) {
	h := newHangSwitch()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go serveAJP(ln, h)
	h.set(true)
	c, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write([]byte{0x12, 0x34, 0, 1, ajpPing}); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 5)
	c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if n, err := c.Read(got); err == nil {
		t.Fatalf("answered %d bytes while hung", n)
	}
	h.set(false)
	c.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, ajpPong) {
		t.Errorf("after resume: % x, %v", got, err)
	}
}

func TestCancelInterruptsStartDelay(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := serve(ctx, options{startDelay: time.Hour}, io.Discard); err != nil {
		t.Error(err)
	}
}

func FuzzReadAJP(f *testing.F) {
	f.Add([]byte{0x12, 0x34, 0, 1, 0x0a})
	f.Add([]byte{0x12, 0x34, 0xff, 0xff})
	f.Add([]byte{0x41, 0x42, 0, 1, 9})
	f.Fuzz(func(t *testing.T, b []byte) {
		body, err := readAJP(bytes.NewReader(b))
		if err == nil && (len(body) == 0 || len(body) > ajpMaxLen || len(body)+4 > len(b)) {
			t.Errorf("body of %d bytes out of %d", len(body), len(b))
		}
	})
}

func TestHealthPageFailsWhileDatabaseIsDown(t *testing.T) {
	o := options{name: "n1", databaseDownFile: filepath.Join(t.TempDir(), "away")}
	srv := httptest.NewServer(newHandler(o, newHangSwitch()))
	defer srv.Close()
	for _, want := range []int{200, 500, 200} {
		os.Remove(o.databaseDownFile)
		if want == 500 {
			if err := os.WriteFile(o.databaseDownFile, nil, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		resp, err := http.Get(srv.URL + "/health")
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("status %d, want %d", resp.StatusCode, want)
		}
	}
}

func TestUploadsAreStoredAndRemoved(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows cannot flush a directory")
	}
	dir := t.TempDir()
	handler := newHandler(options{filesDir: dir}, newHangSwitch())
	for _, step := range []struct{ method, want string }{{"PUT", "content"}, {"PUT", "content"}, {"DELETE", ""}, {"DELETE", ""}} {
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, httptest.NewRequest(step.method, "/files/a", strings.NewReader("content")))
		if got, _ := os.ReadFile(filepath.Join(dir, "a")); response.Code != http.StatusOK || string(got) != step.want {
			t.Errorf("%s: status %d, file %q, want %q", step.method, response.Code, got, step.want)
		}
	}
}
