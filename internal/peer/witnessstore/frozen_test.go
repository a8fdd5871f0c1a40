package witnessstore_test

import (
	"path/filepath"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/witnessstore"
	"hacluster/test/frozen"
)

// Members of different versions must find the same value on a share. Package votes checks the content of the value.
func TestFrozenShare(t *testing.T) {
	open := func(t *testing.T, dir string) witnessstore.Store {
		t.Helper()
		path, err := filepath.Abs(dir)
		if err != nil {
			t.Fatal(err)
		}
		store, err := witnessstore.Open(witnessstore.Location{Path: path}, cluster.WitnessStore{ID: "id"}.Key())
		if err != nil {
			t.Fatal(err)
		}
		return store
	}
	frozen.Files(t, "witness-share", func(dir string) {
		store := open(t, dir)
		var version witnessstore.Version
		for _, value := range []string{"first", "second"} {
			var err error
			if version, err = store.Swap(t.Context(), version, []byte(value)); err != nil {
				t.Fatal(err)
			}
		}
	}, func(t *testing.T, dir string, _ bool) {
		if value, _, err := open(t, dir).Read(t.Context()); string(value) != "second" || err != nil {
			t.Errorf("read %q, %v", value, err)
		}
	})
}
