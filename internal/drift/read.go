package drift

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/fsutil"
)

// Checksums summarizes the files of one group on one node.
type Checksums struct {
	Files   map[string]string `json:"files"`         // By path. Values that must differ are excluded.
	PerNode map[string]string `json:"own,omitempty"` // The values that must differ, by "PATH KEY".
	Error   string            `json:"fault,omitempty"`
}

const (
	maxFiles        = 10_000 // For each group.
	maxVisited      = 10 * maxFiles
	hashChunkBytes  = 1 << 20
	maxHashedBytes  = 1 << 30 // Larger files, which may be sparse, are compared by size only.
	hashSleepFactor = 3       // Sleeping 3 times as long as each chunk took limits hashing to 25% of a CPU.
	absent          = ""
)

// fileDigest holds the checksums of a file, and the metadata that shows whether they are still current.
type fileDigest struct {
	size       int64
	modTime    time.Time
	changeTime time.Time // The ctime, which archives and copies cannot set. Zero if unavailable.
	sum        string
	perNode    map[string]string
}

// reader computes the checksums of one group, and rereads only the files that have changed.
type reader struct {
	guard fsutil.HangGuard
	cache map[string]fileDigest
}

// read returns the checksums, or an Error once wait ends. Reading continues until ctx ends and fills the
// cache for the next call.
func (r *reader) read(ctx, wait context.Context, all []Files) Checksums {
	sums, err := fsutil.RunGuarded(wait, r.guard, func() Checksums {
		sums, err := r.checksumFiles(ctx, all)
		if err != nil {
			sums.Error = err.Error()
		}
		return sums
	})
	if err != nil {
		sums.Error = err.Error()
	}
	return sums
}

func (r *reader) checksumFiles(ctx context.Context, all []Files) (Checksums, error) {
	if r.cache == nil {
		r.cache = map[string]fileDigest{}
	}
	out := Checksums{Files: map[string]string{}, PerNode: map[string]string{}}
	for _, f := range all {
		paths, err := f.list(ctx)
		if err != nil {
			return out, err
		}
		for _, p := range paths {
			if len(out.Files) >= maxFiles {
				return out, errTooManyFiles
			}
			info, err := os.Stat(p)
			if errors.Is(err, fs.ErrNotExist) || err != nil && strings.ContainsAny(p, "*?") { // Windows refuses such a name
				out.Files[p] = absent
				continue
			}
			if err != nil {
				return out, err
			}
			c, ok := r.cache[p]
			if !ok || c.size != info.Size() || !c.modTime.Equal(info.ModTime()) || !c.changeTime.Equal(changeTime(info)) {
				c, err = digestFile(ctx, p, info, f.Differ)
				if errors.Is(err, fs.ErrNotExist) { // it has gone meanwhile, as in a deployment
					out.Files[p] = absent
					continue
				}
				if err != nil {
					return out, err
				}
				r.cache[p] = c // also if there is no time for all of them now
			}
			out.Files[p] = c.sum
			maps.Copy(out.PerNode, c.perNode)
		}
	}
	maps.DeleteFunc(r.cache, func(p string, _ fileDigest) bool { return out.Files[p] == absent })
	return out, nil
}

var errTooManyFiles = fmt.Errorf("more than %d files are to be compared: name fewer, or exclude some with `except`", maxFiles)

// list returns the files that are meant, sorted. One that does not exist is listed, too; a pattern only if its
// folder does not exist either.
func (f Files) list(ctx context.Context) (all []string, err error) {
	seen := 0
	for _, p := range f.Paths {
		roots := []string{p}
		if strings.ContainsAny(p, `*?[`) {
			if roots, err = filepath.Glob(p); err != nil {
				return nil, fmt.Errorf("%s: %w", p, err)
			}
			roots = slices.DeleteFunc(roots, func(root string) bool { return f.isExcluded(filepath.Base(root)) })
			if folders, _ := filepath.Glob(filepath.Dir(p)); len(folders) == 0 {
				all = append(all, p)
			}
		}
		for _, root := range roots {
			real, err := filepath.EvalSymlinks(root)
			if errors.Is(err, fs.ErrNotExist) {
				all = append(all, root)
				continue
			}
			if err != nil {
				return nil, err
			}
			err = filepath.WalkDir(real, func(p string, d fs.DirEntry, err error) error {
				below, _ := filepath.Rel(real, p)
				seen++
				switch {
				case ctx.Err() != nil:
					return ctx.Err()
				case len(all) > maxFiles, seen > maxVisited:
					return errTooManyFiles
				case errors.Is(err, fs.ErrNotExist): // it has gone meanwhile
					return nil
				case err != nil:
					return err
				case below != "." && f.isExcluded(below) && d.IsDir():
					return fs.SkipDir
				case below != "." && f.isExcluded(below), d.IsDir():
					return nil
				}
				if info, err := os.Stat(p); err == nil && info.Mode().IsRegular() { // also by a link
					all = append(all, filepath.Join(root, below))
				}
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

func (f Files) isExcluded(relPath string) bool {
	return slices.ContainsFunc(f.Except, func(pattern string) bool {
		name, _ := filepath.Match(pattern, filepath.Base(relPath))
		whole, _ := filepath.Match(pattern, relPath)
		return name || whole
	})
}

// readText reads up to maxTextBytes+1 bytes of a file. private is true unless the file is known to be
// world-readable.
func readText(name string) (text []byte, private bool, err error) {
	f, err := fsutil.OpenRegular(name)
	if err != nil {
		return nil, true, err
	}
	defer f.Close()
	info, err := f.Stat() // Use the open file, because the service can replace the path at any time.
	if err != nil {
		return nil, true, err
	}
	text, err = io.ReadAll(io.LimitReader(f, maxTextBytes+1))
	// The mode is meaningless on Windows, and for files in /proc, which report a size of zero.
	return text, runtime.GOOS == "windows" || int64(len(text)) > info.Size() || !isWorldReadable(name, info), err
}

// isWorldReadable reports whether everybody may read the file that was opened by this name, and enter each folder above it.
func isWorldReadable(name string, opened fs.FileInfo) bool {
	at, err := filepath.EvalSymlinks(name)
	if now, _ := os.Lstat(at); err != nil || !os.SameFile(now, opened) || opened.Mode().Perm()&0o004 == 0 {
		return false
	}
	for at != filepath.Dir(at) {
		at = filepath.Dir(at)
		if dir, err := os.Lstat(at); err != nil || dir.Mode().Perm()&0o001 == 0 {
			return false
		}
	}
	return true
}

// digestFile reads one file.
func digestFile(ctx context.Context, name string, info fs.FileInfo, differ []Selector) (fileDigest, error) {
	c := fileDigest{size: info.Size(), modTime: info.ModTime(), changeTime: changeTime(info)}
	if info.Size() <= maxTextBytes {
		text, _, err := readText(name)
		if err != nil {
			return c, err
		}
		values, ok := (&entryParser{checksumsOnly: true}).parse(name, text)
		if !ok {
			c.sum = checksum(text)
			return c, nil
		}
		c.perNode = map[string]string{}
		var rest strings.Builder
		for _, p := range values {
			if slices.ContainsFunc(differ, func(v Selector) bool { return v.matches(name, p.Key) }) {
				c.perNode[name+" "+p.Key] = p.Sum
				continue
			}
			rest.WriteString(p.Key + "\x00" + p.Sum + "\n")
		}
		c.sum = checksum([]byte(rest.String()))
		return c, nil
	}
	if info.Size() > maxHashedBytes {
		c.sum = fmt.Sprint("size ", info.Size())
		return c, nil
	}
	f, err := fsutil.OpenRegular(name)
	if err != nil {
		return c, err
	}
	defer f.Close()
	for h := sha256.New(); ; {
		began := time.Now()
		_, err := io.CopyN(h, f, hashChunkBytes)
		if errors.Is(err, io.EOF) {
			c.sum = hex.EncodeToString(h.Sum(nil))
			return c, nil
		}
		if err != nil {
			return c, fmt.Errorf("reading %s: %w", name, err)
		}
		if !clock.Sleep(ctx, hashSleepFactor*time.Since(began)) {
			return c, ctx.Err()
		}
	}
}
