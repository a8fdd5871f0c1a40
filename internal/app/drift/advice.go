package drift

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/base/text"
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
		return d.Kind != Missing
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

// DescribeChoice returns the sentences that name the commands for one file that differs between Node and Owner.
func (d Difference) DescribeChoice() string {
	path := text.QuotePath(d.File)
	if path == "" {
		return fmt.Sprintf("Rename or remove %q manually.", text.WithoutBackticks(d.File))
	}

	var sentences []string
	if command := d.ExcludeCommand(); command != "" {
		sentences = append(sentences, fmt.Sprintf("If each member needs its own %s, run `%s`.", path, command))
	}
	switch {
	case !d.Direction.AdvisesCopy(): // Report.Advice says why.
	case d.isOnlyCopy():
		sentences = append(sentences, fmt.Sprintf("If all members need the file that only %[1]s has, run `hactl sync --from %[1]s %[2]s`.", d.Node, path))
	case !d.HasPerNodeValues:
		arguments := path
		if d.MayBeIntended() {
			arguments = "--from " + d.Owner + " " + path
		}
		sentences = append(sentences, fmt.Sprintf("To make the file on %s the same as on %s, run `hactl sync %s`.", d.Node, d.Owner, arguments))
	}
	return strings.Join(sentences, " ")
}

// Advise selects the files for the next command from the differences that block a move. Known changes come first. Files that
// may differ on purpose follow one at a time, because each needs its own decision.
func Advise(blocking []Difference) (advice cluster.FileAdvice) {
	selected := slices.DeleteFunc(slices.Clone(blocking), Difference.MayBeIntended)
	if len(selected) == 0 && len(blocking) > 0 {
		selected, advice.MayBeIntended = blocking[:1], true
		if selected[0].isOnlyCopy() {
			advice.OnlyOn = selected[0].Node
		}
	}
	isOlder := func(d Difference) bool { return d.State == Behind || d.State == Expired }
	advice.IsOrderUnknown = len(blocking) > 0 && !slices.ContainsFunc(blocking, isOlder)

	var paths []string
	for _, d := range selected {
		if advice.Setting == "" && IsSettingOrKey(d.File) && d.State != Expired {
			advice.Setting = quoteForReport([]string{d.File})
		}
		paths = append(paths, d.File)
	}
	advice.Paths = quoteForReport(slices.Compact(paths))
	return advice
}

// quoteForReport returns paths as the arguments of a command, or "" if they do not fit into a heartbeat. An abbreviated path
// would name another file.
func quoteForReport(paths []string) string {
	words := text.QuotePaths(paths)
	if len(paths) > maxFilesInReport || len(words) > maxReportedLength {
		return ""
	}
	return words
}
