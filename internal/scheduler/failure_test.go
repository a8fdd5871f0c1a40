package scheduler

import (
	"strings"
	"testing"
)

// Each move would restart the working service, which takes Tomcat a minute.
func TestOnlineAlternativePreventsRepeatedFailover(t *testing.T) {
	w := newFakeCluster(t)
	w.play(`nodes n1 n2
group web preferred=n1
resource web a exclusive
resource web b exclusive
resource web ip address either=a,b
config
run 1s
broken n1 web b
broken n2 web b
fail n1 web b
run 5m`)
	if epoch := w.state.Groups["web"].Epoch; epoch < 2 || epoch > 3 {
		t.Errorf("%d owners:\n%.3000s", epoch, strings.Join(w.out, "\n"))
	}
}
