package config

import (
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/app/drift"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/textfile"
)

// ExcludeFile returns the text of a cluster.toml in which a group does not compare the file at a clean, absolute path. The
// rest of the text stays as it is.
func ExcludeFile(text, group, path string) (string, error) {
	text = textfile.Decode(text)
	parse := func() (index int, tables []drift.Files, err error) {
		c, err := ParseCluster("cluster.toml", []byte(text), Environment{AlreadyApplied: true})
		if err != nil {
			return 0, nil, err
		}
		if index = slices.IndexFunc(c.Groups, func(g Group) bool { return g.Name == group }); index < 0 {
			return 0, nil, fmt.Errorf("the configuration has no group %q", group)
		}
		return index, c.Groups[index].Files, nil
	}
	index, tables, err := parse()
	if err != nil {
		return "", err
	}

	// An exception in any table applies to the files of an installation, but the paths of a table have only its own exceptions.
	list, pattern := schema.ListEditor{Tables: "group", Index: index, Key: "exclude"}, escapePattern(path)
	isExcluded := drift.IsExcluded(tables, path)
	for i, table := range tables {
		if slices.Contains(table.Paths, path) {
			return "", fmt.Errorf("%q is listed in the key paths of [[group.files]]", path)
		}
		if table.Selects(path) || !isExcluded && i == len(tables)-1 {
			text, isExcluded = list.AppendInChild(text, "files", i, pattern), true
		}
	}
	if !isExcluded {
		text = list.AppendInChild(text, "files", 0, pattern)
	}

	_, tables, err = parse()
	isSelected := slices.ContainsFunc(tables, func(table drift.Files) bool { return table.Selects(path) })
	if err != nil || isSelected || !drift.IsExcluded(tables, path) {
		return "", fmt.Errorf("cannot exclude %q from group %s in the text of the configuration", path, group)
	}
	return text, nil
}

// escapePattern returns the pattern that matches only one path. In a path of Windows, a backslash is no escape.
func escapePattern(path string) string {
	if strings.HasPrefix(path, "/") {
		path = strings.ReplaceAll(path, `\`, `\\`)
	}
	return strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]").Replace(path)
}
