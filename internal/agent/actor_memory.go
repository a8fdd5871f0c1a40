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

// followedFile holds the state whose configuration this node followed last. A new agent replays its log, with
// configurations that are no longer in force; what runs here was started with this one.
const followedFile = "followed.json"

// followed is the content of that file.
type followed struct {
	cluster.State
	// GROUP/RESOURCE of what was started with another configuration and still runs: its text
	Former map[string]string `json:"former,omitempty"`
}

// Memory holds the state that the previous process acted by, and saves that of this one for the next.
type Memory struct {
	dir    string
	log    *slog.Logger
	before cluster.State  // as at the start; never changed
	now    *cluster.State // before; nil once this process has caught up; only the act loop uses it
	next   chan followed  // to be written
}

// OpenMemory also returns what runs here with another configuration, as runner.Set.Kept. Without a file for this
// cluster it uses the state of the newest snapshot.
func OpenMemory(dir, cluster string, newest cluster.State, log *slog.Logger) (*Memory, map[string]string) {
	m := &Memory{dir: dir, log: log, next: make(chan followed, 1)}
	last := m.load(cluster, newest)
	m.before, m.now = last.State, &m.before
	return m, last.Former
}

func (m *Memory) load(cluster string, newest cluster.State) followed {
	var st followed
	text, err := os.ReadFile(filepath.Join(m.dir, followedFile))
	if err == nil {
		err = json.Unmarshal(text, &st)
	}
	if err = errors.Join(err, st.Check()); err == nil && st.ID == cluster {
		return st
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // else it has followed nothing of this cluster yet
		m.log.Warn("what this node followed last is not known", "file", followedFile, "err", err)
	}
	return followed{State: newest}
}

// Keep writes it to disk, outside of the act loop, which waits for no disk.
func (m *Memory) Keep(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case st := <-m.next:
			st.Events, st.Seq, st.Tokens, st.State.Former = nil, 0, nil, nil
			text, err := json.Marshal(st)
			if err == nil {
				err = pki.WriteFile(filepath.Join(m.dir, followedFile), text)
			}
			if err != nil {
				m.log.Warn("keeping the configuration that this node follows", "err", err)
			}
		}
	}
}

// settled is the state to act by. Until this process has reached the end of its own log, it is the one that the
// previous process followed, and behind is true.
func (m *Memory) settled(now cluster.State, caughtUp bool) (st cluster.State, behind bool) {
	if caughtUp {
		m.now = nil
	}
	if m.now == nil {
		return now, false
	}
	return *m.now, true
}

// keep has the state of a configuration written to disk, or that of a newer one.
func (m *Memory) keep(st followed) {
	select {
	case <-m.next:
	default:
	}
	m.next <- st
}

// Known is the newest state that this node knows, for administrators. Before it has a leader, a new process has no more
// than the newest snapshot from Raft.
func (m *Memory) Known(now cluster.State) cluster.State {
	if now.Index >= m.before.Index {
		return now
	}
	return m.before
}
