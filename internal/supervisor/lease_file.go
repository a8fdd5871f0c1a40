package supervisor

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/fsutil"
)

// LeaseFile is a small file, in memory, that holds the end of the lease and outlives the process. The next process
// reads it to learn whether the lease still covers what runs. A file that is missing, foreign or from before a reboot
// covers nothing.
type LeaseFile struct {
	file   *os.File // nil: cannot be written; after a restart nothing is covered
	bootID string
}

// OpenLeaseFile opens the file and returns the end of the previous process's lease. No lease can be longer than limit
// from now.
func OpenLeaseFile(path string, now time.Time, limit time.Duration) (*LeaseFile, time.Time) {
	w := &LeaseFile{bootID: clock.BootID()}
	if os.MkdirAll(filepath.Dir(path), 0o755) != nil {
		return w, time.Time{}
	}
	f, err := fsutil.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return w, time.Time{}
	}
	w.file = f
	text := make([]byte, 256)
	n, _ := f.ReadAt(text, 0)
	until := ParseLeaseFile(string(text[:n]), w.bootID)
	if !until.After(now) || until.Sub(now) > limit {
		return w, time.Time{}
	}
	return w, until
}

// ParseLeaseFile reads the file's text; zero unless it is of this boot.
func ParseLeaseFile(text, bootID string) time.Time {
	var id string
	var ns int64
	//safeguard:will-of-another-boot
	if n, err := fmt.Sscanf(strings.TrimSpace(text), "%s %d", &id, &ns); n != 2 || err != nil || id != bootID ||
		bootID == "" || ns <= 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

// Write writes the end of the lease.
func (w *LeaseFile) Write(until time.Time) {
	if w.file != nil {
		// The length is constant: a shorter text would leave the tail of the previous one.
		fmt.Fprintf(io.NewOffsetWriter(w.file, 0), "%s %020d\n", w.bootID, until.UnixNano())
	}
}

// Close closes the file; its content stays.
func (w *LeaseFile) Close() {
	if w.file != nil {
		w.file.Close()
	}
}

// ReadLeaseFile returns the end of this node's newest lease, which may have expired; zero: unknown.
func ReadLeaseFile(path string) time.Time {
	text, err := fsutil.ReadFile(path)
	if err != nil {
		return time.Time{}
	}
	return ParseLeaseFile(string(text), clock.BootID())
}

// LeaseFilePath is the lease file of the agent with that control socket.
func LeaseFilePath(socket string) string { return filepath.Join(filepath.Dir(socket), "lease") }
