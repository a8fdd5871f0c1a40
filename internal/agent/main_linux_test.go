package agent

import (
	"testing"

	"go.uber.org/goleak"

	"hacluster/internal/testutil"
)

func TestMain(m *testing.M) {
	testutil.IsolateNetwork()
	// memberlist does not wait for its probes when it shuts down. Each one exits after its own timeout.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).triggerFunc"))
}

// needNetwork skips the test unless the process has its own network namespace.
func needNetwork(t *testing.T) {
	t.Helper()
	testutil.RequireIsolatedNetwork(t)
}
