package localsock

import (
	"testing"
	"time"
)

// A console program is suspended, with its connection open, while the user selects text in its window.
// Windows then keeps the server end even after the agent is killed. The next agent must not wait for it, or
// its lease would expire. Wine discards the server end, so this test uses a listener that never accepts
// instead.
func TestListenIgnoresClientOfPreviousAgent(t *testing.T) {
	path, _ := listen(t)
	dial(t, path)
	began := time.Now()
	next, err := Listen(path)
	if err != nil {
		t.Fatalf("after %v: %v", time.Since(began), err)
	}
	defer next.Close()
	dial(t, path)
	if took := time.Since(began); took > time.Second/2 {
		t.Errorf("the next agent listened after %v", took)
	}
}
