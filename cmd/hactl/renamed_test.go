package main

import (
	"strings"
	"testing"
)

func TestOldSpellingNamesNewOne(t *testing.T) {
	for line, want := range map[string]string{
		"keys rotate":                            "hactl cluster rotate-keys",
		"keys rotate --dry-run":                  "hactl cluster rotate-keys",
		"quorum force --lost n1 --yes-i-know":    "hactl cluster force-quorum",
		"upgrade status":                         "hactl cluster upgrade-status",
		"bundle":                                 "hactl support-bundle",
		"help bundle":                            "hactl support-bundle",
		"agent show heartbeat:pgsql":             "hactl resource agents",
		"drift diff":                             "hactl config drift --values",
		"render mod_jk --file cluster.toml":      "hactl config render",
		"plan cluster.toml":                      "hactl config plan",
		"--node 10.0.0.1 status":                 "--server",
		"status -n 10.0.0.1":                     "--server",
		"--node 10.0.0.1 maintenance on":         "--server",
		"maintenance on -n n1":                   "--node NODE",
		"switchover --node n2":                   "--to NODE",
		"config render server.xml --on n1":       "--node NODE",
		"cluster force-quorum --yes-i-know":      "use --yes",
		"cluster force-quorum --although-behind": "use --force",
	} {
		d := newFixtureWithoutAgent()
		if code := d.hactl(testContext(t), strings.Fields(line)...); code != exitUsage ||
			!strings.Contains(d.Err.String(), want) {
			t.Errorf("hactl %s: exit code %d, want a usage error with %q: %s", line, code, want, d.Err)
		}
	}
}
