package agent

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"hacluster/internal/cluster"
	"hacluster/internal/pki"
)

// checkpointFile holds the state whose configuration this node followed last. A new agent replays its log, with
// configurations that are no longer in force; what runs here was started with this one.
const checkpointFile = "followed.json"

// checkpoint is the content of that file.
type checkpoint struct {
	cluster.State
	// GROUP/RESOURCE of what was started with another configuration and still runs: its text
	Former map[string]string `json:"former,omitempty"`
}

// checkpointStore holds the state that the previous process acted by, and saves that of this one for the next.
type checkpointStore struct {
	dir     string
	log     *slog.Logger
	initial cluster.State   // as at the start; never changed
	now     *cluster.State  // before; nil once this process has caught up; only the act loop uses it
	pending chan checkpoint // to be written
}

// openCheckpointStore also returns what runs here with another configuration, as runner.Set.Kept. Without a file for this
// cluster it uses the state of the newest snapshot.
func openCheckpointStore(dir, clusterID string, snapshot cluster.State, log *slog.Logger) (*checkpointStore, map[string]string) {
	m := &checkpointStore{dir: dir, log: log, pending: make(chan checkpoint, 1)}
	last := m.load(clusterID, snapshot)
	m.initial, m.now = last.State, &m.initial
	return m, last.Former
}

func (m *checkpointStore) load(clusterID string, snapshot cluster.State) checkpoint {
	var st checkpoint
	text, err := os.ReadFile(filepath.Join(m.dir, checkpointFile))
	if err == nil {
		err = json.Unmarshal(text, &st)
	}
	if err = errors.Join(err, st.Check()); err == nil && st.ID == clusterID {
		return st
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // else it has followed nothing of this cluster yet
		m.log.Warn("what this node followed last is not known", "file", checkpointFile, "err", err)
	}
	return checkpoint{State: snapshot}
}

// runWriter writes it to disk, outside of the act loop, which waits for no disk.
func (m *checkpointStore) runWriter(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case st := <-m.pending:
			st.Events, st.Seq, st.Tokens, st.State.Former = nil, 0, nil, nil
			text, err := json.Marshal(st)
			if err == nil {
				err = pki.WriteFile(filepath.Join(m.dir, checkpointFile), text)
			}
			if err != nil {
				m.log.Warn("keeping the configuration that this node follows", "err", err)
			}
		}
	}
}

// effectiveState is the state to act by. Until this process has reached the end of its own log, it is the one that the
// previous process followed, and behind is true.
func (m *checkpointStore) effectiveState(now cluster.State, caughtUp bool) (st cluster.State, behind bool) {
	if caughtUp {
		m.now = nil
	}
	if m.now == nil {
		return now, false
	}
	return *m.now, true
}

// save has the state of a configuration written to disk, or that of a newer one.
func (m *checkpointStore) save(st checkpoint) {
	select {
	case <-m.pending:
	default:
	}
	m.pending <- st
}

// latestState is the newest state that this node knows, for administrators. Before it has a leader, a new process has no more
// than the newest snapshot from Raft.
func (m *checkpointStore) latestState(current cluster.State) cluster.State {
	if current.Index >= m.initial.Index {
		return current
	}
	return m.initial
}
