package diagnostics

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/testutil"
	"hacluster/resources"
)

func startProcess(t *testing.T, name string, args ...string) int {
	t.Helper()
	cmd := exec.Command(name, args...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	return cmd.Process.Pid
}

func TestReportsAreWrittenWithinLimits(t *testing.T) {
	dataDir := t.TempDir()
	room := true
	c := NewCollector(dataDir, nil, func(string) bool { return !room }, nil, slog.New(slog.DiscardHandler))
	s := resources.Spec{Kind: resources.KindProcess, Group: "web", Name: "app", StateDir: t.TempDir(),
		Env: map[string]string{"KEY": "s3cret"}}
	log := "key s3cret -DdbPassword=geheim\n"
	if err := os.WriteFile(filepath.Join(s.StateDir, "app.log"), []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(c.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for i := range maxFiles + 3 {
		if err := os.WriteFile(filepath.Join(c.dir, fmt.Sprintf("20260101-%06d-x-y.txt", i)), []byte("old"),
			0o600); err != nil {
			t.Fatal(err)
		}
	}
	pid, found := startProcess(t, "sleep", "60"), ""
	if err := unix.Kill(pid, unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	for st, err := proc.ReadStat(pid); st.State != 'T'; st, err = proc.ReadStat(pid) {
		if err != nil {
			t.Fatal(err)
		}
	}
	file := c.Examine(t.Context(), s, pid, func(f string) { found = f })
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"app of group web was not responding", "Likely cause: the process was stopped",
		"process " + fmt.Sprint(pid) + " (sleep)", "key $KEY -DdbPassword=(hidden)", "meminfo: MemTotal"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%q is missing in\n%s", want, text)
		}
	}
	if found != "the process was stopped by a signal or a debugger" {
		t.Errorf("found %q", found)
	}
	all, _ := filepath.Glob(filepath.Join(c.dir, "*"))
	if len(all) != maxFiles || !slices.Contains(all, file) {
		t.Errorf("kept %d files, at most %d: %v", len(all), maxFiles, all)
	}
	if newest := LatestReports(dataDir, len(text)+3); len(newest) != 2 || newest[filepath.Base(file)] != string(text) {
		t.Errorf("the newest are %d files", len(newest))
	}
	if cut := LatestReports(dataDir, 100)[filepath.Base(file)]; len(cut) != 100 || !strings.HasSuffix(cut, truncationNote) {
		t.Errorf("of a file that is too large: %q", cut)
	}
	c.Discard(file)
	if _, err := os.Stat(file); err == nil {
		t.Error("it is not forgotten")
	}
	room = false
	small, err := os.ReadFile(c.Examine(t.Context(), s, pid, func(string) {}))
	if err != nil || len(small) > 300 || !strings.Contains(string(small), "the disk is almost full") {
		t.Errorf("on a disk without room: %s, %v", small, err)
	}
	if got := c.Examine(t.Context(), s, 1<<30, func(string) { t.Error("told") }); got != "" {
		t.Errorf("of a process that has ended: %s", got)
	}
}

func TestOutOfMemoryOfEarlierProcessIsIgnored(t *testing.T) {
	s := resources.Spec{Kind: resources.KindProcess, Group: "web", Name: "app", StateDir: t.TempDir()}
	log := time.Now().Add(-5*time.Minute).Format(time.TimeOnly) + " java.lang.OutOfMemoryError: Java heap space\n"
	if err := os.WriteFile(filepath.Join(s.StateDir, "app.log"), []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	c := NewCollector(t.TempDir(), nil, func(string) bool { return false }, nil, slog.New(slog.DiscardHandler))
	c.Examine(t.Context(), s, startProcess(t, "sleep", "60"), func(found string) {
		if found != "" {
			t.Errorf("found %q", found)
		}
	})
}

func TestReadLogsStripsNULBytes(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "app.log"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteString(strings.Repeat("\x00", 1000) + "no database"); err != nil {
		t.Fatal(err)
	}
	logs, ended := logFiles{{name: "app.log", file: f}}, 1<<30
	defer logs.close()
	_, parts := new(collection).readLogs(t.Context(), []int{ended}, &logs, 1)
	if text := parts[len(parts)-1]; !strings.HasSuffix(text, "\nno database\n") {
		t.Errorf("%q", text)
	}
}

func TestReadReportCannotEscapeDirectory(t *testing.T) {
	dataDir := t.TempDir()
	for name, text := range map[string]string{"secret": "s3cret", "evidence/a.txt": "stuck\xff"} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dataDir, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dataDir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("../secret", filepath.Join(dataDir, "evidence/link")); err != nil {
		t.Fatal(err)
	}
	if text, err := readReport(dataDir, "a.txt"); text != "stuck\uFFFD" || err != nil {
		t.Errorf("%q, %v", text, err)
	}
	for _, file := range []string{"../secret", "link", filepath.Join(dataDir, "secret"), "", "missing.txt"} {
		if text, err := readReport(dataDir, file); text != "" || err == nil {
			t.Errorf("%q: %q, %v", file, text, err)
		}
	}
}

func TestOnlyWritingMovesTheWritePositions(t *testing.T) {
	const size = 3 << 20
	script := fmt.Sprintf(`exec 3>"$0" 4<"$0"; head -c %d /dev/zero >&3; cat <&4 >/dev/null; touch "$0.done"; exec sleep 60`, size)
	dump := filepath.Join(t.TempDir(), "any name")
	pid := startProcess(t, "sh", "-c", script, dump)
	testutil.Eventually(t, "the file is written and read", func() bool {
		_, err := os.Stat(dump + ".done")
		return err == nil
	})
	if got := sumWritePositions([]int{pid}); got != size {
		t.Errorf("got %d bytes, want %d", got, size)
	}
}

func TestReportHasNoSessionIDsAndOptions(t *testing.T) {
	const log = `INFO [main] VersionLoggerListener.log Command line argument: -Dldap.bind=two s3cr3t words
INFO [main] VersionLoggerListener.log Command line argument: -Dcatalina.base=/var/lib/tomcat10
NOTE: Picked up JDK_JAVA_OPTIONS: -Djava.io.tmpdir=/tmp -Dsmtp.login=s3cr3t
WARNING Session [8F1C0A7E55D24B6C9A3E71B2D0C4F688.tomcat1] has expired
	- waiting to lock <0x0000000712345678>
`
	dataDir := t.TempDir()
	collector := &Collector{dir: reportDir(dataDir), isDiskFull: func(string) bool { return false }}
	report := &collection{file: filepath.Join(collector.dir, "new.txt")}
	report.addSection("log", log)
	if err := errors.Join(collector.save(report), os.WriteFile(filepath.Join(collector.dir, "old.txt"), []byte(log), 0o600)); err != nil {
		t.Fatal(err)
	}

	saved, _ := os.ReadFile(report.file)
	ofEarlierVersion, _ := readReport(dataDir, "old.txt")
	for _, text := range []string{string(saved), ofEarlierVersion} {
		if strings.Contains(text, "s3cr3t") || strings.Contains(text, "8F1C0A7E") {
			t.Errorf("the report has a secret:\n%s", text)
		}
		for _, needed := range []string{"-Dldap.bind=", "/var/lib/tomcat10", "tmpdir=/tmp", "0x0000000712345678"} {
			if !strings.Contains(text, needed) {
				t.Errorf("the report lacks %s:\n%s", needed, text)
			}
		}
	}
}
