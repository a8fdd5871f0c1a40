package tomcat

import (
	"slices"
	"strings"
	"testing"
)

// logDeployment returns the lines for the deployment of a file, with other lines in between.
func logDeployment(file, between string) string {
	rename := strings.NewReplacer("shop.war", file).Replace
	return rename(recorded("redeployment", "Deploying web application")) + between + rename(recorded("redeployment", "has finished"))
}

// logDeploying returns the line with which the deployment of a WAR file at any path begins.
func logDeploying(war string) string {
	return strings.Replace(recorded("redeployment", "Deploying web application"), "/var/lib/tomcat10/webapps/shop.war", war, 1)
}

// logAbout returns a message of the recording for another context.
func logAbout(context, text string) string {
	return strings.Replace(recorded("redeployment", text), "/shop", context, 1)
}

func logFailure(context string) string { return logAbout(context, "startup failed") }

func TestFailureOfVersionedApplicationIsFound(t *testing.T) {
	for context, want := range map[string]string{"/shop##002": "shop##002", "##002": "ROOT##002", "/a/b##2": "a#b##2"} {
		var p logParser
		if readAll(&p, logDeployment(want+".war", logFailure(context))); len(p.failed) != 1 || p.failed[0].app != want {
			t.Errorf("%s: got %+v", context, p.failed)
		}
	}
}

func TestDeployedApplications(t *testing.T) {
	var p logParser
	readAll(&p, logDeployment("shop##001.war", "")+logDeployment("manager.xml", "")+logDeployment("docs.war", "")+
		logDeployment("wiki.war", logFailure("/wiki"))+logDeployment("old.war", "")+
		logAbout("/old", "Undeploying context"))
	if got := p.listDeployed(); !slices.Equal(got, []string{"shop", "docs"}) {
		t.Errorf("got %v", got)
	}
}

func TestOutOfMemoryCountsUntilTheNextRedeployment(t *testing.T) {
	var p logParser
	readAll(&p, logDeployment("a.war", recorded("out-of-memory", "OutOfMemoryError"))+logDeployment("b.war", ""))
	if !p.isOutOfMemory {
		t.Error("the error is forgotten during the startup")
	}
	if readAll(&p, startedLog+logDeployment("a.war", "")); p.isOutOfMemory {
		t.Error("the error counts against a later version")
	}
}
