//go:build integration

package e2e

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file makes a shopSite less tidy than a pair of clones.

const (
	// siteKey is a key that both members have.
	siteKey = "site.p12"
	// spareSuffix is the ending of a copy that an administrator makes before an edit.
	spareSuffix = ".before-ssl"
)

// confPath returns the path of a file in the directory of the settings.
func (s *shopSite) confPath(name string) string { return path.Join(path.Dir(s.Layout.Settings), name) }

// installSeparately gives each member its own key and ID. It tells the cluster nothing.
func (s *shopSite) installSeparately() {
	identity := s.confPath("application-node.properties")
	for _, node := range s.listInstalled() {
		s.runScript(node, fmt.Sprintf("sh %s separate %s %s", layoutScript, s.confPath(""), identity))
	}
	for _, node := range members {
		s.runScript(node, "sh "+layoutScript+" cache")
	}
	if s.HasNewStandby {
		return
	}
	s.ownFiles = []string{s.confPath("node.p12"), identity}
	s.undeclared = slices.Clone(s.ownFiles)
}

// addCache adds the cache of installSeparately to the group, and makes the service depend on it.
func (s *shopSite) addCache() {
	s.t.Helper()
	const resource = "[[group.resource]]\n"
	cache := resource + "name = \"cache\"\ntype = \"systemd\"\nunit = \"cache.service\"\n"
	if s.Hot {
		cache += "run_on = \"every-node\"\n"
	}

	config := s.runScript(members[0], "hactl config export")
	unit := regexp.MustCompile(`(?m)^\s*unit = ["']` + s.Layout.Unit + `(\.service)?["']$`)
	if !unit.MatchString(config) {
		s.t.Fatalf("the configuration has no unit %s:\n%s", s.Layout.Unit, config)
	}
	config = unit.ReplaceAllString(config, "$0\ndepends_on = \"cache\"")
	config = strings.Replace(config, resource, cache+"\n"+resource, 1)

	s.must(s.System(members[0]).WriteFile("/root/cache.toml", []byte(config+"\n"), 0o600))
	s.run(members[0], "hactl apply --yes --wait /root/cache.toml")
	s.waitStandbyReady()
}
