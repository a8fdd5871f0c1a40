package resources

import "hacluster/internal/base/schema"

// KindShared refers to a unit that a resource of another group starts and stops. It restricts its own group
// to nodes on which the unit runs.
const KindShared Kind = "shared"

var sharedType = Type{
	Kind: KindShared,
	Keys: []schema.Key{
		{Name: "unit", Type: schema.NonEmptyString, Required: true, Example: `"apache2.service"`,
			Doc: "Name of a systemd unit that a resource of another group starts and stops."},
	},
	Parse: func(t *schema.Table, s *Spec) { s.Unit = t.Unit("unit", "") },
}
