package catalog

// These incidents occur only on Linux nodes. They share the event IDs of incidents_node.go.

var UnitInvalid = incidentKind(Kind{
	Code: "unit-invalid", EventID: 3312, Severity: Warning, Category: CategorySystem,
	Description: "systemd cannot load the unit of a resource, usually because of an error in the unit file.",
	Summary:     "systemd cannot load unit {name} on {node}",
	Resolved:    "unit {name} no longer fails to load on {node}",
	Cause:       "The load state of the unit is {state}.[[ Error: {error}.]]",
	Remedy:      "Run `systemctl status {name}` on {node}, correct the unit file and run `systemctl daemon-reload`.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var UnitTriggered = incidentKind(Kind{
	Code: "unit-triggered", EventID: 3314, Severity: Warning, Category: CategorySystem,
	Description: "A socket, timer or path unit can start a unit that the cluster manages. The service could then " +
		"run on a node that does not own its group.",
	Summary:  "unit {name} can be started outside the control of the cluster on {node}",
	Resolved: "unit {name} can no longer be triggered on {node}",
	Cause:    "The unit is triggered by {triggers}.",
	Remedy: "While the service is not running on {node}, run `systemctl disable --now {triggers}` there. Stopping a socket unit can " +
		"also stop its service.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var UnitRestartsItself = incidentKind(Kind{
	Code: "unit-restarts-itself", EventID: 3315, Severity: Warning, Category: CategorySystem,
	Description: "A unit has a Restart= setting that had could not override. systemd could restart the service " +
		"after the cluster has moved it to another node.",
	Summary:  "systemd restarts unit {name} outside the control of the cluster on {node}",
	Resolved: "systemd no longer restarts unit {name} on {node}",
	Cause:    "The unit has Restart={restart}. Only the cluster should restart the service.",
	Remedy: "On {node}, [[remove Restart= from {overrides}]][[write the two lines [Service] and Restart=no to " +
		"{drop_in}]]. Then run `systemctl daemon-reload`.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var UnitOneshot = incidentKind(Kind{
	Code: "unit-oneshot", EventID: 3316, Severity: Warning, Category: CategorySystem,
	Description: "A unit with Type=oneshot becomes inactive as soon as its command has finished. The cluster treats " +
		"that as a failure.",
	Summary:  "unit {name} on {node} does not stay active after it starts",
	Resolved: "the RemainAfterExit problem of unit {name} on {node} has ended",
	Cause: "The unit has Type=oneshot without RemainAfterExit=yes, so it counts as failed when its command " +
		"finishes.",
	Remedy:      "Run `systemctl edit {name}` on {node} and add RemainAfterExit=yes under [Service].",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime,
})

var UnitIsAlias = incidentKind(Kind{
	Code: "unit-is-alias", EventID: 3318, Severity: Warning, Category: CategorySystem,
	Description: "A resource refers to a unit by an alias. `systemctl disable` can remove aliases, and the cluster " +
		"could then no longer find the unit.",
	Summary:     "resource {resource} refers to unit {name} by an alias on {node}",
	Resolved:    "resource {resource} no longer refers to unit {name} by an alias on {node}",
	Cause:       "The name {alias} is an alias, which `systemctl disable` may remove.",
	Remedy:      "Set unit = \"{name}\" for resource {resource} with `hactl config edit`.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime,
})

var ServiceOutsideUnit = incidentKind(Kind{
	Code: "service-outside-unit", EventID: 3320, Severity: Warning, Category: CategorySystem,
	Description: "The processes of an exclusive service run outside its systemd unit. The cluster cannot kill them when the lease " +
		"expires, so the service could run on two nodes (split brain). If it is safe to run two instances, you can set exclusive = " +
		"false for the resource instead.",
	Summary:  "the service of unit {name} runs outside that unit on {node}",
	Resolved: "the service of unit {name} no longer runs outside that unit on {node}",
	Cause: "[[The unit starts the service with `{launcher}`.]][[The unit seems to have started the service in " +
		"the login session {session}.]] The cluster cannot kill the service, so it could run on two nodes.",
	Remedy: "Run the service directly in the unit, and use User= instead of su, runuser or sudo. For Docker or Podman, create the " +
		"container with --cgroup-parent and set the key cgroup.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime,
})

// CheckUnitInvalid is a failed readiness check of a standby.
var CheckUnitInvalid = phraseWithRemedy("check-unit-invalid",
	"systemd cannot load the unit {unit}[[: {error}]]",
	"Run `systemctl status {unit}` on {node} and correct the unit file.")
