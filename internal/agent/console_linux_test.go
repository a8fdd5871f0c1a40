//go:build integration

package agent

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

// A stolen witness must not give access to the console of a member.
func TestWitnessGetsNoConsoleLink(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, func(m *testNode) {
		if m.name == "a" {
			m.cfg.Console.Listen = []string{m.cfg.Addresses[0] + ":7403"}
		}
	}, "a", "w")
	w := c.nodes["w"]
	client := api.NewClient("a", func(ctx context.Context) (net.Conn, error) {
		return w.agent.network.Dialer.Dial(ctx, "a", transport.ALPNAPI)
	})
	defer client.Close()
	if link, err := client.Console(t.Context()); err == nil || !strings.Contains(err.Error(), "a witness cannot request a sign-in link") {
		t.Errorf("got %v, %v", link, err)
	}
}

// A removed member still has the CA key, so a secret derived from that key must not be enough to sign in.
func TestConsoleRejectsPassForgedWithCAKey(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, func(m *testNode) { m.cfg.Console.Listen = []string{m.cfg.Addresses[0] + ":7403"} }, "a")
	a := c.nodes["a"]
	key, err := os.ReadFile(filepath.Join(filepath.Dir(a.cfg.TLS.CA), "ca.key"))
	a.must(err)
	secret, err := pki.DeriveSecret(key, "log")
	a.must(err)
	plain, mine := base64.RawURLEncoding, sha256.Sum256([]byte("mine"))
	pass := fmt.Appendf(nil, `{"use": "session", "role": "admin", "id": "x", "key": %q, "ends": "2099-01-01T00:00:00Z"}`,
		plain.EncodeToString(mine[:16]))
	seal := hmac.New(sha256.New, secret)
	seal.Write(append([]byte("console"), pass...))
	browser := &http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	c.waitFor("the console answers", func() error {
		r, err := http.NewRequest("GET", "https://"+a.cfg.Addresses[0]+":7403/v1/diagnosis?key=mine", nil)
		a.must(err)
		r.Header.Set("Cookie", "__Host-had="+plain.EncodeToString(pass)+"."+plain.EncodeToString(seal.Sum(nil)))
		answer, err := browser.Do(r)
		if err == nil {
			answer.Body.Close()
			if answer.StatusCode != http.StatusUnauthorized {
				t.Errorf("got %s, want 401", answer.Status)
			}
		}
		return err
	})
}
