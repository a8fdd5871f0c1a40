package agent

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/cluster"
)

func TestCheckpointIsSavedWhenDiskWorksAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "missing")
		s, _ := openCheckpointStore(dir, "id", cluster.State{}, slog.New(slog.DiscardHandler))
		go s.runWriter(t.Context())
		s.save(checkpoint{})
		synctest.Wait()

		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * diskCheckInterval)
		if _, err := os.Stat(filepath.Join(dir, checkpointFile)); err != nil {
			t.Error(err)
		}
	})
}
