package installation

import (
	"errors"
	"io/fs"
	"os/user"
	"path/filepath"
	"slices"
	"sync"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/shell"
)

// errNotFollowed means that a script sources or tests a file that is not opened.
var errNotFollowed = errors.New("the file is not opened")

// scriptFiles opens what a start script sources or tests, as far as the scripts before may name it.
type scriptFiles struct {
	in      *Installation
	opened  []string // The first is the script itself.
	missing []string // The script has tested for these files, perhaps to source them.

	readMounts func() []proc.Mount
}

func (s *scriptFiles) mayOpen(path string) bool {
	if s.in.Kind == Apache { // Apache's variables select the keys of root.
		return s.in.mayName("/", path)
	}
	return path == s.opened[0] || s.in.mayName(path, s.opened...)
}

// ReadFile implements shell.Files.
func (s *scriptFiles) ReadFile(path string, limit int64) ([]byte, error) {
	if !s.mayOpen(path) || path != s.opened[0] && isSystemFile(path) {
		return nil, errNotFollowed
	}
	if !slices.Contains(s.opened, path) {
		s.opened = append(s.opened, path)
	}
	return s.in.Files.ReadFile(path, limit)
}

// Stat implements shell.Files. Scripts also test for data directories, which may be on a share that hangs.
func (s *scriptFiles) Stat(path string) (fs.FileInfo, error) {
	if !s.mayOpen(path) || isOnShare(path, s.readMounts()) {
		return nil, errNotFollowed
	}
	info, err := s.in.Files.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		s.missing = append(s.missing, path)
	}
	return info, err
}

// readScript applies a shell script to Env. It returns the script and those that it sources, all of which can choose paths.
func (in *Installation) readScript(script string) []string {
	files := &scriptFiles{in: in, opened: []string{script}, readMounts: sync.OnceValue(readOwnMounts)}
	result := shell.Read(files, script, in.Env)
	in.Env = result.Variables

	for path, err := range result.Problems { // order-free: fills a map
		why := "the script cannot be read"
		switch {
		case path != script && isSystemFile(path):
			continue
		case errors.Is(err, errNotFollowed):
			why = whyUntrusted
		case errors.Is(err, shell.ErrSyntax), slices.Contains([]error{shell.ErrTooLarge, shell.ErrTooComplex, shell.ErrHiddenCommand}, err):
			why = err.Error()
		}
		in.omit(filesNamedIn(path), why)
	}

	isNamedByRoot := areRootsAlone(slices.Concat(in.Origins, files.opened[:1]))
	for _, path := range files.opened[1:] {
		in.addNamedFile(path, NamedFile{IsNamedByRoot: isNamedByRoot, IsSetting: true, isReadAtStart: true})
		isNamedByRoot = isNamedByRoot && servicefs.IsRootsAlone(path)
	}

	// A sync must be able to bring a script that this member lacks.
	for _, path := range files.missing {
		in.addNamedFile(path, NamedFile{IsNamedByRoot: isNamedByRoot})
	}
	return files.opened
}

// findStartAccount returns the account that runs the service, or nil if a command that root runs may change to any user.
func (in Installation) findStartAccount(program string) *user.User {
	name := in.User.Name
	if in.User.IsRoot() {
		if !slices.Contains([]string{"java", "catalina.sh", "startup.sh"}, filepath.Base(program)) {
			return nil
		}
		name = "0"
	}
	account, err := user.Lookup(name)
	if err != nil {
		account, _ = user.LookupId(name)
	}
	return account
}
