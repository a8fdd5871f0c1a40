package scheduler

import "testing"

func TestGroupIsMarkedDownOnlyInLastingOutage(t *testing.T) {
	w := newFakeCluster(t)
	for _, step := range []struct {
		play string
		want bool
	}{
		{coldPair + "maintenance on\nfail n1 job app\nrun 500ms", false},
		{"run 1s", true},
		{"maintenance off\nrun 5s", false},
	} {
		w.play(step.play)
		if got := w.state.IsGroupDown("job"); got != step.want {
			t.Errorf("after %q: down is %t", step.play, got)
		}
	}
}
