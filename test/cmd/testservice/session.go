package main

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"sync"
)

// sessionCounter counts the requests of each session in memory, like a web application without session replication.
// lab.Users reads its responses.
type sessionCounter struct {
	node string
	hang *hangSwitch

	mu       sync.Mutex
	requests map[string]int // by session ID
}

func (s *sessionCounter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !s.hang.waitUntilResumed(r.Context().Done()) {
		return
	}
	id := ""
	if cookie, err := r.Cookie("session"); err == nil {
		id = cookie.Value
	}
	s.mu.Lock()
	if s.requests[id] == 0 {
		id = rand.Text()
	}
	s.requests[id]++
	count := s.requests[id]
	s.mu.Unlock()

	http.SetCookie(w, &http.Cookie{Name: "session", Value: id})
	// An open connection would stay on the previous owner after a switchover, and hide the loss of the session.
	w.Header().Set("Connection", "close")
	fmt.Fprintf(w, "node=%s seen=%d\n", s.node, count)
}
