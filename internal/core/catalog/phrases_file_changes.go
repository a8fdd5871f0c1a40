package catalog

import (
	"maps"
	"slices"
)

// These phrases take the place of the advice to copy a newer file. cluster.CopyAdvice chooses one and sets its arguments.

const (
	changedFiles = "{changed}[[ and {changed_more} more]], {changed_how:or=changed} only on {changed_on}" +
		"[[, {changed_lead} before the failure]]"

	restartFirstRemedy = "[[The service on {restart_on} has not loaded this change yet, so a copy could bring a mistake to both members. " +
		"First run `hactl resource restart {restart_first} --node {restart_on}`, and check that the service works. ]]" +
		"[[The Apache on {reload_on} has not loaded this change yet, so a copy could bring a mistake to both members. " +
		"First reload Apache there, and check that the reload succeeds. ]]"
)

var (
	ChangeNotLoaded = phraseWithRemedy("change-not-loaded",
		"the service still uses its previous files", restartFirstRemedy)
	ChangeUntested = phraseWithRemedy("change-untested",
		"[[{details}; ]]group {group} does not work on {node} now[[, and these files differ there: {files}]][[ and {more} more]]",
		"Do not copy these files until the group works on {node}.")
	ChangeSuspected = phraseWithRemedy("change-suspected",
		"[[{details}; ]]the service has not worked with "+changedFiles,
		"[[First try to connect from a client. If that works, the change has locked out only the other nodes: allow their requests on "+
			"{admit_on}. ]]"+
			"[[If this change is the cause, undo it: `hactl sync --from {unchanged_on} {undo_paths}`. ]]"+
			"[[If this change is the cause, copy the files from {undo_listed} with the command that `hactl config drift` shows. ]]"+
			"[[The command moves all users to {undo_moves_to}. ]][[{undo_keeps_on} keeps a copy of its changed files. ]]"+
			"[[If this change is the cause, undo the change on {undo_manually}; {unchanged_on} has the previous version. ]]"+
			"[[If this change is the cause, restore the mode and the owner on {undo_access}; {unchanged_on} has the previous ones. ]]"+
			"[[If this change is the cause, move the new file out of the way on {undo_addition}. ]]"+
			"[[If the new version has migrated a database, the version on {undo_application} may not fit it. ]]"+
			"[[The certificate on {undo_key} expires at {undo_expiry:time}. ]]"+
			"[[If you need the new key or certificate, correct it on {changed_on} instead, and then copy it to {undo_key}. ]]"+
			"[[Do not copy the change to {unchanged_on} before it has worked.]]")

	// CauseChangeSuspected is the cause of an incident about differing files, whose arguments have ChangeSuspected.
	CauseChangeSuspected = phraseWithRemedy("files-have-not-worked",
		"the files differ, and group {group} has not worked with those on {node}",
		"To see the differences, run `hactl config drift --values`.")
)

// changeArgs lists the arguments of ChangeSuspected, which an incident about a failure can have besides its own.
var changeArgs = []string{"changed", "changed_more", "changed_how", "changed_on", "changed_lead", "unchanged_on", "undo_paths",
	"undo_listed", "undo_moves_to", "undo_keeps_on", "undo_manually", "undo_addition", "undo_application", "undo_key", "undo_expiry",
	"undo_access", "admit_on"}

// WithChange returns a copy of the arguments in which those of ChangeSuspected are replaced. change may be nil.
func (a Args) WithChange(change Args) Args {
	if a["changed"] == "" && change == nil {
		return a
	}
	own := maps.Clone(a)
	maps.DeleteFunc(own, func(name, _ string) bool { return slices.Contains(changeArgs, name) })
	return merge(own, change)
}

// ChangeOnly returns the arguments of ChangeSuspected, or nil.
func (a Args) ChangeOnly() Args {
	if a["changed"] == "" {
		return nil
	}
	change := maps.Clone(a)
	maps.DeleteFunc(change, func(name, _ string) bool { return !slices.Contains(changeArgs, name) })
	return change
}

// DescribeChange returns the files that the arguments of an incident name as a possible cause, and the sentences about the way
// back. Both are empty if there are no such files.
func DescribeChange(args Args, formatTime TimeFormat) (files, wayBack string) {
	if args["changed"] == "" {
		return "", ""
	}
	return expand(changedFiles, args, formatTime) + ".", Message{Code: ChangeSuspected}.Remedy(args, formatTime)
}
