package supervisor

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
)

// LeaseFile is a small file in the runtime directory that stores the expiry of the lease. The next agent
// reads it to find out whether the running resources are still covered. A file that is missing, malformed or
// from an earlier boot covers nothing.
type LeaseFile struct {
	file   *os.File // nil if the file could not be opened
	bootID string
}

// OpenLeaseFile opens or creates the file and returns the expiry of the previous agent's lease, in boot time.
// It returns the zero time if that lease has expired or lasts longer than limit, which no real lease does. If
// the file cannot be opened, the returned LeaseFile discards writes.
func OpenLeaseFile(path string, now time.Time, limit time.Duration) (*LeaseFile, time.Time) {
	w := &LeaseFile{bootID: clock.BootID()}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return w, time.Time{}
	}
	f, err := fsutil.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return w, time.Time{}
	}
	w.file = f
	text := make([]byte, 256)
	n, _ := f.ReadAt(text, 0)
	until := parseLeaseFile(string(text[:n]), w.bootID)
	if !until.After(now) || until.Sub(now) > limit {
		return w, time.Time{}
	}
	return w, until
}

// parseLeaseFile returns the stored expiry, or the zero time if text is malformed or from another boot.
func parseLeaseFile(text, bootID string) time.Time {
	var fileBootID string
	var ns int64
	_, err := fmt.Sscanf(strings.TrimSpace(text), "%s %d", &fileBootID, &ns)
	if err != nil || ns <= 0 {
		return time.Time{}
	}
	//safeguard:will-of-another-boot
	if bootID == "" || fileBootID != bootID {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

// Write stores the expiry of the lease, in boot time. It ignores errors.
func (f *LeaseFile) Write(until time.Time) {
	if f.file != nil {
		// The line has a fixed length, so it overwrites the previous one completely.
		fmt.Fprintf(io.NewOffsetWriter(f.file, 0), "%s %020d\n", f.bootID, until.UnixNano())
	}
}

// Close closes the file and keeps its content for the next agent.
func (f *LeaseFile) Close() {
	if f.file != nil {
		f.file.Close()
	}
}

// ReadLeaseFile returns the expiry of this node's latest lease, which may be in the past. It returns the zero
// time if the expiry is unknown.
func ReadLeaseFile(path string) time.Time {
	text, err := fsutil.ReadFile(path)
	if err != nil {
		return time.Time{}
	}
	return parseLeaseFile(string(text), clock.BootID())
}

// LeaseFilePath returns the path of the lease file for the agent with the given control socket.
func LeaseFilePath(socket string) string { return filepath.Join(filepath.Dir(socket), "lease") }
