package config

import (
	"path"
	"strings"

	"hacluster/internal/text"
)

// NearestUnit returns the systemd unit that is most similar to name, or "" when none is similar.
func NearestUnit(name string, units []string) string {
	kind := path.Ext(name)
	var stems []string
	for _, u := range units {
		if stem, same := strings.CutSuffix(u, kind); same {
			stems = append(stems, stem)
		}
	}
	if n := text.ClosestMatch(strings.TrimSuffix(name, kind), stems); n != "" {
		return n + kind
	}
	return ""
}
