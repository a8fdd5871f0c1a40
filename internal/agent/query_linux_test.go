//go:build integration

package agent

import (
	"fmt"
	"strings"
	"testing"

	"hacluster/internal/manage/api"
)

// Any attempt to reach the node would have ended with another error.
func TestChecksDoNotQueryNodeThatIsDown(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	c.mustWrite(api.ApplyRequest{Config: c.webConfig(`preferred_owners = ["a"]`) + "[[group.files]]\npaths = [\"/etc/passwd\"]\n"})
	c.waitOnline("a", 0)
	c.nodes["b"].stop()

	client := c.nodes["a"].client
	c.waitFor("the checks skip b", func() error {
		findings, _ := client.LintFindings(t.Context())
		report, _ := client.Drift(t.Context())
		for _, result := range []string{fmt.Sprint(findings), fmt.Sprint(report.Differences)} {
			if !strings.Contains(result, errNodeDown.Error()) {
				return fmt.Errorf("got %s", result)
			}
		}
		return nil
	})
}
