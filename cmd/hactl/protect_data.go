package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/app/appdata"
	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/manage/protect"
)

// summarizeData returns the row "Data" of the summary. The undeclared directories are in a warning.
func summarizeData(group protect.Group) string {
	var declared string
	if len(group.MirroredData) > 0 {
		declared += "mirrored: " + protect.ListFew(group.MirroredData) + ". "
	}
	if len(group.SharedData) > 0 {
		declared += "shared: " + protect.ListFew(group.SharedData) + ". "
	}
	if len(group.LocalData) > 0 {
		declared += "local: " + protect.ListFew(group.LocalData) + ". "
	}

	risk := "Files on a local disk do not move, so check where the application stores its files"
	if len(group.MirroredData) > 0 {
		risk = "Other files on a local disk do not move"
	}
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
	answerMirrored = "mirrored"
	answerShared   = "shared"
	answerLocal    = "local"
	answerLater    = "later"
)

// askAboutData lets a user at a terminal declare each directory that was found, and adds the answers to the group.
func (cmd *protectCmd) askAboutData(ctx context.Context, group *protect.Group) error {
	undeclared := group.UndeclaredData()
	if len(undeclared) == 0 || cmd.Yes || !cmd.env.canPrompt() {
		return nil
	}

	fmt.Fprintln(cmd.env.Err, "The service keeps files in these data directories. Choose for each:")
	if group.CanMirror() {
		fmt.Fprintln(cmd.env.Err, "  mirrored  The cluster copies the files to the standby. Choose this for uploads.")
	}
	fmt.Fprint(cmd.env.Err, `  shared    All members already mount the same file share there.
  local     Each member may have its own files, as in a cache. Not for uploads.
  later     You are not sure, or must still move the files. A warning remains.
`)
	for _, d := range undeclared {
		var survey *appdata.Survey
		if group.CanMirror() && d.NetworkFS == "" && !d.IsUnpacked {
			survey = new(appdata.SurveyDirectory(d.Path))
		}

		switch answer, err := cmd.askAboutDirectory(ctx, d, survey); {
		case err != nil:
			return err
		case answer == answerMirrored:
			group.MirroredData = append(group.MirroredData, d.Path)
			if err := cmd.askAboutByproducts(ctx, group, survey.Byproducts); err != nil {
				return err
			}
		case answer == answerShared:
			group.SharedData = append(group.SharedData, d.Path)
		case answer == answerLocal:
			group.LocalData = append(group.LocalData, d.Path)
		}
	}
	cmd.env.printf("\n")
	return nil
}

// askAboutByproducts offers to leave some subdirectories out of a mirror.
func (cmd *protectCmd) askAboutByproducts(ctx context.Context, group *protect.Group, dirs []string) error {
	dirs = slices.DeleteFunc(dirs, func(dir string) bool { return slices.Contains(group.DeclaredData(), dir) })
	if len(dirs) == 0 {
		return nil
	}
	question := "Logs, caches, temporary files and backups need not be mirrored. Keep " + strings.Join(dirs, ", ") + " local?"
	answer, err := cmd.prompter.choose(ctx, sanitize(question), "--yes", []string{"yes", "no"}, "y", "n")
	if strings.HasPrefix(answer, "y") {
		group.LocalData = append(group.LocalData, dirs...)
	}
	return err
}

// askAboutDirectory has no default answer, because a wrong one hides lost data. survey is nil unless the directory can be mirrored.
func (cmd *protectCmd) askAboutDirectory(ctx context.Context, d appdata.Directory, survey *appdata.Survey) (string, error) {
	question, answers := d.Path, []string{answerShared, answerLocal, answerLater}
	switch {
	case d.IsUnpacked: // Tomcat would delete the files on the share together with the application.
		question, answers = d.Path+" (cannot be shared inside an unpacked WAR file)", []string{answerLocal, answerLater}
	case d.NetworkFS != "":
		question += " (on a file share: " + d.NetworkFS + ")"
	case d.Example != "":
		question += " (contains " + d.Example + ")"
	}
	if survey != nil {
		answers = slices.Insert(answers, 0, answerMirrored)
		estimate := "about"
		if survey.IsIncomplete {
			estimate = "more than"
		}
		fmt.Fprintln(cmd.env.Err, sanitize(fmt.Sprintf(
			"%[1]s has %[2]s %[3]s. At 1 Gbit/s, the first copy of a mirror takes %[2]s %[4]s, while the service runs.",
			d.Path, estimate, text.FormatSize(survey.Bytes), timefmt.Duration(survey.EstimateCopy()))))
	}
	return cmd.prompter.choose(ctx, sanitize(question), "--yes", answers)
}
