//go:build integration

package metrics

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

// More clients than the connection limit either send nothing or never read the response.
func TestSlowClientsDoNotBlockOthers(t *testing.T) {
	at := newFixture().serve(t, "n1")
	var first net.Conn
	for i := range maxConnections + 10 {
		c, err := net.Dial("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if i == 0 {
			first = c
		}
		if i%2 == 0 {
			if _, err := c.Write([]byte("GET /metrics HTTP/1.1\r\nHost: n1\r\n")); err != nil {
				t.Fatal(err)
			}
		}
	}
	begun := time.Now()
	if got, text := fetch(t, "GET", "http://"+at+"/groups/web"); got != 200 {
		t.Errorf("got %d %q", got, text)
	}
	if took := time.Since(begun); took > readTimeout/2 {
		t.Errorf("a client waited for slow ones: %v", took)
	}
	if err := first.SetReadDeadline(begun.Add(readTimeout / 2)); err != nil {
		t.Fatal(err)
	}
	if _, err := first.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the oldest connection is still open: nothing bounds their number")
	}
}
