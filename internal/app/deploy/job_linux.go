package deploy

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
)

// A refusal is an error with a known remedy.
type refusal struct {
	error
	remedy string
}

func refuse(remedy, format string, args ...any) error {
	return refusal{fmt.Errorf(format, args...), remedy}
}

var errFilesGone = refuse("deploy the version that you want with `hactl deploy FILE`", "the files of the deployment are not stored on this node")

// Delegate has another process carry out a job. start must run a process that calls Serve with the given file, and wait
// for its exit. The job and its result are exchanged in runDir, which should not be on a disk that may be full. Calls
// must not overlap.
func Delegate(runDir string, job Job, start func(jobFile string) error) (result Result, err error) {
	// A process that a previous agent has started may still be waiting for the lock. It must not run after this job.
	if err := errors.Join(os.RemoveAll(runDir), os.MkdirAll(runDir, 0o700)); err != nil {
		return result, err
	}
	defer os.RemoveAll(runDir)

	jobFile := filepath.Join(runDir, rand.Text())
	if err := writeJSON(jobFile, job); err != nil {
		return result, err
	}
	if err := start(jobFile); err != nil {
		return result, err
	}
	err = readJSON(jobFile+".result", &result)
	return result, err
}

// Serve waits until no other job runs, and then carries out the job in a file from Delegate, unless it was withdrawn.
func (s Store) Serve(jobFile string) error {
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return err
	}
	lock, err := os.Open(s.Dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return fmt.Errorf("locking %s: %w", s.Dir, err)
	}

	var job Job
	if err := readJSON(jobFile, &job); err != nil {
		return err
	}
	result, err := s.run(job)
	result.KeptDir = s.keptPath(job.Upload)
	if err != nil {
		known, _ := errors.AsType[refusal](err)
		result = Result{Error: text.Abbreviate(err.Error(), 500), Remedy: known.remedy, LacksUpload: errors.Is(err, errFilesGone)}
	}
	if errors.Is(err, servicefs.ErrUntrustedLink) {
		result.Remedy = "if you created the link, set catalina_base in cluster.toml to the real directory, or name the real " +
			"directory in deploy_dirs and in --to"
	}
	return writeJSON(jobFile+".result", result)
}

func (s Store) run(job Job) (Result, error) {
	if err := CheckUploadID(job.Upload); err != nil {
		return Result{}, err
	}
	if job.Sync != nil {
		return s.runSync(job)
	}
	if job.Action == Preview || job.Action == Seal {
		return s.check(job)
	}

	m, err := s.readManifest(job.Upload)
	if err != nil {
		return Result{}, err
	}
	switch job.Action {
	case CheckRestore:
		return s.checkRestore(job, m)
	case Export:
		return s.export(job, m)
	case Adopt:
		err = s.adopt(job, m)
	case Install:
		if err = s.keepReplaced(job.Upload, m.listSettings()); err == nil {
			err = s.install(job.Upload, m)
		}
	case Restore:
		err = s.restore(job.Upload, m)
	case Revert:
		err = s.revert(job.Upload, m)
	default:
		err = fmt.Errorf("unknown action %q", job.Action)
	}
	return Result{Changes: m.changes()}, err
}

func readJSON(file string, v any) error {
	content, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return json.Unmarshal(content, v)
}

func writeJSON(file string, v any) error {
	content, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return os.WriteFile(file, content, 0o600)
}
