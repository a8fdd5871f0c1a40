package proc

import (
	"os/exec"
	"testing"

	"hacluster/internal/base/testutil"
)

// Processes that FindMarked returns may be killed, so a partial match must not count.
func TestFindMarkedMatchesWholeVariable(t *testing.T) {
	mark := "MARK=" + t.TempDir()
	start := func(variable string) int {
		cmd := exec.CommandContext(t.Context(), "sleep", "60")
		cmd.Env = []string{variable}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() })
		return cmd.Process.Pid
	}
	start("OTHER_" + mark)
	pid := start(mark)
	testutil.Eventually(t, "one process has the mark", func() bool {
		found := FindMarked(mark)
		return len(found) == 1 && found[0].PID == pid
	})
}
