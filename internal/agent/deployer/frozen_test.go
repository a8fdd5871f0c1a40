package deployer

import (
	"testing"

	"hacluster/test/frozen/frozenrpc"
)

func TestFrozenFormats(t *testing.T) {
	frozenrpc.Check(t, checkRPC)
	frozenrpc.Check(t, offerRPC)
	frozenrpc.Check(t, checkSyncRPC)
	frozenrpc.Check(t, sendSyncRPC)
	frozenrpc.Check(t, storeRPC)
}
