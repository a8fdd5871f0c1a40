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

const timingFile = "timing.json"

// TimingStore holds the timing in force on this node. The next process begins with it.
type TimingStore struct {
	// OnChange is called with each new timing. It is optional, and must be set before the first call of Follow.
	OnChange func(lease.Timing)
	Promised time.Duration // the longest lease that former processes may have promised
	Lateness vip.ExpiryDelay

	dir     string
	log     *slog.Logger
	mu      sync.Mutex // to change now and kept, and the file with them
	current atomic.Pointer[lease.Timing]
	saved   savedTiming // zero: the disk has refused it
}

// savedTiming is what is on disk.
type savedTiming struct {
	lease.Timing
	// Promised is the longest lease that a process of this node may have promised lately. The next process clears
	// nothing for that long.
	Promised time.Duration `json:"promised"`
}

// OpenTimingStore reads the timing that was in force in this node's last run. A new node uses the lan profile until it has
// the cluster's configuration. No group runs before that, so a long lease would protect nothing. It would only delay
// the first takeover and changes of the voters (lease rules 7 and 8) in a cluster that then selects a shorter lease.
func OpenTimingStore(dir string, log *slog.Logger) (*TimingStore, error) {
	t := &TimingStore{dir: dir, log: log}
	saved, err := t.load()
	if err != nil {
		return nil, err
	}
	if t.Lateness, err = vip.LoadExpiryDelay(); err != nil {
		log.Warn("the result of had selftest cannot be used", "err", err)
	}
	saved.Promised = max(saved.Promised, saved.Longest)
	t.Promised, t.saved = saved.Promised, saved
	t.current.Store(&saved.Timing)
	return t, nil
}

func (t *TimingStore) load() (savedTiming, error) {
	first, err := lease.Derive(lease.LAN, lease.Address, lease.Overrides{})
	if err != nil {
		return savedTiming{}, err
	}
	text, err := os.ReadFile(filepath.Join(t.dir, timingFile))
	if errors.Is(err, fs.ErrNotExist) {
		return savedTiming{Timing: first}, nil
	}
	if err != nil {
		return savedTiming{}, err
	}
	var saved savedTiming
	if err := errors.Join(json.Unmarshal(text, &saved), saved.Validate()); err != nil {
		t.log.Warn("the kept timing cannot be used; taking the default", "file", timingFile, "err", err)
		fallback, err := lease.Derive(lease.Standard, lease.Address, lease.Overrides{})
		return savedTiming{fallback, max(saved.Promised, saved.Longest)}, err
	}
	return saved, nil
}

// Current is the timing in force.
func (t *TimingStore) Current() lease.Timing { return *t.current.Load() }

// Local is the timing of this node's own leases: the one in force, or a slower one on a system without a gate.
func (t *TimingStore) Local() lease.Timing {
	own, _ := t.local()
	return own
}

// local returns why the voters would not promise so much, too: then this node can hold no address.
func (t *TimingStore) local() (lease.Timing, error) {
	if !t.Lateness.NeedsMeasurement {
		return t.Current(), nil
	}
	late, _ := t.Lateness.Slack()
	return t.Current().Lifetimes(late)
}

// DescribeLifetimeLayer describes the lifetime of addresses as a layer that ends a lease here; empty: it does not count as one.
func (t *TimingStore) DescribeLifetimeLayer() string {
	switch _, counts := t.Lateness.Slack(); {
	case !counts:
		return ""
	case t.Lateness.NeedsMeasurement:
		return fmt.Sprintf("address lifetime (measured: ends up to %v late)", cluster.Round(t.Lateness.Max))
	}
	return "address lifetime"
}

// IsLifetimeUnmeasured reports that the lifetime of addresses might count here, and nobody has measured it.
func (t *TimingStore) IsLifetimeUnmeasured() bool {
	return t.Lateness.NeedsMeasurement && !t.Lateness.Measured
}

// UnmeasuredWarning is what an administrator does about that.
const UnmeasuredWarning = "only the agent and its supervisor end a lease here, and a silent node is replaced later: " +
	"run had selftest FREE-ADDRESS/PREFIX, which measures the lifetime of addresses, then " + text.RestartAgentCommand

// ReportEnforcement adds to a report how the end of this node's lease is enforced, if it has leases of its own length.
func (t *TimingStore) ReportEnforcement(r *cluster.Enforcement) {
	if t.Lateness.Measured && t.DescribeLifetimeLayer() == "" {
		r.NoGate += fmt.Sprintf(", and addresses go up to %v late, too late for a lease", cluster.Round(t.Lateness.Max))
	}
	own, err := t.local()
	switch {
	case err != nil:
		r.NoGate += ", and without it " + err.Error()
	case t.Lateness.NeedsMeasurement:
		r.Bound = own.Lease
	}
}

// Update applies the timing of a new configuration to this node and its leases.
func (t *TimingStore) Update(next lease.Timing, k *Keeper) {
	if next == t.Current() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.log.Info("timing changes", "profile", next.Profile, "kernel_lease", next.Layer, "lease", next.Lease,
		"heartbeat", next.Heartbeat)
	t.saveAndApply(savedTiming{next, max(k.LongestPromise(), next.Longest)}, k)
	if t.OnChange != nil {
		t.OnChange(next)
	}
}

// saveInterval is the pause between two checks of the file.
const saveInterval = 10 * time.Second

// Run runs until ctx ends. It writes the file again when longer promises have expired, or after the disk refused it.
func (t *TimingStore) Run(ctx context.Context, k *Keeper) {
	for clock.Sleep(ctx, saveInterval) {
		t.mu.Lock()
		if next := (savedTiming{t.Current(), k.LongestPromise()}); next != t.saved {
			t.saveAndApply(next, k)
		}
		t.mu.Unlock()
	}
}

// saveAndApply puts a timing in force, and on disk first. The caller holds turn.
func (t *TimingStore) saveAndApply(next savedTiming, k *Keeper) {
	text, err := json.MarshalIndent(next, "", "  ")
	if err == nil {
		err = pki.WriteFile(filepath.Join(t.dir, timingFile), append(text, '\n'))
	}
	//safeguard:refused-timing-counts
	if t.saved = next; err != nil {
		t.log.Warn("keeping the timing", "err", err)
		t.saved = savedTiming{}
	}
	t.current.Store(&next.Timing)
	k.Step(lease.Retimed{Timing: t.Local(), Recorded: t.saved.Promised})
}
