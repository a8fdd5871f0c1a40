package tomcat

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestRedeploymentIsFoundInTheLog(t *testing.T) {
	const (
		timeout   = 3 * time.Minute
		header    = "22-Dec-2026 06:53:09.400 INFO [Catalina-utility-1] org.apache.catalina."
		undeploys = header + "startup.HostConfig.undeploy Undeploying context [/shop]\n"
		deploys   = header + "startup.HostConfig.deployWAR Deploying web application archive [/srv/shop.war]\n"
		deployed  = header + "startup.HostConfig.deployWAR Deployment of web application archive [/srv/shop.war] has finished in [9] ms\n"
		notices   = header + "startup.HostConfig.reload Reloading context [/shop]\n"
		reloads   = header + "core.StandardContext.reload Reloading Context with name [/shop] has started\n"
		reloaded  = header + "core.StandardContext.reload Reloading Context with name [/shop] is completed\n"
		fails     = header + "core.StandardContext.startInternal Context [/shop] startup failed due to previous errors\n"
	)
	type step struct {
		after       time.Duration
		lines, want string
	}
	for name, steps := range map[string][]step{
		"startup":        {{0, deploys + deployed + startedLog, ""}},
		"copied WAR":     {{0, undeploys, "shop"}, {time.Minute, deploys, "shop"}, {time.Minute, deployed, "shop"}, {redeploymentWarmUp, "", ""}},
		"clock step":     {{0, undeploys + deploys + strings.Replace(deployed, "[9]", "[-3,512]", 1), "shop"}, {redeploymentWarmUp, "", ""}},
		"edited web.xml": {{0, notices + reloads, "shop"}, {time.Minute, "", "shop"}, {0, reloaded, "shop"}, {redeploymentWarmUp, "", ""}},
		"failed reload":  {{0, reloads, "shop"}, {0, fails + reloaded, ""}},
		"repaired WAR":   {{0, undeploys + deploys + fails + deployed, ""}, {time.Hour, undeploys + deploys, "shop"}},
		"too slow":       {{0, undeploys, "shop"}, {timeout / 2, deploys, "shop"}, {timeout / 2, "", ""}, {0, deployed, ""}},
		"removed WAR":    {{0, undeploys, "shop"}, {timeout, "", ""}, {time.Hour, deploys, "shop"}},
	} {
		var p logParser
		now := time.Unix(1_000_000, 0)
		for i, s := range steps {
			now = now.Add(s.after)
			readAll(&p, s.lines)
			if got := p.findRedeployment(now, timeout); got != s.want {
				t.Errorf("%s, step %d: got %q, want %q", name, i+1, got, s.want)
			}
		}
	}
}

func TestRedeploymentListIsBounded(t *testing.T) {
	var p logParser
	for i := range 1000 {
		p.parseServerLine(fmt.Sprintf("x 06:53:10.201 X [main] %s.undeploy [/%d]", hostConfigClass, i))
	}
	if len(p.redeployments) != maxApps {
		t.Errorf("%d entries, want %d", len(p.redeployments), maxApps)
	}
}
