package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"hacluster/internal/cluster"
	"hacluster/internal/fsutil"
	"hacluster/internal/pki"
)

// A manifest fixes the destinations of an upload, so that no later change of the service's files can redirect it.
type manifest struct {
	Base  string         `json:"base,omitempty"`
	GID   int            `json:"gid"` // for new files; -1 selects the group of the directory
	Files []manifestItem `json:"files"`
}

type manifestItem struct {
	Change
	SHA256 string `json:"sha256"`
}

func (m manifest) changes() (all []Change) {
	for _, f := range m.Files {
		all = append(all, f.Change)
	}
	return all
}

// entries returns the names that a change affects in its directory: the file, and then any unpacked directory.
func (c Change) entries() []string {
	name := filepath.Base(c.Path)
	if c.IsApplication {
		return []string{name, strings.TrimSuffix(name, ".war")}
	}
	return []string{name}
}

// overlaps reports whether the change replaces a path or a directory above it.
func (c Change) overlaps(path string) bool {
	return slices.ContainsFunc(c.entries(), func(name string) bool { return isBeneath(path, filepath.Join(filepath.Dir(c.Path), name)) })
}

func isBeneath(path, dir string) bool {
	rest, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rest)
}

// check carries out Preview and Seal.
func (s Store) check(job Job) ([]Change, error) {
	if err := CheckFiles(job.Files); err != nil {
		return nil, err
	}
	if exists(s.path(job.Upload, previousDir)) {
		return nil, errors.New("the upload has already been installed")
	}
	m := manifest{Base: job.Target.Base, GID: primaryGroup(job.Target.User)}
	needs := map[string]int64{}

	for i, f := range job.Files {
		change, err := job.Target.findDestination(f)
		if err != nil {
			return nil, err
		}
		for _, other := range m.Files {
			if other.overlaps(change.Path) || change.overlaps(other.Path) {
				return nil, refuse("give each file its own destination", "%s and %s would overwrite each other", other.Path, change.Path)
			}
		}
		previousBytes, err := inspect(change)
		if err != nil {
			return nil, err
		}
		change.Existed = previousBytes > 0
		m.Files = append(m.Files, manifestItem{change, f.SHA256})

		unpackedBytes := f.Size // an estimate until the file is here
		if job.Action == Preview {
			needs[s.Dir] += f.Size
		} else if unpackedBytes, err = s.verify(job.Upload, i, f.SHA256, IsWAR(f)); err != nil {
			return nil, fmt.Errorf("checking %s: %w", f.Name, err)
		}
		needs[s.Dir] += previousBytes
		needs[filepath.Dir(change.Path)] += f.Size + unpackedBytes
	}
	if err := checkSpace(needs); err != nil || job.Action == Preview {
		return m.changes(), err
	}

	if err := s.checkKeyPairs(job.Upload, m); err != nil {
		return nil, err
	}

	text, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	return m.changes(), errors.Join(pki.WriteFile(s.path(job.Upload, manifestFile), text), fsutil.SyncDir(s.Dir),
		fsutil.SyncDir(filepath.Dir(s.Dir)))
}

// primaryGroup returns the group ID of an account, or -1 if the account is unknown.
func primaryGroup(name string) int {
	account, err := user.Lookup(name)
	if err != nil {
		account, err = user.LookupId(name)
	}
	if err != nil {
		return -1
	}
	gid, _ := strconv.Atoi(account.Gid)
	return gid
}

// verify compares an uploaded file with its checksum. With asWAR, it also returns the result of CheckWAR.
func (s Store) verify(upload string, file int, checksum string, asWAR bool) (unpackedBytes int64, err error) {
	f, err := os.Open(s.path(upload, strconv.Itoa(file)))
	if err != nil {
		return 0, err
	}
	defer f.Close()

	sum, size, err := Checksum(f)
	if err == nil && sum != checksum {
		err = errors.New("the uploaded file does not match its checksum")
	}
	if err != nil || !asWAR {
		return 0, err
	}
	return CheckWAR(f, size)
}

// findDestination returns where a file belongs, and verifies that the place is in a directory of the resource.
func (t Target) findDestination(f cluster.DeployedFile) (Change, error) {
	path := f.To
	if path == "" {
		path = f.Name
	}
	switch {
	case filepath.IsAbs(path):
	case t.Base == "":
		return Change{}, refuse(`for a Tomcat, set type = "tomcat" and catalina_base in cluster.toml. For another service, use `+
			"--to with an absolute path", "cannot find Tomcat's directory, so the destination of %s is unknown", f.Name)
	case filepath.Ext(path) == ".war" && !strings.Contains(path, "/"):
		if len(t.AppBases) == 0 {
			return Change{}, refuse("check that the service's user can read the file, and that appBase is a plain path",
				"cannot find the appBase in %s/conf/server.xml", t.Base)
		}
		hasApplication := func(dir string) bool {
			return exists(filepath.Join(dir, path)) || exists(filepath.Join(dir, strings.TrimSuffix(path, ".war")))
		}
		path = filepath.Join(t.AppBases[max(0, slices.IndexFunc(t.AppBases, hasApplication))], path)
	default:
		path = filepath.Join(t.Base, path)
	}
	path = filepath.Clean(path)
	if _, err := realDir(path); err == nil && filepath.Ext(path) != ".war" || strings.HasSuffix(f.To, "/") {
		path = filepath.Join(path, f.Name)
	}

	name := filepath.Base(path)
	if strings.Trim(strings.TrimSuffix(name, ".war"), ".") == "" {
		return Change{}, fmt.Errorf("%q is not a valid file name", name)
	}
	if IsWAR(f) && filepath.Ext(name) != ".war" {
		return Change{}, refuse("use --to "+name+".war", "Tomcat would ignore %s, because the name does not end with .war", path)
	}
	for parent := filepath.Dir(path); parent != "/"; parent = filepath.Dir(parent) {
		if exists(parent + ".war") {
			return Change{}, refuse("add the file to the WAR file, or keep it in a directory such as conf or lib",
				"%s is unpacked from a WAR file, and the next deployment would delete the file", parent)
		}
	}

	dir, err := realDir(filepath.Dir(path))
	if errors.Is(err, fs.ErrNotExist) {
		return Change{}, refuse("correct --to, or create the directory on every member", "directory %s does not exist", filepath.Dir(path))
	}
	if err != nil {
		return Change{}, err
	}
	if !t.contains(dir) {
		return Change{}, refuse(fmt.Sprintf("select the resource that uses the file with --resource, or add deploy_dirs = [%q] to this "+
			"resource with `hactl config edit`", dir), "%s is outside the directories of the resource", dir)
	}

	isAppBase := slices.ContainsFunc(t.AppBases, func(appBase string) bool {
		resolved, _ := filepath.EvalSymlinks(appBase)
		return resolved == dir
	})
	isAppBase = isAppBase || filepath.Base(dir) == "webapps" // The server.xml of a container is not visible.
	return Change{Path: filepath.Join(dir, name), IsApplication: isAppBase && filepath.Ext(name) == ".war"}, nil
}

// contains reports whether a directory, given without links, belongs to the resource.
func (t Target) contains(dir string) bool {
	roots := slices.Clone(t.Dirs)
	if t.Base != "" { // Packages link these directories to other places, such as /etc/tomcat10.
		roots = append(roots, t.Base, t.Base+"/conf", t.Base+"/lib", t.Base+"/webapps")
	}
	return slices.ContainsFunc(roots, func(root string) bool {
		resolved, err := realDir(root)
		return err == nil && isBeneath(dir, resolved)
	})
}

// inspect verifies that a destination can be replaced, and returns the size of what is there now.
func inspect(c Change) (bytes int64, err error) {
	dir, err := openDir(filepath.Dir(c.Path))
	if err != nil {
		return 0, err
	}
	defer dir.close()
	if err := unix.Access(dir.path(), unix.W_OK); err != nil {
		return 0, fmt.Errorf("cannot write to %s: %w", filepath.Dir(c.Path), err)
	}

	if file, err := dir.open(filepath.Base(c.Path)); err == nil {
		defer file.close()
		if !file.is(unix.S_IFREG) {
			return 0, refuse("replace it with a regular file, or name the real file with --to", "%s is a symbolic link or another special file", c.Path)
		}
		if errors.Is(unix.Access(file.path(), unix.W_OK), unix.EPERM) {
			return 0, refuse("remove the attribute with `chattr -i`", "%s is immutable", c.Path)
		}
	}
	for _, name := range c.entries() {
		size, err := measure(dir, name, 0)
		if err != nil {
			return 0, describe("checking", c, err)
		}
		bytes += size
	}
	return bytes, nil
}

// checkRestore carries out CheckRestore. The uploaded files are needed too, in case the previous version fails.
func (s Store) checkRestore(job Job, m manifest) error {
	previous, err := newHandle(fsutil.OpenAt(unix.AT_FDCWD, s.path(job.Upload, previousDir), unix.O_PATH))
	if err != nil && job.WasInstalled {
		return errFilesGone
	}
	if err != nil {
		return ignoreMissing(err)
	}
	defer previous.close()

	needs := map[string]int64{}
	for i, f := range m.Files {
		bytes, err := measure(previous, strconv.Itoa(i), 0)
		if err != nil || bytes == 0 || !exists(s.path(job.Upload, strconv.Itoa(i))) {
			return errFilesGone
		}
		if _, err := inspect(f.Change); err != nil {
			return err
		}
		needs[filepath.Dir(f.Path)] += bytes
	}
	return checkSpace(needs)
}

// Destinations returns the paths that a sealed upload changes.
func (s Store) Destinations(upload string) (paths []string) {
	var m manifest
	if CheckUploadID(upload) != nil || readJSON(s.path(upload, manifestFile), &m) != nil {
		return nil
	}
	for _, f := range m.Files {
		for _, name := range f.entries() {
			paths = append(paths, filepath.Join(filepath.Dir(f.Path), name))
		}
	}
	return paths
}
