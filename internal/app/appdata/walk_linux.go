package appdata

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/filetype"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

const (
	maxDepth       = 10
	maxDirEntries  = 2000 // For each directory. One file is enough to find a directory with a million.
	maxDirsPerHint = 1000 // One large tree must leave time for the other hints.
)

// installationTime is how long an installer may take to write the other files of a program. Tests shorten it.
var installationTime = 10 * time.Minute

// use is what a directory tree is known to be for. It determines how much evidence makes a file count as data, from most to least.
type use int

const (
	forContent use = iota // Administrators or other services also put files there.
	forService            // The service refers to it, and may be installed in it.
	forWAR                // Tomcat has unpacked a WAR file into it.
	forData               // Its name, or the option that names it, says that it holds data.
)

// scope is what a directory inherits from the hint and from the directories above it.
type scope struct {
	use     use
	war     unpackedWAR
	isNamed bool   // The unit allows the service to write to exactly this directory.
	report  string // The outermost directory that holds no program, or empty. It stands for all data beneath it.
	depth   int
	// installedAt is when the nearest program above was last installed or updated, or zero if there is none.
	installedAt time.Time
}

// unpackedWAR lists the files and directories that come from a WAR file.
type unpackedWAR struct {
	dir     string
	entries map[string]bool // Relative to dir.
}

func (u unpackedWAR) contains(name string) bool {
	rest, isInside := strings.CutPrefix(name, u.dir)
	return isInside && u.entries[strings.TrimPrefix(rest, "/")]
}

// walker searches directories with the permissions and mounts of one process.
type walker struct {
	process
	ctx      context.Context
	result   *Result
	skipped  []string
	homes    []string
	visited  map[string]bool
	dirsLeft int
}

func (w *walker) isOutOfTime() bool {
	if w.ctx.Err() != nil {
		w.result.IsIncomplete = true
	}
	return w.ctx.Err() != nil
}

// follow searches the directory that a hint names.
func (w *walker) follow(hint string, s scope) {
	if w.isOutOfTime() || Covers(w.skipped, hint) {
		return
	}
	w.dirsLeft = maxDirsPerHint
	for _, dir := range w.resolveAll(hint) {
		if !slices.Contains(programDirs, path.Base(dir)) {
			w.walk(dir, s)
		}
	}
}

// walk searches a directory whose path has no links.
func (w *walker) walk(dir string, s scope) {
	name := path.Base(dir)
	if w.visited[dir] || isIgnoredDir(name) || Covers(w.skipped, dir) || s.depth > maxDepth {
		return
	}
	isXDGData := s.use == forService && strings.HasSuffix(path.Dir(dir), "/.local/share")
	if uploadDir.MatchString(name) || isXDGData {
		if s.use == forContent {
			s.report = dir // The directories above it hold the website.
		}
		s.use, s.report = forData, cmp.Or(s.report, dir)
	}

	// What the service cannot write is not its data. A writable mount further down is a hint of its own.
	m := w.mounts.find(dir)
	if m.isReadOnly {
		return
	}
	if m.networkFS != "" {
		isInApplication := s.use == forWAR && s.depth > 0
		if s.use == forData || s.isNamed || isInApplication {
			w.result.add(Directory{Path: dir, NetworkFS: m.networkFS, IsUnpacked: s.war.dir != ""})
		}
		return
	}
	if w.dirsLeft == 0 {
		w.result.IsIncomplete = true
		return
	}
	w.dirsLeft--
	w.visited[dir] = true
	entries := w.list(dir)

	// The administrator should get a directory that can move to a share as a whole.
	installedAt := findInstallationTime(entries)
	hasProgram := !installedAt.IsZero()
	isPassage := slices.Contains(passageDirs, strings.ToLower(name)) || slices.Contains(w.homes, dir) || slices.Contains(usualParents, dir)
	isPureData := s.use == forData && s.report != ""
	switch {
	case isPureData:
	case hasProgram && s.use != forWAR:
		s.use, s.report, s.installedAt = min(s.use, forService), "", installedAt
	case s.use == forData:
		s.report = dir
	case isPassage, s.war.contains(dir):
		s.report = ""
	default:
		s.report = cmp.Or(s.report, dir)
	}

	// If a person logs in to the account, most files in its home are not from the service.
	if slices.ContainsFunc(entries, func(e entry) bool { return e.name == ".bash_history" }) && fsutil.IsBeneath(dir, "/home") {
		s.use = forContent
	}

	s.depth++
	s.isNamed = false
	report := cmp.Or(s.report, dir)
	for _, e := range entries {
		if w.result.isSettled(dir) || w.isOutOfTime() {
			return
		}
		child := path.Join(dir, e.name)
		switch {
		case e.is(unix.S_IFREG):
			if !s.war.contains(child) && w.isData(e, s) && !Covers(w.skipped, child) {
				w.result.add(Directory{Path: report, Example: strings.TrimPrefix(child, report+"/"), IsUnpacked: s.war.dir != ""})
			}
		case s.use != forData && slices.Contains(programDirs, e.name), isIgnoredDir(e.name):
		case e.is(unix.S_IFDIR):
			w.walk(child, s)
		case e.is(unix.S_IFLNK) && canBeData(e.name):
			w.walkLink(child, s)
		}
	}
}

// findInstallationTime returns the latest change of the parts of a program among the entries of a directory, or the zero time.
func findInstallationTime(entries []entry) (latest time.Time) {
	for _, e := range entries {
		if changed := time.Unix(e.Ctim.Unix()); isPartOfProgram(e.name) && changed.After(latest) {
			latest = changed
		}
	}
	return latest
}

// walkLink searches the target of a link, which may be on another disk.
func (w *walker) walkLink(link string, s scope) {
	s.report = ""
	if uploadDir.MatchString(path.Base(link)) {
		s.use = forData
	}
	for _, target := range w.resolveAll(link) {
		w.walk(target, s)
	}
}

// isData reports whether the service seems to have written a file, and to need it later.
func (w *walker) isData(file entry, s scope) bool {
	if int(file.Uid) != w.files.UID() || file.Size == 0 || !canBeData(file.name) {
		return false
	}

	// Writing sets both times. Installers set the owner or the modification time afterwards, which changes only ctime.
	isAsWritten := file.Ctim == file.Mtim

	// The start of the process alone would not do, because a restart must not erase the evidence.
	writtenAt := time.Unix(file.Mtim.Unix())
	isNew := writtenAt.After(w.startedAt)
	isAfterInstallation := writtenAt.After(s.installedAt.Add(installationTime))
	isBesideProgram := s.report == ""
	switch {
	case databaseFile.MatchString(file.name):
		return true
	case filetype.Of(file.name).Is(filetype.Handwritten):
		isPlaceholder := strings.HasPrefix(file.name, "index.")
		return s.use == forData && !isPlaceholder
	case s.use == forData, s.use == forWAR:
		return true
	case s.use == forContent, isBesideProgram:
		return (isNew || isAfterInstallation) && isAsWritten && w.hasOwnAccount()
	}
	return isNew || isAsWritten
}

type entry struct {
	name string
	unix.Stat_t
}

func (e entry) is(fileType uint32) bool { return e.Mode&unix.S_IFMT == fileType }

// list describes the first entries of a local directory, sorted by name.
func (w *walker) list(dir string) (entries []entry) {
	file, err := w.files.OpenDir(dir)
	if err != nil {
		isExpected := servicefs.IsMissing(err) || servicefs.IsDenied(err)
		w.result.IsIncomplete = w.result.IsIncomplete || !isExpected
		return nil
	}
	defer file.Close()

	names, _ := file.Readdirnames(maxDirEntries) // An empty directory is an error.
	slices.Sort(names)
	for _, name := range names {
		// Even the attributes of a mount point come from the file server.
		e := entry{name: name}
		if w.mounts[path.Join(dir, name)].networkFS != "" {
			e.Mode = unix.S_IFDIR
		} else if err := unix.Fstatat(int(file.Fd()), name, &e.Stat_t, unix.AT_SYMLINK_NOFOLLOW); err != nil {
			continue
		}
		entries = append(entries, e)
	}
	return entries
}
