package protect

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"hacluster/internal/app/filetype"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// A settingsSearch finds the directories in which the applications of a service probably have their settings.
//
// The service chooses the names of its applications, and may be able to edit its options. A directory is therefore proposed
// only if the service can read all of it already, and if it does not belong to other software.
type settingsSearch struct {
	etc, home  string
	user       *user.User
	startedAt  time.Time
	isPackaged func(dir string) bool
}

// findSettingsDirs returns Service.SettingsDirs for a running service.
func findSettingsDirs(ctx context.Context, s Service, processes procfs.Procs) []SettingsDir {
	name := s.Installation.User.Name
	if s.Installation.User.IsRoot() {
		name = "root"
	}
	account, err := user.Lookup(name)
	if err != nil || len(s.Installation.Applications) == 0 {
		return nil
	}

	search := settingsSearch{etc: "/etc", home: account.HomeDir, user: account, startedAt: time.Now(),
		isPackaged: func(dir string) bool { return belongsToPackage(ctx, dir) }}
	for _, p := range processes {
		stat, _ := p.Stat() // The process may have exited.
		if seconds, err := stat.StartTime(); err == nil && stat.PID != 0 && int64(seconds) < search.startedAt.Unix() {
			search.startedAt = time.UnixMilli(int64(seconds * 1000))
		}
	}
	return search.find(s.Installation, s.JavaOptions)
}

// listSettingsFiles implements Machine.ListSettings.
func listSettingsFiles(dir, userName string) (found []SettingsDir) {
	const maxFiles = 10 // More files of these types are documents.
	files := servicefs.ForUser(servicefs.User{Name: userName})
	entries, _ := files.ReadDir(dir) // Settings are not among thousands of uploads.
	for _, info := range entries {
		file, kind := SettingsDir{Path: filepath.Join(dir, info.Name())}, filetype.Of(info.Name())
		isSetting := info.Mode().IsRegular() && kind.Is(filetype.Setting) && kind.Is(filetype.Handwritten)
		if !isSetting || !plainPath.MatchString(file.Path) || files.CheckRead(file.Path) != nil {
			continue
		}

		// Writing sets both times. An installer sets the owner afterwards, which changes only ctime.
		if stat := info.Sys().(*syscall.Stat_t); int(stat.Uid) == files.UID() && stat.Ctim == stat.Mtim {
			file.Obstacle = "the service seems to write there"
		}
		found = append(found, file)
	}
	if len(found) > maxFiles {
		return nil
	}
	slices.SortFunc(found, func(a, b SettingsDir) int { return strings.Compare(a.Path, b.Path) })
	return found
}

// belongsToPackage reports whether a package has installed a directory. It is also true if no package manager responds.
func belongsToPackage(ctx context.Context, dir string) bool {
	isKnown := false
	for _, query := range [][]string{{"dpkg-query", "--search"}, {"rpm", "--query", "--file"}} {
		err := exec.CommandContext(ctx, query[0], append(query[1:], dir)...).Run()
		if err == nil {
			return true
		}
		exit, hasExited := errors.AsType[*exec.ExitError](err)
		isKnown = isKnown || hasExited && exit.ExitCode() == 1
	}
	return !isKnown
}

// plainPath matches a path without wildcards, and without characters that could mislead a reader.
var plainPath = regexp.MustCompile(`^(/[\w.@+-]+)+$`)

// personalDirs lists the directories in a home that belong to other programs, whatever an application is named.
var personalDirs = []string{".ssh", ".gnupg", ".pki", ".aws", ".kube", ".docker", ".config", ".cache", ".local", ".java", ".m2"}

func (s settingsSearch) find(in installation.Installation, options []string) (found []SettingsDir) {
	var candidates []string
	for _, app := range in.Applications {
		name, _, _ := strings.Cut(app.Name, "#")
		candidates = append(candidates, s.etc+"/"+name)
		if !slices.Contains(personalDirs, "."+name) {
			candidates = append(candidates, fsutil.EvalLinks(s.home)+"/."+name)
		}
	}
	values := slices.Collect(maps.Values(in.Env))
	for _, option := range options {
		_, value, _ := strings.Cut(option, "=")
		values = append(values, strings.TrimPrefix(value, "file:"))
	}
	for _, value := range values {
		if dir := filepath.Clean(value); strings.HasPrefix(dir, s.etc+"/") {
			candidates = append(candidates, dir)
		}
	}
	slices.Sort(candidates)

	// Debian's /etc/tomcat10 is compared already, under the name conf.
	var covered []string
	for _, path := range in.Paths {
		covered = append(covered, fsutil.EvalLinks(path))
	}
	for _, dir := range candidates {
		isCovered := slices.ContainsFunc(covered, func(other string) bool { return fsutil.IsBeneath(dir, other) })
		if isCovered || !plainPath.MatchString(dir) || filepath.Clean(dir) != dir || fsutil.EvalLinks(dir) != dir {
			continue
		}
		if info, err := os.Stat(dir); err != nil || !info.IsDir() {
			continue
		}

		content := s.inspect(dir)
		if content.isEmpty() || s.belongsToOtherSoftware(dir, content) {
			continue
		}
		found, covered = append(found, SettingsDir{Path: dir, Obstacle: content.obstacle}), append(covered, dir)
	}
	return found
}

// belongsToOtherSoftware reports whether a package has installed a directory, and root has given nothing in it to the service.
func (s settingsSearch) belongsToOtherSoftware(dir string, content dirContent) bool {
	rest, isInEtc := strings.CutPrefix(dir, s.etc+"/")
	top, _, _ := strings.Cut(rest, "/")
	if top == "opt" { // This directory is meant for software from elsewhere.
		top = rest
	}
	return isInEtc && !content.isAssigned && s.isPackaged(filepath.Join(s.etc, top))
}

// dirContent describes the tree of a directory.
type dirContent struct {
	entries    int
	isAssigned bool   // An entry belongs to the service's own user or group.
	obstacle   string // See SettingsDir.
}

func (c dirContent) isEmpty() bool { return c.entries == 0 && c.obstacle == "" }

// inspect walks a directory with the rights of the service, until it finds an obstacle.
func (s settingsSearch) inspect(root string) (c dirContent) {
	const maxEntries = 200
	const whyDenied = "the service cannot read all of it"
	files := servicefs.ForUser(servicefs.User{Name: s.user.Username})
	for queue := []string{root}; len(queue) > 0; queue = queue[1:] {
		entries, err := files.ReadDir(queue[0])
		if c.entries += len(entries); c.entries > maxEntries || errors.Is(err, servicefs.ErrTooManyEntries) {
			c.obstacle = "it has more files than settings usually have"
			return c
		}
		if err != nil {
			c.obstacle = whyDenied
			return c
		}

		for _, info := range entries {
			path, owner := filepath.Join(queue[0], info.Name()), info.Sys().(*syscall.Stat_t)
			isOwn := strconv.Itoa(int(owner.Uid)) == s.user.Uid
			c.isAssigned = c.isAssigned || s.user.Uid != "0" && (isOwn || strconv.Itoa(int(owner.Gid)) == s.user.Gid && owner.Gid != 0)
			switch {
			case info.IsDir():
				queue = append(queue, path)
			case files.CheckRead(path) != nil && (info.Mode().IsRegular() || info.Mode()&fs.ModeSymlink != 0):
				c.obstacle = whyDenied

			// A file that the service writes would differ again and again, and prevent each planned move.
			case c.obstacle == "" && isOwn && (info.ModTime().After(s.startedAt) || filepath.Ext(path) == ".log"):
				c.obstacle = "the service seems to write there"
			}
		}
	}
	return c
}
