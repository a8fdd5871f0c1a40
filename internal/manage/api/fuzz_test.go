package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http/httptest"
	"testing"
)

// acceptingBackend accepts every write.
type acceptingBackend struct{ Backend }

func (acceptingBackend) Write(context.Context, Request) (Reply, error) { return Reply{}, nil }

// FuzzRequests checks that every write endpoint either accepts a body or returns a complete error.
func FuzzRequests(f *testing.F) {
	for _, s := range []string{"", "{}", `{"to":"n2","force":true}`, `{"config":"x","dry_run":true}`,
		`{"role":"witness","ttl_ns":1}`, `[1]`, "null", "{\"to\":\xff}",
		`{"to":{"to":{}}}`, `{"ttl_ns":1e99}`, `{"TO":"x"}`, `{"token":"t","name":"n","addresses":["a"],"csr":"AA=="}`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		check := func(what string, err error) {
			var e *Error
			switch {
			case err == nil && len(bytes.TrimSpace(b)) > 0 && !json.Valid(b):
				t.Fatalf("%s accepts %q, which is no JSON", what, b)
			case err != nil && (!errors.As(err, &e) || e.Code != CodeInvalid || e.Message == "" || e.Hint == ""):
				t.Fatalf("%s refuses %q without a reason: %#v", what, b, err)
			}
		}
		check("join", readJSON(bytes.NewReader(b), &JoinRequest{}))
		server := &Server{backend: acceptingBackend{}}
		for _, r := range routes {
			if r.method == "GET" || r.path == "/v1/join" {
				continue
			}
			response := httptest.NewRecorder()
			r.serve(server, response, httptest.NewRequest(r.method, "/", bytes.NewReader(b)))
			var err error
			if e := responseError(response.Code, response.Body.Bytes()); e != nil {
				err = e
			}
			check(r.path, err)
		}
	})
}

// FuzzResponseError checks that the client turns any error response into a complete error.
func FuzzResponseError(f *testing.F) {
	f.Add(500, []byte(`{"error":{"code":"internal","message":"m"}}`))
	f.Add(200, []byte(`{}`))
	f.Add(404, []byte(`{"error":null}`))
	f.Fuzz(func(t *testing.T, status int, b []byte) {
		if e := responseError(status, b); e != nil && (e.Message == "" || e.Hint == "" || e.Code == "") {
			t.Fatalf("incomplete: %+v", e)
		}
	})
}

func FuzzEventsQuery(f *testing.F) {
	f.Add("since=1&follow=1", "2")
	f.Add("since=-1", "")
	f.Add("%zz", "x")
	f.Fuzz(func(t *testing.T, query, last string) {
		r := httptest.NewRequest("GET", "/v1/events", nil)
		r.URL.RawQuery = query
		r.Header.Set("Last-Event-ID", last)
		if _, _, err := parseEventsQuery(r); err != nil && AsError(err).Code != CodeInvalid {
			t.Fatal(err)
		}
	})
}
