package catalog

import "time"

// This file has the incidents about directories with data that cluster.toml does not declare. The argument "local" lists
// those on a local disk, "unpacked" those in an unpacked WAR file, and "network" those on a file server. "examples" names one
// file of each, by which an administrator can judge the finding.

const moveUnpackedRemedy = "[[First make the application store the files of {unpacked} outside its own directory, because a new WAR " +
	"file deletes them. ]]"

const declareDataRemedy = moveUnpackedRemedy +
	"If users need the files, run `hactl group data {group} --mirrored DIR`, so that the cluster copies them to a cold standby. " +
	"If the directory is a share that all members mount, run `hactl group data {group} --shared DIR` instead. A hot standby needs such a share. " +
	"Only if each member can create these files again, run `hactl group data {group} --local DIR`. " +
	"See \"Your application's files\" in the manual."

var DataUndeclared = incidentKind(Kind{
	Code: "data-undeclared", EventID: 1130, Severity: Warning, Category: CategorySystem,
	Description: "A service seems to keep data, such as uploads, in a directory that is not in `mirrored_data`, `shared_data` or " +
		"`local_data`. The cluster does not copy these files. Planned moves are refused, unless the directory is on a file " +
		"server, or is evidently a cache, a search index, thumbnails or a dump. A failover is still possible. The incident ends " +
		"when the directory is declared or its files are removed.",
	Summary:  "group {group} has data on {node} that is not protected",
	Resolved: "group {group} has no known undeclared data on {node} any more",
	Cause: "The service uses a directory that is not declared as mirrored, shared or local.[[ The files in {local} do not move with the group.]]" +
		"[[ The search has found, for example, {examples}.]]" +
		"[[ The cluster does not check that all members have mounted {network}.]]",
	Remedy: declareDataRemedy,
	// A restarted agent reports its directories only after it has loaded the configuration.
	ResolveAfter: 10 * time.Second,
})

var DataLeftBehind = incidentKind(Kind{
	Code: "data-left-behind", EventID: 1131, Severity: Warning, Category: CategoryFailover,
	Description: "A group has moved away from a node that has undeclared data on its local disk. The incident ends when the group " +
		"returns, the directory is declared, or its files are removed. The cluster never merges the files. A switchover to the " +
		"previous owner makes its files available again, but not those that the new owner has stored since.",
	Summary:      "group {group} has moved to {to}, but its data in {local} stayed on {node}",
	Resolved:     "group {group} has returned to {node}, or its data on that node was declared or removed",
	Cause:        "The service on {to} does not have these files, and stores new files on its own disk.[[ The files include {examples}.]]",
	Remedy:       "Keep the files of both nodes. " + declareDataRemedy,
	ResolveAfter: 10 * time.Second,
})

var DataStaysOnNode = phraseWithRemedy("data-stays-on-node",
	"group {group} has data that is not protected[[. The files in {local} stay on {node} when the group moves]][[. The files include {examples}]]"+
		"[[. The cluster does not check that all members have mounted {network}]]", declareDataRemedy)

var (
	NodeHasUndeclaredData = phraseWithRemedy("node-has-undeclared-data",
		"the files in {dirs}[[, such as {examples},]] are on the local disk of {from}, and are not declared as mirrored, shared or local[[. In addition, {details}]]",
		moveUnpackedRemedy+
			"[[To let the files follow the group, run `hactl group data {group} {mirrored_args}`, and wait for the first copy. ]]"+
			"To use a file server, copy the files to a share, mount it at the same path on all members, and run `hactl group data {group} {shared_args}`. "+
			"Only if each member can create these files again, run `hactl group data {group} {local_args}` instead.")
	MoveLeavesData = phrase("move-leaves-data", "the users of group {group} would lose data, because {details}")
)

// NewDataWarning returns the warning of a planned move, given the arguments of a DataUndeclared incident.
func NewDataWarning(group, node string, found Args) Message {
	return New(DataStaysOnNode, "group", group, "node", node, "local", found["local"], "unpacked", found["unpacked"],
		"network", found["network"], "examples", found["examples"])
}
