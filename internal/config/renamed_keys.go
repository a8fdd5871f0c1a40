package config

// renamedKeys maps the dotted name that a key of cluster.toml had in version 1 to its current name. An old name
// is rejected with an error that gives the new name.
var renamedKeys = map[string]string{
	"kernel_lease":                     "lease_enforcement",
	"timing_override.patient_lease":    "extended_lease",
	"timing_override.longest_lease":    "max_lease",
	"timing_override.suspect":          "suspect_after",
	"notify.leaderless_after":          "quorum_alert_delay",
	"balancer.sessions":                "drain_session_timeout",
	"balancer.quiet":                   "drain_idle_timeout",
	"balancer.requests":                "drain_request_timeout",
	"balancer.busy":                    "drain_max_requests",
	"group.files.except":               "exclude",
	"group.files.differ":               "must_differ",
	"group.files.require":              "require_match",
	"group.resource.stop_budget":       "kill_timeout",
	"group.resource.tickle":            "reset_connections",
	"group.resource.probe.want_header": "expect_header",
}
