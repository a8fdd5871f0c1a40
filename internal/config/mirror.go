package config

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/timefmt"
)

const (
	keyMirrorMaxAge     = "mirror_max_age"
	defaultMirrorMaxAge = time.Minute
)

// parseMirrorMaxAge returns 0 for a group without a mirror, whose policy must stay readable for version 2.3.
func parseMirrorMaxAge(t *schema.Table, mirrored []string) time.Duration {
	maxAge := t.Duration(keyMirrorMaxAge, defaultMirrorMaxAge, 0)
	if len(mirrored) == 0 {
		return 0
	}
	return maxAge
}

// checkMirrors rejects the mirrored directories that cannot work, as far as that shows without a look at the file systems.
func checkMirrors(groups []*parsedGroup, owners roster, lowestAllowedAge time.Duration) {
	var earlier []string
	for _, p := range groups {
		if !p.group.IsMirrored() {
			continue
		}

		possible, isLimited := p.group.possibleOwners()
		if !isLimited {
			possible = owners.members
		}
		if len(possible) > 2 {
			p.table.Errorf(keyMirroredData, "list two members in possible_owners of a resource of the group, or use shared_data",
				"a mirror needs at most two possible owners, but group %q has %d", p.group.Name, len(possible))
		}
		if !p.policy().NeedsColdStart() {
			p.table.Errorf(keyMirroredData, `let the service run only on the owner (standby = "cold"), or use shared_data`,
				"group %q has no service that runs only on the owner. A service on the standby would write to the copy", p.group.Name)
		}
		if maxAge := p.group.MirrorMaxAge; maxAge > 0 && maxAge < lowestAllowedAge {
			p.table.Errorf(keyMirrorMaxAge, fmt.Sprintf(`use at least %q, or "0s" to turn such failovers off`, timefmt.Setting(lowestAllowedAge)),
				"with %s, group %q would not fail over from a lost owner, because the age of a copy includes the owner's lease",
				timefmt.Setting(maxAge), p.group.Name)
		}

		for _, dir := range p.group.MirroredData {
			p.checkMirroredDirectory(dir, earlier, groups)
			earlier = append(earlier, dir)
		}
	}
}

// checkMirroredDirectory rejects a directory that must not be mirrored. others lists the mirrored directories before it.
func (p *parsedGroup) checkMirroredDirectory(dir string, others []string, groups []*parsedGroup) {
	for _, system := range []string{"/etc", "/usr"} {
		if isAtOrBelow(dir, system) {
			p.table.Errorf(keyMirroredData, "move the data to another directory",
				"%s cannot be mirrored, because the files below %s belong to each machine", dir, system)
		}
	}
	for _, other := range others {
		if isAtOrBelow(dir, other) || isAtOrBelow(other, dir) {
			p.table.Errorf(keyMirroredData, "list only the outer directory, in one group", "%s overlaps the mirrored directory %s", dir, other)
		}
	}

	for _, q := range groups {
		for _, shared := range q.group.SharedData {
			if isAtOrBelow(dir, shared) {
				p.table.Errorf(keyMirroredData, "remove one of the two entries",
					"%s cannot be mirrored, because group %q lists %s in %s", dir, q.group.Name, shared, keySharedData)
			}
		}
		for _, r := range q.group.Resources {
			deployed := r.Spec.DeployDirs
			if r.Spec.CatalinaBase != "" {
				deployed = append(slices.Clip(deployed), path.Join(r.Spec.CatalinaBase, "webapps"))
			}
			if i := slices.IndexFunc(deployed, func(d string) bool { return isAtOrBelow(path.Clean(d), dir) }); i >= 0 {
				p.table.Errorf(keyMirroredData, "mirror only the subdirectories that hold data",
					"%s cannot be mirrored, because `hactl deploy` installs the files of resource %q in %s", dir, r.Name, deployed[i])
			}
		}
	}
}

// isAtOrBelow reports whether a clean path is dir or inside it.
func isAtOrBelow(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

// formatMirrorMaxAge is the inverse of parseMirrorMaxAge. A group without a mirror has the default, so that a new mirror is one change.
func formatMirrorMaxAge(g Group) string {
	if !g.IsMirrored() {
		return timefmt.Setting(defaultMirrorMaxAge)
	}
	return timefmt.Setting(g.MirrorMaxAge)
}
