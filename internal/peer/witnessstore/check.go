package witnessstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"hacluster/internal/base/clock"
)

const (
	// Races is the number of times that Check lets both members write at the same time.
	Races = raceKeys * racesPerKey
	// The races use several keys in parallel, because some servers delay the loser of a race by a second.
	raceKeys, racesPerKey = 8, 32

	// MaxWriteTime is the longest acceptable median duration of a write. A failover waits for a read and a write.
	MaxWriteTime = 500 * time.Millisecond
	timedWrites  = 9 // for each member

	// RequestTimeout limits each request of Check, and the time until a member reads what the other has written.
	RequestTimeout = 10 * time.Second
	// CheckTimeout limits the whole of Check, apart from one RequestTimeout for cleaning up.
	CheckTimeout = 2 * time.Minute

	// ScratchPrefix begins the keys that Check uses.
	ScratchPrefix = "had-test-"

	// The races cycle through head starts for the remote member, which make up for the time that a request needs
	// to reach it.
	headStarts, headStartStep = 8, 250 * time.Microsecond
)

// These are the reasons for which Check rejects a store that responds.
var (
	ErrNotShared = errors.New("the members do not see the same data")
	ErrNotAtomic = errors.New("the store does not implement conditional writes correctly")
	ErrTooSlow   = errors.New("the store is too slow")
)

// A Member is one member's access to a location.
type Member struct {
	Name string
	Open func(key string) (Store, error)
}

// LocalMember returns this process's access to a location.
func LocalMember(name string, location Location) Member {
	return Member{Name: name, Open: func(key string) (Store, error) { return Open(location, key) }}
}

// Check tests whether two members can use a location safely. It returns the median duration of a write on the
// slower member. It writes only to new keys, and finally passes them to deleteValue.
//
// The test can only find defects. A store that passes it can still be unsafe, for example after a restore.
func Check(ctx context.Context, local, remote Member, deleteValue func(context.Context, string) error) (time.Duration, error) {
	var tests []*keyTest
	for range raceKeys {
		key := ScratchPrefix + rand.Text()
		localStore, localErr := local.Open(key)
		remoteStore, remoteErr := remote.Open(key)
		if err := cmp.Or(localErr, remoteErr); err != nil {
			return 0, err
		}
		tests = append(tests, &keyTest{local: writer{local.Name, localStore}, remote: writer{remote.Name, remoteStore},
			delete: func(ctx context.Context) error { return deleteValue(ctx, key) }})
	}
	defer cleanUp(ctx, tests)
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()

	first := tests[0]
	if err := first.checkShared(ctx); err != nil {
		return 0, err
	}
	writeTime, err := first.checkSpeed(ctx)
	if err != nil {
		return 0, err
	}
	// A failure does not cancel the other keys, because a canceled write could take effect after the cleanup.
	var group errgroup.Group
	for _, test := range tests {
		group.Go(func() error { return test.checkRaces(ctx) })
	}
	if err := group.Wait(); err != nil {
		return 0, err
	}
	return writeTime, first.checkStaysDeleted(ctx)
}

// cleanUp deletes the values of the tests, even if ctx is done. A value that remains does no harm.
func cleanUp(ctx context.Context, tests []*keyTest) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), RequestTimeout)
	defer cancel()
	var group errgroup.Group
	for _, test := range tests {
		group.Go(func() error { return test.delete(ctx) })
	}
	_ = group.Wait()
}

// keyTest tests a location with one key.
type keyTest struct {
	local, remote writer
	delete        func(context.Context) error
	version       Version // the current version
}

// write replaces the value without a competitor.
func (t *keyTest) write(ctx context.Context, w writer) (err error) {
	t.version, err = w.swap(ctx, t.version)
	return err
}

// checkShared checks that each member reads what the other has written, and that outdated writes fail.
func (t *keyTest) checkShared(ctx context.Context) error {
	var outdated []Version
	for _, pair := range [][2]writer{{t.local, t.remote}, {t.remote, t.local}} {
		outdated = append(outdated, t.version)
		if err := t.write(ctx, pair[0]); err != nil {
			return err
		}
		if err := pair[1].awaitVersion(ctx, t.version); err != nil {
			return err
		}
	}
	for _, version := range outdated {
		_, err := t.local.swap(ctx, version)
		if err == nil {
			return fmt.Errorf("%w: it accepted a write that was based on an outdated version", ErrNotAtomic)
		}
		if !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return nil
}

// checkSpeed returns the median duration of a write on the slower member.
func (t *keyTest) checkSpeed(ctx context.Context) (slowest time.Duration, err error) {
	for _, w := range []writer{t.local, t.remote} {
		var durations []time.Duration
		for range timedWrites {
			start := time.Now()
			if err := t.write(ctx, w); err != nil {
				return 0, err
			}
			durations = append(durations, time.Since(start))
		}
		slices.Sort(durations)
		median := durations[timedWrites/2]
		if median > MaxWriteTime {
			return 0, fmt.Errorf("%w: a write from node %s takes %v, and the limit is %v",
				ErrTooSlow, w.node, median.Round(time.Millisecond), MaxWriteTime)
		}
		slowest = max(slowest, median)
	}
	return slowest, nil
}

// checkRaces lets the members race, and checks that both read the value of the last winner.
func (t *keyTest) checkRaces(ctx context.Context) error {
	undecided := 0
	for i := range racesPerKey {
		winners, err := t.race(ctx, time.Duration(i%headStarts)*headStartStep)
		switch {
		case err != nil:
			return err
		case len(winners) == 0:
			undecided++
		case len(winners) == 1:
			t.version = winners[0]
		default:
			return fmt.Errorf("%w: it accepted concurrent writes from both members, but must accept only one", ErrNotAtomic)
		}
	}
	// S3 may reject both of two concurrent writes, but a store that usually does so has not been tested.
	if undecided > racesPerKey/2 {
		return fmt.Errorf("%w: it rejected both writes in most races", ErrNotAtomic)
	}
	return cmp.Or(t.local.awaitVersion(ctx, t.version), t.remote.awaitVersion(ctx, t.version))
}

// race lets both members replace the current version, and returns the versions that the store has accepted.
func (t *keyTest) race(ctx context.Context, remoteHeadStart time.Duration) ([]Version, error) {
	var versions [2]Version
	var group errgroup.Group
	for i, w := range []writer{t.remote, t.local} {
		group.Go(func() (err error) {
			clock.Sleep(ctx, time.Duration(i)*remoteHeadStart)
			versions[i], err = w.swap(ctx, t.version)
			if errors.Is(err, ErrConflict) {
				return nil
			}
			return err
		})
	}
	err := group.Wait()
	return slices.DeleteFunc(versions[:], func(v Version) bool { return v == "" }), err
}

// checkStaysDeleted checks that a member cannot bring back a deleted value with the version that it knows.
func (t *keyTest) checkStaysDeleted(ctx context.Context) error {
	if err := t.delete(ctx); err != nil {
		return fmt.Errorf("deleting a test record: %w", err)
	}
	err := t.write(ctx, t.remote)
	switch {
	case err == nil:
		return fmt.Errorf("%w: it accepted an update of a deleted record", ErrNotAtomic)
	case errors.Is(err, ErrConflict), errors.Is(err, ErrNotFound):
		return nil
	}
	return err
}

// writer is one member's access to one key.
type writer struct {
	node  string
	store Store
}

// swap writes a value that has never been written before.
func (w writer) swap(ctx context.Context, old Version) (Version, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	version, err := w.store.Swap(ctx, old, []byte(rand.Text()))
	if err != nil {
		return "", fmt.Errorf("writing from node %s: %w", w.node, err)
	}
	return version, nil
}

// awaitVersion waits until the member reads the given version. The wait allows for the cache of a file share.
func (w writer) awaitVersion(ctx context.Context, want Version) error {
	const pollInterval = 100 * time.Millisecond
	for start := time.Now(); time.Since(start) < RequestTimeout; clock.Sleep(ctx, pollInterval) {
		limited, cancel := context.WithTimeout(ctx, RequestTimeout)
		_, version, err := w.store.Read(limited)
		cancel()
		if err != nil && !errors.Is(err, ErrNotFound) {
			return fmt.Errorf("reading from node %s: %w", w.node, err)
		}
		if version == want {
			return nil
		}
	}
	return fmt.Errorf("%w: node %s did not see the latest write within %v", ErrNotShared, w.node, RequestTimeout)
}
