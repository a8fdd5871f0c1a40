//go:build release

package e2e

import (
	"os"
	"path/filepath"
	"testing"
)

func TestNodeWithDamagedStoreRejoins(t *testing.T) {
	t.Parallel()
	checkRejoinAfter(t,
		storeDamage{"bits flipped", "raft.db", func(data string) error { return flipBits(filepath.Join(data, "raft.db")) }},
		storeDamage{"raft.db gone", "raft.db", func(data string) error { return os.Remove(filepath.Join(data, "raft.db")) }},
		storeDamage{"everything gone", "data directory", os.RemoveAll})
}

// flipBits flips one bit in each page after the two meta pages, so that it certainly damages a page in use.
func flipBits(path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for at := 2*4096 + 40; at < len(b); at += 4096 {
		b[at] ^= 0x10
	}
	return os.WriteFile(path, b, 0o600)
}
