package drift

import (
	"maps"
	"slices"
	"strings"
)

// compareChecksums returns what differs between this node's files and the owner's, file by file.
func compareChecksums(here, there Checksums) (all []Difference) {
	names := maps.Clone(here.Files)
	maps.Copy(names, there.Files)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		a, b := here.Files[name], there.Files[name]
		switch {
		case a == absent && b == absent:
			_, mine := here.Files[name]
			if _, theirs := there.Files[name]; mine && theirs { // else it is a folder on one of them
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
			at := strings.LastIndex(name, " ") // a path may contain a space, the key of a value does not
			all = append(all, Difference{File: name[:at], Key: name[at+1:], Kind: Equal})
		}
	}
	return all
}

// maxDifferencesPerFile limits how many differing values are reported for one file.
const maxDifferencesPerFile = 20

// compareEntries returns the values in which a file differs. Of lines it is only the first: all later ones may have moved.
func compareEntries(d Difference, here, there []Entry, differ []Selector) (all []Difference) {
	theirs := map[string]Entry{}
	for _, p := range there {
		theirs[p.Key] = p
	}
	add := func(key string, a, b Entry) {
		if len(all) < maxDifferencesPerFile && a.Sum != b.Sum &&
			!slices.ContainsFunc(differ, func(v Selector) bool { return v.matches(d.File, key) }) {
			d.Key, d.Here, d.There = key, a.Display, b.Display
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
		if _, left := theirs[p.Key]; left {
			add(p.Key, Entry{}, p)
		}
	}
	if len(all) == 0 { // it has changed since
		return []Difference{d}
	}
	return all
}
