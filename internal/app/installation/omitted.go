package installation

import (
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/shell"
	"hacluster/internal/base/text"
)

// These are reasons in Installation.Omitted.
const (
	whyUnresolved     = "the path cannot be resolved"
	whyFileTooLarge   = "it is larger than 1 MiB"
	whyConfigTooLarge = "the configuration is too large"
	whyUntrusted      = "an account with fewer rights could choose the path"
	whyRevocationList = "each member may refresh its own revocation lists"
)

// maxOmitted limits Installation.Omitted. It is higher than the number of omissions that a comparison describes.
const maxOmitted = 250

// omit records why a file or directory is not compared. path may also be a description of several files.
func (in *Installation) omit(path, why string) { in.Omitted = withOmission(in.Omitted, path, why) }

func withOmission(omitted map[string]string, path, why string) map[string]string {
	if omitted == nil {
		omitted = map[string]string{}
	}
	if len(omitted) < maxOmitted {
		omitted[path] = why
	}
	return omitted
}

// omitUnlessCompared is omit for a file or directory that another rule may select. An omission would take it out of the comparison,
// together with all that it contains.
func (in *Installation) omitUnlessCompared(path, why string) {
	compared := slices.Clone(in.Paths)
	for named := range in.NamedFiles { // order-free: only tested for any match
		if fsutil.IsBeneath(named, path) && isRegularFile(in.Files, named) {
			compared = append(compared, named)
		}
	}
	for _, app := range in.Applications {
		compared = appendPath(append(compared, app.Source), app.Unpacked)
	}
	switch {
	case matchesAny(in.Paths, path), slices.ContainsFunc(compared, func(dir string) bool { return fsutil.IsBeneath(path, dir) }):
	case slices.ContainsFunc(compared, func(file string) bool { return fsutil.IsBeneath(file, path) }):
		in.omit("the other files in "+path, why)
	default:
		in.omit(path, why)
	}
}

// omitExcess records that the configuration exceeds a limit. what is a noun in the plural.
func (in *Installation) omitExcess(limit int, what string) {
	in.omit(describeExcess(limit, what))
}

func describeExcess(limit int, what string) (subject, why string) {
	return "further " + what, fmt.Sprintf("the limit is %d", limit)
}

// filesNamedIn describes the files that a file names. The file itself stays compared.
func filesNamedIn(file string) string { return "the files that are named in " + file }

// describeUnresolved returns the omission for an option whose value is no known path. It never has the value, which viewers
// and the witness would see, and which may be a password that looks like a path.
func describeUnresolved(option string) (subject, why string) {
	return filesNamedIn(describeValue(option)), whyUnresolved
}

var showMarks = strings.NewReplacer(shell.Possible, "", shell.Unset, "?", shell.Unknown, "?")

// describeValue returns a name or a path from a setting, in a form that viewers may see.
func describeValue(value string) string {
	const maxBytes = 200
	return text.Abbreviate(secret.Redact(showMarks.Replace(value[:min(len(value), maxPathBytes)])), maxBytes)
}
