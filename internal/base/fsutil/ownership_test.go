package fsutil

import "testing"

func TestServiceTrustsOnlyFilesOfAdministrators(t *testing.T) {
	for o, trusted := range map[Ownership]bool{
		{OwnerSID: sidSystem}:                             true,
		{OwnerSID: sidAdministrators}:                     true,
		{OwnerSID: sidAdministrators, ReparsePoint: true}: false,
		{OwnerSID: "S-1-5-21-1-2-3-1001"}:                 false,
		{OwnerSID: "S-1-5-32-545"}:                        false, // Users
		{}:                                                false,
	} {
		if err := o.Check(sidSystem); (err == nil) != trusted {
			t.Errorf("%+v: got %v, want trusted = %t", o, err, trusted)
		}
	}
}
