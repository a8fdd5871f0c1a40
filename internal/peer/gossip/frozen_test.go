package gossip

import (
	"testing"

	"hacluster/test/frozen"
)

func TestFrozenFormats(t *testing.T) {
	frozen.JSON[metadata](t, "gossip-metadata")
}
