//go:build linux

package mirror

import (
	"testing"

	"hacluster/test/frozen"
	"hacluster/test/frozen/frozenrpc"
)

func TestFrozenFormats(t *testing.T) {
	frozen.JSON[record](t, "file-mirror-record")
	frozen.JSON[offer](t, "mirror-offer")
	frozen.JSON[answer](t, "mirror-answer")
	frozen.JSON[label](t, "mirror-label")
	frozenrpc.Check(t, CheckRPC)
}
