package tomcat

import (
	"fmt"
	"slices"
	"testing"
)

const catalinaHeader = "22-Dec-2026 06:53:09.400 INFO [main] org.apache.catalina."

// logDeployment returns the lines for the deployment of a file, with other lines in between.
func logDeployment(file, between string) string {
	const prefix = catalinaHeader + "startup.HostConfig.deployWAR "
	return fmt.Sprintf("%sDeploying [/srv/%s]\n%s%[1]sDeployment of [/srv/%[2]s] has finished in [9] ms\n", prefix, file, between)
}

func logFailure(context string) string {
	return catalinaHeader + "core.StandardContext.startInternal Context [" + context + "] startup failed due to previous errors\n"
}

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
		catalinaHeader+"startup.HostConfig.undeploy Undeploying context [/old]\n")
	if got := p.listDeployed(); !slices.Equal(got, []string{"shop", "docs"}) {
		t.Errorf("got %v", got)
	}
}

func TestOutOfMemoryCountsUntilTheNextRedeployment(t *testing.T) {
	var p logParser
	readAll(&p, logDeployment("a.war", "Caused by: java.lang.OutOfMemoryError: Java heap space\n")+logDeployment("b.war", ""))
	if !p.isOutOfMemory {
		t.Error("the error is forgotten during the startup")
	}
	if readAll(&p, startedLog+logDeployment("a.war", "")); p.isOutOfMemory {
		t.Error("the error counts against a later version")
	}
}
