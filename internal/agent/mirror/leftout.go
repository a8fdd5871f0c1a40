package mirror

import (
	"slices"
	"strings"

	"hacluster/internal/config"
)

// ListLeftOut returns the paths below a mirrored directory, relative to it, that a group has declared as local or shared.
func ListLeftOut(g config.Group, dir string) (paths []string) {
	for _, declared := range slices.Concat(g.LocalData, g.SharedData) {
		if relative, isBelow := strings.CutPrefix(declared, dir+"/"); isBelow {
			paths = append(paths, relative)
		}
	}
	slices.Sort(paths)
	return paths
}
