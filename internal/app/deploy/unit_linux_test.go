//go:build integration

package deploy

import (
	"strings"
	"testing"
)

func TestSyncRefusesAUnitThatCouldNotStart(t *testing.T) {
	const old = "[Service]\nExecStart=/bin/sh\nEnvironment=CATALINA_HOME=/overridden/elsewhere\n"
	for _, name := range []string{"systemd/tomcat.service", "systemd/tomcat.service.d/override.conf"} {
		for line, missing := range map[string]string{
			"Environment=DB_PASSWORD=second":      "",
			"Environment=JAVA_HOME=/usr":          "",
			"ExecStartPre=-/missing/optional":     "",
			"Environment=JAVA_HOME=/missing/java": "/missing/java",
			"ExecStart=/missing/bin/startup.sh":   "/missing/bin/startup.sh",
		} {
			f := newSyncFixture(t)
			f.isListed = true
			f.write("receiver/"+name, old)
			f.write("source/"+name, old+line)

			switch err := f.sync(name); {
			case missing == "":
				f.must(err)
				f.expect("receiver/"+name, old+line)
			case err == nil || !strings.Contains(err.Error(), missing):
				t.Errorf("%s with %s: got %v", name, line, err)
			default:
				f.expect("receiver/"+name, old)
			}
		}
	}
}
