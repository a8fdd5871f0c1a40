package drift

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/app/installation"
)

// On Windows, Tomcat has its Java options in the registry. They are compared like a properties file.

// IsRegistryKey reports whether the ID names the settings of a Windows service, rather than a file.
func (id FileID) IsRegistryKey() bool { return strings.HasPrefix(id.Name, `HKLM\`) }

// addRegistry adds the settings of a Windows service.
func (r *reader) addRegistry(out *reading, in installation.Installation) {
	settings := in.Registry
	if settings.Key == "" || IsExcluded(out.tables, settings.Key) {
		return
	}
	file := File{changeTime: settings.ChangedAt}
	file.Sum, file.PerNode = hashEntries(settings.Key, listRegistryEntries(settings, nil), r.differ)
	out.Files[installedKey(in, settings.Key)] = file
}

// readRegistryEntries returns the entries for a key of addRegistry.
func (r *reading) readRegistryEntries(key string, perNode *regexp.Regexp) []Entry {
	for _, in := range r.installations {
		if key == installedKey(in, in.Registry.Key) && r.Files[key].Sum != absent {
			return listRegistryEntries(in.Registry, perNode)
		}
	}
	return nil
}

func listRegistryEntries(settings installation.RegistrySettings, perNode *regexp.Regexp) []Entry {
	parser := entryParser{private: true, perNode: perNode, checksumsOnly: perNode == nil}
	for _, name := range slices.Sorted(maps.Keys(settings.Values)) {
		parser.add(name, settings.Values[name], false)
	}
	return parser.entries
}
