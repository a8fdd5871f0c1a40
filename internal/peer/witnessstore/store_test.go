package witnessstore_test

import (
	"errors"
	"net/http/httptest"
	"testing"

	"hacluster/internal/peer/witnessstore"
	"hacluster/internal/peer/witnessstore/storetest"
)

func mustOpen(t *testing.T, location witnessstore.Location, key string) witnessstore.Store {
	t.Helper()
	store, err := witnessstore.Open(location, key)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func mustSwap(t *testing.T, store witnessstore.Store, old witnessstore.Version, value string) witnessstore.Version {
	t.Helper()
	version, err := store.Swap(t.Context(), old, []byte(value))
	if err != nil {
		t.Fatalf("writing %q: %v", value, err)
	}
	return version
}

// serveMemory returns a store in memory and its location.
func serveMemory(t *testing.T) (*storetest.Memory, witnessstore.Location) {
	memory := &storetest.Memory{}
	server := httptest.NewServer(memory)
	t.Cleanup(server.Close)
	return memory, witnessstore.Location{URL: server.URL + "/bucket"}
}

// testContract checks what the documentation of Store promises.
func testContract(t *testing.T, location witnessstore.Location) {
	ctx := t.Context()
	a, b := mustOpen(t, location, "contract"), mustOpen(t, location, "contract")
	if _, _, err := a.Read(ctx); !errors.Is(err, witnessstore.ErrNotFound) {
		t.Fatalf("reading a missing value: %v", err)
	}
	first := mustSwap(t, a, "", "one")
	second := mustSwap(t, b, first, "two")
	third := mustSwap(t, b, second, "three")
	for _, stale := range []witnessstore.Version{"", first, second} {
		if _, err := a.Swap(ctx, stale, []byte("stale"+stale)); !errors.Is(err, witnessstore.ErrConflict) {
			t.Errorf("writing from the stale version %q: %v", stale, err)
		}
	}
	value, version, err := a.Read(ctx)
	if string(value) != "three" || version != third || err != nil {
		t.Errorf("read %q, %q, %v; want three, %q", value, version, err, third)
	}

	if err := witnessstore.Delete(ctx, location, "contract"); err != nil {
		t.Fatal(err)
	}
	_, err = a.Swap(ctx, third, []byte("four"))
	if !errors.Is(err, witnessstore.ErrNotFound) && !errors.Is(err, witnessstore.ErrConflict) {
		t.Errorf("writing to a deleted value: %v", err)
	}
	if _, _, err := a.Read(ctx); !errors.Is(err, witnessstore.ErrNotFound) {
		t.Errorf("reading a deleted value: %v", err)
	}
}

func TestDirectoryKeepsTheContract(t *testing.T) {
	testContract(t, witnessstore.Location{Path: t.TempDir()})
}

func TestObjectKeepsTheContract(t *testing.T) {
	_, location := serveMemory(t)
	testContract(t, location)
}
