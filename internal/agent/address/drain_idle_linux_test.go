//go:build integration

package address

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// webFixture is a drainFixture with a web server on ports 80 and 443. The pages /slow and /download wait for finish.
type webFixture struct {
	*drainFixture
	requests atomic.Int32
	finish   chan struct{}
}

var filler = strings.Repeat("x", 1000)

func newWebFixture(t *testing.T) *webFixture {
	b := &webFixture{drainFixture: newDrainFixture(t), finish: make(chan struct{})}
	b.closesIdle = true
	b.start(1, nil)

	plain := &httptest.Server{Listener: b.Listen(80), Config: &http.Server{Handler: b}}
	plain.Start()
	t.Cleanup(plain.Close)

	// With this option, Go sends its session ticket after the client's part of the handshake, as Java and OpenSSL do.
	secure := &httptest.Server{Listener: b.Listen(443), Config: &http.Server{Handler: b}, TLS: &tls.Config{
		ClientAuth: tls.RequestClientCert,
		WrapSession: func(tls.ConnectionState, *tls.SessionState) ([]byte, error) {
			time.Sleep(50 * time.Millisecond) // The request arrives first.
			return []byte(filler), nil
		},
	}}
	secure.StartTLS()
	t.Cleanup(secure.Close)
	return b
}

func (b *webFixture) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.requests.Add(1)
	io.Copy(io.Discard, r.Body)
	time.Sleep(20 * time.Millisecond) // The response gets a later clock tick than the request.
	io.WriteString(w, filler)
	if r.URL.Path == "/download" {
		w.(http.Flusher).Flush()
	}
	if r.URL.Path != "/" {
		select {
		case <-b.finish:
		case <-b.T.Context().Done():
		}
	}
}

func (b *webFixture) dialTLS() net.Conn {
	return tls.Client(b.DialPort(443), &tls.Config{InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1)})
}

// dialUsed returns a connection that has carried many requests.
func (b *webFixture) dialUsed() net.Conn {
	c := b.dialTLS()
	for range 20 {
		if err := readResponse(post(c, "/", "")); err != nil {
			b.T.Fatal(err)
		}
	}
	return c
}

// post sends the head of a request. An error shows when the response is read.
func post(c net.Conn, path, headers string) net.Conn {
	c.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: example.org\r\nCookie: JSESSIONID=%s\r\n%s\r\n", path, filler[:32], headers)
	return c
}

func readResponse(c net.Conn) error {
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err == nil {
		_, err = io.ReadAll(response.Body)
	}
	return err
}

func TestDrainClosesIdleConnectionsButFinishesRequests(t *testing.T) {
	t.Parallel()
	b := newWebFixture(t)
	const upload = "Content-Length: 2000\r\n"
	uploads := []net.Conn{post(b.DialPort(80), "/", upload+"Expect: 100-continue\r\n"), post(b.dialTLS(), "/", upload+"Expect: 100-continue\r\n")}
	if err := errors.Join(readResponse(uploads[0]), readResponse(uploads[1])); err != nil {
		t.Fatal(err)
	}
	busy := map[string]net.Conn{
		"upload that pauses after 100 Continue": uploads[0],
		"upload over TLS that pauses":           uploads[1],
		"slow first request over TLS":           post(b.dialTLS(), "/slow", ""),
		"slow later request over TLS":           post(b.dialUsed(), "/slow", ""),
		"download that pauses":                  post(b.dialTLS(), "/download", ""),
	}
	io.WriteString(uploads[1], filler)
	unused, idle := b.DialPort(80), b.dialUsed()

	// All other connections have been quiet for longer than the one that is closed.
	b.confirmRelease(b.release(1, time.Minute))
	b.AssertReset(idle)
	if err := readResponse(post(unused, "/", "")); !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("a connection that was opened in advance got %v, want a reset", err)
	}

	close(b.finish)
	io.WriteString(uploads[0], filler+filler)
	io.WriteString(uploads[1], filler)
	for name, c := range busy {
		if err := readResponse(c); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A browser repeats the request that was reset, so the old owner must not have processed it.
func TestDrainResetsFrequentPollingBeforeTheServerSeesIt(t *testing.T) {
	t.Parallel()
	for _, closesIdle := range []bool{true, false} {
		b := newWebFixture(t)
		b.closesIdle = closesIdle
		c := b.dialUsed()
		b.requests.Store(0)
		b.confirmRelease(b.release(1, time.Minute))

		maxResponses := int32(10)
		if closesIdle {
			maxResponses = 100 // The reset ends the loop.
		}
		var err error
		var responses int32
		for ; responses < maxResponses; responses++ {
			time.Sleep(300 * time.Millisecond)
			if err = readResponse(post(c, "/", "")); err != nil {
				break
			}
		}
		if errors.Is(err, unix.ECONNRESET) != closesIdle || b.requests.Load() != responses {
			t.Errorf("closesIdle %v: error %v after %d responses to %d requests", closesIdle, err, responses, b.requests.Load())
		}
	}
}

func TestIdleConnectionWorksAgainWhenVIPReturns(t *testing.T) {
	t.Parallel()
	b := newWebFixture(t)
	marked, idle := b.DialPort(80), b.dialUsed()
	b.confirmRelease(b.release(1, time.Minute))
	b.restartAgent(true)
	b.AssertReset(idle)

	b.start(3, b.newPlan("b", "a", 2, time.Minute))
	if err := readResponse(post(marked, "/", "")); err != nil {
		t.Errorf("after the return: %v", err)
	}

	b.closesIdle = false
	b.confirmRelease(b.release(3, time.Minute))
	if err := readResponse(post(marked, "/", "")); err != nil {
		t.Errorf("in the next drain: %v", err)
	}
}
