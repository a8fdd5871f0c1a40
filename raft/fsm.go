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

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// snapshotFormat returns the number that a snapshot of a format has in its file. Those numbers start at 1. Unknown numbers
// are rejected, because requiring an upgrade is safer than using partly decoded state.
func snapshotFormat(format cluster.Format) int { return int(format) + 1 }

// decodedCommand is the content of a command entry.
type decodedCommand struct {
	Proposal cluster.Proposal `json:"-"`
	Format   cluster.Format   `json:"format,omitempty"`
}

type snapshotFile struct {
	Format int           `json:"format"`
	State  cluster.State `json:"state"`
	Chain  hashChain     `json:"chain"`
}

// applyResponse is the value that fsm.Apply returns to the proposer.
type applyResponse struct {
	result cluster.Result
	term   uint64 // of the entry
}

// fsm adapts cluster.State.Apply to the library. Only the library's FSM goroutine modifies it.
type fsm struct {
	apply     func(cluster.State, cluster.Proposal) (cluster.State, cluster.Result) // replaced in tests
	onChange  func(cluster.State)
	onRestore func(hashChain)
	log       *slog.Logger
	state     atomic.Pointer[cluster.State]
	term      atomic.Uint64                 // of the last entry that this process applied
	changedCh atomic.Pointer[chan struct{}] // closed and replaced at each change

	visibleFrom uint64 // earlier states are hidden; see Config.AdmittedIndex

	halt       func(error) // stops the server; if nil, entries from newer versions are skipped
	versionErr error       // set once an entry from a newer version has halted the FSM
}

// newFSM returns an empty state machine without a logger or callbacks.
func newFSM() *fsm {
	f := &fsm{apply: cluster.State.Apply, onChange: func(cluster.State) {}, onRestore: func(hashChain) {},
		log: slog.New(slog.DiscardHandler)}
	f.state.Store(&cluster.State{})
	next := make(chan struct{})
	f.changedCh.Store(&next)
	return f
}

// notifyChange calls onChange and wakes the waiters, unless the state is still hidden.
func (f *fsm) notifyChange(s cluster.State) {
	if s.Index < f.visibleFrom {
		return
	}
	f.onChange(s)
	next := make(chan struct{})
	close(*f.changedCh.Swap(&next))
}

func (f *fsm) current() cluster.State { return *f.state.Load() }

// visibleState returns the current state, or an empty state before visibleFrom.
func (f *fsm) visibleState() cluster.State {
	if s := f.current(); s.Index >= f.visibleFrom {
		return s
	}
	return cluster.State{}
}

// Apply implements hraft.FSM. An invalid entry has no effect on any node, and its proposer receives the
// reason.
func (f *fsm) Apply(l *hraft.Log) any {
	s := f.current()
	s.Index = l.Index
	next, res := s, cluster.Result{}
	if f.versionErr == nil {
		next, res = f.applyEntry(s, l)
	}
	if f.versionErr != nil { // A halted FSM keeps its state.
		return applyResponse{result: cluster.Result{Why: catalog.Quote(f.versionErr.Error())}, term: l.Term}
	}
	next.Index = l.Index
	f.state.Store(&next)
	f.term.Store(l.Term)
	f.notifyChange(next)
	return applyResponse{result: res, term: l.Term}
}

// haltAtNewerEntry stops the server at an entry that requires a newer version. Skipping the entry would make
// this node's state diverge permanently, even after an upgrade.
func (f *fsm) haltAtNewerEntry(l *hraft.Log, kind cluster.CommandKind) {
	//safeguard:newer-skipped
	if f.halt != nil {
		f.versionErr = fmt.Errorf("%w. Upgrade had on this node (entry %d: %s)", ErrNewerVersion, l.Index, kind)
		f.halt(f.versionErr)
	}
}

// StoreConfiguration implements hraft.ConfigurationStore. It copies the voters of each committed
// configuration into the state.
func (f *fsm) StoreConfiguration(index uint64, c hraft.Configuration) {
	if f.versionErr != nil {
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
	f.notifyChange(next)
}

// applyEntry decodes and applies a command. It skips an entry that is invalid or was decided in another term, and
// halts at an entry from a newer version.
func (f *fsm) applyEntry(s cluster.State, l *hraft.Log) (next cluster.State, res cluster.Result) {
	v, err := decodeCommand(l.Data)
	if err != nil && v.Format <= cluster.LatestFormat {
		f.log.Error("failed to decode a log entry and skipped it; check that all nodes run the same version",
			"index", l.Index, "err", err)
		return s, cluster.Result{Why: catalog.New(catalog.CommandUnreadable, "error", err)}
	}
	c := v.Proposal
	//safeguard:apply-any-term
	if c.Term != 0 && c.Term != l.Term {
		return s, cluster.Result{Stale: true, Why: catalog.New(catalog.TermChanged, "decided", c.Term, "logged", l.Term)}
	}
	if v.Format > cluster.LatestFormat { // Do not try to apply it: a panic would skip the entry.
		f.haltAtNewerEntry(l, c.Kind())
		return s, cluster.Result{Unknown: true, Why: catalog.New(catalog.CommandFormatUnknown, "format", int(v.Format))}
	}
	defer func() {
		// Without recovery, every node would panic again at each start. The state is copy-on-write, so a
		// panic leaves no partial change.
		if p := recover(); p != nil {
			f.log.Error("applying a log entry panicked; it is skipped on every node",
				"index", l.Index, "kind", c.Kind(), "err", p)
			next, res = s, cluster.Result{Why: catalog.New(catalog.CommandPanicked, "command", c.Kind(), "error", p)}
		}
	}()
	next, res = f.apply(s, c)
	if res.Unknown {
		f.haltAtNewerEntry(l, c.Kind())
	}
	return next, res
}

// decodeCommand decodes an entry. On error it still returns Format, so that the caller can distinguish a
// newer entry from an invalid one.
func decodeCommand(b []byte) (v decodedCommand, err error) {
	formatErr := json.Unmarshal(b, &v)
	proposalErr := json.Unmarshal(b, &v.Proposal)
	if err := cmp.Or(formatErr, proposalErr); err != nil {
		return v, fmt.Errorf("decoding a command: %w", err)
	}
	return v, nil
}

// Snapshot implements hraft.FSM. The state is immutable, so it needs no copy.
func (f *fsm) Snapshot() (hraft.FSMSnapshot, error) {
	return &snapshot{state: f.state.Load()}, f.versionErr
}

// Restore implements hraft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	file, err := decodeSnapshot(r)
	if err != nil {
		return err
	}
	f.state.Store(&file.State)
	f.notifyChange(file.State)
	f.onRestore(file.Chain) // This comes last, so that the previous state never counts as caught up.
	return nil
}

func decodeSnapshot(r io.Reader) (snapshotFile, error) {
	var file snapshotFile
	if err := json.NewDecoder(r).Decode(&file); err != nil {
		return snapshotFile{}, fmt.Errorf("decoding a snapshot: %w", err)
	}
	if latest := snapshotFormat(cluster.LatestFormat); file.Format < snapshotFormat(cluster.Format20) || file.Format > latest {
		return snapshotFile{},
			fmt.Errorf("%w. Upgrade had on this node (the snapshot has format %d, and this "+
				"version reads formats up to %d)", ErrNewerVersion,
				file.Format, latest)
	}
	return file, nil
}

type snapshot struct{ state *cluster.State }

// Persist implements hraft.FSMSnapshot. The sink must come from chainedSnapshots.
func (s *snapshot) Persist(sink hraft.SnapshotSink) error {
	chain, err := sink.(chainedSink).chain()
	if err == nil {
		err = json.NewEncoder(sink).Encode(snapshotFile{Format: snapshotFormat(s.state.Format()), State: *s.state, Chain: chain})
	}
	if err != nil {
		sink.Cancel()
		return fmt.Errorf("writing a snapshot: %w", err)
	}
	return sink.Close()
}

// Release implements hraft.FSMSnapshot.
func (s *snapshot) Release() {}
