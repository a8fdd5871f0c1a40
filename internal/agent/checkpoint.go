package agent

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/cluster"
)

// checkpointFile holds the state whose configuration this node applied last. A restarted agent replays its
// Raft log, which contains outdated configurations. Until it has caught up it acts on the checkpoint, because
// the running resources were started with that configuration.
const checkpointFile = "followed.json"

// checkpoint is the content of checkpointFile.
type checkpoint struct {
	cluster.State
	// PreviousConfigs lists the resources that still run with the settings of an earlier configuration. It maps
	// GROUP/RESOURCE to the text of that configuration.
	PreviousConfigs map[string]string `json:"former,omitempty"`
}

// checkpointStore holds the checkpoint of the previous process, and saves checkpoints for the next one.
type checkpointStore struct {
	dir      string
	log      *slog.Logger
	initial  cluster.State   // loaded at startup and never changed
	caughtUp bool            // this process has reached the end of its log; used only by the reconcile loop
	pending  chan checkpoint // holds the checkpoint that is waiting to be written
}

// openCheckpointStore loads the checkpoint from dir, and also returns its PreviousConfigs. If there is no valid
// checkpoint for this cluster, it uses snapshot, the state of the latest Raft snapshot.
func openCheckpointStore(dir, clusterID string, snapshot cluster.State,
	log *slog.Logger) (*checkpointStore, map[string]string) {
	s := &checkpointStore{dir: dir, log: log, pending: make(chan checkpoint, 1)}
	last := s.load(clusterID, snapshot)
	s.initial = last.State
	return s, last.PreviousConfigs
}

func (s *checkpointStore) load(clusterID string, snapshot cluster.State) checkpoint {
	var st checkpoint
	text, err := os.ReadFile(filepath.Join(s.dir, checkpointFile))
	if err == nil {
		err = json.Unmarshal(text, &st)
	}
	if err = errors.Join(err, st.Check()); err == nil && st.ID == clusterID {
		return st
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a new node has no checkpoint
		s.log.Warn("failed to load the last applied configuration", "file", checkpointFile, "err", err)
	}
	return checkpoint{State: snapshot}
}

// runWriter writes checkpoints until ctx is canceled. It has its own goroutine so that a slow disk cannot
// stall the reconcile loop.
func (s *checkpointStore) runWriter(ctx context.Context) {
	var st checkpoint
	var retry <-chan time.Time // nil unless the latest write has failed
	for {
		select {
		case <-ctx.Done():
			return
		case st = <-s.pending:
		case <-retry:
		}

		// The next process needs neither the history nor the tokens.
		st.Events, st.Seq, st.Tokens, st.State.PreviousConfigs = nil, 0, nil, nil
		text, err := json.Marshal(st)
		if err == nil {
			err = fsutil.WritePrivateFile(filepath.Join(s.dir, checkpointFile), text)
		}
		if err == nil {
			retry = nil
			continue
		}
		if retry == nil {
			s.log.Warn("failed to save the applied configuration; it will be retried", "err", err)
		}
		retry = time.After(diskCheckInterval)
	}
}

// effectiveState returns the state to act on. Until this process has reached the end of its own log, that is
// the checkpoint of the previous process, and behind is true.
func (s *checkpointStore) effectiveState(current cluster.State, caughtUp bool) (st cluster.State, behind bool) {
	if caughtUp {
		s.caughtUp = true
	}
	if s.caughtUp {
		return current, false
	}
	return s.initial, true
}

// save queues a checkpoint for writing, and discards an older one that is still waiting.
func (s *checkpointStore) save(st checkpoint) {
	select {
	case <-s.pending:
	default:
	}
	s.pending <- st
}

// latestState returns current or the initial checkpoint, whichever is newer, for status output. Without a
// leader, Raft gives a new process only the state of its latest snapshot.
func (s *checkpointStore) latestState(current cluster.State) cluster.State {
	if current.Index >= s.initial.Index {
		return current
	}
	return s.initial
}
