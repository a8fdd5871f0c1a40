package api_test

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// openStream opens the raw event stream.
func openStream(t *testing.T, sock, path string, header map[string]string) *bufio.Scanner {
	t.Helper()
	tr := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return localsock.Dial(ctx, sock)
	}}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	req, err := http.NewRequestWithContext(ctx, "GET", "http://had"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	for k, v := range header {
		req.Header.Set(k, v)
	}
	res, err := (&http.Client{Transport: tr}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cancel(); res.Body.Close(); tr.CloseIdleConnections() })
	if ct := res.Header.Get("Content-Type"); ct != "text/event-stream" {
		t.Fatalf("content type %q", ct)
	}
	return bufio.NewScanner(res.Body)
}

// readUntil returns the lines up to the first that has the prefix.
func readUntil(t *testing.T, sc *bufio.Scanner, prefix string) (lines []string) {
	t.Helper()
	for sc.Scan() {
		lines = append(lines, sc.Text())
		if strings.HasPrefix(sc.Text(), prefix) {
			return lines
		}
	}
	t.Fatalf("no line %q in %q: %v", prefix, lines, sc.Err())
	return nil
}

func TestStreamSendsEventsAndKeepAlives(t *testing.T) {
	w := healthyBackend()
	w.AddEvents(cluster.Event{Kind: "note"}, cluster.Event{Kind: "note"})
	_, sock := serve(t, w, api.Options{KeepAliveInterval: 20 * time.Millisecond})
	for _, c := range []struct {
		name, path string
		header     map[string]string
		first      string
	}{
		{"from the beginning", "/v1/events?follow=1", nil, "id: 1"},
		{"by accept header", "/v1/events?since=1", map[string]string{"Accept": "text/event-stream"}, "id: 2"},
		{"last event id wins over since", "/v1/events?since=0&follow=1", map[string]string{"Last-Event-ID": "1"}, "id: 2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			sc := openStream(t, sock, c.path, c.header)
			lines := readUntil(t, sc, "id: ")
			if got := lines[len(lines)-1]; got != c.first || lines[0] != "retry: 1000" {
				t.Fatalf("got %q, want first %q", lines, c.first)
			}
			readUntil(t, sc, ": alive")
		})
	}
	sc := openStream(t, sock, "/v1/events?follow=1&since=2", nil)
	readUntil(t, sc, ": alive")
	w.AddEvents(cluster.Event{Kind: "note"})
	readUntil(t, sc, "id: 3")
	readUntil(t, sc, `data: {"seq":3`)
}

func TestStreamOutlivesReadTimeout(t *testing.T) {
	srv := httptest.NewUnstartedServer(nil)
	srv.Config = api.NewServer(healthyBackend(), api.Options{KeepAliveInterval: 10 * time.Millisecond}).HTTP()
	srv.Config.ConnContext = apitest.AdminConnContext
	srv.Config.ReadTimeout = 50 * time.Millisecond
	srv.Start()
	defer srv.Close()
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, "GET", srv.URL+"/v1/events?follow=1", nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := srv.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	sc := bufio.NewScanner(res.Body)
	for range 20 {
		readUntil(t, sc, ": alive")
	}
}
