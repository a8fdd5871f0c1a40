package tomcat

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"hacluster/internal/servicefs"
	"hacluster/internal/tomcatlint"
	"hacluster/resources"
)

// sessionPattern matches ENGINE/HOST/APPLICATION/SESSIONS.ser. It is fixed, so that neither Tomcat's configuration nor
// another node can direct the agent to other files.
const sessionPattern = "*/*/*/" + tomcatlint.SessionFile

const maxSessionFiles = 256

var errTooManySessions = fmt.Errorf("the saved sessions exceed the limit of %d MiB or %d files", MaxSessionBytes>>20, maxSessionFiles)

// workDir implements SessionFiles for CATALINA_BASE/work.
type workDir struct {
	files servicefs.FS
	path  string
	owner int
}

// FindSessions describes the sessions of the Tomcat that a unit starts. The result is empty if its directory is unknown.
func FindSessions(unit resources.StartCheck, spec resources.Spec) Sessions {
	in, found := locate(unit, spec)
	if !found {
		return Sessions{}
	}

	// A unit that starts as root may switch to another user, who then owns the work directory.
	w := workDir{files: in.files, path: filepath.Join(in.base, "work"), owner: in.files.UID()}
	if w.owner == os.Geteuid() {
		w.owner = -1
		if info, err := w.files.Stat(w.path); err == nil {
			w.owner = int(info.Sys().(*syscall.Stat_t).Uid)
			w.files = servicefs.ForUser(servicefs.User{Name: strconv.Itoa(w.owner)})
		}
	}
	return Sessions{Storage: tomcatlint.ReadSessionStorage(in.files, in.options), Files: w}
}

func (w workDir) CheckAccess() error {
	if w.files.UID() != w.owner {
		return fmt.Errorf("%s is missing, or its owner is not in /etc/passwd", w.path)
	}
	if errors.Is(unix.Access(w.path, unix.W_OK), unix.EROFS) {
		return fmt.Errorf("%[1]s is read-only for had. Add ReadWritePaths=%[1]s to the unit of had", w.path)
	}
	return nil
}

func (w workDir) Export(out io.Writer) error {
	if err := w.CheckAccess(); err != nil {
		return err
	}
	names, err := w.files.Glob(filepath.Join(w.path, sessionPattern))
	if err != nil {
		return err
	}
	if len(names) > maxSessionFiles {
		return errTooManySessions
	}

	archive, remaining := tar.NewWriter(out), int64(MaxSessionBytes)
	for _, name := range names {
		file, err := w.files.Open(name)
		if err != nil {
			return err
		}
		defer file.Close()
		info, err := file.Stat()
		if err != nil {
			return err
		}
		remaining -= info.Size()
		if remaining < 0 {
			return errTooManySessions
		}

		if err := archive.WriteHeader(&tar.Header{Name: strings.TrimPrefix(name, w.path+"/"), Size: info.Size()}); err != nil {
			return err
		}
		if _, err := io.CopyN(archive, file, info.Size()); err != nil {
			return err
		}
	}
	return archive.Close()
}

func (w workDir) Import(in io.Reader) error {
	if err := w.CheckAccess(); err != nil {
		return err
	}
	archive, remaining := tar.NewReader(in), int64(MaxSessionBytes)
	for count := 1; ; count++ {
		entry, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		matches, _ := filepath.Match(sessionPattern, entry.Name)
		if !matches || !fs.ValidPath(entry.Name) || entry.Typeflag != tar.TypeReg {
			return errors.New("the archive contains a file that is not a session file")
		}
		remaining -= entry.Size
		if remaining < 0 || count > maxSessionFiles {
			return errTooManySessions
		}
		if err := w.files.WriteNew(filepath.Join(w.path, entry.Name), archive); err != nil {
			return err
		}
	}
}

func (w workDir) Remove() error {
	names, err := w.files.Glob(filepath.Join(w.path, sessionPattern))
	for _, name := range names {
		err = errors.Join(err, w.files.Remove(name))
	}
	return err
}
