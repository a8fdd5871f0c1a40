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
	keySharedData   = "shared_data"
	keyLocalData    = "local_data"
	keyMirroredData = "mirrored_data"
)

// A DataKind is a way in which a group declares a data directory. Its value is the key in cluster.toml.
type DataKind string

const (
	SharedData   DataKind = keySharedData
	LocalData    DataKind = keyLocalData
	MirroredData DataKind = keyMirroredData
)

// dataDirectories returns the directories of a kind.
func (g Group) dataDirectories(kind DataKind) []string {
	return map[DataKind][]string{SharedData: g.SharedData, LocalData: g.LocalData, MirroredData: g.MirroredData}[kind]
}

// parseData reads the data directories of a group and returns their clean paths. A shared directory may be inside
// a local one, like a share that is mounted in the home directory of the service, and the other way round.
func parseData(t *schema.Table) (shared, local, mirrored []string) {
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
	return parse(keySharedData, `["/srv/uploads"]`), parse(keyLocalData, `["/var/cache/shop"]`), parse(keyMirroredData, `["/var/lib/shop"]`)
}

// DeclareData returns the text of a cluster.toml in which a group lists a clean path under the key of one kind, and
// not under the others. The rest of the text stays as it is.
func DeclareData(text, group, dir string, kind DataKind) (string, error) {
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

	for _, key := range []DataKind{SharedData, LocalData, MirroredData} {
		list := schema.ListEditor{Tables: "group", Index: index, Key: string(key)}
		isWanted := key == kind
		switch n := slices.Index(c.Groups[index].dataDirectories(key), dir); {
		case isWanted && n < 0:
			text = list.Append(text, dir)
		case !isWanted && n >= 0:
			text = list.Remove(text, n)
		}
	}

	c, err = ParseCluster("cluster.toml", []byte(text), env)
	if err != nil || !slices.Contains(c.Groups[index].dataDirectories(kind), dir) {
		return "", fmt.Errorf("cannot add %q to group %s in the text of the configuration", dir, group)
	}
	return text, nil
}
