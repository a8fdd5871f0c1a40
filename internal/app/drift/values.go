package drift

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/app/filetype"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
)

// maxDifferencesPerFile limits how many differing values are reported for one file.
const maxDifferencesPerFile = 20

// compareEntries refines the Difference d of a file into one for each value, except those that are selected by differ or
// normally differ between nodes. Both lists must have entries. The values themselves are left to addValues.
func compareEntries(d Difference, here, there []Entry, differ []Selector) (all []Difference) {
	add := func(a, b Entry) {
		key := cmp.Or(a.Key, b.Key)
		isEquivalent := a.NeutralSum != "" && a.NeutralSum == b.NeutralSum
		if a.Sum == b.Sum || isEquivalent || len(all) >= maxDifferencesPerFile {
			return
		}
		if !slices.ContainsFunc(differ, func(v Selector) bool { return v.matches(d.File, key) }) {
			d.Key, d.nodeEntry, d.ownerEntry = text.Abbreviate(key, maxReportedLength), identifyEntry(a.Key), identifyEntry(b.Key)
			if a.IsKeySecret || b.IsKeySecret {
				d.Key = d.describeLines(a.Line, b.Line)
			}
			all = append(all, d)
		}
	}

	// Malformed XML has lines in place of values, and those cannot be compared with the values of the other file.
	if hasLines(here) != hasLines(there) {
		d.Key, d.NodeValue, d.OwnerValue = "XML syntax", describeSyntax(here), describeSyntax(there)
		hasError := func(e Entry) bool { return e.HasSyntaxError }
		if slices.ContainsFunc(here, hasError) {
			d.MalformedOn = d.Node
		} else if slices.ContainsFunc(there, hasError) {
			d.MalformedOn = d.Owner
		}
		return []Difference{d}
	}

	// Comments change the numbers of lines, so lines are paired by position. After a difference, all may have shifted.
	if hasLines(here) {
		here, there = append(here, Entry{}), append(there, Entry{})
		for i := 0; i < min(len(here), len(there)) && len(all) == 0; i++ {
			add(here[i], there[i])
		}
		return all
	}

	// If a property is set twice, the last value counts.
	mine, theirs := map[string]Entry{}, map[string]Entry{}
	for _, e := range here {
		mine[e.Key] = e
	}
	for _, e := range there {
		theirs[e.Key] = e
	}
	for _, e := range slices.Concat(here, there) {
		add(mine[e.Key], theirs[e.Key])
		delete(mine, e.Key)
		delete(theirs, e.Key)
	}
	return all
}

// listDisplayed returns the entries that addValues needs from each member. Neither list is nil.
func listDisplayed(all []Difference) (here, there []string) {
	here, there = []string{}, []string{}
	for _, d := range all {
		if d.nodeEntry != "" {
			here = append(here, d.nodeEntry)
		}
		if d.ownerEntry != "" {
			there = append(there, d.ownerEntry)
		}
	}
	return here, there
}

// addValues completes the results of compareEntries with the displayed entries of both members.
func addValues(all []Difference, here, there []Entry) {
	findDisplay := func(entries []Entry, id string) string {
		for _, e := range slices.Backward(entries) { // If a key occurs twice, the last value counts.
			if identifyEntry(e.Key) == id {
				return e.Display
			}
		}
		return ""
	}
	for i, d := range all {
		onNode, onOwner := findDisplay(here, d.nodeEntry), findDisplay(there, d.ownerEntry)
		switch {
		case d.nodeEntry == "" && d.ownerEntry == "": // The difference is about the syntax or a whole element.
			continue
		case d.nodeEntry == "": // An element without text has no value to show.
			onOwner = cmp.Or(onOwner, "(present)")
		case d.ownerEntry == "":
			onNode = cmp.Or(onNode, "(present)")
		}
		all[i].NodeValue, all[i].OwnerValue = onNode, onOwner
	}
}

// describeLines names a hidden property by its lines. A line is 0 if that member lacks the property, or has not sent its line.
func (d Difference) describeLines(onNode, onOwner int) string {
	switch {
	case onNode == 0 && onOwner == 0:
		return "a hidden property"
	case onNode == onOwner:
		return fmt.Sprintf("line %d", onNode)
	case onNode == 0:
		return fmt.Sprintf("line %d on %s", onOwner, d.Owner)
	case onOwner == 0:
		return fmt.Sprintf("line %d on %s", onNode, d.Node)
	}
	return fmt.Sprintf("line %d on %s (line %d on %s)", onNode, d.Node, onOwner, d.Owner)
}

// compareServerXML is like compareEntries, but has one Difference for a <Cluster> element that hactl has written on only one member.
func compareServerXML(d Difference, here, there []Entry, differ []Selector) []Difference {
	const element = "/Server/Service/Engine/Cluster"
	isInElement := func(e Entry) bool { return e.Key == element || strings.HasPrefix(e.Key, element+"/") }
	isRendered := func(e Entry) bool { return isInElement(e) && e.Sum == checksum([]byte("${session.key}")) }

	// If the newer file lacks the element, an administrator has turned replication off.
	whole := d
	switch {
	case hasLines(here), hasLines(there):
	case slices.ContainsFunc(there, isRendered) && !slices.ContainsFunc(here, isInElement) && d.State != Ahead:
		whole.LacksReplicationOn, whole.OwnerValue = d.Node, "session replication"
	case slices.ContainsFunc(here, isRendered) && !slices.ContainsFunc(there, isInElement) && d.State != Behind:
		whole.LacksReplicationOn, whole.NodeValue = d.Owner, "session replication"
	}
	if whole.LacksReplicationOn == "" {
		return compareEntries(d, here, there, differ)
	}

	whole.Key = element
	others := compareEntries(d, slices.DeleteFunc(here, isInElement), slices.DeleteFunc(there, isInElement), differ)
	return append([]Difference{whole}, others...)
}

func hasLines(entries []Entry) bool {
	return len(entries) > 0 && strings.HasPrefix(entries[0].Key, lineKeyPrefix)
}

// describeSyntax says whether the entries are those of a well-formed XML file, or else where its error is.
func describeSyntax(entries []Entry) string {
	if !hasLines(entries) {
		return "well-formed"
	}
	i := slices.IndexFunc(entries, func(e Entry) bool { return e.HasSyntaxError })
	if i < 0 { // The file is too complex.
		return "cannot be parsed"
	}
	return "error in " + entries[i].Key // The line may be the password that has broken the syntax.
}

// hasPerNodeValues reports whether copying one file over the other would replace a value that identifies a member, or
// would spread such a value.
func hasPerNodeValues(file string, here, there []Entry, differ []Selector) bool {
	listOwnValues := func(entries, others []Entry) (values []string) {
		for _, e := range listUnshared(entries, others) {
			switch {
			case slices.ContainsFunc(differ, func(s Selector) bool { return s.matches(file, e.Key) }):
				values = append(values, e.Sum)
			case e.PerNodeSum != "" && isConfiguration(file):
				values = append(values, e.PerNodeSum)
			}
		}
		return values
	}
	return !slices.Equal(listOwnValues(here, there), listOwnValues(there, here))
}

// listUnshared returns the entries that another file lacks.
func listUnshared(entries, others []Entry) []Entry {
	identify := func(e Entry) [2]string {
		if strings.HasPrefix(e.Key, lineKeyPrefix) { // Lines may have shifted.
			e.Key = ""
		}
		return [2]string{e.Key, e.Sum}
	}
	shared := map[[2]string]bool{}
	for _, e := range others {
		shared[identify(e)] = true
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e Entry) bool { return shared[identify(e)] })
}

func isConfiguration(file string) bool { return filetype.Of(file).Is(filetype.HasValues) }

func isCompiled(file string) bool {
	return filetype.OfExact(fsutil.FoldPath(file)).Is(filetype.Bytecode)
}

// perNodeKey matches the settings that identify a Tomcat among its peers.
var perNodeKey = regexp.MustCompile(`(^|[@.])(?i:jvm[._]?route)$|Member(\[\d+\])?/@uniqueId$`)

// perNodePattern returns a pattern for the parts of a value that normally differ between nodes.
func perNodePattern(nodeNames []string) *regexp.Regexp {
	choices := []string{`[\w.]*jvm[._]?route=(?:\\?["'])?[\w.-]+`}
	for _, name := range nodeNames {
		if name != "" {
			choices = append(choices, regexp.QuoteMeta(name))
		}
	}
	pattern := regexp.MustCompile(`(?i)\b(` + strings.ToValidUTF8(strings.Join(choices, "|"), "") + `)\b`)
	pattern.Longest()
	return pattern
}
