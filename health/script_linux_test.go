package health

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/testutil"
)

func shell(text string) []string { return []string{"/bin/sh", "-c", text} }

// runScriptCheck runs a script that prints something first. If the timeout expires before the shell got that far, as it
// can on a loaded machine, the timeout is doubled.
func runScriptCheck(t *testing.T, s Spec) Result {
	t.Helper()
	for ; 0 < s.Timeout && s.Timeout < longTimeout; s.Timeout *= 2 {
		r := runCheck(t, s)
		tooShort := strings.HasSuffix(r.Detail, "no output") || strings.HasSuffix(r.Detail, "deadline exceeded")
		if !tooShort {
			return r
		}
	}
	return runCheck(t, s)
}

func TestScript(t *testing.T) {
	tests := []struct {
		name    string
		command []string
		timeout time.Duration
		want    Outcome
		detail  string
	}{
		{"exit 0 passes with the first line", shell("echo 'OK - fine | a=1'; echo more"), 0, Pass, "OK - fine"},
		{"exit 1 fails", shell("echo down; exit 1"), 0, Fail, "exit code 1: down"},
		{"any other exit code fails", shell("echo odd >&2; exit 77"), 0, Fail, "exit code 77: odd"},
		{"exit 1 of a Nagios plugin warns", shell("echo WARNING; exit 1"), 0, Warn, "WARNING"},
		{"exit 2 of a Nagios plugin fails", shell("echo CRITICAL; exit 2"), 0, Fail, "CRITICAL"},
		{"exit 3 of a Nagios plugin is skipped", shell("echo UNKNOWN; exit 3"), 0, Skip, "UNKNOWN"},
		{"a script that is missing is skipped", []string{"/no/such/script"}, 0, Skip, "the probe is misconfigured"},
		{"a missing command is skipped", shell("curll http://127.0.0.1/"), 0, Skip,
			"the probe is misconfigured: exit code 127"},
		{"a script that is killed is skipped", shell("kill -9 $$"), 0, Skip, "did not exit normally"},
		{"a script that sleeps times out", shell("echo begun; sleep 60"), shortTimeout, Timeout, "begun"},
		{"a script that ignores TERM times out", shell("trap '' TERM; echo begun; while :; do sleep 1; done"),
			shortTimeout, Timeout, "begun"},
		{"endless output is bounded and times out", shell("exec yes"), shortTimeout, Timeout, "so far: y"},
		{"much output does not block the script", shell("head -c 1000000 /dev/zero | tr '\\0' x; exit 0"), 0, Pass, "xxx"},
		{"a child that holds the pipe is not waited for", shell("echo quick; sleep 60 & exit 0"), 0, Pass, "quick"},
		{"a detached child is not waited for", shell("echo quick; setsid sleep 30 & sleep 0.1; exit 0"), 0, Pass, "quick"},
		{"the agent's environment stays out", shell(`echo "[$HAD_SECRET]"`), 0, Pass, "[]"},
	}
	t.Setenv("HAD_SECRET", "secret")
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := runScriptCheck(t, Spec{Kind: KindScript, Command: tt.command, Timeout: tt.timeout,
				Nagios: strings.Contains(tt.name, "Nagios")})
			expect(t, r, tt.want, tt.detail)
			if broken := strings.Contains(tt.detail, "misconfigured"); r.Broken != broken {
				t.Errorf("broken: got %v, want %v", r.Broken, broken)
			}
			if tt.timeout == 0 && r.Latency > 15*time.Second {
				t.Errorf("took %v", r.Latency)
			}
		})
	}
}

func TestScriptLeavesNoProcesses(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"at its timeout":   "sleep 600 & echo $! $$; sleep 600",
		"at a normal exit": "sleep 600 & echo $! $$; exit 0",
	} {
		t.Run(name, func(t *testing.T) {
			r := runScriptCheck(t, Spec{Kind: KindScript, Command: shell(text), Timeout: 3 * time.Second})
			detail := r.Detail[strings.LastIndex(r.Detail, ":")+1:]
			pids := strings.Fields(detail)
			if len(pids) != 2 {
				t.Fatalf("got %q, want two process ids", r.Detail)
			}
			for _, p := range pids {
				pid, err := strconv.Atoi(p)
				if err != nil {
					t.Fatal(err)
				}
				// Reaping the grandchild is up to init, so a zombie counts as gone.
				testutil.Eventually(t, "process "+p+" to be gone", func() bool {
					st, err := proc.ReadStat(pid)
					return err != nil || st.Dead()
				})
			}
			self, _ := strconv.Atoi(pids[1])
			if _, err := proc.ReadStat(self); err == nil {
				t.Errorf("the script itself (%d) was not reaped", self)
			}
		})
	}
}
