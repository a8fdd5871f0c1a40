//go:build integration

package console

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/peer/pki"
)

// Anyone who can reach the port can open connections, and an agent that runs out of file descriptors or
// memory loses its lease.
func TestConnectionFloodSparesOtherClients(t *testing.T) {
	ca, err := pki.NewCA("idm", "id")
	if err != nil {
		t.Fatal(err)
	}
	const at, more = "127.0.0.6:7403", 100
	startConsole(t, ca, "tomcat1", "127.0.0.6", "7403")
	dials := atomic.Int64{}
	viewer := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			dials.Add(1)
			return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 7)}}).DialContext(ctx, "tcp", at)
		}}}
	defer viewer.CloseIdleConnections()
	look := func() error {
		r, err := viewer.Get("https://" + at + "/alive")
		if err == nil {
			r.Body.Close()
		}
		return err
	}
	if err := look(); err != nil {
		t.Fatal(err)
	}
	before := dials.Load()
	var flood sync.WaitGroup
	var closed atomic.Int64
	for range maxConnections + more {
		c, err := net.Dial("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		flood.Go(func() {
			c.SetReadDeadline(time.Now().Add(4 * time.Second)) // The server waits 5 s for a handshake.
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
				closed.Add(1)
			}
		})
	}
	flood.Wait()
	if closed.Load() < more {
		t.Errorf("%d connections stay open", maxConnections+more-closed.Load())
	}
	if err := look(); err != nil || dials.Load() != before {
		t.Errorf("somebody else was driven out: %v", err)
	}
}

// HTTP/2 gives an unauthenticated client several ways to exhaust the agent's memory, some before any handler
// runs.
func TestHTTP2IsDisabled(t *testing.T) {
	ca, err := pki.NewCA("idm", "id")
	if err != nil {
		t.Fatal(err)
	}
	startConsole(t, ca, "tomcat1", "127.0.0.8", "7403")
	c, err := tls.Dial("tcp", "127.0.0.8:7403",
		&tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got := c.ConnectionState().NegotiatedProtocol; got != "http/1.1" {
		t.Errorf("it speaks %q", got)
	}
}
