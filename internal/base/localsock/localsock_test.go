package localsock

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"
)

func listen(t *testing.T) (string, net.Listener) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "run", "had.sock")
	l, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return path, l
}

func dial(t *testing.T, path string) net.Conn {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	c, err := Dial(ctx, path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// net/http interrupts its background read with a deadline, which must not break the connection.
func TestHTTPConnectionIsReused(t *testing.T) {
	path, l := listen(t)
	server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(5 * time.Millisecond) // Let the background read begin.
		if err := r.Context().Err(); err != nil {
			t.Errorf("request %s: %v", r.URL.Path, err)
		}
		io.WriteString(w, r.URL.Path)
	})}
	done := make(chan error, 1)
	go func() { done <- server.Serve(l) }()
	conn, dials := dial(t, path), 0
	client := http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		dials++
		return conn, nil
	}}}
	for _, want := range []string{"/1", "/2", "/3"} {
		res, err := client.Get("http://had" + want)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(res.Body)
		res.Body.Close()
		if string(got) != want || err != nil {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	if dials != 1 {
		t.Errorf("%d connections for three requests, want one", dials)
	}
	server.Close()
	if err := <-done; !errors.Is(err, http.ErrServerClosed) {
		t.Errorf("the server ended with %v", err)
	}
}

func TestListenFailsWhileInUse(t *testing.T) {
	path, l := listen(t)
	if second, err := Listen(path); !errors.Is(err, ErrInUse) {
		t.Errorf("got %v, %v, want %v", second, err, ErrInUse)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := Listen(path)
	if err != nil {
		t.Fatalf("after the first has ended: %v", err)
	}
	again.Close()
}

func TestDialWithoutListener(t *testing.T) {
	if _, err := Dial(context.Background(), filepath.Join(t.TempDir(), "had.sock")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want %v", err, fs.ErrNotExist)
	}
}

func TestAcceptSurvivesImmediateDisconnect(t *testing.T) {
	path, l := listen(t)
	dial(t, path).Close()
	done := make(chan error, 1)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				done <- err
				return
			}
			io.Copy(c, c)
			c.Close()
		}
	}()
	c := dial(t, path)
	if _, err := c.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	if n, err := c.Read(make([]byte, 1)); n != 1 || err != nil {
		t.Errorf("got %d bytes, %v", n, err)
	}
	c.Close()
	l.Close()
	if err := <-done; !errors.Is(err, net.ErrClosed) {
		t.Errorf("the listener ended with %v, want %v", err, net.ErrClosed)
	}
}
