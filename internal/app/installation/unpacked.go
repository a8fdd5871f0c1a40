package installation

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/app/filetype"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
)

// WARTracker is the file that Tomcat creates when it has unpacked a WAR file. It has the modification time of that file.
// Tomcat unpacks the file again if the times differ, but never if the tracker is missing.
const WARTracker = "META-INF/war-tracker"

// UnpackState says what Tomcat's next start does with the unpacked directory of a WAR file.
type UnpackState int

const (
	NotUnpacked UnpackState = iota // There is no directory.
	Tracked                        // Tomcat has unpacked the current WAR file.
	Stale                          // Tomcat replaces the directory.
	Untracked                      // Tomcat serves the directory, whatever the WAR file contains.
)

// IsServed reports whether Tomcat's next start keeps the directory.
func (s UnpackState) IsServed() bool { return s == Tracked || s == Untracked }

// FindUnpackState returns the state of the directory dir. modTime returns the modification time of a file, or false if the
// file does not exist.
func FindUnpackState(war, dir string, modTime func(path string) (time.Time, bool)) UnpackState {
	if _, exists := modTime(dir); !exists {
		return NotUnpacked
	}
	tracker, hasTracker := modTime(filepath.Join(dir, WARTracker))
	archive, hasArchive := modTime(war)
	if !hasTracker || !hasArchive {
		return Untracked
	}

	// Java keeps milliseconds, but early releases of Java 8 keep only seconds.
	for _, precision := range []time.Duration{time.Millisecond, time.Second} {
		if tracker.Truncate(time.Millisecond).Equal(archive.Truncate(precision)) {
			return Tracked
		}
	}
	return Stale
}

// readUnpackState returns NotUnpacked if the WAR file is missing or the state cannot be read.
func readUnpackState(files servicefs.FS, app Application) UnpackState {
	if app.Unpacked == "" {
		return NotUnpacked
	}
	isKnown := true
	state := FindUnpackState(app.Source, app.Unpacked, func(path string) (time.Time, bool) {
		info, err := files.Stat(path)
		if err != nil {
			isKnown = isKnown && path != app.Source && (servicefs.IsMissing(err) || servicefs.IsDenied(err))
			return time.Time{}, false
		}
		return info.ModTime(), true
	})
	if !isKnown {
		return NotUnpacked
	}
	return state
}

// IsUnpacked reports whether an application has an unpacked directory that Tomcat's next start would keep.
func IsUnpacked(files servicefs.FS, app Application) bool {
	return readUnpackState(files, app).IsServed()
}

// HasUnpackedCurrentWAR reports whether Tomcat has unpacked the WAR file of an application since that file last changed. It does
// so when it deploys the file, also at the request of the manager application.
func HasUnpackedCurrentWAR(files servicefs.FS, app Application) bool {
	if readUnpackState(files, app) != Tracked {
		return false
	}

	// A reproducible build has the modification time of the previous one.
	war, warErr := files.Stat(app.Source)
	tracker, err := files.Stat(filepath.Join(app.Unpacked, WARTracker))
	return warErr == nil && err == nil && !fsutil.ChangeTime(tracker).Before(fsutil.ChangeTime(war))
}

// unpackTime is how long a running Tomcat is assumed to need for removing or filling a directory.
const unpackTime = time.Minute

// mayBeUnpacking reports whether an untracked directory has changed so recently that Tomcat may be at work in it.
func mayBeUnpacking(files servicefs.FS, app Application) bool {
	return slices.ContainsFunc([]string{".", "META-INF", "WEB-INF/lib"}, func(name string) bool {
		info, err := files.Stat(filepath.Join(app.Unpacked, name))
		return err == nil && time.Since(info.ModTime()).Abs() < unpackTime
	})
}

// UnpackChecker finds WAR files in whose place Tomcat would serve an incomplete or foreign directory. The zero value is
// ready for use, and it is safe for concurrent use.
type UnpackChecker struct {
	mu sync.Mutex
	// complete identifies the tracked directories that have passed the check, by their names and stamps. An application can
	// have thousands of files, which are not checked again.
	complete map[string]bool
}

// Check returns the problem of one application, or the zero Message.
func (c *UnpackChecker) Check(ctx context.Context, in Installation) (problem catalog.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()

	complete := map[string]bool{}
	for _, app := range in.Applications {
		state := readUnpackState(in.Files, app)
		if !state.IsServed() {
			continue
		}
		war, warErr := in.Files.Stat(app.Source)
		dir, dirErr := in.Files.Stat(app.Unpacked)
		if warErr != nil || dirErr != nil {
			continue
		}

		if state == Untracked && in.FindRootState(app) == RootHidden {
			problem = catalog.New(catalog.CheckWelcomePage, "directory", app.Unpacked, "archive", app.Source)
			continue
		}
		if state == Untracked {
			if found := checkUntracked(ctx, in.Files, app, war.ModTime()); !found.IsZero() {
				problem = found
			}
			continue
		}
		key := fmt.Sprint(app.Unpacked, fsutil.StampOf(war), fsutil.StampOf(dir))
		if !c.complete[key] {
			if file := findEmptyProgram(ctx, in.Files, app); file != "" {
				problem = catalog.New(catalog.CheckPartlyUnpacked, "directory", app.Unpacked, "file", file)
				continue
			}
		}
		complete[key] = true
	}
	c.complete = complete
	return problem
}

func isCompiled(name string) bool {
	return strings.HasSuffix(name, ".jar") || strings.HasSuffix(name, ".class")
}

func isEssential(name string) bool { return isCompiled(name) || name == "WEB-INF/web.xml" }

// checkUntracked returns a problem unless an untracked directory is a complete copy of the WAR file.
// Administrators also unpack WAR files manually and then edit settings or remove pages, which is accepted.
func checkUntracked(ctx context.Context, files servicefs.FS, app Application, builtAt time.Time) catalog.Message {
	edits, _, _ := compareUnpacked(ctx, files, app) // Tomcat may understand an archive that this program does not.
	for _, edit := range edits {
		name, _ := relativeTo(app.Unpacked, edit.Path)
		info, err := files.Stat(edit.Path)
		hasContent := err == nil && info.Size() > 0

		isIncomplete := !hasContent && isEssential(name)
		isOfEarlierVersion := hasContent && info.ModTime().Before(builtAt) && !isSetting(name) && IsProgramFile(name)
		isDamage := isCompiled(name) || isIncomplete || edit.showsInterruption() || isOfEarlierVersion
		//safeguard:hidden-war
		if !isDamage {
			continue
		}

		name = text.Abbreviate(name, maxNameBytes)
		if !hasContent && !hasForeignEntry(files, app) {
			return catalog.New(catalog.CheckPartlyUnpacked, "directory", app.Unpacked, "file", name)
		}
		return catalog.New(catalog.CheckWARHidden, "directory", app.Unpacked, "archive", app.Source, "file", name)
	}
	return catalog.Message{}
}

// hasForeignEntry reports whether the top of an unpacked directory has a name that Tomcat would not have created.
func hasForeignEntry(files servicefs.FS, app Application) bool {
	expected := map[string]bool{"META-INF": true}
	entries, _ := listArchive(files, app.Source)
	for _, entry := range entries {
		top, _, _ := strings.Cut(filepath.ToSlash(entry.Name), "/")
		expected[top] = true
	}
	found, _ := files.ReadDir(app.Unpacked)
	return slices.ContainsFunc(found, func(info fs.FileInfo) bool { return !expected[info.Name()] })
}

func isSetting(name string) bool { return filetype.OfExact(name).Is(filetype.InWebInf) }

// findEmptyProgram names an entry of the WAR file that is empty in a tracked directory, as after a power failure, or "".
// A missing or smaller file is accepted, because administrators edit unpacked files.
func findEmptyProgram(ctx context.Context, files servicefs.FS, app Application) string {
	var names []string
	entries, _ := listArchive(files, app.Source)
	for _, entry := range slices.Backward(entries) {
		if name := filepath.ToSlash(entry.Name); entry.Size > 0 && isEssential(name) {
			names = append(names, name)
		}
	}
	for batch := range slices.Chunk(names, servicefs.MaxBatchFiles) {
		found, _ := files.Describe(ctx, app.Unpacked, batch, -1)
		for i, file := range found {
			if file.State == servicefs.Regular && file.Stamp.Size == 0 {
				return text.Abbreviate(batch[i], maxNameBytes)
			}
		}
	}
	return ""
}
