package drift

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/core/cluster"
)

// A reading takes as long as the changed files need, which can be minutes. No caller waits that long. It gets either the
// result, or the progress, or an error if there has been no progress for readTimeout.
const (
	readTimeout = 15 * time.Second
	// slowReadingTime is how long a reading may take before a planned move that waits for it raises an alert.
	slowReadingTime = 3 * time.Minute

	// A caller first waits for minPatience. It doubles that time while a reading hashes nothing, because each attempt
	// needs a new reading, and an overloaded machine must be able to finish one.
	minPatience = 3 * time.Second
	maxPatience = 24 * time.Second
)

// A temporaryError may be gone in a moment.
type temporaryError struct{ error }

func (e temporaryError) Unwrap() error { return e.error }

func isTemporary(err error) bool {
	_, found := errors.AsType[temporaryError](err)
	return found
}

// A readingError means that a member is making progress, but has no result yet.
type readingError struct{ progress cluster.FileProgress }

func (e readingError) Error() string { return e.progress.Describe().String() }

// findProgress returns the progress in an error, or the zero value.
func findProgress(err error) cluster.FileProgress {
	reading, _ := errors.AsType[readingError](err)
	return reading.progress
}

// A progressMeter observes the use of a reader. It is safe for concurrent use.
type progressMeter struct {
	steps atomic.Int64 // counts the files and directories that have been visited

	mu         sync.Mutex
	began      time.Time
	beganBytes int64
	changedAt  time.Time // when count was last seen to change
	count      int64
	failure    error // of the latest reading that has ended
	failedAtMB int   // how much that reading had hashed
}

func (m *progressMeter) begin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.began, m.beganBytes = time.Now(), installation.ReadBytes()
	m.changedAt, m.count = m.began, m.beganBytes+m.steps.Load()
}

// end notes the result of a reading, whose caller may have stopped waiting.
func (m *progressMeter) end(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failure, m.failedAtMB = err, int((installation.ReadBytes()-m.beganBytes)>>20)
}

// explainDelay returns why the reader on a node is still busy.
func (m *progressMeter) explainDelay(node string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	bytes := installation.ReadBytes()
	if count := bytes + m.steps.Load(); count != m.count {
		m.changedAt, m.count = time.Now(), count
	}
	readMB := int((bytes - m.beganBytes) >> 20)

	switch {
	// The repetition of a failed reading is no progress until it has got further.
	case m.failure != nil && readMB <= m.failedAtMB:
		return m.failure
	case time.Since(m.changedAt) < readTimeout:
		return readingError{cluster.FileProgress{Node: node, ReadMB: readMB, IsSlow: time.Since(m.began) >= slowReadingTime}}
	}
	if path := servicefs.FindBlockedPath(readTimeout); path != "" {
		return fmt.Errorf("%s: %w", path, fsutil.ErrTimeout)
	}
	return fsutil.ErrTimeout
}

// hasTimeFor reports whether another attempt could wait for a reading. Without time, any reading would look like progress.
func hasTimeFor(ctx context.Context, delay time.Duration) bool {
	return ctx.Err() == nil && limitPatience(ctx, delay+minPatience) == delay+minPatience
}

// limitPatience shortens a wait so that it ends before ctx does. A call that runs into its deadline would close the
// connection, which other calls share.
func limitPatience(ctx context.Context, patience time.Duration) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return max(min(patience, time.Until(deadline)-time.Second), time.Millisecond)
	}
	return patience
}

// useReader calls read with exclusive access to the reader of a group. It returns after patience at the latest, even if a
// file system hangs. read then continues, so that a later call finds its checksums.
func useReader[T any](ctx context.Context, g *group, patience time.Duration, read func() (T, error)) (T, error) {
	type outcome struct {
		value T
		err   error
	}
	ctx, cancel := context.WithTimeout(ctx, limitPatience(ctx, patience))
	defer cancel()

	o, err := fsutil.RunGuarded(ctx, g.reader.guard, func() outcome {
		g.reader.meter.begin()
		value, err := read()
		return outcome{value, err}
	})
	if err != nil {
		return o.value, temporaryError{g.reader.meter.explainDelay(g.node)}
	}
	return o.value, o.err
}

var errNotConfigured = temporaryError{errors.New("the node has not loaded the current configuration")}
