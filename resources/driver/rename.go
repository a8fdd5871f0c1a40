package driver

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"hacluster/internal/fsutil"
	"hacluster/resources"
)

// Rename makes a running resource known under its new name: a process, which is found by its record, and a script, of
// which a file says that it may run.
func Rename(old, new resources.Spec) error {
	switch old.Kind {
	case resources.KindProcess:
	case resources.KindScript, resources.KindOCF:
		from, to := MarkOf(old.RunDir, old.Group, old.Name), MarkOf(new.RunDir, new.Group, new.Name)
		err := errors.Join(to.Note(from.Set()), from.Note(false), home(old).exchange(home(new)))
		if old.Kind == resources.KindOCF {
			err = errors.Join(err, instance(old).exchange(instance(new)))
		}
		return err
	default:
		return nil
	}
	from := filepath.Join(old.StateDir, old.Name+".pid")
	b, err := fsutil.ReadFile(from)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(b) == 0 {
		return nil // nothing was started
	}
	if err != nil {
		return fmt.Errorf("reading the pid file: %w", err)
	}
	r, err := Parse(b)
	if err != nil {
		return fmt.Errorf("reading pid file %s: %w", from, err)
	}
	r.Group, r.Resource = new.Group, new.Name
	if err := os.MkdirAll(new.StateDir, 0o755); err != nil {
		return fmt.Errorf("writing the pid file: %w", err)
	}
	if err := (&File{Dir: new.StateDir, Resource: new.Name}).Write(r); err != nil {
		return err
	}
	return fsutil.Remove(from)
}

// identity is a name that the operating system knows a service by. So it stays with a resource that is renamed.
type identity struct {
	file  string // holds it after a rename; empty: there is no place for it
	first string // until then
}

// instance names an OCF resource to its agent, which may have files and containers of that name, and to systemd.
func instance(s resources.Spec) identity {
	return identity{filepath.Join(s.StateDir, s.Name+".instance"),
		strings.ReplaceAll(s.Group, "-", "_") + "-" + s.Name} // db-prod/app is not db/prod-app
}

// home is in the environment of everything that the start command of a script starts, and of nothing else. Its file is
// not on a disk: a kill reads it.
func home(s resources.Spec) identity {
	id := identity{first: (&File{Dir: s.StateDir, Resource: s.Name}).Home()}
	if s.RunDir != "" {
		id.file = filepath.Join(s.RunDir, s.Group, s.Name+".home")
	}
	return id
}

// ScriptMark is the NAME=VALUE in the environment of all that the start command of a script has started.
func ScriptMark(s resources.Spec) string { return home(s).String() }

func (id identity) String() string {
	if b, err := os.ReadFile(id.file); err == nil && len(b) > 0 {
		return string(b)
	}
	return id.first
}

// exchange gives each the name of the other: a new resource may get the former name of a renamed one.
func (id identity) exchange(other identity) error {
	mine, theirs := id.String(), other.String()
	return errors.Join(other.set(mine), id.set(theirs))
}

func (id identity) set(name string) error {
	if id.file == "" {
		return nil
	}
	return errors.Join(os.MkdirAll(filepath.Dir(id.file), 0o755), os.WriteFile(id.file, []byte(name), 0o644))
}
