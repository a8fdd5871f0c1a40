package localsock

import (
	"testing"
	"time"
)

// TestAClientOfTheFormerAgentStays: a command keeps its end of a connection while somebody selects text in its window.
// Windows then keeps the agent's end too, after the agent was killed. The next agent must not wait for the command: its
// lease would end. Wine forgets the agent's end, so here it is that of a listener which never accepts.
func TestAClientOfTheFormerAgentStays(t *testing.T) {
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
