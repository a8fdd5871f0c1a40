package notify

import (
	"testing"

	"hacluster/test/frozen"
)

func TestFrozenFormats(t *testing.T) {
	frozen.JSON[quorumLoss](t, "file-quorum-alert")
}
