//go:build integration

package diagnostics

import (
	"bufio"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// Only a JVM that could deliver a thread dump and does not is evidence of a hang.
func TestInspectionOfRealJVM(t *testing.T) {
	if _, err := exec.LookPath("javac"); err != nil {
		t.Skip("needs a JDK")
	}
	dir := t.TempDir()
	if out, err := exec.Command("javac", "-d", dir, "testdata/Server.java").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	const disableAttach = "-XX:+DisableAttachMechanism"
	optionsFile := filepath.Join(dir, "options")
	if err := os.WriteFile(optionsFile, []byte(disableAttach), 0o600); err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		options []string
		want    reconcile.ThreadActivity
	}{
		"defaults":                     {nil, reconcile.ThreadsBusy},
		"no signal handlers":           {[]string{"-Xrs"}, reconcile.ThreadsBusy},
		"no attach, from a file":       {[]string{"@" + optionsFile}, reconcile.ThreadsHidden},
		"no attach and no counters":    {[]string{disableAttach, "-XX:-UsePerfData"}, reconcile.ThreadsHidden},
		"the library of OpenJ9 mapped": {[]string{"-Dmap=" + filepath.Join(dir, "libj9vm29.so")}, reconcile.ThreadsHidden},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.Command("java", append(c.options, "-cp", dir, "Server")...)
			stdin, _ := cmd.StdinPipe()
			stdout, _ := cmd.StdoutPipe()
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
			output := bufio.NewReader(stdout)
			if line, err := output.ReadString('\n'); line != "ready\n" {
				t.Fatalf("got %q, %v", line, err)
			}
			collector := NewCollector(t.TempDir(), nil, nil, nil, slog.New(slog.DiscardHandler))
			inspect := func() reconcile.ThreadActivity {
				return collector.Inspect(t.Context(), resources.Spec{Kind: resources.KindProcess}, cmd.Process.Pid, nil).Threads
			}

			if got := inspect(); got != c.want {
				t.Errorf("the threads are %q, want %q", got, c.want)
			}

			_ = cmd.Process.Signal(syscall.SIGSTOP)
			testutil.Eventually(t, "the JVM is stopped", func() bool {
				st, _ := proc.ReadStat(cmd.Process.Pid)
				return st.State == 'T'
			})
			if got := inspect(); got != reconcile.ThreadsHalted {
				t.Errorf("the threads of a stopped JVM are %q", got)
			}
			_ = cmd.Process.Signal(syscall.SIGCONT)

			// A signal would have ended the JVM, or made it print a dump.
			stdin.Close()
			if printed, _ := io.ReadAll(output); len(printed) > 0 || cmd.Wait() != nil {
				t.Errorf("the JVM has printed %d bytes, and ended with %s", len(printed), cmd.ProcessState)
			}
		})
	}
}
