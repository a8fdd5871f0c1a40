package notify

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// pipeConn is one end of a net.Pipe with the address of a TCP connection.
type pipeConn struct{ net.Conn }

func (pipeConn) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// serveInMemory connects the mail receivers to a fake server, and returns such a receiver.
func serveInMemory(t *testing.T, server *fakeSMTPServer) Receiver {
	before := dialMail
	t.Cleanup(func() { dialMail = before })
	dialMail = func(context.Context, string, string) (net.Conn, error) {
		here, there := net.Pipe()
		go server.serve(there)
		return pipeConn{here}, nil
	}
	return Receiver{Name: "ops", Type: Mail, Events: DefaultKinds, Timeout: DefaultTimeout,
		Mail: MailConfig{Server: "mail.example.org:25", Encryption: Plain, From: "had@example.org", To: []string{"a@example.org"}}}
}

var alertedGroup = regexp.MustCompile(`Group: (web|shop)`)

func TestSlowConfirmationNeitherRepeatsNorBlocks(t *testing.T) {
	for name, c := range map[string]struct {
		kind      Type
		delay     time.Duration // of the reply to the first message
		reply     string
		isRelayed bool
		want      []string
	}{
		"mail after 11 seconds":    {Mail, 11 * time.Second, "250 ok", false, []string{"web", "shop"}},
		"mail after 9 minutes":     {Mail, 9 * time.Minute, "250 ok", false, []string{"web", "shop"}},
		"mail that fails late":     {Mail, 5 * time.Minute, "451 try again", false, []string{"web", "shop", "web"}},
		"mail without a reply":     {Mail, 20 * time.Minute, "250 ok", false, []string{"web", "shop", "web"}},
		"webhook after 50 seconds": {Webhook, 50 * time.Second, "", false, []string{"web", "shop"}},
		"webhook through a relay":  {Webhook, 11 * time.Second, "", true, []string{"web", "shop"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newCluster(t, "ops")
				var mu sync.Mutex
				var received []string
				accept := func(message string) string {
					mu.Lock()
					received = append(received, alertedGroup.FindStringSubmatch(message)[1])
					isFirst := len(received) == 1
					mu.Unlock()
					if !isFirst {
						return "250 ok"
					}
					time.Sleep(c.delay)
					return c.reply
				}
				expect := func(want []string) {
					t.Helper()
					mu.Lock()
					defer mu.Unlock()
					if !slices.Equal(received, want) {
						t.Errorf("the receiver has %q, want %q", received, want)
					}
				}

				receiver := serveInMemory(t, &fakeSMTPServer{confirm: accept})
				if c.kind == Webhook {
					receiver = hookReceiver("ops")
				}
				newTransport = func() http.RoundTripper {
					return roundTripFunc(func(r *http.Request) (*http.Response, error) {
						body, _ := io.ReadAll(r.Body)
						if c.isRelayed && strings.Contains(string(body), `"by":"a"`) {
							return nil, net.ErrClosed
						}
						if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
							trace.WroteRequest(httptrace.WroteRequestInfo{})
						}
						accept(string(body))
						return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, r.Context().Err()
					})
				}
				_, stopLeader := cluster.startNode("a", receiver)
				defer stopLeader()
				relay, stopRelay := cluster.startNode("b", receiver)
				defer stopRelay()
				cluster.set(func() { cluster.relay = relay })

				cluster.raiseAlert("web", "first")
				cluster.raiseAlert("shop", "second")
				time.Sleep(15 * time.Second)
				expect(c.want[:2])
				if st := (member{cluster, "a"}).State(); c.delay > time.Minute && st.Receivers["ops"] >= st.Seq-1 {
					t.Error("a new leader would skip the message that is not confirmed")
				}

				time.Sleep(time.Hour)
				expect(c.want)
				if st := (member{cluster, "a"}).State(); st.Receivers["ops"] != st.Seq {
					t.Errorf("the cursor is at %d of %d", st.Receivers["ops"], st.Seq)
				}
			})
		})
	}
}
