package agent

import (
	"testing"

	"hacluster/test/frozen"
	"hacluster/test/frozen/frozenrpc"
)

func TestFrozenFormats(t *testing.T) {
	frozen.JSON[checkpoint](t, "file-followed")
	frozen.JSON[absenceRecord](t, "file-absences")
	frozenrpc.Check(t, filesRPC)
	frozenrpc.Check(t, driftRPC)
	frozenrpc.Check(t, dataSearchRPC)
	frozenrpc.Check(t, relayRPC)
	frozenrpc.Check(t, quorumAlertRPC)
	frozenrpc.Check(t, ownerMACsRPC)
	frozenrpc.Check(t, mayStopRPC)
	frozenrpc.Check(t, tomcatFactsRPC)
	frozenrpc.Check(t, dependenciesRPC)
	frozenrpc.Check(t, servicePortsRPC)
	frozenrpc.Check(t, sessionRPC)
	frozenrpc.Check(t, signOutRPC)
}
