package agent

import (
	"testing"

	"go.uber.org/goleak"

	"hacluster/internal/testutil"
)

func TestMain(m *testing.M) {
	testutil.IsolateNetwork()
	// memberlist does not join its probes at the end; each ends with its own timeout.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).triggerFunc"))
}

// needNetwork skips where a test cannot have a network namespace of its own.
func needNetwork(t *testing.T) {
	t.Helper()
	testutil.RequireIsolatedNetwork(t)
}
