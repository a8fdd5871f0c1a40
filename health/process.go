package health

import (
	"errors"
	"io"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/fsutil"
	"hacluster/internal/proc"
	"hacluster/internal/schema"
)

// KindProcess checks whether a process runs.
const KindProcess Kind = "process"

var processType = Type{Kind: KindProcess, Keys: []string{"pid_file", "process"}, SettingsHint: "settings",
	Level: LooksAlive, Fall: 1, Rise: 1, Source: FromSystem, NewCheck: newProcessCheck,
	Parse: func(t *schema.Table, s *Spec, _ string) {
		s.PIDFile = schema.Absolute(t, "pid_file")
		s.Process = t.Str("process", "")
		if !t.Has("pid_file") && s.Process == "" {
			t.Errorf("process", "write one of the two, or both: the name then guards against a recycled process id",
				"a process probe needs pid_file or process")
		}
	}}

func matchesProcessName(actual, want string) bool {
	return actual == want[:min(len(want), proc.MaxNameLength)]
}

// pidFileRewriteDelay is how long a service may take from emptying its pid file to writing it.
const pidFileRewriteDelay = 20 * time.Millisecond

// readPID returns the process that a pid file names; 0: none, and the answer says why.
func readPID(path string) (int, Observation) {
	b, err := readSmallFile(path)
	if err == nil && len(b) == 0 {
		time.Sleep(pidFileRewriteDelay)
		b, err = readSmallFile(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return 0, observef(Fail, "pid file %s is not there", path)
	}
	if err != nil {
		return 0, observef(Skip, "reading the pid file: %v", err)
	}
	pid, err := parsePID(b)
	if err != nil {
		return 0, observef(Fail, "pid file %s: %v", path, err)
	}
	return pid, Observation{}
}

// readSmallFile reads at most 4 KiB of a regular file.
func readSmallFile(path string) ([]byte, error) {
	f, err := fsutil.OpenRegular(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, 4<<10))
}

// parsePID reads a pid file: the first line, a number above 0.
func parsePID(b []byte) (int, error) {
	line, _, _ := strings.Cut(string(b), "\n")
	pid, err := strconv.ParseInt(strings.TrimSpace(line), 10, 32)
	if err != nil || pid < 1 {
		// Not quoted: the service may have made it a link to a file that only root can read.
		return 0, errors.New("no process id in its first line")
	}
	return int(pid), nil
}
