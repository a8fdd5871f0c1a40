package resources

import (
	"strings"

	"hacluster/internal/base/schema"
)

// KindWindowsService is a Windows service. Spec.Unit is its service name, not its display name, and
// Spec.Start holds its start parameters.
const KindWindowsService Kind = "windows-service"

var windowsServiceType = Type{
	Kind: KindWindowsService,
	Keys: []schema.Key{
		{Name: "unit", Type: schema.NonEmptyString, Required: true, Example: `"Tomcat10"`,
			Doc: `Name of the Windows service as Get-Service shows it, such as "Tomcat10".`},
		{Name: "start", Type: schema.Arguments, Example: `["--verbose"]`,
			Doc: "Start parameters of the Windows service."},
		exclusiveKey,
	},
	Parse: func(t *schema.Table, s *Spec) {
		const hint = `set the service name, such as "Tomcat10"; Get-Service lists the names`
		s.Unit, _ = t.RequiredStr("unit", hint)
		if strings.ContainsAny(s.Unit, "/\\\x00\n") { // CreateService refuses slashes.
			t.Errorf("unit", hint, "%s is not a valid Windows service name", schema.FormatValue(s.Unit))
		}
		s.Start = t.Arguments("start", `["first", "second"]`)
	},
}
