package tomcat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestRedeploymentIsFoundInTheLog(t *testing.T) {
	const timeout = 3 * time.Minute
	var (
		undeploys = recorded("redeployment", "Undeploying context")
		deploys   = recorded("redeployment", "Deploying web application")
		deployed  = recorded("redeployment", "has finished in [821] ms")
		notices   = recorded("redeployment", "Reloading context")
		reloads   = recorded("redeployment", "has started")
		reloaded  = recorded("redeployment", "is completed")
		fails     = recorded("redeployment", "startup failed")
	)
	type step struct {
		after       time.Duration
		lines, want string
	}
	for name, steps := range map[string][]step{
		"startup":        {{0, deploys + deployed + startedLog, ""}},
		"copied WAR":     {{0, undeploys, "shop"}, {time.Minute, deploys, "shop"}, {time.Minute, deployed, "shop"}, {redeploymentWarmUp, "", ""}},
		"clock step":     {{0, undeploys + deploys + strings.Replace(deployed, "[821]", "[-3,512]", 1), "shop"}, {redeploymentWarmUp, "", ""}},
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
			if got, _ := p.findRedeployment(now, timeout); got.app != s.want {
				t.Errorf("%s, step %d: got %q, want %q", name, i+1, got.app, s.want)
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

func TestRemovedWARIsMissing(t *testing.T) {
	war := filepath.Join(t.TempDir(), "shop.war") // outside the default appBase
	if err := os.WriteFile(war, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	d := newLimitedDriver(&flakyUnit{queries: 1}, time.Minute)
	d.logs.base = t.TempDir()
	readAll(&d.logs.parser, logDeploying(war)+startedLog+recorded("redeployment", "Undeploying context"))

	if st, _ := d.Status(t.Context()); st.Redeploying != "shop" || st.ApplicationMissing || !st.Deploying {
		t.Errorf("while the WAR file is being replaced: %+v", st)
	}
	if err := os.Remove(war); err != nil {
		t.Fatal(err)
	}
	if st, _ := d.Status(t.Context()); st.Redeploying != "shop" || !st.ApplicationMissing || st.Deploying {
		t.Errorf("after its removal: %+v", st)
	}
}

func TestDurationOfTheStartupIsRead(t *testing.T) {
	// Other versions of Tomcat group the digits or omit the brackets, and the clock may be set during the startup.
	withNumber := func(number string) string {
		return strings.Replace(recorded("german", "Catalina.start "), "[32474]", number, 1)
	}
	for message, want := range map[string]time.Duration{
		recorded("german", "Catalina.start "): 32474 * time.Millisecond,
		recorded("french", "Catalina.start "): 36397 * time.Millisecond,
		withNumber("41234"):                   41234 * time.Millisecond,
		withNumber("[41.234]"):                41234 * time.Millisecond,
		withNumber("[41\u202f234]"):           41234 * time.Millisecond,
		withNumber("[-3,512]"):                0,
		withNumber("[1,700,000,000,000]"):     0,
	} {
		var p logParser
		readAll(&p, message)
		if p.startupTook != want {
			t.Errorf("%s: got %v", message, p.startupTook)
		}
	}
}

func TestStartingTomcatReportsItsException(t *testing.T) {
	d := newLimitedDriver(&flakyUnit{queries: 1}, time.Minute)
	d.starting = true
	d.logs.exception.Text = "java.lang.OutOfMemoryError: Java heap space"
	if st, _ := d.Status(t.Context()); !st.Pending || !st.Deploying || st.Exception != d.logs.exception {
		t.Errorf("got %+v", st)
	}
}
