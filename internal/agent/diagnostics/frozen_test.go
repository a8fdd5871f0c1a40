package diagnostics

import (
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/test/frozen"
	"hacluster/test/frozen/frozenrpc"
)

func TestFrozenFormats(t *testing.T) {
	frozen.JSON[[]cluster.Pause](t, "file-pauses")
	frozenrpc.Check(t, latencyRPC)
	frozenrpc.Check(t, reportRPC)
	frozenrpc.Check(t, excerptRPC)
	frozenrpc.Check(t, recentErrorsRPC)
}
