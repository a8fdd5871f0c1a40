package resources

import "hacluster/internal/base/schema"

// KindScript is a service with commands for start, stop and status.
const KindScript Kind = "script"

var scriptType = Type{
	Kind: KindScript,
	Keys: []schema.Key{
		{Name: "start", Type: schema.Command, Required: true, Example: `["/opt/app/control", "start"]`,
			Doc: "Program and arguments that start the service."},
		{Name: "stop", Type: schema.Command, Required: true, Example: `["/opt/app/control", "stop"]`,
			Doc: "Program and arguments that stop the service."},
		{Name: "status", Type: schema.Command, Required: true, Example: `["/opt/app/control", "status"]`,
			Doc: "Program and arguments that check the service. Exit code 0 means running, and 3 or 7 means stopped."},
		dirKey,
		envKey,
		userKey,
		exclusiveKey,
	},
	TrackedByName: true,
	Calls:         CallPolicy{TimesOutStart: true},
	Parse: func(t *schema.Table, s *Spec) {
		s.parseExecSettings(t)
		s.Start = t.RequiredCommand("start")
		s.Stop = t.RequiredCommand("stop")
		s.Status = t.RequiredCommand("status")
	},
}
