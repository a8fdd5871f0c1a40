package installation

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// This file has the one cache of checksums. With it, an unchanged application costs one stat for each file, also after a
// restart of the agent.

const (
	// MaxArchiveBytes is the size of the largest WAR or jar that is read.
	MaxArchiveBytes = 4 << 30
	// These limits bound the memory that the service can make the cache take.
	maxCachedPaths   = 4096
	maxCachedEntries = 300_000
	// forgetAfter is how long an unused path stays in the cache.
	forgetAfter = time.Hour
)

// A cachedPath holds what is known about a large file, or about the unpacked directory of a WAR file.
type cachedPath struct {
	busy chan struct{} // It is full while a caller reads the path. That caller may change index and Checked.

	// checksumCache.mu protects these fields.
	cachedResult
	usedAt  time.Time
	entries int // the length of index, once it is known

	index []ArchiveEntry // of the WAR file that has Stamp, or nil
}

// cachedResult is the stored part of a cachedPath. Its slice is never modified.
type cachedResult struct {
	Stamp  fsutil.Stamp `json:"stamp"` // of the file, or of the directory's WAR file
	SHA256 string       `json:"sha256,omitempty"`
	// Checked has the result of checkMark for each entry of the WAR file, or zero.
	Checked []uint64 `json:"checked,omitempty"`
}

type checksumCache struct {
	readBytes atomic.Int64

	mu      sync.Mutex
	paths   map[string]*cachedPath
	isDirty bool
}

var checksums = &checksumCache{paths: map[string]*cachedPath{}}

// acquire waits for exclusive access to a path. The caller must call release.
func (c *checksumCache) acquire(ctx context.Context, path string) (*cachedPath, cachedResult, error) {
	c.mu.Lock()
	p := c.paths[path]
	if p == nil {
		c.forgetUnused()
		p = &cachedPath{busy: make(chan struct{}, 1)}
		if len(c.paths) < maxCachedPaths {
			c.paths[path] = p
		}
	}
	p.usedAt = time.Now()
	c.mu.Unlock()

	select {
	case p.busy <- struct{}{}:
	case <-ctx.Done():
		return nil, cachedResult{}, ctx.Err()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return p, p.cachedResult, nil
}

func (p *cachedPath) release() { <-p.busy }

// forgetUnused needs mu.
func (c *checksumCache) forgetUnused() {
	maps.DeleteFunc(c.paths, func(_ string, p *cachedPath) bool { return time.Since(p.usedAt) > forgetAfter })
}

func (c *checksumCache) store(p *cachedPath, result cachedResult) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.cachedResult, c.isDirty = result, true
}

// reserve reports whether a path may keep a number of entries of a WAR file.
func (c *checksumCache) reserve(p *cachedPath, entries int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetUnused()
	p.entries = 0
	total := entries
	for _, other := range c.paths { // order-free: a sum
		total += other.entries
	}
	if total > maxCachedEntries {
		return false
	}
	p.entries = entries
	return true
}

func (c *checksumCache) countRead(bytes int64) { c.readBytes.Add(bytes) }

// ReadBytes returns how much this process has hashed. The number also grows a little while unchanged files are checked,
// so it stands still only if nothing is read.
func ReadBytes() int64 { return checksums.readBytes.Load() }

// Checksum returns the SHA-256 of the first MaxArchiveBytes of a file in hexadecimal. It reads the file only if its stamp
// has changed, and at a low priority.
func Checksum(ctx context.Context, files servicefs.FS, path string) (string, error) {
	p, known, err := checksums.acquire(ctx, path)
	if err != nil {
		return "", err
	}
	defer p.release()

	// The file is opened in any case, so that the cache tells nothing about a file that the caller cannot read.
	info, err := files.Stat(path)
	if err != nil {
		return "", err
	}
	file, err := files.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	stamp := fsutil.StampOf(info)
	if stamp == known.Stamp && known.SHA256 != "" {
		return known.SHA256, nil
	}

	isSettled := stamp.IsSettled(time.Now())
	sum, err := servicefs.Checksum(ctx, file, min(stamp.Size, MaxArchiveBytes), servicefs.SHA256, checksums.countRead)
	if err != nil {
		return "", err
	}
	if isSettled {
		checksums.store(p, cachedResult{Stamp: stamp, SHA256: hex.EncodeToString(sum)})
	}
	return hex.EncodeToString(sum), nil
}

// LoadChecksums fills the cache from a file of SaveChecksums. A missing or damaged file only costs time.
func LoadChecksums(file string) {
	var stored map[string]cachedResult
	if text, err := fsutil.ReadFile(file); err != nil || json.Unmarshal(text, &stored) != nil {
		return
	}
	checksums.mu.Lock()
	defer checksums.mu.Unlock()
	for path, result := range stored { // order-free: fills a map
		if checksums.paths[path] == nil {
			checksums.paths[path] = &cachedPath{busy: make(chan struct{}, 1), cachedResult: result, usedAt: time.Now()}
		}
	}
}

// SaveChecksums writes the cache to a file that only root can read, if it has changed.
func SaveChecksums(file string) error {
	checksums.mu.Lock()
	if !checksums.isDirty {
		checksums.mu.Unlock()
		return nil
	}
	checksums.isDirty = false
	stored := map[string]cachedResult{}
	for path, p := range checksums.paths { // order-free: fills a map
		stored[path] = p.cachedResult
	}
	checksums.mu.Unlock()

	text, err := json.Marshal(stored)
	if err != nil {
		return err
	}
	return fsutil.WritePrivateFile(file, text)
}
