package drift

import (
	"testing"

	"hacluster/test/frozen"
)

func TestFrozenFormats(t *testing.T) { frozen.JSON[historyFile](t, "file-file-history") }
