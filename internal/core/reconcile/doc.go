// Package reconcile decides what a node does with its resources. It has three layers:
//
//   - [Reconciler] runs one pass of the node's reconcile loop. It replaces resources after a configuration change and
//     calls PlanGroups for the rest.
//   - [PlanGroups] compares the replicated state with what runs on the node. It returns the actions to start, the
//     epochs to release and the report for the leader.
//   - [Machine] tracks a single resource. It turns actions into driver calls, and derives the resource's state from
//     status reports and probe results.
//
// The package is pure: it has no goroutines, does no I/O and reads no clock. The agent (internal/agent/runner), the
// simulator (test/sim) and the forecast (internal/manage/forecast) supply the events and carry out the decisions. All times
// are on the node's own boot-time clock unless they are described as wall-clock times.
package reconcile
