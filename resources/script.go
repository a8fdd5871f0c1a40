package resources

import "hacluster/internal/schema"

// KindScript is a service with commands for start, stop and status.
const KindScript Kind = "script"

var scriptType = Type{
	Kind:          KindScript,
	Keys:          []string{"start", "stop", "status", "dir", "env", "user", "exclusive"},
	Required:      []string{"start", "stop", "status"},
	TrackedByName: true,
	Calls:         CallPolicy{TimesOutStart: true},
	Parse: func(t *schema.Table, s *Spec) {
		s.parseExecSettings(t)
		s.Start = t.RequiredCommand("start")
		s.Stop = t.RequiredCommand("stop")
		s.Status = t.RequiredCommand("status")
	},
}
