package members

import (
	"testing"

	"hacluster/test/frozen"
	"hacluster/test/frozen/frozenrpc"
)

func TestFrozenFormats(t *testing.T) {
	frozen.JSON[keyring](t, "file-pending-keys")
	frozenrpc.Check(t, originalRPC)
	frozenrpc.Check(t, linksRPC)
	frozenrpc.Check(t, helloRPC)
	frozenrpc.Check(t, addressesRPC)
	frozenrpc.Check(t, keysRPC)
}
