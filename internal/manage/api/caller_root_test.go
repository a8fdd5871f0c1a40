package api

import (
	"net/http/httptest"
	"testing"
)

func TestOnlyMembersVouchForRoot(t *testing.T) {
	for name, c := range map[string]struct {
		from   Caller
		header string
		want   bool
	}{
		"a member for root":        {Caller{Node: "n1", IsRoot: true}, "true", true},
		"a member for an operator": {Caller{Node: "n1", IsRoot: true}, "", false},
		"a witness":                {Caller{Node: "w", IsRoot: true, Witness: true}, "true", false},
		"an operator":              {Caller{}, "true", false},
	} {
		r := httptest.NewRequestWithContext(WithCaller(t.Context(), c.from), "GET", "/", nil)
		r.Header.Set(forwardedHeader, "n1")
		r.Header.Set(rootHeader, c.header)
		if got := CallerIsRoot(new(Server).contextForForwarded(r)); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
