package drift

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/app/filetype"
	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
)

// This file reduces the remedies for many files to what a heartbeat and one message can hold.

// IsSettingOrKey reports whether the members may have good reasons for different versions of a file. They have none for code.
func IsSettingOrKey(path string) bool {
	return strings.HasPrefix(strings.ToLower(filepath.Base(path)), "setenv.") || !filetype.Of(path).Is(filetype.Code)
}

// Advise combines the remedies for the differences that block a move, which may have several values of one file. One command
// copies all known changes. Files that may differ on purpose are left out, and get their commands one at a time afterwards,
// because each needs its own decision.
func Advise(blocking []Difference) (advice cluster.FileAdvice) {
	isOlder := func(d Difference) bool { return d.State == Behind || d.State == Expired }
	advice.IsOrderUnknown = len(blocking) > 0 && !slices.ContainsFunc(blocking, isOlder)

	var selected, undecided []Difference
	var editedValues, leftOut []string
	for _, d := range blocking {
		path := quoteForReport([]string{d.File})
		switch remedy := d.Remedy(); {
		case remedy == Import:
			advice.TrustStore = abbreviateName(d.File)
		case remedy == Mount:
			point, lacking, _ := d.findMount()
			advice.Mount, advice.MountOn = abbreviateName(point), lacking
		case remedy == RenderReplication:
			advice.Replication = d.planReplication()
		case remedy == Edit && path != "" && cmp.Or(advice.EditFile, path) == path:
			advice.EditFile, editedValues = path, append(editedValues, cmp.Or(d.Key, "the other values"))
		case remedy == Edit, remedy == CopyManually && !d.NeedsManualCopy: // On Windows, one sentence covers all files.
			leftOut = append(leftOut, d.File)
		case remedy == CorrectSyntax, d.AwaitsOtherFiles:
			leftOut = append(leftOut, d.File)
		case remedy == SyncByName, remedy == SyncBack:
			undecided = append(undecided, d)
		default:
			selected = append(selected, d)
		}
	}
	if len(selected) == 0 && len(undecided) > 0 {
		first := undecided[0]
		isSelected := func(d Difference) bool { return d.File == first.File || d.CopiedTogether != "" }
		selected = slices.DeleteFunc(slices.Clone(undecided), func(d Difference) bool { return !isSelected(d) })
		undecided, advice.MayBeIntended = slices.DeleteFunc(undecided, isSelected), true
		if first.Remedy() == SyncBack {
			advice.OnlyOn = first.Node
		}
	}
	advice.EditValues, advice.LeftOut = joinForReport(editedValues), joinForReport(append(listFiles(undecided), leftOut...))
	advice.HasNoCopy = len(selected) == 0 && len(blocking) > 0

	for _, d := range selected {
		if advice.Setting == "" && IsSettingOrKey(d.File) && d.State != Expired {
			advice.Setting = quoteForReport([]string{d.File})
		}
	}
	if paths := listFiles(selected); countListed(paths) == len(paths) {
		advice.Paths = quoteWithin(paths, maxListedBytes)
	}
	return advice
}

// quoteForReport returns a few paths as the arguments of a command, or "" if they do not fit into a heartbeat.
func quoteForReport(paths []string) string {
	if len(paths) > maxFilesInReport {
		return ""
	}
	return quoteWithin(paths, maxReportedLength)
}

// quoteWithin returns paths as the arguments of a command, or "" if those are too long. An abbreviated path would name another file.
func quoteWithin(paths []string, maxBytes int) string {
	if words := text.QuotePaths(paths); len(words) <= maxBytes {
		return words
	}
	return ""
}

// countListed returns how many of the files a refusal names.
func countListed(files []string) (count int) {
	bytes := 0
	for _, file := range files[:min(len(files), maxListedFiles)] {
		if bytes += len(abbreviateName(file)); bytes > maxListedBytes {
			break
		}
		count++
	}
	return count
}

// joinForReport returns a phrase with the first few names.
func joinForReport(names []string) string {
	first, more := abbreviateFiles(slices.Compact(names), maxFilesInReport)
	if more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(first, ", "), more)
	}
	return strings.Join(first, ", ")
}
