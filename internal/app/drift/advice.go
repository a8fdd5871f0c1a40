package drift

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// The last change to a file is not always wanted on the other member. This file decides which files a command
// may name, so that an administrator who runs it without thinking loses nothing. direction.go covers whether it is offered.

// KeyRole says which part of a TLS identity a file holds.
type KeyRole string

const (
	Certificate KeyRole = "certificate"
	PrivateKey  KeyRole = "private-key"
	Keystore    KeyRole = "keystore"
)

// FindKeyRole judges a file by its name. It returns "" for other files.
func FindKeyRole(path string) KeyRole {
	name := strings.ToLower(filepath.Base(path))
	switch extension := filepath.Ext(name); {
	case slices.Contains([]string{".p12", ".pfx", ".jks", ".jceks", ".bcfks", ".keystore"}, extension), name == "keystore":
		return Keystore
	case extension == ".key", extension == ".pem" && strings.Contains(name, "key"):
		return PrivateKey
	case slices.Contains([]string{".pem", ".crt", ".cer", ".cert"}, extension):
		return Certificate
	}
	return ""
}

// IsSettingOrKey reports whether the members may have good reasons for different versions of a file. They have none for code.
func IsSettingOrKey(path string) bool {
	name := strings.ToLower(filepath.Base(path))
	return strings.HasPrefix(name, "setenv.") || !slices.Contains(codeExtensions, filepath.Ext(name))
}

// codeExtensions belong to programs and to the pages that they serve. A key or an ID can have any name.
var codeExtensions = append(strings.Fields(`.jar .war .class .so .dll .exe .sh .bat .py .pl .groovy .tld .ftl .vm`), pageExtensions...)

// pageExtensions lists the types of files that a server reads for each request, so a change to them needs no restart.
var pageExtensions = strings.Fields(`.php .jsp .jspx .jspf .tag .xhtml .html .htm .js .mjs .css .map .png .jpg .jpeg .gif .svg .ico
	.webp .woff .woff2 .ttf`)

// MayBeIntended reports whether Node may need its own version of the file, so that a sync copies the file only by name.
func (d Difference) MayBeIntended() bool {
	switch d.State {
	case Undecided, Inherited:
		return d.Kind != Missing || d.HasAlwaysDiffered
	case Behind:
		return d.HasAlwaysDiffered
	}
	return d.State == Diverged
}

// isOnlyCopy reports whether only Node has the file, and nothing shows that Owner has removed it. No remedy may remove such a file.
func (d Difference) isOnlyCopy() bool {
	return d.Kind == Extra && d.State != Behind && d.MayBeIntended()
}

// ExcludeCommand returns the command that lets the file differ, or "" for code and for a path that cannot be quoted.
func (d Difference) ExcludeCommand() string {
	path := text.QuotePath(d.File)
	if path == "" || !IsSettingOrKey(d.File) {
		return ""
	}
	return "hactl group exclude " + d.Group + " " + path
}

// IsOnMissingMount reports whether the file may only seem removed or changed, because Owner has not mounted the share that has it.
func (d Difference) IsOnMissingMount() bool {
	return (d.Kind == Extra || d.Kind == Changed) && d.MissingMount != ""
}

// NeedsOnlySync reports whether a sync without paths removes the difference, and is the advised remedy.
func (d Difference) NeedsOnlySync() bool {
	isCopyable := !d.HasPerNodeValues && !d.IsOnMissingMount() && d.ID.IsUTF8() && !d.NeedsManualCopy && !d.ID.IsImportedCertificate()
	return d.Kind == NotUnpacked || d.State.BlocksMove() && isCopyable && !d.MayBeIntended() && d.Direction.AdvisesCopy()
}

// ExplainMount says why a sync leaves a file for which IsOnMissingMount is true, and what to do about it.
func (d Difference) ExplainMount() catalog.Message {
	return catalog.New(catalog.SourceLacksMount, "mount", text.WithoutBackticks(d.MissingMount), "mount_on", d.Owner, "node", d.Node)
}

// DescribeValue says what differs. The comparison has hidden the secrets.
func (d Difference) DescribeValue() string {
	if d.Key == "" || d.NodeValue == d.OwnerValue {
		return text.WithoutBackticks(d.Text())
	}
	return text.WithoutBackticks(fmt.Sprintf("%s is %q on %s, but %q on %s", d.Key, d.OwnerValue, d.Owner, d.NodeValue, d.Node))
}

// DescribeChoice returns the sentences that name the remedies for one difference between Node and Owner.
func (d Difference) DescribeChoice() string {
	switch name := text.WithoutBackticks(d.File); {
	case d.ID.IsImportedCertificate():
		return d.describeImportChoice()
	case d.IsOnMissingMount():
		return d.ExplainMount().Remedy(nil, nil)
	case d.HasPerNodeValues && d.Direction.AdvisesCopy():
		return fmt.Sprintf("A sync cannot copy %s, because it has per-node values. Edit it on %s manually, and restart the service if it runs there: %s.",
			name, d.Node, d.DescribeValue())
	}

	path := text.QuotePath(d.File)
	if path == "" {
		return fmt.Sprintf("Copy, rename or remove %q manually.", text.WithoutBackticks(d.File))
	}

	var sentences []string
	if command := d.ExcludeCommand(); command != "" {
		sentences = append(sentences, fmt.Sprintf("If each member needs its own %s, run `%s`.", path, command))
	}
	switch {
	case !d.Direction.AdvisesCopy(): // Report.Advice says why.
	case d.isOnlyCopy():
		sentences = append(sentences, fmt.Sprintf("If all members need the file that only %[1]s has, run `hactl sync --from %[1]s %[2]s`.", d.Node, path))
	default:
		arguments := path
		if d.MayBeIntended() {
			arguments = "--from " + d.Owner + " " + path
		}
		sentences = append(sentences, fmt.Sprintf("To make the file on %s the same as on %s, run `hactl sync %s`.", d.Node, d.Owner, arguments))
	}
	return strings.Join(sentences, " ")
}

// Advise selects the remedies for the differences that block a move, which may have several values of one file. One command
// copies all known changes. Files that may differ on purpose are left out, and get their commands one at a time afterwards,
// because each needs its own decision.
func Advise(blocking []Difference) (advice cluster.FileAdvice) {
	isOlder := func(d Difference) bool { return d.State == Behind || d.State == Expired }
	advice.IsOrderUnknown = len(blocking) > 0 && !slices.ContainsFunc(blocking, isOlder)

	var selected, undecided []Difference
	var editedValues, leftOut []string
	for _, d := range blocking {
		path := quoteForReport([]string{d.File})
		switch {
		case d.ID.IsImportedCertificate():
			advice.TrustStore = abbreviateName(d.File)
		case d.IsOnMissingMount():
			advice.Mount = cmp.Or(advice.Mount, abbreviateName(d.MissingMount))
		case d.HasPerNodeValues && path != "" && cmp.Or(advice.EditFile, path) == path:
			advice.EditFile, editedValues = path, append(editedValues, cmp.Or(d.Key, "the other values"))
		case d.HasPerNodeValues, !d.ID.IsUTF8():
			leftOut = append(leftOut, d.File)
		case d.MayBeIntended():
			undecided = append(undecided, d)
		default:
			selected = append(selected, d)
		}
	}
	if len(selected) == 0 && len(undecided) > 0 {
		selected, advice.MayBeIntended = []Difference{undecided[0]}, true
		undecided = slices.DeleteFunc(undecided, func(d Difference) bool { return d.File == selected[0].File })
		if selected[0].isOnlyCopy() {
			advice.OnlyOn = selected[0].Node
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
