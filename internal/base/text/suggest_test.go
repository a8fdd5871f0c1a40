package text

import "testing"

func TestClosestMatch(t *testing.T) {
	groups := []string{"web", "idm", "shop-frontend"}
	for word, want := range map[string]string{
		"idn": "idm", "IDM": "idm", "wbe": "web", "shop-fronted": "shop-frontend", "mail": "", "": "", "x": "",
	} {
		if got := ClosestMatch(word, groups); got != want {
			t.Errorf("%q: got %q, want %q", word, got, want)
		}
	}
}
