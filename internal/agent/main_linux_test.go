//go:build integration

package agent

import (
	"log/slog"
	"os"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"hacluster/internal/testutil"
)

func TestMain(m *testing.M) {
	testutil.IsolateNetwork()
	// memberlist does not wait for its probes when it shuts down. Each one exits after its own timeout.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).triggerFunc"))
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
