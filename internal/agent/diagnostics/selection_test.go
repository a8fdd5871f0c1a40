package diagnostics

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"hacluster/health"
	"hacluster/internal/base/clock"
	"hacluster/internal/manage/api"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// readTomcatLog returns a log file of Tomcat 10.1 from testdata.
func readTomcatLog(t *testing.T, name string) string {
	t.Helper()
	log, err := os.ReadFile("testdata/" + name + ".log")
	if err != nil {
		t.Fatal(err)
	}
	return string(log)
}

// asJournal converts a log file to what driver.LogTail returns for Debian's Tomcat, whose messages have no headers.
func asJournal(log string) string {
	header := regexp.MustCompile(`(?m)^\S+ \S+ (SEVERE|WARNING|INFO) \[\S+\] \S+ `)
	priorities := map[string]string{"SEVERE": "<2>", "WARNING": "<4>"}
	return header.ReplaceAllStringFunc(log, func(h string) string { return priorities[header.FindStringSubmatch(h)[1]] })
}

func TestExcerptShowsTheErrorsOfTomcat(t *testing.T) {
	for name, c := range map[string]struct{ want, unwanted []string }{
		"keystore-password": {[]string{"Failed to initialize component", "keystore password was incorrect", "[password] to [(hidden)]"},
			[]string{"Server startup", "LifecycleException"}},
		"xml-typo":      {[]string{"conf/server.xml; lineNumber: 70", "Cannot start server"}, nil},
		"out-of-memory": {[]string{"Error waiting for", "java.lang.OutOfMemoryError: Java heap space"}, []string{"Server startup"}},
		"wrong-port":    {[]string{`Starting ProtocolHandler ["http-nio-127.0.0.1-18479"]`}, []string{"Starting service"}},
	} {
		file := readTomcatLog(t, name)
		for _, log := range []string{file, asJournal(file)} {
			got := failWith(t, log, health.Result{})[api.ExcerptLog]
			isOnce := func(text string) bool { return strings.Count(got, text) == 1 }
			isShown := func(text string) bool { return strings.Contains(got, text) }
			if slices.ContainsFunc(c.want, func(text string) bool { return !isOnce(text) }) ||
				slices.ContainsFunc(append(c.unwanted, "s3cr3t", "<2>", "<4>"), isShown) || strings.Count(got, "\n") >= api.ShortExcerptLines {
				t.Errorf("%s:\n%s", name, got)
			}
		}
	}
}

func TestExcerptOmitsErrorsBeforeTheStartOrTheChange(t *testing.T) {
	const header = "05-Jan-2027 %s INFO [Catalina-utility-1] org.apache.catalina.startup.HostConfig."
	for name, later := range map[string]string{
		"a new start":    readTomcatLog(t, "out-of-memory"),
		"a redeployment": fmt.Sprintf(header, "09:53:00.000") + "undeploy Undeploying context [/shop]\n",
		"the next hour":  fmt.Sprintf(header, "10:53:00.000") + "deployWAR Deploying web application archive [/opt/other.war]\n",
		"the next day":   fmt.Sprintf(header, "00:01:00.000") + "deployWAR Deploying web application archive [/opt/other.war]\n",
	} {
		got := strings.Join(selectLines(readTomcatLog(t, "keystore-password")+later, false, strings.Clone), "\n")
		if got == "" || strings.Contains(got, "password") {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}

func TestExcerptOfALongLog(t *testing.T) {
	repeat := func(format string) (log string) {
		for _, word := range strings.Fields("a b c d e f g h i j k l") {
			log += fmt.Sprintf(format+"\n", word)
		}
		return log
	}
	routine := repeat("2027-01-05 INFO step %s")
	for name, c := range map[string]struct {
		log  string
		want []string
	}{
		"the first error and the latest one": {repeat("ERROR task %s") + routine, []string{"ERROR task a", "ERROR task l"}},
		"an error among warnings":            {"[ssl:emerg] no key\n" + repeat("[core:warn] option %s") + routine, []string{"[ssl:emerg] no key"}},
		"a translated level":                 {"05-Jan-2027 09:00:00.000 SCHWERWIEGEND [main] a.B.c kaputt\n" + routine, []string{"kaputt"}},
		"an error of Java itself":            {routine + rejectedOption, strings.Split(rejectedOption, "\n")},
		"last words without a level":         {"WARN old\n" + routine + "disk is gone", []string{"disk is gone"}},
		"an uncaught exception":              {`Exception in thread "main" java.lang.OutOfMemoryError: Metaspace` + "\n" + routine, []string{"Metaspace"}},
		"the stop after an error":            {"<2>no port\n" + routine + `Pausing ProtocolHandler ["http-nio-8080"]`, []string{"no port"}},
		"priorities in a file":               {"<2>no port\n" + repeat("<6>INFO step %s") + "<6>Pausing", []string{"no port"}},
		"no levels at all":                   {repeat("step %s"), []string{"step a", "step l"}},
	} {
		got := strings.Join(selectLines(c.log, false, strings.Clone), "\n")
		if slices.ContainsFunc(c.want, func(text string) bool { return !strings.Contains(got, text) }) || strings.Contains(got, "INFO") ||
			strings.Contains(got, "Pausing") {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}

func TestExcerptOmitsAStartAfterWhichTheServiceHasWorked(t *testing.T) {
	spec := resources.Spec{Kind: resources.KindProcess, Group: "web", Name: "app", StateDir: t.TempDir()}
	const log = "Starting service [Catalina]\nDeploying web application archive [shop.war]\nServer startup in [95000] milliseconds\n"
	if err := os.WriteFile(driver.LogFile(spec), []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, hasWorked := range []bool{false, true} {
		excerpts := NewExcerpts(clock.Now, func() string { return "" })
		if hasWorked {
			excerpts.NoteRecovery(spec)
		}
		excerpts.SaveExcerpt(t.Context(), spec, os.Getpid(), health.Result{Probe: "page"})
		got := fmt.Sprint(excerpts.list("web"))
		if strings.Contains(got, "Server startup") == hasWorked {
			t.Errorf("the service has worked: %t, and the excerpts are %s", hasWorked, got)
		}
	}
}
