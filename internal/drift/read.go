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

// Sums are the files of a group on one node.
type Sums struct {
	Files map[string]string `json:"files"`         // path -> sum of its content, without the values that must differ
	Own   map[string]string `json:"own,omitempty"` // path and key -> sum of a value that must differ
	Fault string            `json:"fault,omitempty"`
}

const (
	maxFiles = 10_000 // of a group
	maxSeen  = 10 * maxFiles
	chunk    = 1 << 20
	maxFile  = 1 << 30 // of a larger file, such as a sparse one, only the size is compared
	idle     = 3       // times as long as a chunk took: a large file costs a quarter of a processor at most
	absent   = ""
)

// content is what is known of a file, as long as it does not change.
type content struct {
	size    int64
	changed time.Time
	touched time.Time // the file system's own note, which no archive and no copy sets back; zero: it has none
	sum     string
	own     map[string]string
}

// reader reads files that have changed.
type reader struct {
	turn  fsutil.HangGuard
	known map[string]content
}

// read returns when wait ends, at the latest. The reading goes on until ctx ends, and the next call profits by it.
func (r *reader) read(ctx, wait context.Context, all []Files) Sums {
	sums, err := fsutil.RunGuarded(wait, r.turn, func() Sums {
		sums, err := r.look(ctx, all)
		if err != nil {
			sums.Fault = err.Error()
		}
		return sums
	})
	if err != nil {
		sums.Fault = err.Error()
	}
	return sums
}

func (r *reader) look(ctx context.Context, all []Files) (Sums, error) {
	if r.known == nil {
		r.known = map[string]content{}
	}
	out := Sums{Files: map[string]string{}, Own: map[string]string{}}
	for _, f := range all {
		paths, err := f.list(ctx)
		if err != nil {
			return out, err
		}
		for _, p := range paths {
			if len(out.Files) >= maxFiles {
				return out, errMany
			}
			info, err := os.Stat(p)
			if errors.Is(err, fs.ErrNotExist) || err != nil && strings.ContainsAny(p, "*?") { // Windows refuses such a name
				out.Files[p] = absent
				continue
			}
			if err != nil {
				return out, err
			}
			c, ok := r.known[p]
			if !ok || c.size != info.Size() || !c.changed.Equal(info.ModTime()) || !c.touched.Equal(touched(info)) {
				c, err = digest(ctx, p, info, f.Differ)
				if errors.Is(err, fs.ErrNotExist) { // it has gone meanwhile, as in a deployment
					out.Files[p] = absent
					continue
				}
				if err != nil {
					return out, err
				}
				r.known[p] = c // also if there is no time for all of them now
			}
			out.Files[p] = c.sum
			maps.Copy(out.Own, c.own)
		}
	}
	maps.DeleteFunc(r.known, func(p string, _ content) bool { return out.Files[p] == absent })
	return out, nil
}

var errMany = fmt.Errorf("more than %d files are to be compared: name fewer, or exclude some with `except`", maxFiles)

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
			roots = slices.DeleteFunc(roots, func(root string) bool { return f.excepts(filepath.Base(root)) })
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
				case len(all) > maxFiles, seen > maxSeen:
					return errMany
				case errors.Is(err, fs.ErrNotExist): // it has gone meanwhile
					return nil
				case err != nil:
					return err
				case below != "." && f.excepts(below) && d.IsDir():
					return fs.SkipDir
				case below != "." && f.excepts(below), d.IsDir():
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

func (f Files) excepts(below string) bool {
	return slices.ContainsFunc(f.Except, func(pattern string) bool {
		name, _ := filepath.Match(pattern, filepath.Base(below))
		whole, _ := filepath.Match(pattern, below)
		return name || whole
	})
}

// readText returns a file, or a little more than maxText of a longer one, and whether it is private: not everybody may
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
	text, err = io.ReadAll(io.LimitReader(f, maxText+1))
	// On Windows the mode says nothing. Nor does it of the files of /proc, which have no size.
	return text, runtime.GOOS == "windows" || int64(len(text)) > info.Size() || !public(name, info), err
}

// public reports whether everybody may read the file that was opened by this name, and enter each folder above it.
func public(name string, opened fs.FileInfo) bool {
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

// digest reads one file.
func digest(ctx context.Context, name string, info fs.FileInfo, differ []Value) (content, error) {
	c := content{size: info.Size(), changed: info.ModTime(), touched: touched(info)}
	if info.Size() <= maxText {
		text, _, err := readText(name)
		if err != nil {
			return c, err
		}
		values, ok := (&values{sums: true}).read(name, text)
		if !ok {
			c.sum = sum(text)
			return c, nil
		}
		c.own = map[string]string{}
		var rest strings.Builder
		for _, p := range values {
			if slices.ContainsFunc(differ, func(v Value) bool { return v.names(name, p.Key) }) {
				c.own[name+" "+p.Key] = p.Sum
				continue
			}
			rest.WriteString(p.Key + "\x00" + p.Sum + "\n")
		}
		c.sum = sum([]byte(rest.String()))
		return c, nil
	}
	if info.Size() > maxFile {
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
		_, err := io.CopyN(h, f, chunk)
		if errors.Is(err, io.EOF) {
			c.sum = hex.EncodeToString(h.Sum(nil))
			return c, nil
		}
		if err != nil {
			return c, fmt.Errorf("reading %s: %w", name, err)
		}
		if !clock.Sleep(ctx, idle*time.Since(began)) {
			return c, ctx.Err()
		}
	}
}
