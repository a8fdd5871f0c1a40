package drift

import (
	"maps"
	"slices"
	"strings"
)

// compareChecksums returns the files that differ between this node (here) and the owner (there), followed by the
// values that must differ but are equal.
func compareChecksums(here, there Checksums) (all []Difference) {
	names := maps.Clone(here.Files)
	maps.Copy(names, there.Files)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		a, b := here.Files[name], there.Files[name]
		switch {
		case a == absent && b == absent:
			_, mine := here.Files[name]
			_, theirs := there.Files[name]
			if mine && theirs { // A path that only one node lists is a directory on the other.
				all = append(all, Difference{File: name, Kind: Nowhere})
			}
		case a == b:
		case a == absent:
			all = append(all, Difference{File: name, Kind: Missing})
		case b == absent:
			all = append(all, Difference{File: name, Kind: Extra})
		default:
			all = append(all, Difference{File: name, Kind: Changed})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(here.PerNode)) {
		if here.PerNode[name] == there.PerNode[name] {
			at := strings.LastIndex(name, " ") // The name is "PATH KEY", and only the path can contain spaces.
			all = append(all, Difference{File: name[:at], Key: name[at+1:], Kind: Equal})
		}
	}
	return all
}

// maxDifferencesPerFile limits how many differing values are reported for one file.
const maxDifferencesPerFile = 20

// compareEntries refines the Difference d of a file into one for each value, except those selected by differ. In
// plain text it stops at the first changed line, because all later lines may have shifted.
func compareEntries(d Difference, here, there []Entry, differ []Selector) (all []Difference) {
	theirs := map[string]Entry{}
	for _, p := range there {
		theirs[p.Key] = p
	}
	add := func(key string, a, b Entry) {
		if a.Sum == b.Sum || len(all) >= maxDifferencesPerFile {
			return
		}
		if !slices.ContainsFunc(differ, func(v Selector) bool { return v.matches(d.File, key) }) {
			d.Key, d.NodeValue, d.OwnerValue = key, a.Display, b.Display
			all = append(all, d)
		}
	}
	for _, p := range here {
		add(p.Key, p, theirs[p.Key])
		if len(all) > 0 && strings.HasPrefix(p.Key, lineKeyPrefix) {
			return all
		}
		delete(theirs, p.Key)
	}
	for _, p := range there {
		if _, onlyOnOwner := theirs[p.Key]; onlyOnOwner {
			add(p.Key, Entry{}, p)
		}
	}
	if len(all) == 0 { // The file has changed since its checksum was computed.
		return []Difference{d}
	}
	return all
}
