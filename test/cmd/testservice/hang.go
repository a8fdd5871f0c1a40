package main

import (
	"net/http"
	"sync"
)

// A hangSwitch simulates a hung service by blocking responses while it is on.
type hangSwitch struct {
	mu      sync.Mutex
	resumed chan struct{} // closed while the service is not hanging
	hanging bool
}

func newHangSwitch() *hangSwitch {
	h := &hangSwitch{resumed: make(chan struct{})}
	close(h.resumed)
	return h
}

func (h *hangSwitch) set(on bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if on == h.hanging {
		return
	}
	h.hanging = on
	if on {
		h.resumed = make(chan struct{})
	} else {
		close(h.resumed)
	}
}

// waitUntilResumed blocks while the service hangs. It returns false if canceled is closed first.
func (h *hangSwitch) waitUntilResumed(canceled <-chan struct{}) bool {
	h.mu.Lock()
	open := h.resumed
	h.mu.Unlock()
	select {
	case <-open:
		return true
	case <-canceled:
		return false
	}
}

// withServerOptions handles "OPTIONS *", to which net/http would respond even while the service hangs.
func (h *hangSwitch) withServerOptions(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.RequestURI == "*" {
			h.waitUntilResumed(r.Context().Done())
			return
		}
		next.ServeHTTP(w, r)
	})
}
