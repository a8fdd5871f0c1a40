package catalog

var NodeReverted = incidentKind(Kind{
	Code: "node-reverted", EventID: 2020, Severity: Info, Category: CategoryNode,
	Description: "A node has started with an older cluster state than it had before, because it was reverted to a snapshot " +
		"or restored from a backup. It receives the current state automatically. The incident is shown for 10 minutes.",
	Summary:  "node {name} was reverted to an earlier state, and has received the current cluster state",
	Resolved: "node {name} has the current cluster state",
	Cause:    "The disk of {name} was probably reverted to a snapshot or restored from a backup.",
	Remedy: "The cluster needs no action. If you have deployed the application since the snapshot, deploy it on {name} " +
		"again.",
})

var HistoryDiverged = incidentKind(Kind{
	Code: "history-diverged", EventID: 2021, Severity: Critical, Category: CategoryConflict,
	Description: "A member was reverted to a snapshot, and made decisions before it could compare its state with another " +
		"node. The two states cannot be merged. The groups run on one side only. On the other side, had has stopped.",
	Summary:  "node {name} has another cluster state than {kept}, and must rejoin",
	Resolved: "node {name} has the current cluster state",
	Cause: "A member was reverted to a snapshot and continued from there. The cluster keeps the state of {kept}, and had has " +
		"stopped on {name}. Changes that only {name} has stored are not in effect.",
	Remedy: "Run `hactl node rejoin` on {name}. Then check with `hactl config show` that your latest changes are present.",
})
