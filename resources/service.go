package resources

import (
	"strings"

	"hacluster/internal/schema"
)

// KindWindowsService is a service of Windows. Its unit is the service name, not the display name, and start has the
// parameters that it gets when it is started.
const KindWindowsService Kind = "windows-service"

var serviceType = Type{Kind: KindWindowsService, Keys: []string{"unit", "start", "exclusive"},
	Required: []string{"unit"},
	Parse: func(t *schema.Table, s *Spec) {
		const hint = `name the service, like "Tomcat10": Get-Service shows the names`
		s.Unit, _ = t.RequiredStr("unit", hint)
		if strings.ContainsAny(s.Unit, "/\\\x00\n") { // CreateService refuses slashes
			t.Errorf("unit", hint, "%s is not the name of a service", schema.FormatValue(s.Unit))
		}
		s.Start = t.Arguments("start", `["first", "second"]`)
	}}
