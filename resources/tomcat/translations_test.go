package tomcat

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

//go:embed testdata/translations.txt
var translations string

// A translation holds the messages of one version of Tomcat in one language, by key.
type translation map[string]string

// loadTranslations returns all translations by "VERSION/LANGUAGE". Like Tomcat, they use English for a missing message.
func loadTranslations() map[string]translation {
	all := map[string]translation{}
	for line := range strings.Lines(translations) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		columns := strings.Split(strings.TrimSpace(line), "\t")
		for version := range strings.SplitSeq(columns[2], ",") {
			name := version + "/" + columns[1]
			if all[name] == nil {
				all[name] = translation{}
			}
			all[name][columns[0]] = columns[3]
		}
	}

	for name, messages := range all {
		version, _, _ := strings.Cut(name, "/")
		for key, english := range all[version+"/en"] {
			messages[key] = cmp.Or(messages[key], english)
		}
	}
	return all
}

// line returns a line of the log.
func (tr translation) line(level, method, key string, args ...string) string {
	message, exists := tr[key]
	if !exists {
		panic("unknown message " + key)
	}
	for i, arg := range args {
		message = strings.ReplaceAll(message, fmt.Sprintf("{%d}", i), arg)
	}
	return "22-Dec-2026 06:53:09.400 " + level + " [main] org.apache.catalina." + method + " " + message + "\n"
}

func (tr translation) info(method, key string, args ...string) string {
	return tr.line("INFO", method, key, args...)
}

func (tr translation) exception(method, key string, args ...string) string {
	return tr.line("SEVERE", method, key, args...) + "\tjava.io.IOException: x\n"
}

func TestParserUnderstandsEveryTranslation(t *testing.T) {
	all := loadTranslations()
	if len(all) != 30 {
		t.Fatalf("%d translations, want 10 for each of 3 versions", len(all))
	}
	for name, tr := range all {
		t.Run(name+"/startup", tr.testStartup)
		t.Run(name+"/deployment", tr.testDeployment)
		t.Run(name+"/reload", tr.testReload)
	}
}

func (tr translation) testStartup(t *testing.T) {
	const connector = `Connector["http-nio-8080"]`
	var p logParser
	readAll(&p, tr.exception("util.LifecycleBase.handleSubClassException", "lifecycleBase.initFail", connector)+
		tr.info("startup.Catalina.load", "catalina.init", "900")+
		tr.exception("util.LifecycleBase.handleSubClassException", "lifecycleBase.startFail", connector)+
		tr.exception("startup.Catalina.start", "catalina.serverStartFail"))
	failed := connectorFailure{name: "http-nio-8080", why: "java.io.IOException: x"}
	if !p.sawBeginning || p.startupComplete || !slices.Equal(p.failedConnectors, []connectorFailure{failed, failed}) {
		t.Errorf("after a failed startup: %+v", p)
	}

	readAll(&p, tr.info("startup.Catalina.start", "catalina.startup", "1234"))
	if !p.startupComplete {
		t.Error("the end of the startup was missed")
	}
}

func (tr translation) testDeployment(t *testing.T) {
	const host, descriptor = "startup.HostConfig.", "/etc/tomcat/shop.xml"
	warn := func(key string, args ...string) string {
		return tr.line("WARNING", host+"deployDescriptor", "hostConfig.deployDescriptor."+key, args...)
	}
	for _, c := range []struct{ method, key, file, warnings, duration string }{
		{"deployWAR", "deployWar", "/srv/shop.war", "", "1,234"},
		{"deployDirectory", "deployDir", "/srv/shop", "", "1\u202f234"},
		{"deployDescriptor", "deployDescriptor", descriptor, warn("path", "/store", descriptor), "9"},
		{"deployDescriptor", "deployDescriptor", descriptor,
			warn("hiddenWar", descriptor, "/srv/shop.war") + warn("hiddenDir", descriptor, "/srv/shop"), "1.234"},
	} {
		var p logParser
		method, key := host+c.method, "hostConfig."+c.key
		readAll(&p, tr.info(method, key, c.file)+c.warnings)
		if !slices.Equal(p.deploying, []string{"shop"}) {
			t.Errorf("%s: deploying %q, want shop\n%s", c.key, p.deploying, c.warnings)
		}

		readAll(&p, tr.exception(method, key+".error", c.file)+tr.info(method, key+".finished", c.file, c.duration))
		if len(p.deploying) != 0 || len(p.failed) != 1 || p.failed[0].app != "shop" {
			t.Errorf("%s: deploying %q, failed %v", c.key, p.deploying, p.failed)
		}

		readAll(&p, tr.info(host+"undeploy", "hostConfig.undeploy", "/shop"))
		if len(p.failed) != 0 {
			t.Errorf("%s: the removed application still counts as failed", c.key)
		}
	}
}

func (tr translation) testReload(t *testing.T) {
	const timeout, reload = 10 * time.Minute, "core.StandardContext.reload"
	var p logParser
	now := time.Unix(1_000_000, 0)
	expect := func(when string, after time.Duration, want bool) {
		t.Helper()
		p.findRedeployment(now, timeout)
		now = now.Add(after)
		if r, found := p.findRedeployment(now, timeout); found != want {
			t.Errorf("%s: redeploying %q", when, r.app)
		}
	}

	for _, errorLines := range []string{"", tr.exception(reload, "standardContext.stoppingContext", "/shop"), ""} {
		readAll(&p, tr.info(reload, "standardContext.reloadingStarted", "/shop")+errorLines)
		expect("during a reload", time.Minute, true)
		readAll(&p, tr.info(reload, "standardContext.reloadingCompleted", "/shop"))
		expect("after a reload", redeploymentWarmUp, false)
	}

	notices := tr.info("startup.HostConfig.reload", "hostConfig.reload", "/shop")
	for _, failure := range []string{
		tr.line("SEVERE", "core.StandardContext.startInternal", "standardContext.startFailed", "/shop"),
		tr.exception("startup.HostConfig.reload", "hostConfig.context.restart", "/shop"),
	} {
		readAll(&p, notices)
		before := len(p.failed)
		readAll(&p, failure)
		if before != 0 || len(p.failed) != 1 || p.failed[0].app != "shop" {
			t.Errorf("%d failures before, and %v after %s", before, p.failed, failure)
		}
	}
}
