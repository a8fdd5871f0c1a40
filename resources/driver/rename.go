package driver

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/resources"
)

// Rename moves the files that track a running process, script or OCF agent to the resource's new name. Other
// kinds have no such files.
func Rename(old, new resources.Spec) error {
	switch old.Kind {
	case resources.KindProcess:
		return renamePIDFile(old, new)
	case resources.KindScript, resources.KindOCF:
		from, to := runMarkerFor(old.RunDir, old.Group, old.Name), runMarkerFor(new.RunDir, new.Group, new.Name)
		err := errors.Join(to.Update(from.IsSet()), from.Update(false), scriptMark(old).swap(scriptMark(new)))
		if old.Kind == resources.KindOCF {
			err = errors.Join(err, ocfInstanceName(old).swap(ocfInstanceName(new)))
		}
		return err
	default:
		return nil
	}
}

func renamePIDFile(old, new resources.Spec) error {
	from := filepath.Join(old.StateDir, old.Name+".pid")
	b, err := fsutil.ReadFile(from)
	if isMissingOrEmpty(b, err) {
		return nil // The program was not started.
	}
	if err != nil {
		return fmt.Errorf("reading the PID file: %w", err)
	}
	r, err := parseRecord(b)
	if err != nil {
		return fmt.Errorf("reading PID file %s: %w", from, err)
	}
	r.Group, r.Resource = new.Group, new.Name
	if err := os.MkdirAll(new.StateDir, 0o755); err != nil {
		return fmt.Errorf("writing the PID file: %w", err)
	}
	if err := (&pidFile{Dir: new.StateDir, Resource: new.Name}).Write(r); err != nil {
		return err
	}
	return fsutil.Remove(from)
}

// stableName is a name by which the operating system knows a running service, and which must therefore
// survive a rename of the resource.
type stableName struct {
	file    string // stores the name after a rename; if empty, nothing is stored
	initial string // applies until the first rename
}

// ocfInstanceName returns the name of an OCF resource in systemd and in its OCF agent, which may use it for
// files and containers.
func ocfInstanceName(s resources.Spec) stableName {
	return stableName{
		file: filepath.Join(s.StateDir, s.Name+".instance"),
		// Replacing the hyphens keeps db-prod/app distinct from db/prod-app.
		initial: strings.ReplaceAll(s.Group, "-", "_") + "-" + s.Name,
	}
}

// scriptMark returns the variable that identifies the processes of a script. Its file is in RunDir, because a
// kill reads it and must not wait for a disk.
func scriptMark(s resources.Spec) stableName {
	id := stableName{initial: (&pidFile{Dir: s.StateDir, Resource: s.Name}).ProgramMark()}
	if s.RunDir != "" {
		id.file = filepath.Join(s.RunDir, s.Group, s.Name+".home")
	}
	return id
}

func (id stableName) String() string {
	if b, err := os.ReadFile(id.file); err == nil && len(b) > 0 {
		return string(b)
	}
	return id.initial
}

// swap exchanges two names. Copying would not be enough, because a new resource may reuse the old name of a
// renamed resource.
func (id stableName) swap(other stableName) error {
	mine, theirs := id.String(), other.String()
	return errors.Join(other.set(mine), id.set(theirs))
}

func (id stableName) set(name string) error {
	if id.file == "" {
		return nil
	}
	return errors.Join(os.MkdirAll(filepath.Dir(id.file), 0o755), os.WriteFile(id.file, []byte(name), 0o644))
}
