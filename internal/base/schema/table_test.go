package schema

import (
	"maps"
	"testing"
)

func TestEqualTables(t *testing.T) {
	const one = `group = [{ name = "same", a = 1 }, { name = "changed", resource = [{ address = "x" }] }]`
	other := `future = true
[[group]]
a = 1 # a comment
name = "same"
[[group]]
name = "changed"
resource = [{ address = "y" }]
[[group]]
name = "new"`
	if got := EqualTables("group", one, other); !maps.Equal(got, map[string]bool{"same": true}) {
		t.Error(got)
	}
	if got := EqualTables("group", "", other); len(got) > 0 {
		t.Errorf("without a former text: %v", got)
	}
}
