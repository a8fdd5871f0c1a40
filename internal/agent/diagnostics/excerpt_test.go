package diagnostics

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/resources"
	"hacluster/resources/driver"
)

const rejectedOption = "Unrecognized VM option 'UseConcMarkSweepGC'\nError: Could not create the Java Virtual Machine.\n" +
	"Error: A fatal exception has occurred. Program will exit."

// tomcatPage returns an error page of Tomcat 10 in German, with the given paragraph between the type and the description.
func tomcatPage(message string) string {
	return `<!doctype html><html lang="de"><head><title>HTTP Status 500</title><style type="text/css">body {color:red}</style></head>` +
		`<body><h1>HTTP Status 500</h1><hr class="line" /><p><b>Type</b> Status Report</p>` + message +
		`<p><b>Beschreibung</b> The server encountered an unexpected condition.</p><hr class="line" /><h3>Apache Tomcat</h3></body></html>`
}

// failWith returns the excerpts of a group that is down, after its service has written a log and failed a probe.
func failWith(t *testing.T, log string, failed health.Result) map[api.ExcerptKind]string {
	t.Helper()
	const configText = "name = \"c\"\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"https://ops:h00k-w0rd@example.org/\"\n" +
		"[[group]]\n[[group.resource]]\n[[group.resource.probe]]\ntype = \"http\"\nheader = { Host = \"app.example\" }\n"
	spec := resources.Spec{Kind: resources.KindProcess, Group: "web", Name: "app", StateDir: t.TempDir(),
		ProbeSecrets: map[string]string{"key": "k3y-of-probe"}}
	if err := os.WriteFile(driver.LogFile(spec), []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	state := cluster.State{Nodes: map[string]cluster.NodeState{"a": {Role: cluster.RoleMember}},
		Incidents: incident.Log{Open: []incident.Incident{failure(catalog.GroupDown, time.Now(), time.Time{})}}}
	svc := Service{Node: "a", State: func() cluster.State { return state },
		Saved: NewExcerpts(time.Now, func() string { return configText })}
	svc.Saved.SaveExcerpt(t.Context(), spec, 0, failed)

	texts := map[api.ExcerptKind]string{}
	for _, x := range svc.Excerpts(t.Context(), "web") {
		texts[x.Kind] = strings.Join(x.Lines, "\n")
	}
	state.Incidents.Open[0].Since = time.Now().Add(time.Minute)
	if got := svc.Excerpts(t.Context(), "web"); len(got) > 0 {
		t.Errorf("a later failure has the excerpts %+v", got)
	}
	return texts
}

func failure(code catalog.Code, start, end time.Time) incident.Incident {
	return incident.Incident{Condition: incident.Condition{Code: code, Subject: incident.Subject{Group: "web"}, Since: start}, End: end}
}

func TestExcerptOfLog(t *testing.T) {
	const cause = "Caused by: java.net.BindException: Address already in use"
	var frames string
	for i := range 100 {
		frames += fmt.Sprintf("\tat a.b.C$D.<init>(C.java:%d) ~[c.jar:1.0]\n java.base@17.0.9/sun.nio.ch.Net.bind%d(Native Method)\n", i, i)
	}
	for name, c := range map[string]struct{ log, want string }{
		"no line is chosen":     {rejectedOption + "\n", rejectedOption},
		"a long stack trace":    {cause + "\n" + frames + "\t... 12 more\n", cause},
		"a sentence with at":    {"at least one JAR is missing (see above)", "at least one JAR is missing (see above)"},
		"a repeated line":       {"first\n" + strings.Repeat("again\n", 50), "first\nagain"},
		"a long line":           {strings.Repeat("x", 999), strings.Repeat("x", maxLineBytes-3) + "..."},
		"terminal sequences":    {"\x1b[31mred\x1b[0m \x1b]0;title\x07\u202eleft\x00\rover", "red left over"},
		"a secret of a probe":   {"got k3y-of-probe", "got $key"},
		"a secret with a color": {"got k3y-\x1b[1mof-\u200bprobe", "got $key"},
		"a secret of a webhook": {"got h00k-w0rd", "got $secret"},
		"the host of a probe":   {"unknown host app.example", "unknown host app.example"},
		"labeled passwords":     {"password=abc jdbc:mysql://shop:abc@db", "password=(hidden) jdbc:mysql://shop:(hidden)@db"},
		"a session ID":          {"session 0123456789ABCDEF0123 expired", "session (hidden) expired"},
		"a key":                 {"-----BEGIN KEY-----\n" + strings.Repeat("aB", 32), "-----BEGIN KEY-----\n(hidden)"},
		"a secret at the limit": {"password=" + strings.Repeat("x", 70000) + "\nlast", "last"},
	} {
		got := failWith(t, c.log, health.Result{})[api.ExcerptLog]
		if strings.TrimRight(got, "0123456789") != c.want { // The secrets of the configuration are numbered.
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestExcerptNamesRealDirectoryOfLog(t *testing.T) {
	base := t.TempDir()
	spec := resources.Spec{Kind: resources.KindProcess, Group: "web", Name: "app", StateDir: base,
		Env: map[string]string{"CATALINA_BASE": base}}
	if err := os.WriteFile(driver.LogFile(spec), []byte(rejectedOption), 0o600); err != nil {
		t.Fatal(err)
	}
	saved := NewExcerpts(time.Now, func() string { return "" })
	saved.SaveExcerpt(t.Context(), spec, 0, health.Result{})
	if got := saved.list("web"); len(got) != 1 || got[0].Source != driver.LogFile(spec) {
		t.Errorf("got %+v", got)
	}
}

func TestExcerptMasksSecretInDirectoryOfLog(t *testing.T) {
	const token = "s3cr3t-t0ken-value"
	parent := t.TempDir()
	base := parent + "/" + token
	spec := resources.Spec{Kind: resources.KindProcess, Group: "web", Name: "app", StateDir: base,
		Env: map[string]string{"CATALINA_BASE": base, "API_TOKEN": token}}
	if err := os.Mkdir(base, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(driver.LogFile(spec), []byte(rejectedOption), 0o600); err != nil {
		t.Fatal(err)
	}
	saved := NewExcerpts(time.Now, func() string { return "[[group]]\n[[group.resource]]\nenv = { CATALINA_BASE = '" + base + "' }\n" })
	saved.SaveExcerpt(t.Context(), spec, 0, health.Result{})
	if got := saved.list("web"); len(got) != 1 || strings.Contains(got[0].Source, token) || !strings.HasPrefix(got[0].Source, parent) {
		t.Errorf("got %+v", got)
	}
}

func TestExcerptOfErrorPage(t *testing.T) {
	for name, c := range map[string]struct{ body, detail, want string }{
		"Tomcat's message":      {tomcatPage("<p><b>Meldung</b> no login for &quot;shop&quot;</p>"), "", `no login for "shop"`},
		"no message":            {tomcatPage(""), "", ""},
		"an encoded secret":     {tomcatPage("<p><b>Message</b> url=x:&#47;&#47;shop:abc@db</p>"), "", "url=x://shop:(hidden)@db"},
		"a custom page":         {"<html><head><title>T</title></head><script>x()</script><h1>Sorry</h1>\n<p>No database</p>", "", "Sorry No database"},
		"a password in XML":     {"<error><password>abc</password></error>", "", "(hidden)"},
		"a text with a bracket": {"free < 5", "", "free < 5"},
		"already in the cause":  {"no database\n", "HTTP status 500: no database", ""},
	} {
		failed := health.Result{Detail: c.detail, Page: health.Page{Body: c.body}}
		if got := failWith(t, "", failed)[api.ExcerptPage]; got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func FuzzExcerpt(f *testing.F) {
	f.Add(rejectedOption + "\n\tat a.B.c(B.java:1)\n\x1b[1m\xff\u202e")
	f.Add(tomcatPage("<p><b>Message</b> a&#27;[1m&#x202e;</p>"))
	f.Add("<script><!-- <a")
	mask := NewExcerpts(time.Now, func() string { return "" }).newMask(resources.Spec{}, "")
	f.Fuzz(func(t *testing.T, untrusted string) {
		lines := selectLines(untrusted, false, mask)
		if len(lines) > maxExcerptLines {
			t.Errorf("%d lines", len(lines))
		}
		for _, line := range append(lines, messageLine(untrusted, mask)) {
			hasControl := strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) })
			if hasControl || !utf8.ValidString(line) || len(line) > maxLineBytes {
				t.Errorf("got %q", line)
			}
		}
	})
}

func TestFindFailure(t *testing.T) {
	at := func(minute int) time.Time { return time.Unix(1e9, 0).Add(time.Duration(minute) * time.Minute) }
	var ongoing time.Time
	for name, c := range map[string]struct {
		incidents []incident.Incident
		want      failurePeriod
	}{
		"no failure": {[]incident.Incident{failure(catalog.NoStandby, at(0), ongoing)}, failurePeriod{}},
		"the last outage": {[]incident.Incident{failure(catalog.GroupDown, at(0), at(1)), failure(catalog.GroupDown, at(5), at(6))},
			failurePeriod{at(5), at(6)}},
		"an outage long after a failover": {[]incident.Incident{failure(catalog.GroupFailedOver, at(0), ongoing),
			failure(catalog.GroupDown, at(60), ongoing)}, failurePeriod{at(60), ongoing}},
		"a failover at the end of an outage": {[]incident.Incident{failure(catalog.GroupDown, at(0), at(6)),
			failure(catalog.GroupFailedOver, at(5), ongoing)}, failurePeriod{at(0), ongoing}},
		"a standby that is still broken": {[]incident.Incident{failure(catalog.StandbyFailed, at(0), ongoing),
			failure(catalog.ResourceRestarted, at(5), at(6))}, failurePeriod{at(0), ongoing}},
	} {
		if got, _ := findFailure(incident.Log{Open: c.incidents}, "web"); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestEqualExcerptsAreMerged(t *testing.T) {
	excerpt := func(node string, kind api.ExcerptKind, line string) api.Excerpt {
		return api.Excerpt{Nodes: []string{node}, Kind: kind, Lines: []string{line}}
	}
	var got []string
	for _, x := range mergeExcerpts([]api.Excerpt{excerpt("c", api.ExcerptLog, "12:00:09 disk full"),
		excerpt("b", api.ExcerptLog, "12:00:05 no database"), excerpt("a", api.ExcerptLog, "12:00:01 no database"),
		excerpt("b", api.ExcerptPage, "sorry"), excerpt("b", api.ExcerptPage, "sorry")}) {
		got = append(got, fmt.Sprint(x.Nodes, x.Lines))
	}
	if want := []string{"[b] [sorry]", "[a b] [12:00:01 no database]", "[c] [12:00:09 disk full]"}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestLossOfANodeHasNoExcerpt(t *testing.T) {
	outage := incident.Incident{Condition: incident.New(catalog.GroupDown, incident.Subject{Group: "web"})}
	outage.Cause = catalog.New(catalog.CauseOwnerLost, "node", "a")
	if period, found := findFailure(incident.Log{Open: []incident.Incident{outage}}, "web"); found {
		t.Errorf("the log of an earlier failure would be shown for %v", period)
	}
}

func TestFailedStartAfterTheLossOfANodeHasAnExcerpt(t *testing.T) {
	outage := incident.Incident{Condition: incident.New(catalog.GroupDown, incident.Subject{Group: "web"})}
	outage.Cause, outage.Since = catalog.New(catalog.CauseResourceFailed, "node", "b"), time.Now().Add(-time.Minute)
	failover := incident.Incident{Condition: incident.New(catalog.GroupFailedOver, incident.Subject{Group: "web", Node: "a"})}
	failover.Cause, failover.Since = catalog.New(catalog.CauseOwnerLost, "node", "a"), time.Now()
	if _, found := findFailure(incident.Log{Open: []incident.Incident{outage, failover}}, "web"); !found {
		t.Error("the log of the new owner would not be shown")
	}
}

// If an unclosed tag matched nothing, each of its repetitions would scan the rest of the page.
func TestUnclosedTagsAreRemovedInOneMatch(t *testing.T) {
	for _, tag := range []string{"<head>", "<script>", "<style>", "<!--", "<"} {
		if n := len(markupPattern.FindAllString(strings.Repeat(tag, 100), -1)); n != 1 {
			t.Errorf("%s: %d matches", tag, n)
		}
	}
}

func TestOnlyTheHostHeaderStaysReadable(t *testing.T) {
	const configText = `[[group]]
[[group.resource]]
probe = [{ type = "http", url = "http://mon:winter.2026@127.0.0.1/", header = { Host = "shop.example.org", X-Api-Key = "a81f9c.77d2" } }]`
	mask := NewExcerpts(time.Now, func() string { return configText }).newMask(resources.Spec{}, "")
	got := mask("shop.example.org rejects winter.2026 and a81f9c.77d2")
	if !strings.Contains(got, "shop.example.org") || strings.Contains(got, "winter") || strings.Contains(got, "a81f9c") {
		t.Errorf("got %q", got)
	}
}

func TestRepeatedMessagesAppearOnce(t *testing.T) {
	got := selectLines("started\n12:01 accept failed\ntoo many files\n12:02 accept failed\ntoo many files\n", false, strings.Clone)
	if want := []string{"started", "12:02 accept failed", "too many files"}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestPlannedStartHasOnlyCurrentExcerpts(t *testing.T) {
	now := time.Now()
	earlier := failure(catalog.GroupDown, now.Add(-time.Hour), now.Add(-50*time.Minute))
	state := cluster.State{Groups: map[string]cluster.GroupState{"web": {Down: true}}, Incidents: incident.Log{Recent: []incident.Incident{earlier}}}
	if period, found := findPeriod(state, "web", now); !found || !period.includes(now) || period.includes(earlier.End) {
		t.Errorf("got %v, %t", period, found)
	}
}

func TestErrorPageOfARecoveredServiceDoesNotExplainTheNextOutage(t *testing.T) {
	spec := resources.Spec{Kind: resources.KindProcess, Group: "web", Name: "app"}
	state := cluster.State{Nodes: map[string]cluster.NodeState{"a": {Role: cluster.RoleMember}},
		Incidents: incident.Log{Open: []incident.Incident{failure(catalog.GroupDown, time.Now(), time.Time{})}}}
	svc := Service{Node: "a", State: func() cluster.State { return state }, Saved: NewExcerpts(time.Now, func() string { return "" })}
	svc.Saved.SaveExcerpt(t.Context(), spec, 0, health.Result{Probe: "page", Page: health.Page{Body: "no database"}})
	svc.Saved.NoteRecovery(spec)

	for _, end := range []time.Time{time.Now(), {}} {
		state.Incidents.Open[0].End = end
		isDown := end.IsZero()
		if got := svc.Excerpts(t.Context(), "web"); (len(got) == 0) != isDown {
			t.Errorf("the group is down: %t, got %+v", isDown, got)
		}
	}
}

func TestExcerptNamesALogWhosePathBeginsLikeAnotherValue(t *testing.T) {
	home := t.TempDir() + "/tomcat"
	spec := resources.Spec{Kind: resources.KindProcess, Group: "web", Name: "app", StateDir: home + "-shop"}
	if err := errors.Join(os.Mkdir(spec.StateDir, 0o700), os.WriteFile(driver.LogFile(spec), []byte("cannot read "+home+"-shop/conf"), 0o600)); err != nil {
		t.Fatal(err)
	}
	saved := NewExcerpts(time.Now, func() string {
		return "[[group]]\n[[group.resource]]\nenv = { CATALINA_HOME = '" + home + "', CATALINA_BASE = '" + spec.StateDir + "' }\n"
	})
	saved.SaveExcerpt(t.Context(), spec, 0, health.Result{})
	if got := saved.list("web"); len(got) != 1 || got[0].Source != driver.LogFile(spec) || strings.Contains(got[0].Lines[0], "$secret") {
		t.Errorf("got %+v", got)
	}
}
