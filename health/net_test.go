package health

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/resources/driver"
)

// peer listens on loopback and hands each connection to serve until the test ends.
func peer(t *testing.T, serve func(net.Conn)) (port int) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	var conns []net.Conn
	closed := false
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			conns = append(conns, c)
			if closed {
				c.Close()
			}
			mu.Unlock()
			wg.Go(func() {
				defer c.Close()
				serve(c)
			})
		}
	})
	t.Cleanup(func() {
		ln.Close()
		mu.Lock()
		closed = true
		for _, c := range conns {
			c.Close()
		}
		mu.Unlock()
		wg.Wait()
	})
	return ln.Addr().(*net.TCPAddr).Port
}

// Hostile and friendly peers.
func silentOfHealth(c net.Conn) { io.Copy(io.Discard, c) }
func closing(c net.Conn)        { io.ReadFull(c, make([]byte, 1)) }
func reset(c net.Conn) {
	io.ReadFull(c, make([]byte, 1))
	c.(*net.TCPConn).SetLinger(0)
}
func saying(b string) func(net.Conn) {
	return func(c net.Conn) {
		io.ReadFull(c, make([]byte, 5))
		io.WriteString(c, b)
		io.Copy(io.Discard, c)
	}
}

// dripping sends one byte at a time, slower than a probe likes, and never ends.
func dripping(prefix string, every time.Duration) func(net.Conn) {
	return func(c net.Conn) {
		io.ReadFull(c, make([]byte, 1)) // an answer before the question is another fault
		go io.Copy(io.Discard, c)
		for i := 0; ; i++ {
			b := byte('x')
			if i < len(prefix) {
				b = prefix[i]
			}
			if _, err := c.Write([]byte{b}); err != nil {
				return
			}
			time.Sleep(every)
		}
	}
}

// refused is a port where nobody listens, as it was just given back.
func refused(t *testing.T) int {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := ln.Addr().(*net.TCPAddr).Port
	ln.Close()
	return port
}

// slack is what a loaded test machine may add to a bound.
const slack = 500 * time.Millisecond

// check runs one check with no deadline of its own and holds it to the probe's.
func check(t *testing.T, s Spec) Result {
	t.Helper()
	s.Name = "probe"
	if s.Timeout == 0 {
		s.Timeout = 5 * time.Second
	}
	p := NewProbe(s, driver.UnitState)
	begin := time.Now()
	r := p.Check(context.Background())
	if took := time.Since(begin); took > s.Timeout+cleanupTimeout+slack {
		t.Errorf("the check took %v, timeout %v", took, s.Timeout)
	}
	// 0 is less than a tick of the clock of Windows
	if r.Probe != "probe" || r.Detail == "" || r.At.IsZero() || r.Latency < 0 {
		t.Errorf("incomplete result %+v", r)
	}
	return r
}

func expect(t *testing.T, got Result, want Outcome, detail string) {
	t.Helper()
	if got.Outcome != want || !strings.Contains(got.Detail, detail) {
		t.Errorf("got %s (%s), want %s (...%s...)", got.Outcome, got.Detail, want, detail)
	}
}

const brief = 150 * time.Millisecond // timeout where the peer never answers

func TestTCP(t *testing.T) {
	t.Run("a listening port passes", func(t *testing.T) {
		expect(t, check(t, Spec{Kind: KindTCP, Host: "127.0.0.1", Port: peer(t, silentOfHealth)}), Pass, "connected")
	})
	t.Run("a port where nobody listens fails", func(t *testing.T) {
		expect(t, check(t, Spec{Kind: KindTCP, Host: "127.0.0.1", Port: refused(t)}), Fail, "refused")
	})
	t.Run("of all addresses of a name the most telling counts", func(t *testing.T) {
		expect(t, check(t, Spec{Kind: KindTCP, Host: "localhost", Port: refused(t)}), Fail, "refused")
	})
	t.Run("a name that does not resolve is no evidence", func(t *testing.T) {
		expect(t, check(t, Spec{Kind: KindTCP, Host: "no-such-host.invalid", Port: 80, Timeout: time.Second}),
			Skip, "resolving")
	})
}

func TestHTTPAnswers(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/ok", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Role", "primary")
		w.Header().Set("X-Echo", "for "+r.Header.Get("X-Token"))
		w.Header().Set("X-Query", r.FormValue("key")+" "+strings.TrimPrefix(r.URL.RawQuery, "key="))
		w.Header().Set("X-Session", strings.TrimPrefix(r.Header.Get("Cookie"), "sid=")+" at "+r.Host)
		w.Header().Set("Location", "/in;jsessionid=0123")
		fmt.Fprintf(w, "status=UP host=%s token=%s user=%s", r.Host, r.Header.Get("X-Token"), r.Header.Get("Authorization"))
	})
	mux.HandleFunc("/moved", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "/broken", http.StatusFound)
	})
	mux.HandleFunc("/broken", func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "no", http.StatusServiceUnavailable)
	})
	mux.HandleFunc("/page", func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
		io.WriteString(w, "\n<html>x")
	})
	mux.HandleFunc("/slow", func(w http.ResponseWriter, r *http.Request) { time.Sleep(50 * time.Millisecond) })
	mux.HandleFunc("/huge", func(w http.ResponseWriter, r *http.Request) {
		for chunk := bytes.Repeat([]byte("x"), 32<<10); ; {
			if _, err := w.Write(chunk); err != nil {
				return
			}
		}
	})
	mux.HandleFunc("/late-match", func(w http.ResponseWriter, r *http.Request) {
		w.Write(bytes.Repeat([]byte("x"), maxBody))
		io.WriteString(w, "UP")
	})
	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)

	tests := []struct {
		name   string
		path   string
		spec   Spec
		want   Outcome
		detail string
	}{
		{"200 passes", "/ok", Spec{}, Pass, "200 OK"},
		{"503 fails, and says why", "/broken", Spec{}, Wrong, "status 503 Service Unavailable: no"},
		{"a page for a browser is not quoted", "/page", Spec{Body: "x"}, Wrong, "status 500 Internal Server Error"},
		{"503 passes when it is wanted", "/broken", Spec{Status: []int{503}}, Pass, "503"},
		{"200 fails when it is not wanted", "/ok", Spec{Status: []int{204}}, Wrong, "200"},
		{"a redirect is an answer and not followed", "/moved", Spec{}, Pass, "302"},
		{"a body that matches passes", "/ok", Spec{Body: `status=UP\b`}, Pass, ""},
		{"a body that does not match fails", "/ok", Spec{Body: "DOWN"}, Wrong, "do not match"},
		{"a request header is sent", "/ok", Spec{Header: map[string]string{"X-Token": "abc"}, Body: "token=abc"}, Pass, ""},
		{"a Host header is sent as the host", "/ok", Spec{Header: map[string]string{"host": "app.example"},
			Body: "host=app.example"}, Pass, ""},
		{"a wanted header passes", "/ok", Spec{WantHeader: map[string]string{"x-role": "^prim"}}, Pass, ""},
		{"a wrong header fails", "/ok", Spec{WantHeader: map[string]string{"X-Role": "^standby$"}}, Wrong, "header X-Role"},
		{"what was sent is not shown", "/ok", Spec{Header: map[string]string{"X-Token": "abc"},
			WantHeader: map[string]string{"X-Echo": "^$"}}, Wrong, `is "for $X-Token"`},
		{"nor a secret of the query", "/ok?key=abc%2Bdef", Spec{WantHeader: map[string]string{"X-Query": "^$"}}, Wrong,
			`is "$key_decoded $key"`},
		{"nor a cookie, but the host", "/ok", Spec{Header: map[string]string{"Cookie": "sid=sesame", "Host": "app.example"},
			WantHeader: map[string]string{"X-Session": "^$"}}, Wrong, `is "$cookie_sid at app.example"`},
		{"nor one that the server has made", "/ok", Spec{WantHeader: map[string]string{"Location": "^$"}}, Wrong,
			`jsessionid=(hidden)"`},
		{"a missing header fails", "/ok", Spec{WantHeader: map[string]string{"X-None": ""}}, Wrong, "header X-None"},
		{"a slow answer warns", "/slow", Spec{MaxLatency: 20 * time.Millisecond}, Warn, "slow"},
		{"an endless body is read to its bound", "/huge", Spec{Body: "^x+$"}, Pass, ""},
		{"beyond the bound nothing matches", "/late-match", Spec{Body: "UP"}, Wrong, "65536 bytes"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.spec.Kind, tt.spec.URL = KindHTTP, srv.URL+tt.path
			expect(t, check(t, tt.spec), tt.want, tt.detail)
		})
	}
}

// breakingOff is a peer that closes the connection after this beginning of an answer.
func breakingOff(text string) func(net.Conn) {
	return func(c net.Conn) {
		c.Read(make([]byte, 4096))
		io.WriteString(c, text)
		c.(*net.TCPConn).CloseWrite()
		io.Copy(io.Discard, c)
	}
}

// A page of xinetd answers at once, and reads no request.
func TestAnAnswerMayComeBeforeTheRequest(t *testing.T) {
	url := fmt.Sprintf("http://127.0.0.1:%d/", peer(t, func(c net.Conn) {
		io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		io.Copy(io.Discard, c)
	}))
	for i := 0; i < 500 && !t.Failed(); i++ {
		expect(t, check(t, Spec{Kind: KindHTTP, URL: url}), Pass, "")
	}
}

func TestHTTPHostilePeers(t *testing.T) {
	tests := []struct {
		name    string
		serve   func(net.Conn)
		timeout time.Duration
		want    Outcome
	}{
		{"a peer that accepts and never answers times out", silentOfHealth, brief, Timeout},
		{"a peer that accepts and closes fails", closing, 0, Fail},
		{"a peer that resets fails", reset, 0, Fail},
		{"a start that could yet become a status line is waited for", saying(string(cpong)), brief, Timeout},
		{"a line of garbage is a sign of life", saying("hello\r\n\r\n"), 0, Wrong},
		{"so is a broken chunk", saying("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nxy\r\n"), 0, Wrong},
		{"a header byte by byte times out", dripping("HTTP/1.1 200 OK\r\nX: ", 10*time.Millisecond), brief, Timeout},
		{"an endless header is wrong", func(c net.Conn) {
			c.Read(make([]byte, 4096))
			io.WriteString(c, "HTTP/1.1 200 OK\r\n")
			for line := "X-Pad: " + strings.Repeat("x", 1000) + "\r\n"; ; {
				if _, err := io.WriteString(c, line); err != nil {
					return
				}
			}
		}, 0, Wrong},
		{"a page that stalls after its last chunk times out",
			saying("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n"), brief, Timeout},
		{"a status below 100 is no hint", saying("HTTP/1.1 099 x\r\nContent-Length: 0\r\n\r\n"), 0, Wrong},
		{"a body that stalls times out", saying("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf"), brief, Timeout},
		{"a body cut short is a sign of life", breakingOff("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf"), 0, Wrong},
		{"so is a page of Tomcat that throws after its first chunk",
			breakingOff("HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n"), 0, Wrong},
		{"hints before the answer are passed over", saying("HTTP/1.1 103 Early Hints\r\n\r\n" +
			"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"), 0, Pass},
		{"half a header is a sign of life", breakingOff("HTTP/1.1 200 OK\r\nX: y"), 0, Wrong},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			url := fmt.Sprintf("http://127.0.0.1:%d/", peer(t, tt.serve))
			expect(t, check(t, Spec{Kind: KindHTTP, URL: url, Timeout: tt.timeout}), tt.want, "")
		})
	}
	t.Run("a status page of httpd that breaks off is a sign of life", func(t *testing.T) {
		url := fmt.Sprintf("http://127.0.0.1:%d/", peer(t, breakingOff("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n<")))
		expect(t, check(t, Spec{Kind: KindBalancer, URL: url}), Wrong, "EOF")
	})
	t.Run("a peer that closes before TLS has begun fails", func(t *testing.T) {
		expect(t, check(t, Spec{Kind: KindHTTP, URL: fmt.Sprintf("https://127.0.0.1:%d/", peer(t, closing))}), Fail, "")
	})
	t.Run("a port where nobody listens fails", func(t *testing.T) {
		expect(t, check(t, Spec{Kind: KindHTTP, URL: fmt.Sprintf("http://127.0.0.1:%d/", refused(t))}), Fail, "refused")
	})
	t.Run("a name that does not resolve is no evidence", func(t *testing.T) {
		expect(t, check(t, Spec{Kind: KindHTTP, URL: "http://no-such-host.invalid/", Timeout: time.Second}),
			Skip, "resolving")
	})
}

// A kept connection can be served by a thread that still lives while no new connection is accepted.
func TestHTTPOpensANewConnectionForEachCheckAndUsesNoProxy(t *testing.T) {
	t.Setenv("HTTP_PROXY", "http://127.0.0.1:1")
	t.Setenv("http_proxy", "http://127.0.0.1:1")
	var conns atomic.Int32
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	srv.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			conns.Add(1)
		}
	}
	srv.Start()
	t.Cleanup(srv.Close)
	p := NewProbe(Spec{Name: "web", Kind: KindHTTP, URL: srv.URL, Timeout: 5 * time.Second}, nil)
	for range 3 {
		expect(t, p.Check(t.Context()), Pass, "")
	}
	if got := conns.Load(); got != 3 {
		t.Errorf("got %d connections for 3 checks", got)
	}
}

func TestARefusalDoesNotRepeatTheLogin(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, credentials, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		_, password, _ := r.BasicAuth()
		http.Error(w, "unknown "+credentials+" "+password, http.StatusUnauthorized)
	}))
	defer srv.Close()
	for _, s := range []Spec{
		{Kind: KindHTTP, URL: srv.URL, Header: map[string]string{"Authorization": "Bearer sesame"}},
		{Kind: KindHTTP, URL: strings.Replace(srv.URL, "//", "//u:sesame@", 1)},
	} {
		got := check(t, s).Detail
		if !strings.Contains(got, "unknown") || strings.Contains(got, "sesame") || strings.Contains(got, "dTpzZXNhbWU") {
			t.Errorf("the detail is %q", got)
		}
	}
}
