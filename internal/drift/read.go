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

// Checksums are the files of a group on one node.
type Checksums struct {
	Files   map[string]string `json:"files"`         // path -> sum of its content, without the values that must differ
	PerNode map[string]string `json:"own,omitempty"` // path and key -> sum of a value that must differ
	Error   string            `json:"fault,omitempty"`
}

const (
	maxFiles        = 10_000 // of a group
	maxVisited      = 10 * maxFiles
	hashChunkBytes  = 1 << 20
	maxHashedBytes  = 1 << 30 // of a larger file, such as a sparse one, only the size is compared
	hashSleepFactor = 3       // times as long as a chunk took: a large file costs a quarter of a processor at most
	absent          = ""
)

// fileDigest is what is known of a file, as long as it does not change.
type fileDigest struct {
	size       int64
	modTime    time.Time
	changeTime time.Time // the file system's own note, which no archive and no copy sets back; zero: it has none
	sum        string
	perNode    map[string]string
}

// reader reads files that have changed.
type reader struct {
	guard fsutil.HangGuard
	cache map[string]fileDigest
}

// read returns when wait ends, at the latest. The reading goes on until ctx ends, and the next call profits by it.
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

// readText returns a file, or a little more than maxTextBytes of a longer one, and whether it is private: not everybody may
// read it.
func readText(name string) (text []byte, private bool, err error) {
	f, err := fsutil.OpenRegular(name)
	if err != nil {
		return nil, true, err
	}
	defer f.Close()
	info, err := f.Stat() // of this one: a service may replace its files at any time
	if err != nil {
		return nil, true, err
	}
	text, err = io.ReadAll(io.LimitReader(f, maxTextBytes+1))
	// On Windows the mode says nothing. Nor does it of the files of /proc, which have no size.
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
