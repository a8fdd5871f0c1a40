package health

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestHTTPResponses(t *testing.T) {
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
		{"503 fails, and says why", "/broken", Spec{}, Wrong, `status 503 Service Unavailable: "no"`},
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
			WantHeader: map[string]string{"X-Echo": "^$"}}, Wrong, `value "for $X-Token"`},
		{"an echoed query secret is redacted", "/ok?key=abc%2Bdef", Spec{WantHeader: map[string]string{"X-Query": "^$"}}, Wrong,
			`value "$key_decoded $key"`},
		{"an echoed cookie is redacted", "/ok", Spec{Header: map[string]string{"Cookie": "sid=sesame", "Host": "app.example"},
			WantHeader: map[string]string{"X-Session": "^$"}}, Wrong, `value "$cookie_sid at app.example"`},
		{"a session ID is redacted", "/ok", Spec{WantHeader: map[string]string{"Location": "^$"}}, Wrong,
			`jsessionid=(hidden)"`},
		{"a missing header fails", "/ok", Spec{WantHeader: map[string]string{"X-None": ""}}, Wrong, "header X-None"},
		{"a slow answer passes", "/slow", Spec{MaxLatency: 20 * time.Millisecond}, Pass, "200"},
		{"an endless body is read to its bound", "/huge", Spec{Body: "^x+$"}, Pass, ""},
		{"beyond the bound nothing matches", "/late-match", Spec{Body: "UP"}, Wrong, "65536 bytes"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.spec.Kind, tt.spec.URL = KindHTTP, srv.URL+tt.path
			expect(t, runCheck(t, tt.spec), tt.want, tt.detail)
		})
	}
}

// A health page served by xinetd responds immediately, without reading the request.
func TestHTTPAcceptsResponseBeforeRequest(t *testing.T) {
	t.Parallel()
	url := fmt.Sprintf("http://127.0.0.1:%d/", startPeer(t, func(c net.Conn) {
		io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		io.Copy(io.Discard, c)
	}))
	for i := 0; i < 500 && !t.Failed(); i++ {
		expect(t, runCheck(t, Spec{Kind: KindHTTP, URL: url}), Pass, "")
	}
}

func TestHTTPHostilePeers(t *testing.T) {
	tests := []struct {
		name    string
		serve   func(net.Conn)
		timeout time.Duration
		want    Outcome
	}{
		{"a peer that accepts and never answers times out", neverRespond, shortTimeout, Timeout},
		{"a peer that accepts and closes fails", closeAfterFirstByte, 0, Fail},
		{"a peer that resets fails", resetAfterFirstByte, 0, Fail},
		{"a start that could yet become a status line is waited for", respondWith(string(cpong)), shortTimeout, Timeout},
		{"a line of garbage is a wrong response", respondWith("hello\r\n\r\n"), 0, Wrong},
		{"a broken chunk is a wrong response", respondWith("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nxy\r\n"), 0, Wrong},
		{"a header byte by byte times out", respondSlowly("HTTP/1.1 200 OK\r\nX: ", 10*time.Millisecond), shortTimeout, Timeout},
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
			respondWith("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n"), shortTimeout, Timeout},
		{"a status below 100 is no hint", respondWith("HTTP/1.1 099 x\r\nContent-Length: 0\r\n\r\n"), 0, Wrong},
		{"a body that stalls times out", respondWith("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf"), shortTimeout, Timeout},
		{"a body cut short is a wrong response", respondAndClose("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf"), 0, Wrong},
		{"a page that aborts after its first chunk is a wrong response",
			respondAndClose("HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n"), 0, Wrong},
		{"hints before the answer are passed over", respondWith("HTTP/1.1 103 Early Hints\r\n\r\n" +
			"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"), 0, Pass},
		{"half a header is a wrong response", respondAndClose("HTTP/1.1 200 OK\r\nX: y"), 0, Wrong},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			url := fmt.Sprintf("http://127.0.0.1:%d/", startPeer(t, tt.serve))
			expect(t, runCheck(t, Spec{Kind: KindHTTP, URL: url, Timeout: tt.timeout}), tt.want, "")
		})
	}
	t.Run("a status page of httpd that breaks off is a wrong response", func(t *testing.T) {
		url := fmt.Sprintf("http://127.0.0.1:%d/", startPeer(t, respondAndClose("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n<")))
		expect(t, runCheck(t, Spec{Kind: KindBalancer, URL: url}), Wrong, "EOF")
	})
	t.Run("a peer that closes before TLS has begun fails", func(t *testing.T) {
		expect(t, runCheck(t, Spec{Kind: KindHTTP, URL: fmt.Sprintf("https://127.0.0.1:%d/", startPeer(t, closeAfterFirstByte))}), Fail, "")
	})
	t.Run("a port where nobody listens fails", func(t *testing.T) {
		expect(t, runCheck(t, Spec{Kind: KindHTTP, URL: fmt.Sprintf("http://127.0.0.1:%d/", closedPort(t))}), Fail, "refused")
	})
	t.Run("a name that does not resolve is skipped", func(t *testing.T) {
		expect(t, runCheck(t, Spec{Kind: KindHTTP, URL: "http://no-such-host.invalid/", Timeout: time.Second}),
			Skip, "resolving")
	})
}

// An existing connection can still be served while the server accepts no new ones.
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
	p := NewProbe(Spec{Name: "web", Kind: KindHTTP, URL: srv.URL, Timeout: longTimeout}, nil)
	for range 3 {
		expect(t, p.Check(t.Context()), Pass, "")
	}
	if got := conns.Load(); got != 3 {
		t.Errorf("got %d connections for 3 checks", got)
	}
}

func TestEchoedCredentialsAreRedacted(t *testing.T) {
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
		got := runCheck(t, s).Detail
		if !strings.Contains(got, "unknown") || strings.Contains(got, "sesame") || strings.Contains(got, "dTpzZXNhbWU") {
			t.Errorf("the detail is %q", got)
		}
	}
}

func TestExcerptOfTomcatErrorPageIsTheException(t *testing.T) {
	const page = `<!doctype html><p><b>Exception</b></p><pre>jakarta.servlet.ServletException: java.sql.SQLException: ` +
		"no connection to db1:5432&#47;idm\n\tApp.doGet(App.java:9)</pre>"
	if got := (Spec{}).bodyExcerpt(page); got != `: "java.sql.SQLException: no connection to db1:5432/idm"` {
		t.Errorf("got %q", got)
	}
}

func TestTextOfErrorPageStaysInsideItsQuotes(t *testing.T) {
	if got := (Spec{}).bodyExcerpt("Sorry\".\nRun `hactl sync`."); got != `: "Sorry'. Run 'hactl sync'."` {
		t.Errorf("got %q", got)
	}
}
