package main

import (
	"context"
	"fmt"

	"hacluster/internal/app/appdata"
	"hacluster/internal/manage/protect"
)

// summarizeData returns the row "Data" of the summary. The undeclared directories are in a warning.
func summarizeData(group protect.Group) string {
	var declared string
	if len(group.SharedData) > 0 {
		declared += "shared: " + protect.ListFew(group.SharedData) + ". "
	}
	if len(group.LocalData) > 0 {
		declared += "local: " + protect.ListFew(group.LocalData) + ". "
	}

	const risk = "Files on a local disk do not move, so check where the application stores its files"
	switch {
	case group.Data == nil:
		return declared + "On Windows, this command does not search for data. " + risk
	case group.Data.IsIncomplete:
		return declared + "The search was incomplete. " + risk
	case len(group.UndeclaredData()) > 0:
		return declared + "NOT protected: see the warning. The search can miss directories"
	case declared == "":
		return "no directory found. " + risk
	}
	return declared + risk
}

// The answers to the question about a data directory.
const (
	answerShared = "shared"
	answerLocal  = "local"
	answerLater  = "later"
)

// askAboutData lets a user at a terminal declare each directory that was found, and adds the answers to the group.
func (cmd *protectCmd) askAboutData(ctx context.Context, group *protect.Group) error {
	undeclared := group.UndeclaredData()
	if len(undeclared) == 0 || cmd.Yes || !cmd.env.canPrompt() {
		return nil
	}

	fmt.Fprint(cmd.env.Err, `The cluster does not copy the files in these data directories. Choose for each:
  shared  All members already mount the same file share there.
  local   Each member may have its own files, as in a cache. Not for uploads.
  later   You are not sure, or must still move the files. A warning remains.
`)
	for _, d := range undeclared {
		switch answer, err := cmd.askAboutDirectory(ctx, d); {
		case err != nil:
			return err
		case answer == answerShared:
			group.SharedData = append(group.SharedData, d.Path)
		case answer == answerLocal:
			group.LocalData = append(group.LocalData, d.Path)
		}
	}
	cmd.env.printf("\n")
	return nil
}

// askAboutDirectory has no default answer, because a wrong one hides lost data.
func (cmd *protectCmd) askAboutDirectory(ctx context.Context, d appdata.Directory) (string, error) {
	question, answers := d.Path, []string{answerShared, answerLocal, answerLater}
	switch {
	case d.IsUnpacked: // Tomcat would delete the files on the share together with the application.
		question, answers = d.Path+" (cannot be shared inside an unpacked WAR file)", []string{answerLocal, answerLater}
	case d.NetworkFS != "":
		question += " (on a file share: " + d.NetworkFS + ")"
	case d.Example != "":
		question += " (contains " + d.Example + ")"
	}
	return cmd.prompter.choose(ctx, sanitize(question), "--yes", answers)
}
