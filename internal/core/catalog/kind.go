package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"
)

// Severity is the urgency of an incident. The values are also valid in PagerDuty.
type Severity string

const (
	Critical Severity = "critical" // Clients are affected, or data is at risk.
	Warning  Severity = "warning"  // No outage is known, but an administrator should act.
	Info     Severity = "info"     // The incident is shown in the status and is not notified.
)

// Rank orders severities. A more urgent severity has a higher rank.
func (s Severity) Rank() int { return slices.Index([]Severity{Info, Warning, Critical}, s) }

// Category is a group of incidents to which a receiver of notifications can subscribe.
type Category string

const (
	CategoryOutage   Category = "outage"   // A group is down or impaired.
	CategoryFailover Category = "failover" // A group has moved because of a failure.
	CategoryResource Category = "resource" // A resource has failed, cannot be stopped or cannot be monitored.
	CategoryStandby  Category = "standby"  // A standby cannot take over.
	CategoryNode     Category = "node"     // A node is down.
	CategoryQuorum   Category = "quorum"   // Quorum is lost or at risk.
	CategoryConflict Category = "conflict" // Another machine uses a virtual IP or the identity of a node.
	CategoryFencing  Category = "fencing"  // Fencing has failed or would fail.
	CategorySystem   Category = "system"   // A node's disk, network or setup needs attention.
)

// Categories returns all categories in documentation order.
func Categories() []Category {
	return []Category{CategoryOutage, CategoryFailover, CategoryResource, CategoryStandby, CategoryNode, CategoryQuorum,
		CategoryConflict, CategoryFencing, CategorySystem}
}

// A Kind is the catalog entry for one kind of incident. To add a kind, declare it with incidentKind and raise an
// incident.Condition with its code. The status, notifications, metrics, `hactl explain` and the manual follow from the
// entry.
type Kind struct {
	Code Code
	// EventID identifies the kind in the Windows event log. It is as stable as the code.
	EventID  uint32
	Severity Severity
	Category Category

	// Description explains in general, without placeholders, when the incident occurs and what it means for clients.
	Description string

	// The following fields are templates. Besides the arguments of the condition, they can use {node}, {group},
	// {resource} and {name} from its subject.

	// Summary and Resolved state in one line that the incident has begun or ended. They start with a lowercase letter
	// and have no final period, because they follow the cluster name in the subject of a notification.
	Summary  string
	Resolved string
	// Cause and Remedy consist of full sentences. A condition that has a cause of its own replaces Cause, and also
	// Remedy if the phrase of that cause has one.
	Cause  string
	Remedy string
	// Hints follows the remedy of an active incident. It consists of optional parts for circumstances that are
	// independent of the cause.
	Hints string

	// RaiseAfter is how long the condition must have lasted before the incident is opened. A condition that does not
	// say when it began counts from the moment when the leader first saw it.
	RaiseAfter time.Duration
	// NotifyAfter is how long an incident must have lasted before a notification is sent. The tracker extends any delay
	// other than zero to the pause that the timing profile tolerates.
	NotifyAfter time.Duration
	// ResolveAfter is how long the condition must be absent before the incident is resolved. This joins the periods of
	// an intermittent problem into one incident.
	ResolveAfter time.Duration
	// WorsensTo is the kind that takes over when the problem gets worse. While such an incident is active for the same
	// subject, this one is not resolved, because that would read as a recovery.
	WorsensTo Code
	// ExpectedInMaintenance means that no notification is sent while maintenance mode covers the subject.
	ExpectedInMaintenance bool
	// IsLocal means that only the status on the affected node shows the incident. It is never recorded or notified.
	IsLocal bool
	// OnWitness means that a witness can have this condition. Other conditions in the report of a witness are ignored.
	OnWitness bool
}

var kinds = map[Code]Kind{}

// incidentKind adds an entry to the catalog and returns its code.
func incidentKind(k Kind) Code {
	if _, exists := kinds[k.Code]; exists {
		panic("catalog: duplicate incident " + k.Code)
	}
	kinds[k.Code] = k
	return k.Code
}

// Kinds returns all kinds of incident, sorted by code.
func Kinds() []Kind {
	var all []Kind
	for _, code := range slices.Sorted(maps.Keys(kinds)) {
		all = append(all, kinds[code])
	}
	return all
}

// unknownEventID is the event ID of incidents that only a later version knows.
const unknownEventID = 999

// Lookup returns the entry for a code. If the code is unknown, as may happen during a rolling upgrade, it returns a
// generic warning and false.
func Lookup(code Code) (Kind, bool) {
	if k, known := kinds[code]; known {
		return k, true
	}
	name := strings.NewReplacer("{", "", "}", "", "[", "", "]", "").Replace(string(code))
	return Kind{
		Code: code, EventID: unknownEventID, Severity: Warning, Category: CategorySystem, NotifyAfter: time.Minute,
		Summary:  "incident " + name + "[[ on {node}]] is open",
		Resolved: "incident " + name + "[[ on {node}]] has ended",
		Cause:    "A node with a later version of had reports an incident that this version does not know.",
		Remedy:   "Run `hactl explain " + name + "` on a node that has the latest version.",
	}, false
}

// Wording is an incident in English.
type Wording struct {
	Summary, Resolved, Cause, Remedy, Hints string
}

// Describe fills in the templates of the kind. cause may be zero. With nil arguments, the placeholders are shown as
// names in capitals, which suits a general description.
func (k Kind) Describe(args Args, cause Message, formatTime TimeFormat) Wording {
	remedy := cmp.Or(cause.Remedy(args, formatTime), expand(k.Remedy, args, formatTime))
	return Wording{
		Summary:  expand(k.Summary, args, formatTime),
		Resolved: expand(k.Resolved, args, formatTime),
		Cause:    cmp.Or(Sentence(cause.Format(formatTime)), expand(k.Cause, args, formatTime)),
		Remedy:   remedy,
		Hints:    expand(k.Hints, args, formatTime),
	}
}

// DescribeNotification states in one sentence when an incident of this kind is notified.
func (k Kind) DescribeNotification() string {
	if k.Severity == Info || k.IsLocal {
		return "Never sent."
	}
	when := "Sent immediately"
	if k.NotifyAfter > 0 {
		when = "Sent after " + timefmt.Setting(k.NotifyAfter) + " at the earliest"
	}
	if k.ExpectedInMaintenance {
		when += ", except in maintenance mode"
	}
	return when + "."
}

// IsFailure reports whether an incident with this code means that something in a group has failed, so that diagnostics
// may exist.
func (c Code) IsFailure() bool {
	switch c {
	case GroupDown, GroupImpaired, GroupFailedOver, StandbyFailed, ResourceRestarted, ResourceBlocked, OptionalResourceDown,
		MoveRolledBack, VIPConflict:
		return true
	}
	return false
}
