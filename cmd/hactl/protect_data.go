package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/app/appdata"
	"hacluster/internal/manage/protect"
)

// printData prints the section "Data" of `hactl protect`, with its text at a column.
func (cmd *protectCmd) printData(group protect.Group, indent int) {
	var items []string
	for _, dir := range group.SharedData {
		items = append(items, dir+" (declared as shared)")
	}
	for _, dir := range group.LocalData {
		items = append(items, dir+" (declared as local)")
	}
	for _, d := range group.UndeclaredData() {
		switch {
		case d.NetworkFS != "":
			items = append(items, d.Path+" (on a file share: "+d.NetworkFS+")")
		case d.Example != "":
			items = append(items, d.Path+" (contains "+d.Example+")")
		default:
			items = append(items, d.Path)
		}
	}

	summary := "No data directory was found."
	if len(items) > 0 {
		summary = "The cluster does not copy the files in these directories."
	}
	switch {
	case group.Data == nil:
		summary = "On Windows, this command does not search for data directories. Uploads and other files on a local disk " +
			"do not move with the group."
	case group.Data.IsIncomplete:
		summary += " The search was incomplete, so check where the application stores its files."
	default:
		summary += " The search can miss directories, so check where the application stores its files. " +
			"Files on a local disk do not move with the group."
	}

	cmd.env.printf("%-*s%s\n", indent, "Data:", wrap(summary, indent, indent))
	for _, item := range items {
		cmd.env.printf("%*s- %s\n", indent, "", wrap(item, indent+2, indent+2))
	}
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

	fmt.Fprint(cmd.env.Err, `Choose an answer for each data directory:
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

	if lines := group.DataTOML(); lines != "" {
		cmd.env.printf("\nThe proposed group now has:\n\n%s", indentLines(lines))
	}
	cmd.env.printf("\n")
	return nil
}

// askAboutDirectory repeats its question until the answer is valid. No answer is the default, because a wrong one hides lost data.
func (cmd *protectCmd) askAboutDirectory(ctx context.Context, d appdata.Directory) (string, error) {
	question, answers := d.Path, []string{answerShared, answerLocal, answerLater}
	if d.IsUnpacked { // Tomcat would delete the files on the share together with the application.
		question, answers = d.Path+" (cannot be shared inside an unpacked WAR file)", []string{answerLocal, answerLater}
	}
	for {
		answer, err := cmd.prompter.readLine(ctx, question+" ["+strings.Join(answers, "/")+"]", "--yes")
		answer = strings.ToLower(answer)
		if err != nil || slices.Contains(answers, answer) {
			return answer, err
		}
	}
}
