package raft

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// snapshotFormat is the version of the snapshot's encoding. A newer one is refused: partly decoded state is worse
// than a node that has to be upgraded.
const snapshotFormat = 1

// commandFormat is the newest format of entries that this version applies. A later version that gives a known command a
// new meaning writes a higher one.
const commandFormat = 0

// versioned is a decoded log entry.
type versioned struct {
	Proposal cluster.Proposal `json:"-"`
	Format   int              `json:"format,omitempty"`
}

type snapshotFile struct {
	Format int           `json:"format"`
	State  cluster.State `json:"state"`
}

// applied is the state machine's result for one entry.
type applied struct {
	result cluster.Result
	term   uint64 // of the entry
}

// fsm adapts placement's pure state machine to the library. Only the library's one goroutine writes.
type fsm struct {
	apply   func(cluster.State, cluster.Proposal) (cluster.State, cluster.Result) // tests only: another one
	changed func(cluster.State)
	log     *slog.Logger
	state   atomic.Pointer[cluster.State]
	term    atomic.Uint64                 // of the newest entry applied since the start
	next    atomic.Pointer[chan struct{}] // closed at the next change

	from uint64 // no earlier state is shown (Config.Admitted)

	halt  func(error) // ends this member; nil: entries of later versions are skipped
	newer error       // why it has ended
}

// newFSM makes one that tells nobody what it does.
func newFSM() *fsm {
	f := &fsm{apply: cluster.State.Apply, changed: func(cluster.State) {}, log: slog.New(slog.DiscardHandler)}
	f.state.Store(&cluster.State{})
	next := make(chan struct{})
	f.next.Store(&next)
	return f
}

// tell calls changed and wakes those that wait for a change, unless the state is not shown yet.
func (f *fsm) tell(s cluster.State) {
	if s.Index < f.from {
		return
	}
	f.changed(s)
	next := make(chan struct{})
	close(*f.next.Swap(&next))
}

func (f *fsm) current() cluster.State { return *f.state.Load() }

// shown is the state that others may rely on.
func (f *fsm) shown() cluster.State {
	if s := f.current(); s.Index >= f.from {
		return s
	}
	return cluster.State{}
}

// Apply implements hraft.FSM. It is total: an entry that cannot be decoded changes nothing on any node, and its
// proposer gets the error.
func (f *fsm) Apply(l *hraft.Log) any {
	s := f.current()
	s.Index = l.Index
	next, res := s, cluster.Result{}
	if f.newer == nil {
		next, res = f.step(s, l)
	}
	if f.newer != nil { // the state stays as it is
		return applied{result: cluster.Result{Why: f.newer.Error()}, term: l.Term}
	}
	next.Index = l.Index
	f.state.Store(&next)
	f.term.Store(l.Term)
	f.tell(next)
	return applied{result: res, term: l.Term}
}

// ends stops this member at an entry of a later version. If it went on without that entry, its state would differ from
// that of the others for ever, also after its upgrade.
func (f *fsm) ends(l *hraft.Log, kind cluster.CommandKind) {
	//safeguard:newer-skipped
	if f.halt != nil {
		f.newer = fmt.Errorf("%w: upgrade had on this node (entry %d: %s)", ErrNewer, l.Index, kind)
		f.halt(f.newer)
	}
}

// StoreConfiguration implements hraft.ConfigurationStore: the library calls it for each committed entry that changes
// the members.
func (f *fsm) StoreConfiguration(index uint64, c hraft.Configuration) {
	if f.newer != nil {
		return
	}
	voters := lease.Voters{Index: index}
	for _, s := range c.Servers {
		if s.Suffrage == hraft.Voter {
			voters.Names = append(voters.Names, string(s.ID))
		}
	}
	slices.Sort(voters.Names)
	next := f.current().SetVoters(voters)
	next.Index = index
	f.state.Store(&next)
	f.tell(next)
}

func (f *fsm) step(s cluster.State, l *hraft.Log) (next cluster.State, res cluster.Result) {
	v, err := decodeCommand(l.Data)
	if err != nil && v.Format <= commandFormat {
		f.log.Error("skipping a log entry that cannot be understood; do all nodes run one version?",
			"index", l.Index, "err", err)
		return s, cluster.Result{Why: err.Error()}
	}
	c := v.Proposal
	//safeguard:apply-any-term
	if c.Term != 0 && c.Term != l.Term {
		return s, cluster.Result{Stale: true, Why: fmt.Sprintf("decided in term %d, logged in term %d", c.Term, l.Term)}
	}
	if v.Format > commandFormat { // applying it could panic, and would then be skipped
		f.ends(l, c.Kind())
		return s, cluster.Result{Unknown: true, Why: fmt.Sprintf("format %d is unknown to this version", v.Format)}
	}
	defer func() {
		// Otherwise the panic would repeat at every start of every node. The state is copied on write, so no change is
		// partial.
		if p := recover(); p != nil {
			f.log.Error("applying a log entry panicked; it is skipped on every node", "index", l.Index, "kind", c.Kind(), "err", p)
			next, res = s, cluster.Result{Why: fmt.Sprintf("applying %s: %v", c.Kind(), p)}
		}
	}()
	if next, res = f.apply(s, c); res.Unknown {
		f.ends(l, c.Kind())
	}
	return next, res
}

// decodeCommand also returns what could be read of an entry with an error: its format says whether it is a later one.
func decodeCommand(b []byte) (v versioned, err error) {
	formatErr := json.Unmarshal(b, &v)
	proposalErr := json.Unmarshal(b, &v.Proposal)
	if err := cmp.Or(formatErr, proposalErr); err != nil {
		return v, fmt.Errorf("decoding a command: %w", err)
	}
	return v, nil
}

// Snapshot implements hraft.FSM; the state is immutable, so a pointer is a snapshot.
func (f *fsm) Snapshot() (hraft.FSMSnapshot, error) { return &snapshot{state: f.state.Load()}, f.newer }

// Restore implements hraft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	s, err := decodeSnapshot(r)
	if err != nil {
		return err
	}
	f.state.Store(&s)
	f.tell(s)
	return nil
}

func decodeSnapshot(r io.Reader) (cluster.State, error) {
	var file snapshotFile
	if err := json.NewDecoder(r).Decode(&file); err != nil {
		return cluster.State{}, fmt.Errorf("decoding a snapshot: %w", err)
	}
	if file.Format != snapshotFormat {
		return cluster.State{},
			fmt.Errorf("%w: upgrade had on this node (its snapshot has format %d, this version reads %d)", ErrNewer,
				file.Format, snapshotFormat)
	}
	return file.State, nil
}

type snapshot struct{ state *cluster.State }

// Persist implements hraft.FSMSnapshot.
func (s *snapshot) Persist(sink hraft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(snapshotFile{Format: snapshotFormat, State: *s.state}); err != nil {
		sink.Cancel()
		return fmt.Errorf("writing a snapshot: %w", err)
	}
	return sink.Close()
}

// Release implements hraft.FSMSnapshot.
func (s *snapshot) Release() {}
