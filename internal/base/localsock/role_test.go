package localsock

import "testing"

func TestRoleIncludes(t *testing.T) {
	for i, r := range Roles {
		for j, needed := range Roles {
			if r.Includes(needed) != (i >= j) {
				t.Errorf("%s where %s is needed: %t", r, needed, r.Includes(needed))
			}
		}
		if r.Includes("") || Role("").Includes(r) || Role("king").Includes(r) {
			t.Errorf("an unknown role counts as %s", r)
		}
	}
}
