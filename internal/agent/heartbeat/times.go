package heartbeat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/pki"
	"hacluster/internal/text"
	"hacluster/vip"
)

const timesFile = "timing.json"

// Times holds the timing in force on this node. The next process begins with it.
type Times struct {
	// OnChange is called with each new timing. It is optional, and must be set before the first call of Follow.
	OnChange func(lease.Timing)
	Promised time.Duration // the longest lease that former processes may have promised
	Lateness vip.Lateness

	dir  string
	log  *slog.Logger
	turn sync.Mutex // to change now and kept, and the file with them
	now  atomic.Pointer[lease.Timing]
	kept keptTiming // zero: the disk has refused it
}

// keptTiming is what is on disk.
type keptTiming struct {
	lease.Timing
	// Promised is the longest lease that a process of this node may have promised lately. The next process clears
	// nothing for that long.
	Promised time.Duration `json:"promised"`
}

// OpenTimes reads the timing that was in force in this node's last run. A new node uses the lan profile until it has
// the cluster's configuration. No group runs before that, so a long lease would protect nothing. It would only delay
// the first takeover and changes of the voters (lease rules 7 and 8) in a cluster that then selects a shorter lease.
func OpenTimes(dir string, log *slog.Logger) (*Times, error) {
	t := &Times{dir: dir, log: log}
	kept, err := t.load()
	if err != nil {
		return nil, err
	}
	if t.Lateness, err = vip.Of(); err != nil {
		log.Warn("the result of had selftest cannot be used", "err", err)
	}
	kept.Promised = max(kept.Promised, kept.Longest)
	t.Promised, t.kept = kept.Promised, kept
	t.now.Store(&kept.Timing)
	return t, nil
}

func (t *Times) load() (keptTiming, error) {
	first, err := lease.Derive(lease.LAN, lease.Address, lease.Overrides{})
	if err != nil {
		return keptTiming{}, err
	}
	text, err := os.ReadFile(filepath.Join(t.dir, timesFile))
	if errors.Is(err, fs.ErrNotExist) {
		return keptTiming{Timing: first}, nil
	}
	if err != nil {
		return keptTiming{}, err
	}
	var kept keptTiming
	if err := errors.Join(json.Unmarshal(text, &kept), kept.Validate()); err != nil {
		t.log.Warn("the kept timing cannot be used; taking the default", "file", timesFile, "err", err)
		fallback, err := lease.Derive(lease.Standard, lease.Address, lease.Overrides{})
		return keptTiming{fallback, max(kept.Promised, kept.Longest)}, err
	}
	return kept, nil
}

// InForce is the timing in force.
func (t *Times) InForce() lease.Timing { return *t.now.Load() }

// Own is the timing of this node's own leases: the one in force, or a slower one on a system without a gate.
func (t *Times) Own() lease.Timing {
	own, _ := t.own()
	return own
}

// own returns why the voters would not promise so much, too: then this node can hold no address.
func (t *Times) own() (lease.Timing, error) {
	if !t.Lateness.Own {
		return t.InForce(), nil
	}
	late, _ := t.Lateness.Slack()
	return t.InForce().Lifetimes(late)
}

// Layer describes the lifetime of addresses as a layer that ends a lease here; empty: it does not count as one.
func (t *Times) Layer() string {
	switch _, counts := t.Lateness.Slack(); {
	case !counts:
		return ""
	case t.Lateness.Own:
		return fmt.Sprintf("address lifetime (measured: ends up to %v late)", cluster.Round(t.Lateness.Most))
	}
	return "address lifetime"
}

// Unmeasured reports that the lifetime of addresses might count here, and nobody has measured it.
func (t *Times) Unmeasured() bool { return t.Lateness.Own && !t.Lateness.Measured }

// UnmeasuredWarning is what an administrator does about that.
const UnmeasuredWarning = "only the agent and its supervisor end a lease here, and a silent node is replaced later: " +
	"run had selftest FREE-ADDRESS/PREFIX, which measures the lifetime of addresses, then " + text.RestartAgentCommand

// Enforce adds to a report how the end of this node's lease is enforced, if it has leases of its own length.
func (t *Times) Enforce(r *cluster.Enforcement) {
	if t.Lateness.Measured && t.Layer() == "" {
		r.NoGate += fmt.Sprintf(", and addresses go up to %v late, too late for a lease", cluster.Round(t.Lateness.Most))
	}
	own, err := t.own()
	switch {
	case err != nil:
		r.NoGate += ", and without it " + err.Error()
	case t.Lateness.Own:
		r.Bound = own.Lease
	}
}

// Follow applies the timing of a new configuration to this node and its leases.
func (t *Times) Follow(next lease.Timing, k *Keeper) {
	if next == t.InForce() {
		return
	}
	t.turn.Lock()
	defer t.turn.Unlock()
	t.log.Info("timing changes", "profile", next.Profile, "kernel_lease", next.Layer, "lease", next.Lease,
		"heartbeat", next.Heartbeat)
	t.keep(keptTiming{next, max(k.Longest(), next.Longest)}, k)
	if t.OnChange != nil {
		t.OnChange(next)
	}
}

// keepEvery is the pause between two checks of the file.
const keepEvery = 10 * time.Second

// Keep runs until ctx ends. It writes the file again when longer promises have expired, or after the disk refused it.
func (t *Times) Keep(ctx context.Context, k *Keeper) {
	for clock.Sleep(ctx, keepEvery) {
		t.turn.Lock()
		if next := (keptTiming{t.InForce(), k.Longest()}); next != t.kept {
			t.keep(next, k)
		}
		t.turn.Unlock()
	}
}

// keep puts a timing in force, and on disk first. The caller holds turn.
func (t *Times) keep(next keptTiming, k *Keeper) {
	text, err := json.MarshalIndent(next, "", "  ")
	if err == nil {
		err = pki.WriteFile(filepath.Join(t.dir, timesFile), append(text, '\n'))
	}
	//safeguard:refused-timing-counts
	if t.kept = next; err != nil {
		t.log.Warn("keeping the timing", "err", err)
		t.kept = keptTiming{}
	}
	t.now.Store(&next.Timing)
	k.Step(lease.Retimed{Timing: t.Own(), Recorded: t.kept.Promised})
}
