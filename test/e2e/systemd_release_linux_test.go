//go:build release

package e2e

import (
	"strings"
	"testing"
)

func TestSystemdHotStandbyWithTomcat(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Timing: *timingFlag})
	if text, err := c.Journal(ctx, Nodes[0]); err != nil || strings.Contains(text, "resource=tomcat action=") {
		t.Errorf("the Tomcat that was running already was not adopted as it was (%v)", err)
	}
	checkSystemdHotStandby(ctx, t, c)
}

func TestSystemdColdStandbyWithTomcat(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Timing: *timingFlag, Cold: true})
	checkSystemdColdStandby(ctx, t, c)
}
