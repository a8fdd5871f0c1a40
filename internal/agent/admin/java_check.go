package admin

import (
	"fmt"

	"hacluster/internal/app/deploy"
	"hacluster/internal/app/java"
	"hacluster/internal/base/text"
	"hacluster/internal/manage/api"
)

// A cold standby does not try new files. If its Java cannot load them, they would replace the last version that works there.

// checkJava refuses the files of a check if they need a newer Java than a member has.
func checkJava(member string, installed int, result deploy.Result) error {
	for i, detail := range result.Details {
		if detail.NeedsJava > installed {
			return api.Errorf(api.CodeRefused, fmt.Sprintf("first let the service on %s use Java %d or later", member, detail.NeedsJava),
				"%s needs Java %d, but %s has Java %d. Nothing was changed", text.WithoutBackticks(result.Changes[i].Path), detail.NeedsJava, member, installed)
		}
	}
	return nil
}

// checkJava applies to the receivers whose major version of Java is older than that of the source.
func (p *syncPlan) checkJava() error {
	for _, r := range p.receivers {
		for _, d := range p.versions {
			if d.Node != r.node || !d.HasOlderJava() {
				continue
			}
			if err := checkJava(r.node, java.MajorVersion(d.NodeValue), r.check.Result); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkJava applies to the members whose major version of Java is older than that of another member.
func (c *deploymentCheck) checkJava() error {
	newest := 0
	for _, result := range c.results {
		newest = max(newest, result.Java)
	}
	for i, result := range c.results {
		if result.Java == 0 || result.Java == newest {
			continue
		}
		if err := checkJava(c.members[i], result.Java, result); err != nil {
			return err
		}
	}
	return nil
}
