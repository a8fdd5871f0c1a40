package appdata

import (
	"testing"

	"hacluster/test/frozen"
)

func TestFrozenFormats(t *testing.T) { frozen.JSON[storedFindings](t, "file-found-data") }
