package proc

import (
	"strings"
	"testing"
)

// To find the lines of one unit in a large journal takes a processor for seconds: had itself and the services go first.
func TestALongReadHasNoPrecedence(t *testing.T) {
	raised(t)
	said := Output(t.Context(), 4096, "cat", "/proc/self/stat")
	if f := strings.Fields(said[strings.LastIndex(said, ")")+1:]); len(f) < 39 || f[38] != "0" { // proc_pid_stat(5), 41
		t.Errorf("its policy is not the ordinary one: %q", said)
	}
	if got := Output(t.Context(), 4, "echo", "abcdef"); got != "def\n" {
		t.Errorf("%q is not the end", got)
	}
}
