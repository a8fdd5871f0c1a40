package resources

import (
	"strings"
	"testing"
)

// delegationCases maps a command line, with commas between its arguments, to the delegating command.
var delegationCases = map[string]string{
	"/usr/bin/docker,run,--rm,app":                     "docker run",
	"/usr/bin/docker,compose,-f,app.yml,up":            "docker up",
	"/bin/sh,-c,cd /srv&&exec docker start -a app":     "docker start",
	"/usr/bin/podman,run,--cgroups=no-conmon,app":      "podman run",
	"/bin/systemctl,start,other":                       "systemctl start",
	"/usr/bin/podman,run,--cgroups=split,app":          "",
	"/usr/bin/podman,run,--cgroups,split,app":          "",
	"/opt/tomcat/bin/catalina.sh,run":                  "",
	"/usr/bin/app,--driver,docker,run":                 "",
	"/bin/sh,-c,docker pull app; exec catalina.sh run": "",
}

func TestDelegatingCommand(t *testing.T) {
	for line, want := range delegationCases {
		if got := DelegatingCommand(strings.Split(line, ",")); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func FuzzDelegatingCommand(f *testing.F) {
	for line := range delegationCases {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		for word := range strings.FieldsSeq(DelegatingCommand(strings.Split(line, ","))) {
			if !strings.Contains(line, word) {
				t.Errorf("%q does not occur in %q", word, line)
			}
		}
	})
}
