package resources

import "hacluster/internal/schema"

// KindShared is a unit that a resource of another group starts, stops and restarts. The group that has it is only where
// the unit serves.
const KindShared Kind = "shared"

var sharedType = Type{Kind: KindShared, Keys: []string{"unit"}, Required: []string{"unit"},
	Parse: func(t *schema.Table, s *Spec) { s.Unit = t.Unit("unit", "") }}
