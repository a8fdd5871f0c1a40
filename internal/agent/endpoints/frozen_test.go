package endpoints

import (
	"testing"

	"hacluster/test/frozen"
)

func TestFrozenFormats(t *testing.T) { frozen.JSON[storedCounts](t, "file-dependency-connections") }
