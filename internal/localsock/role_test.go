package localsock

import "testing"

func TestWhatARoleMay(t *testing.T) {
	for i, r := range Roles {
		for j, needed := range Roles {
			if r.May(needed) != (i >= j) {
				t.Errorf("%s where %s is needed: %t", r, needed, r.May(needed))
			}
		}
		if r.May("") || Role("").May(r) || Role("king").May(r) {
			t.Errorf("an unknown role counts as %s", r)
		}
	}
}
