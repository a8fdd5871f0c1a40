//go:build integration

package agent

import (
	"log/slog"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"hacluster/internal/base/testutil"
)

func TestMain(m *testing.M) {
	raisePriority()
	testutil.IsolateNetwork()
	// memberlist does not wait for its probes when it shuts down. Each one exits after its own timeout.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).triggerFunc"))
}

// raisePriority keeps compilers and other tests from starving the agents. A real agent has real-time priority for the
// same reason. The nice value belongs to a thread, so this must precede IsolateNetwork: the process that it starts
// from this thread inherits the value for all of its threads.
func raisePriority() {
	runtime.LockOSThread()
	_ = syscall.Setpriority(syscall.PRIO_PROCESS, 0, -10) // fails without root, and then the tests are skipped
}

// testLog writes to the test's log. It discards output during cleanup unless HAD_TEST_LOG is set.
type testLog struct{ t testing.TB }

func (l testLog) Write(b []byte) (int, error) {
	if l.t.Context().Err() == nil || os.Getenv("HAD_TEST_LOG") != "" {
		l.t.Log(strings.TrimSuffix(string(b), "\n"))
	}
	return len(b), nil
}

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }
