package api_test

import (
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// Responses share memory with the replicated state, which must not get any text.
func TestWithTextsFillsCopiesOnly(t *testing.T) {
	m := catalog.New(catalog.NodeIsDrained, "node", "n2")
	type response struct {
		Reason *cluster.Reason
		Groups map[string]cluster.GroupState
		Other  any
	}
	in := response{
		Reason: &cluster.Reason{Message: m, Evidence: []catalog.Message{m}, Rejected: []cluster.Rejected{{Why: m}}},
		Groups: map[string]cluster.GroupState{"web": {Recovery: cluster.Recovery{}.WithFailure("n1", cluster.Failure{Why: m})}},
		Other:  m,
	}
	messages := func(r response) []catalog.Message {
		return []catalog.Message{r.Reason.Message, r.Reason.Evidence[0], r.Reason.Rejected[0].Why,
			r.Groups["web"].Recovery.Failures["n1"].Why, r.Other.(catalog.Message)}
	}
	out := api.WithTexts(in).(response)
	for i, got := range messages(out) {
		if got.Text != m.String() || !got.Equal(m) {
			t.Errorf("message %d of the copy is %#v", i, got)
		}
	}
	for i, got := range messages(in) {
		if got.Text != "" {
			t.Errorf("message %d of the original has the text %q", i, got.Text)
		}
	}
	if why := out.Groups["web"].Why.Message; !why.IsZero() {
		t.Errorf("an empty message became %#v", why)
	}
}
