package transport

import (
	"testing"

	"hacluster/test/frozen"
)

func TestFrozenFormats(t *testing.T) {
	frozen.JSON[frame](t, "transport-frame")
}
