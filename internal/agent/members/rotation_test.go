package members

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/transport"
)

// fakeRaft is a replicated state that the test sets directly.
type fakeRaft struct {
	mu  sync.Mutex
	st  cluster.State
	log cluster.State // if Keys is set, the state at the end of the log, while st is the snapshot
}

func (f *fakeRaft) MembershipState() cluster.State {
	if f.log.CAFingerprint != "" {
		return f.log
	}
	return f.State()
}

func (f *fakeRaft) Changed() <-chan struct{} { return nil }

func (f *fakeRaft) State() cluster.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.st
}

// After a start, the snapshot may name old keys. They must not be fetched from a node that missed the
// rotation.
func TestOutdatedKeysAreNotFetched(t *testing.T) {
	cfg, newKeyring := newKeyringFactory(t)
	if err := writeKeys(cfg.TLS, newKeyring()); err != nil {
		t.Fatal(err)
	}
	store, err := OpenKeyStore(cfg, cluster.RoleMember)
	if err != nil {
		t.Fatal(err)
	}
	raft := &fakeRaft{}
	raft.st.CAFingerprint, raft.st.Nodes = "former", map[string]cluster.NodeState{"b": {}}
	raft.log.CAFingerprint = store.CAFingerprint()
	links := &transport.Client{Dial: func(_ context.Context, node string) (net.Conn, error) {
		t.Errorf("%s was asked", node)
		return nil, errors.ErrUnsupported
	}}
	defer links.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	(&Rotation{Keys: store, Raft: raft, Links: links, Log: slog.New(slog.DiscardHandler)}).Run(ctx)
}

// New keys exist only in the staging file of the node that created them. A concurrent rotation must not
// overwrite them before they are installed.
func TestConcurrentRotationsKeepStagedKeys(t *testing.T) {
	cfg, newKeyring := newKeyringFactory(t)
	if err := writeKeys(cfg.TLS, newKeyring()); err != nil {
		t.Fatal(err)
	}
	store, err := OpenKeyStore(cfg, cluster.RoleMember)
	if err != nil {
		t.Fatal(err)
	}
	raft := &fakeRaft{}
	r := &Rotation{Keys: store, Raft: raft, Gossip: nopRekeyer{}, Log: slog.New(slog.DiscardHandler),
		Committer: commitFunc(func(_ context.Context, cmd cluster.Proposal) error {
			time.Sleep(time.Millisecond) // a round trip
			if k, err := loadStagedKeys(cfg.DataDir); err != nil ||
				k.fingerprint() != cmd.Command.(cluster.RotateKeys).CAFingerprint {
				t.Errorf("committed keys that are not staged: %v", err)
			}
			raft.mu.Lock()
			defer raft.mu.Unlock()
			raft.st.CAFingerprint = cmd.Command.(cluster.RotateKeys).CAFingerprint
			return nil
		})}
	var all sync.WaitGroup
	for range 8 {
		next := newKeyring()
		all.Go(func() {
			if err := r.stageAndCommit(t.Context(), next); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if staged, err := r.installStaged(raft.st.CAFingerprint); !staged || err != nil {
		t.Errorf("the committed keys are lost: %v", err)
	}
}

// Without an error the fetch would not be retried, and the node would keep keys that may have been stolen.
func TestFetchRejectsWrongKeys(t *testing.T) {
	cfg, newKeyring := newKeyringFactory(t)
	if err := writeKeys(cfg.TLS, newKeyring()); err != nil {
		t.Fatal(err)
	}
	store, err := OpenKeyStore(cfg, cluster.RoleMember)
	if err != nil {
		t.Fatal(err)
	}
	raft, other, log := &fakeRaft{}, newKeyring(), slog.New(slog.DiscardHandler)
	raft.st.CAFingerprint, raft.st.Nodes = "wanted", map[string]cluster.NodeState{"b": {}}
	liar := &transport.Server{Authenticate: func(net.Conn) (string, bool) { return "a", true }}
	transport.Handle(liar, keysRPC, func(context.Context, string, keysRequest) (keyring, error) { return other, nil })
	links := &transport.Client{Dial: func(context.Context, string) (net.Conn, error) {
		here, there := net.Pipe()
		go liar.ServeConn(t.Context(), there)
		return here, nil
	}}
	defer links.Close()
	err = (&Rotation{Keys: store, Raft: raft, Links: links, Log: log}).fetch(t.Context(), "wanted")
	if err == nil || !strings.Contains(err.Error(), "unexpected fingerprint") {
		t.Errorf("got %v", err)
	}
}

type commitFunc func(context.Context, cluster.Proposal) error

func (f commitFunc) Commit(ctx context.Context, c cluster.Proposal) error { return f(ctx, c) }

type nopRekeyer struct{}

func (nopRekeyer) Rekey([]byte) error { return nil }
