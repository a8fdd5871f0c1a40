package main

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/app/drift"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

func TestDriftOutput(t *testing.T) {
	d := drift.Difference{Group: "idm", Node: "tomcat2", Owner: "tomcat1", File: "/etc/tomcat10/server.xml",
		Kind: drift.Changed, Key: "/Server/Service/Connector[2]/@port", NodeValue: "8019", OwnerValue: "8009"}
	war := drift.Difference{Group: "idm", Node: "tomcat2", Owner: "tomcat1", File: "/var/lib/tomcat10/webapps/idm.war",
		Kind: drift.Missing}
	for showValues, want := range map[bool]string{
		false: `GROUP  NODE     OWNER    FILE                               DIFFERENCE
idm    tomcat2  tomcat1  /etc/tomcat10/server.xml
       has different contents
idm    tomcat2  tomcat1  /var/lib/tomcat10/webapps/idm.war
       is missing on tomcat2
`,
		true: `/etc/tomcat10/server.xml on tomcat2 (group idm)
  /Server/Service/Connector[2]/@port differs
    tomcat2: 8019
    tomcat1: 8009
/var/lib/tomcat10/webapps/idm.war on tomcat2 (group idm)
  is missing on tomcat2
`} {
		f := &fixture{}
		cmd := &driftCmd{env: f.env(), ShowValues: showValues}
		if err := cmd.show([]drift.Difference{d, war}, 2); err != nil {
			t.Error(err)
		}
		if got := f.Out.String(); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

func TestDriftSaysIfNothingWasCompared(t *testing.T) {
	for _, c := range []struct {
		compared, args []string
		code           int
	}{{nil, nil, 1}, {[]string{"/a"}, nil, 0}, {[]string{"/a"}, []string{"/b"}, 1}} {
		f := &fixture{sock: apitest.Serve(t, healthyBackend(), api.Options{Node: "n1",
			Drift: func(context.Context) drift.Report { return drift.Report{Compared: c.compared} }})}
		code := f.hactl(testContext(t), append([]string{"config", "drift"}, c.args...)...)
		if code != c.code || strings.Contains(f.Out.String(), "no differences") != (c.code == 0) {
			t.Errorf("%+v: exit code %d: %s", c, code, f.Out.String())
		}
	}
}

func TestDriftNamesTheRepair(t *testing.T) {
	for state, want := range map[drift.State]string{drift.Behind: "`hactl sync /shop.war`",
		drift.Ahead: "`hactl sync --from n2 /shop.war`", drift.Undecided: "`hactl sync --from n1 /shop.war`"} {
		report := drift.Report{Compared: []string{"/equal", "/shop.war"},
			Differences: []drift.Difference{{Node: "n2", Owner: "n1", File: "/shop.war", Kind: drift.Changed, State: state}}}
		f := &fixture{sock: apitest.Serve(t, healthyBackend(), api.Options{Node: "n1",
			Drift: func(context.Context) drift.Report { return report }})}
		code := f.hactl(testContext(t), "config", "drift", "--list")
		if out := strings.Join(strings.Fields(f.Out.String()), " "); code != 1 || !strings.Contains(out, want) || !strings.Contains(out, "/equal") {
			t.Errorf("%s: exit code %d: %s", state, code, out)
		}
	}
}

func TestIsUnder(t *testing.T) {
	for named, want := range map[string]bool{"/etc/tomcat10/server.xml": true, "/etc/tomcat10/": true, "server.xml": true,
		"tomcat10/server.xml": true, "/etc/tomcat1": false, "server": false, "/server.xml": false} {
		if got := isUnder("/etc/tomcat10/server.xml", named); got != want {
			t.Errorf("%s: got %t", named, got)
		}
	}
	for _, named := range []string{"server.xml", `conf\server.xml`, `C:\Tomcat\conf`, `C:\Tomcat\`} {
		if !isUnder(`C:\Tomcat\conf\server.xml`, named) {
			t.Errorf("on Windows %s is not found", named)
		}
	}
}

func TestValidateWarnsAboutDrift(t *testing.T) {
	missing := func(node, file string) drift.Difference {
		return drift.Difference{Group: "web", Node: node, File: file, Kind: drift.Missing}
	}
	unread := []drift.Difference{{Group: "web", Node: "n2", Kind: drift.NotCompared, Why: "n1 does not answer"}}
	for name, c := range map[string]struct {
		found    []drift.Difference
		incident bool // The status has an incident about the comparison.
		broken   bool
		want     []string
	}{
		"they are equal": {},
		"one line for each node": {found: []drift.Difference{missing("n2", "/a"), missing("n2", "/b"), missing("n3", "/b")},
			want: []string{"/a is missing on n2", "/b is missing on n3"}},
		"one look has failed":        {found: unread},
		"the agent does not compare": {broken: true, want: []string{"cannot compare the files"}},
		"several have":               {found: unread, incident: true, want: []string{"files-not-compared"}},
	} {
		w := healthyBackend()
		w.Update(func(s *api.Status) {
			if c.incident {
				apitest.AddIncident(s, incident.New(catalog.FilesNotCompared, incident.Subject{Node: "n2", Group: "web"}))
			}
		})
		d := &fixture{sock: apitest.Serve(t, w, api.Options{Node: "n1",
			Drift: func(context.Context) drift.Report {
				if c.broken {
					panic(http.ErrAbortHandler)
				}
				return drift.Report{Differences: c.found}
			}})}
		code, out := d.hactl(testContext(t), "validate"), d.Out.String()
		if reflect.DeepEqual(c.found, unread) && !strings.Contains(out, "1 not checked") {
			t.Errorf("%s: the failed comparison is not listed in\n%s", name, out)
		}
		if code != min(1, len(c.want)) || !strings.Contains(out, fmt.Sprintf(" %d warning", len(c.want))) ||
			slices.ContainsFunc(c.want, func(s string) bool { return !strings.Contains(out, s) }) {
			t.Errorf("%s: exit code %d, want %q in\n%s", name, code, c.want, out)
		}
	}
}
