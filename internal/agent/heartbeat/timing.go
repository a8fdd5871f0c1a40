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

	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/lease"
	"hacluster/vip"
)

const timingFile = "timing.json"

// TimingStore holds the current timing of this node, and saves it for the next process.
type TimingStore struct {
	// OnChange is called with each new timing. It is optional, and must be set before the first call of
	// Update.
	OnChange func(lease.Timing)
	Promised time.Duration // the longest lease that previous processes may have promised
	Lateness vip.ExpiryDelay

	dir     string
	log     *slog.Logger
	mu      sync.Mutex // serializes changes of current, saved and the file
	current atomic.Pointer[lease.Timing]
	saved   savedTiming // content of the file; zero if the last write failed
}

// savedTiming is the content of timingFile.
type savedTiming struct {
	lease.Timing
	// Promised is the longest lease that this node may have promised recently. The next process does not know
	// the promises themselves, so it clears no takeover for that long.
	Promised time.Duration `json:"promised"`
}

// OpenTimingStore loads the timing of this node's last run from dir.
//
// A new node uses the standard profile until it has the cluster's configuration, because nothing is known about the
// speed of its machine.
func OpenTimingStore(dir string, log *slog.Logger) (*TimingStore, error) {
	t := &TimingStore{dir: dir, log: log}
	saved, err := t.load()
	if err != nil {
		return nil, err
	}
	if t.Lateness, err = vip.LoadExpiryDelay(); err != nil {
		log.Warn("failed to load the result of had selftest", "err", err)
	}
	saved.Promised = max(saved.Promised, saved.Longest)
	t.Promised = saved.Promised
	t.saved = saved
	t.current.Store(&saved.Timing)
	return t, nil
}

// load reads timingFile. If the content is invalid, it falls back to the standard profile but keeps what the file
// says about earlier promises.
func (t *TimingStore) load() (savedTiming, error) {
	standard, err := lease.Derive(lease.Standard, lease.Address, lease.Overrides{})
	if err != nil {
		return savedTiming{}, err
	}
	text, err := os.ReadFile(filepath.Join(t.dir, timingFile))
	if errors.Is(err, fs.ErrNotExist) {
		return savedTiming{Timing: standard}, nil
	}
	if err != nil {
		return savedTiming{}, err
	}
	var saved savedTiming
	err = json.Unmarshal(text, &saved)
	if err := errors.Join(err, saved.Validate()); err != nil {
		t.log.Warn("failed to load the saved timing settings; using the defaults", "file", timingFile, "err", err)
		return savedTiming{Timing: standard, Promised: max(saved.Promised, saved.Longest)}, nil
	}
	return saved, nil
}

// Current returns the timing of the cluster.
func (t *TimingStore) Current() lease.Timing { return *t.current.Load() }

// Local returns the timing of this node's own lease. It equals Current on Linux, and is slower on a system
// that has no nftables filter.
func (t *TimingStore) Local() lease.Timing {
	own, _ := t.local()
	return own
}

// local is like Local, but also returns an error if the voters would not promise such a long lease. This node
// cannot hold a VIP in that case.
func (t *TimingStore) local() (lease.Timing, error) {
	if !t.Lateness.NeedsMeasurement {
		return t.Current(), nil
	}
	late, _ := t.Lateness.Slack()
	return t.Current().WithoutFilter(late)
}

// DescribeLifetimeLayer describes the address lifetime as an enforcement layer, for the status. It is empty
// if the lifetime cannot be relied on here.
func (t *TimingStore) DescribeLifetimeLayer() string {
	switch _, counts := t.Lateness.Slack(); {
	case !counts:
		return ""
	case t.Lateness.NeedsMeasurement:
		return fmt.Sprintf("address lifetime (measured expiry delay: up to %v)", timefmt.Duration(t.Lateness.Max))
	}
	return "address lifetime"
}

// minSafeLifetime is the shortest address lifetime that is set on a system whose lifetimes are not known to be precise.
const minSafeLifetime = 5 * time.Second

// LifetimeExtension returns how long address lifetimes outlast this node's lease. It is zero unless the lease is short
// and DescribeLifetimeLayer is empty. A lifetime of one second could then end early and reset the connections of a
// healthy owner, without being a protection on which the cluster relies.
func (t *TimingStore) LifetimeExtension() time.Duration {
	own := t.Local()
	if _, counts := t.Lateness.Slack(); counts || own.Usable(own.Lease) >= minSafeLifetime {
		return 0
	}
	return minSafeLifetime
}

// NeedsSelftest reports whether this node cannot rely on address lifetimes because `had selftest` has not run or has
// failed.
func (t *TimingStore) NeedsSelftest() bool {
	return t.Lateness.NeedsMeasurement && (!t.Lateness.Measured || t.Lateness.Unreliable)
}

// OwnLease returns this node's own lease duration, or 0 if it uses the timing of the cluster. caveats continues the
// reason why the node lacks the nftables filter, if address lifetimes cannot replace the filter.
func (t *TimingStore) OwnLease() (length time.Duration, caveats string) {
	switch {
	case t.Lateness.Measured && t.Lateness.Unreliable:
		caveats += ", and address lifetimes failed the self-test, so they do not enforce a lease"
	case t.Lateness.Measured && t.DescribeLifetimeLayer() == "":
		caveats += fmt.Sprintf(", and addresses expire up to %v late, which is too late to enforce a lease",
			timefmt.Duration(t.Lateness.Max))
	}
	own, err := t.local()
	switch {
	case err != nil:
		caveats += ", and without the filter " + err.Error()
	case t.Lateness.NeedsMeasurement:
		length = own.Lease
	}
	return length, caveats
}

// Update saves the timing of a new configuration and applies it to k.
func (t *TimingStore) Update(next lease.Timing, k *Keeper) {
	if next == t.Current() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.log.Info("timing settings changed", "profile", next.Profile, "lease_enforcement", next.Layer, "lease", next.Lease,
		"heartbeat", next.Heartbeat)
	t.saveAndApply(savedTiming{Timing: next, Promised: max(k.LongestPromise(), next.Longest)}, k)
	if t.OnChange != nil {
		t.OnChange(next)
	}
}

// saveInterval is the time between checks of whether the file is up to date.
const saveInterval = 10 * time.Second

// Run rewrites the file when long promises have expired or the last write has failed, until ctx is canceled.
func (t *TimingStore) Run(ctx context.Context, k *Keeper) {
	for clock.Sleep(ctx, saveInterval) {
		t.mu.Lock()
		next := savedTiming{Timing: t.Current(), Promised: k.LongestPromise()}
		if next != t.saved {
			t.saveAndApply(next, k)
		}
		t.mu.Unlock()
	}
}

// saveAndApply writes a timing to disk and then makes it current. If the write fails, the lease machine makes
// no longer promises than before, because the next process would not know about them. The caller holds mu.
func (t *TimingStore) saveAndApply(next savedTiming, k *Keeper) {
	text, err := json.MarshalIndent(next, "", "  ")
	if err == nil {
		err = fsutil.WritePrivateFile(filepath.Join(t.dir, timingFile), append(text, '\n'))
	}
	t.saved = next
	//safeguard:refused-timing-counts
	if err != nil {
		t.log.Warn("failed to save timing settings", "err", err)
		t.saved = savedTiming{}
	}
	t.current.Store(&next.Timing)
	k.Step(lease.TimingChanged{Timing: t.Local(), Recorded: t.saved.Promised})
}
