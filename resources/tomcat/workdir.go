package tomcat

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
)

// sessionPattern matches ENGINE/HOST/APPLICATION/SESSIONS.ser, which is a file's name in the archive and its default place
// beneath CATALINA_BASE/work. Neither Tomcat's configuration nor another node can select a file with another name.
const sessionPattern = "*/*/*/" + installation.SessionFile

const maxSessionFiles = 256

var errTooManySessions = fmt.Errorf("the saved sessions exceed the limit of %d MiB or %d files", MaxSessionBytes>>20, maxSessionFiles)

// workDir implements SessionFiles.
type workDir struct {
	files servicefs.FS
	path  string                     // CATALINA_BASE/work
	apps  []installation.Application // those whose work directory may be used

	refusal error // why the sessions must not be copied, or nil
}

// FindSessions describes the sessions of an installation. The result is empty unless it is a Tomcat.
func FindSessions(in installation.Installation) Sessions {
	if in.Kind != installation.Tomcat {
		return Sessions{}
	}

	w := workDir{path: filepath.Join(in.Base, "work")}

	// An application can choose its work directory. Unless the unit names the user, that choice must not lead out of
	// CATALINA_BASE/work.
	storage := installation.CombinedStorage(in.Applications)
	for _, app := range in.Applications {
		isAllowed := app.WorkDir != "" && in.Files.Within(w.path).CheckInclude(app.WorkDir) == nil
		//safeguard:foreign-work-directory
		if isAllowed {
			w.apps = append(w.apps, app)
		} else if app.Sessions == installation.StorageSaved {
			storage = installation.StorageLocal
		}
	}

	w.chooseAccess(in)

	usesStore := func(app installation.Application) bool { return app.Sessions == installation.StorageExternal }
	return Sessions{Storage: storage, Files: w, MayNotSave: in.UnawaitedStop != "",
		ReceiverPort: installation.ReceiverPort(in.Applications), Version: in.TomcatVersion(),
		MembershipTimeout:  installation.MembershipTimeout(in.Applications),
		StoresBesideOthers: len(in.Applications) > 1 && slices.ContainsFunc(in.Applications, usesStore)}
}

func (w workDir) CheckAccess() error {
	if w.refusal != nil {
		return w.refusal
	}
	if _, err := w.files.Stat(w.path); err != nil && !servicefs.IsMissing(err) {
		return err
	}
	return nil
}

// archiveName returns the name of an application's sessions in the archive.
func archiveName(app installation.Application) string {
	return path.Join(app.AppBase.Engine, app.AppBase.Host, app.Name, installation.SessionFile)
}

// list returns the paths of the session files by their names in the archive.
func (w workDir) list() (map[string]string, error) {
	// A deployment may have removed the application that has saved a file.
	found, err := w.files.Glob(filepath.Join(w.path, sessionPattern))
	paths := map[string]string{}
	for _, file := range found {
		paths[filepath.ToSlash(strings.TrimPrefix(file, w.path+string(filepath.Separator)))] = file
	}

	for _, app := range w.apps {
		file := filepath.Join(app.WorkDir, installation.SessionFile)
		delete(paths, archiveName(app)) // A file in the default place is outdated if the application has another place.
		if _, err := w.files.Stat(file); !servicefs.IsMissing(err) {
			paths[archiveName(app)] = file
		}
	}
	return paths, err
}

// destination returns where this member's Tomcat loads a file of the archive. If a deployment has replaced a numbered WAR
// file, the latest version gets the sessions.
func (w workDir) destination(name string) string {
	hostDir, appName := path.Split(path.Dir(name))
	contextPath, _ := installation.ParseName(appName)

	file, latest := filepath.Join(w.path, name), ""
	for _, app := range w.apps {
		own := filepath.Join(app.WorkDir, installation.SessionFile)
		if archiveName(app) == name {
			return own
		}
		isOtherVersion := strings.HasPrefix(archiveName(app), hostDir) && app.ContextPath == contextPath
		if isOtherVersion && app.Version >= latest {
			file, latest = own, app.Version
		}
	}
	return file
}

func (w workDir) Export(out io.Writer) error {
	if err := w.CheckAccess(); err != nil {
		return err
	}
	paths, err := w.list()
	if err != nil {
		return err
	}
	if len(paths) > maxSessionFiles {
		return errTooManySessions
	}

	archive, remaining := tar.NewWriter(out), int64(MaxSessionBytes)
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		file, err := w.files.Open(paths[name])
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

		if err := archive.WriteHeader(&tar.Header{Name: name, Size: info.Size()}); err != nil {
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

		// On Windows, Localize also rejects backslashes, data streams and the names of devices.
		_, err = filepath.Localize(entry.Name)
		matches, _ := path.Match(sessionPattern, entry.Name)
		if !matches || err != nil || entry.Typeflag != tar.TypeReg {
			return errors.New("the archive contains a file that is not a session file")
		}
		remaining -= entry.Size
		if remaining < 0 || count > maxSessionFiles {
			return errTooManySessions
		}

		// The versions of an application are sorted, so the latest version replaces others that have the same destination.
		file := w.destination(entry.Name)
		_ = w.files.Remove(file) // WriteNew fails if the file remains.
		if err := w.files.WriteNew(file, archive); err != nil {
			return err
		}
	}
}

func (w workDir) Remove() error {
	paths, err := w.list()
	for _, file := range slices.Sorted(maps.Values(paths)) {
		// Two names can lead to one file, as when they differ only in case on Windows.
		if removeErr := w.files.Remove(file); !errors.Is(removeErr, fs.ErrNotExist) {
			err = errors.Join(err, removeErr)
		}
	}
	return err
}
