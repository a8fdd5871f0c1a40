package health

import (
	"fmt"
	"syscall"
	"testing"
)

// The owner has lost its default route: that is what a ping is there to find.
func TestAPingWithoutARouteFails(t *testing.T) {
	for err, want := range map[syscall.Errno]Outcome{syscall.ENETUNREACH: Fail, syscall.EPERM: Skip} {
		if got := classifyPingError(fmt.Errorf("connecting: %w", err)); got.Outcome != want {
			t.Errorf("%v: %+v", err, got)
		}
	}
}
