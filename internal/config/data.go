package config

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/textfile"
)

// The keys of a group that declare its data directories.
const (
	keySharedData = "shared_data"
	keyLocalData  = "local_data"
)

// parseData reads the data directories of a group and returns their clean paths. A shared directory may be inside
// a local one, like a share that is mounted in the home directory of the service, and the other way round.
func parseData(t *schema.Table) (shared, local []string) {
	listedIn := map[string]string{}
	parse := func(key, example string) (dirs []string) {
		for _, entry := range t.List(key, example) {
			dir := path.Clean(entry.Value)
			switch {
			case !schema.IsAbs(entry.Value), strings.ContainsFunc(dir, unicode.IsControl):
				t.ErrorfAt(entry.Line, key, "example: "+example, "%q is not a valid absolute path", entry.Value)
			case dir == "/":
				t.ErrorfAt(entry.Line, key, "example: "+example, "the root directory cannot be a data directory")
			case listedIn[dir] != "":
				t.ErrorfAt(entry.Line, key, "list each directory once", "%s is already listed in %s", dir, listedIn[dir])
			default:
				listedIn[dir] = key
				dirs = append(dirs, dir)
			}
		}
		return dirs
	}
	return parse(keySharedData, `["/srv/uploads"]`), parse(keyLocalData, `["/var/cache/shop"]`)
}

// DeclareData returns the text of a cluster.toml in which a group lists a clean path in shared_data or in local_data, and
// not in the other key. The rest of the text stays as it is.
func DeclareData(text, group, dir string, isShared bool) (string, error) {
	text = textfile.Decode(text)
	env := Environment{AlreadyApplied: true}
	c, err := ParseCluster("cluster.toml", []byte(text), env)
	if err != nil {
		return "", err
	}
	index := slices.IndexFunc(c.Groups, func(g Group) bool { return g.Name == group })
	if index < 0 {
		return "", fmt.Errorf("the configuration has no group %q", group)
	}

	edit := func(key string, dirs []string, isWanted bool) {
		list := schema.ListEditor{Tables: "group", Index: index, Key: key}
		switch n := slices.Index(dirs, dir); {
		case isWanted && n < 0:
			text = list.Append(text, dir)
		case !isWanted && n >= 0:
			text = list.Remove(text, n)
		}
	}
	edit(keySharedData, c.Groups[index].SharedData, isShared)
	edit(keyLocalData, c.Groups[index].LocalData, !isShared)

	c, err = ParseCluster("cluster.toml", []byte(text), env)
	if err != nil || !slices.Contains(slices.Concat(c.Groups[index].SharedData, c.Groups[index].LocalData), dir) {
		return "", fmt.Errorf("cannot add %q to group %s in the text of the configuration", dir, group)
	}
	return text, nil
}
