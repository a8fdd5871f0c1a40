package identity

import (
	"path/filepath"
	"testing"

	"hacluster/test/frozen"
)

func TestFrozenIdentity(t *testing.T) {
	current := identityFile{Format: currentFormat, Node: frozen.Sample[Identity]()}
	frozen.Value(t, "file-identity", current, func(data []byte) (any, error) {
		dir := t.TempDir()
		frozen.WriteFile(t, filepath.Join(dir, "identity.json"), data)
		id, err := Load(dir)
		return identityFile{Format: currentFormat, Node: id}, err
	})
}

func TestFrozenFormats(t *testing.T) {
	frozen.JSON[Bootstrap](t, "file-bootstrap")
	frozen.JSON[Copy](t, "file-copy")
	frozen.JSON[Peers](t, "file-peers")
}
