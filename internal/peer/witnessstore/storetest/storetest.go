// Package storetest provides a witness store in memory, with faults that a test can switch on and off.
package storetest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"hacluster/internal/peer/witnessstore"
)

// Fault describes how the store mistreats requests. The zero value is a healthy store.
type Fault struct {
	// Delay passes before a request takes effect. A write takes effect even if its sender has given up.
	Delay time.Duration
	// Unreachable fails each request without any effect.
	Unreachable bool
	// Hang gives no response until the sender gives up. The request has no effect.
	Hang bool
	// LoseResponses carries out each write and then reports an error. Reads succeed.
	LoseResponses bool
	// IgnoreCondition lets each write succeed, whatever version it expects.
	IgnoreCondition bool
}

// Memory holds any number of values. Use it directly through Client, or serve it with httptest.NewServer and
// use the server's URL as the location, with or without credentials. The zero value is an empty, healthy store.
type Memory struct {
	mu     sync.Mutex
	values map[string]entry
	writes int
	faults map[string]Fault // by client
}

type entry struct {
	value   []byte
	version witnessstore.Version
}

// AllClients selects the clients that have no fault of their own.
const AllClients = ""

// SetFault sets the fault for one client, or for AllClients. The name of an HTTP client is its IP address.
func (m *Memory) SetFault(client string, fault Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.faults == nil {
		m.faults = map[string]Fault{}
	}
	m.faults[client] = fault
}

// Clear deletes all values.
func (m *Memory) Clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.values)
}

// Delete deletes one value.
func (m *Memory) Delete(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.values, key)
}

// Values returns the current values by their keys. The key of a value that was written over HTTP is its path.
func (m *Memory) Values() map[string][]byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	values := map[string][]byte{}
	for key, e := range m.values {
		values[key] = e.value
	}
	return values
}

// Client returns the store of one key as the named client sees it.
func (m *Memory) Client(name, key string) witnessstore.Store { return client{m, name, key} }

type client struct {
	memory    *Memory
	name, key string
}

var errNetwork = errors.New("injected network failure")

// request runs an operation under the lock of the store, subject to the client's fault.
func (c client) request(ctx context.Context, operation func(Fault) (entry, error)) (entry, error) {
	m := c.memory
	m.mu.Lock()
	fault := cmp.Or(m.faults[c.name], m.faults[AllClients])
	m.mu.Unlock()
	if fault.Unreachable {
		return entry{}, errNetwork
	}
	var result entry
	var err error
	done := make(chan struct{})
	if !fault.Hang {
		time.AfterFunc(fault.Delay, func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			result, err = operation(fault)
			close(done)
		})
	}
	select {
	case <-done:
		return result, err
	case <-ctx.Done():
		return entry{}, ctx.Err()
	}
}

func (c client) Read(ctx context.Context) ([]byte, witnessstore.Version, error) {
	e, err := c.request(ctx, func(Fault) (entry, error) {
		e, exists := c.memory.values[c.key]
		if !exists {
			return entry{}, witnessstore.ErrNotFound
		}
		return e, nil
	})
	return bytes.Clone(e.value), e.version, err
}

func (c client) Swap(ctx context.Context, old witnessstore.Version, value []byte) (witnessstore.Version, error) {
	value = bytes.Clone(value)
	e, err := c.request(ctx, func(fault Fault) (entry, error) {
		m := c.memory
		if m.values[c.key].version != old && !fault.IgnoreCondition {
			return entry{}, witnessstore.ErrConflict
		}
		if m.values == nil {
			m.values = map[string]entry{}
		}
		m.writes++
		m.values[c.key] = entry{value, witnessstore.Version(strconv.Quote(strconv.Itoa(m.writes)))}
		if fault.LoseResponses {
			return entry{}, errNetwork
		}
		return m.values[c.key], nil
	})
	return e.version, err
}

// ServeHTTP implements GET, conditional PUT and DELETE. It does not check credentials.
func (m *Memory) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	address, _, _ := net.SplitHostPort(r.RemoteAddr)
	c := client{m, address, r.URL.Path}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	var value []byte
	var version witnessstore.Version
	switch r.Method {
	case http.MethodPut:
		version, err = c.Swap(r.Context(), witnessstore.Version(r.Header.Get("If-Match")), body)
	case http.MethodDelete:
		_, err = c.request(r.Context(), func(Fault) (entry, error) {
			delete(m.values, c.key)
			return entry{}, nil
		})
	default:
		value, version, err = c.Read(r.Context())
	}
	switch {
	case errors.Is(err, witnessstore.ErrNotFound):
		w.WriteHeader(http.StatusNotFound)
	case errors.Is(err, witnessstore.ErrConflict):
		w.WriteHeader(http.StatusPreconditionFailed)
	case err != nil:
		panic(http.ErrAbortHandler) // This closes the connection without a response.
	default:
		w.Header().Set("ETag", string(version))
		_, _ = w.Write(value)
	}
}
