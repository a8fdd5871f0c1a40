package drift

import (
	"maps"
	"slices"
	"strings"
)

// compare returns what differs between this node's files and the owner's, file by file.
func compare(here, there Sums) (all []Difference) {
	names := maps.Clone(here.Files)
	maps.Copy(names, there.Files)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		a, b := here.Files[name], there.Files[name]
		switch {
		case a == absent && b == absent:
			_, mine := here.Files[name]
			if _, theirs := there.Files[name]; mine && theirs { // else it is a folder on one of them
				all = append(all, Difference{File: name, What: Nowhere})
			}
		case a == b:
		case a == absent:
			all = append(all, Difference{File: name, What: Missing})
		case b == absent:
			all = append(all, Difference{File: name, What: Extra})
		default:
			all = append(all, Difference{File: name, What: Changed})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(here.Own)) {
		if here.Own[name] == there.Own[name] {
			at := strings.LastIndex(name, " ") // a path may contain a space, the key of a value does not
			all = append(all, Difference{File: name[:at], Key: name[at+1:], What: Equal})
		}
	}
	return all
}

// maxValues is how many values of one file are told.
const maxValues = 20

// inDetail returns the values in which a file differs. Of lines it is only the first: all later ones may have moved.
func inDetail(d Difference, here, there []Part, differ []Value) (all []Difference) {
	theirs := map[string]Part{}
	for _, p := range there {
		theirs[p.Key] = p
	}
	add := func(key string, a, b Part) {
		if len(all) < maxValues && a.Sum != b.Sum &&
			!slices.ContainsFunc(differ, func(v Value) bool { return v.names(d.File, key) }) {
			d.Key, d.Here, d.There = key, a.Shown, b.Shown
			all = append(all, d)
		}
	}
	for _, p := range here {
		add(p.Key, p, theirs[p.Key])
		if len(all) > 0 && strings.HasPrefix(p.Key, lineKey) {
			return all
		}
		delete(theirs, p.Key)
	}
	for _, p := range there {
		if _, left := theirs[p.Key]; left {
			add(p.Key, Part{}, p)
		}
	}
	if len(all) == 0 { // it has changed since
		return []Difference{d}
	}
	return all
}
