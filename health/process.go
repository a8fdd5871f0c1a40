package health

import (
	"errors"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/servicefs"
)

// KindProcess checks whether a process is running.
const KindProcess Kind = "process"

var processType = Type{
	Kind:   KindProcess,
	Source: FromSystem,
	Keys: []schema.Key{
		{Name: "pid_file", Type: schema.AbsolutePath, Example: `"/run/app.pid"`,
			Doc: "Absolute path of a file that contains the process ID. Set `pid_file`, `process` or both."},
		{Name: "process", Type: schema.String, Example: `"java"`,
			Doc: "Name of the process as shown in `/proc/PID/comm`. If `pid_file` is also set, both must match."},
	},
	SettingsHint: "settings",
	Level:        LooksAlive,
	Fall:         1,
	Rise:         1,
	Parse:        parseProcess,
	NewCheck:     newProcessCheck,
}

func parseProcess(t *schema.Table, s *Spec, _ string) {
	s.PIDFile = t.AbsolutePath("pid_file")
	s.Process = t.Str("process", "")
	if !t.Has("pid_file") && s.Process == "" {
		t.Errorf("process", "set pid_file, process or both; with both, the process name guards against a reused PID",
			"a process probe needs pid_file or process")
	}
}

// pidFileRewriteDelay is how long a service may take between truncating its PID file and writing it.
const pidFileRewriteDelay = 20 * time.Millisecond

// readPID returns the process ID in a PID file. If there is none, it returns 0 and the observation to report.
func readPID(path string) (int, Observation) {
	b, err := readSmallFile(path)
	if err == nil && len(b) == 0 {
		time.Sleep(pidFileRewriteDelay)
		b, err = readSmallFile(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return 0, observef(Fail, "PID file %s does not exist", path)
	}
	if err != nil {
		return 0, observef(Skip, "failed to read the PID file: %v", err)
	}
	pid, err := parsePID(b)
	if err != nil {
		return 0, observef(Fail, "PID file %s is invalid: %v", path, err)
	}
	return pid, Observation{}
}

// readSmallFile reads at most 4 KiB of a regular file.
func readSmallFile(path string) ([]byte, error) {
	return servicefs.FS{}.ReadFile(path, 4<<10)
}

// parsePID parses the first line of a PID file, which must be a positive number.
func parsePID(b []byte) (int, error) {
	line, _, _ := strings.Cut(string(b), "\n")
	pid, err := strconv.ParseInt(strings.TrimSpace(line), 10, 32)
	if err != nil || pid < 1 {
		// Do not quote the content: the service may have replaced the file with a link to one that only root
		// can read.
		return 0, errors.New("the first line is not a process ID")
	}
	return int(pid), nil
}
