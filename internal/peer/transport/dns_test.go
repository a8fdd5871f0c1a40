//go:build integration || windows

package transport

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"
)

// If Listen blocked, the supervisor would treat the agent as frozen and no message would name the cause.
func TestListenTimesOutOnUnresponsiveDNS(t *testing.T) {
	silent := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		<-t.Context().Done()
		return nil, t.Context().Err()
	}}
	usual := net.DefaultResolver
	net.DefaultResolver = silent
	defer func() { net.DefaultResolver = usual }()
	started := time.Now()
	_, err := Listen([]string{"n1.example.org:0"}, Config{Credentials: newFixture(t).creds("n1")})
	took := time.Since(started)
	if err == nil || !strings.Contains(err.Error(), "hosts") || took > time.Minute {
		t.Errorf("after %v: %v", took, err)
	}
	started = time.Now()
	m, err := Listen([]string{"n1.example.org:0"}, Config{Credentials: newFixture(t).creds("n1"),
		Hosts: NewHostCache(map[string]string{"n1.example.org:0": "127.0.0.1:0"})})
	if took := time.Since(started); err != nil || took >= lookupTimeout {
		t.Fatalf("with a known IP, after %v: %v", took, err)
	}
	m.Close()
}
