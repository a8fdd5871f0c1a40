package ocf

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"hacluster/resources"
)

func TestParseRejectsInvalidMetadata(t *testing.T) {
	for text, want := range map[string]string{
		"":                          "not an XML document",
		"hello":                     "not an XML document",
		"<html><body/></html>":      "expected element type <resource-agent>",
		"<resource-agent name='x'>": "unexpected EOF",
		"<resource-agent/>":         "lists no actions",
		"<resource-agent><actions><action/></actions></resource-agent>": "an action without a name",
		"<resource-agent><parameters><parameter name='a=b'/></parameters><actions><action " +
			"name='off'/></actions></resource-agent>": `parameter name "a=b"`,
		"<resource-agent><parameters><parameter name='a&#10;b'/></parameters><actions><action " +
			"name='off'/></actions></resource-agent>": "invalid parameter name",
		"<resource-agent>" + strings.Repeat("x", maxMetadataSize) +
			"</resource-agent>": "longer than",
		"<resource-agent><parameters><parameter name=''/></parameters><actions><action " +
			"name='off'/></actions></resource-agent>": "invalid parameter name",
		"warning: pipes is deprecated\n<resource-agent><parameters/><actions><action " +
			"name='off'/></actions></resource-agent> and trailing": "",
	} {
		_, err := Parse([]byte(text))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%.60q: %v, want %q", text, err, want)
		}
	}
}

func TestCheckRejectsOptionInjection(t *testing.T) {
	for _, value := range []string{"x\naction=on", "x\raction=on", "x\x00"} {
		if why := (Parameter{Name: "password"}).Check(value); why == "" || strings.Contains(why, "action") {
			t.Errorf("%q: %v", value, why)
		}
	}
}

func skipOnWindows(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("agents are for Linux")
	}
}

// writeAgent creates an agent that prints metadata with the given parameters, and returns its path.
func writeAgent(t *testing.T, parameters, more string) string {
	t.Helper()
	skipOnWindows(t)
	path := filepath.Join(t.TempDir(), "own")
	text := "#!/bin/sh\ncase $1 in meta-data) cat <<'END'\n<resource-agent name=\"own\">" +
		"<shortdesc lang=\"en\">My\n service</shortdesc>\n" +
		"<parameters>" + parameters + "</parameters><actions><action name=\"start\" timeout=\"90\"/>" +
		"<action name=\"monitor\" timeout=\"20s\" depth=\"0\"/>" +
		"<action name=\"monitor\" timeout=\"1m\" depth=\"10\"/></actions></resource-agent>\n" +
		"END\n;; esac\n" + more
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestCheckParameters(t *testing.T) {
	path := writeAgent(t,
		`<parameter name="config" required="1"><shortdesc>Its file</shortdesc><content type="string"/></parameter>
<parameter name="port"><content type="integer" default="80"/></parameter>
<parameter name="damp"><content type="integer" default="1s"/></parameter>
<parameter name="token"><content type="string"/></parameter>`, "")
	for name, c := range map[string]struct {
		agent resources.Agent
		want  string // key, parameter, reason and hint of each problem
	}{
		"right": {resources.Agent{Name: path, Params: map[string]string{"config": "/x", "port": "81"}}, ""},
		"a misspelt one, and so one is missing": {resources.Agent{Name: path, Params: map[string]string{"confg": "/x"}},
			`params confg OCF agent PATH has no such parameter: did you mean "config"?; ` +
				`params  OCF agent PATH requires the parameter config (its file): add params = { config = "..." }`},
		"nothing is like it": {resources.Agent{Name: path, Params: map[string]string{"config": "/x", "zzzzzz": "1"}},
			"params zzzzzz OCF agent PATH has no such parameter: valid parameters: config, port, damp, token"},
		"not a number": {resources.Agent{Name: path, Params: map[string]string{"config": "/x", "port": "http"}},
			"params port \"http\" is not a whole number: for a description, run `hactl resource agents PATH`"},
		"the agent does not keep to its type": {resources.Agent{Name: path,
			Params: map[string]string{"config": "/x", "damp": "5s"}}, ""},
		"a secret": {resources.Agent{Name: path, Params: map[string]string{"config": "/x"},
			Secrets: map[string]string{"token": "/etc/token", "tokn": "/x"}},
			`secrets tokn OCF agent PATH has no such parameter: did you mean "token"?`},
		"no such agent": {resources.Agent{Name: path + "x"},
			"agent  OCF agent PATHx is not installed: install the package resource-agents"},
	} {
		var got []string
		for _, f := range Check(t.Context(), c.agent) {
			got = append(got, f.Key+" "+f.Param+" "+f.Reason+": "+f.Hint)
		}
		if text := strings.ReplaceAll(strings.Join(got, "; "), path, "PATH"); text != c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, text, c.want)
		}
	}
}

func TestLoadMetadata(t *testing.T) {
	path := writeAgent(t, "", "")
	m, err := Load(t.Context(), path)
	if err != nil || m.Summary != "My service" || Summary(path) != m.Summary || m.Timeout("start") != 90*time.Second ||
		m.Timeout("monitor") != time.Minute || m.Timeout("stop") != 0 {
		t.Errorf("%+v, %v", m, err)
	}
}

func TestMonitorExitCodes(t *testing.T) {
	const why = "INFO: x\nocf-exit-reason:first\nocf-exit-reason: no file /x \nmore"
	for code, c := range map[int]struct{ fresh, started resources.Status }{
		0: {resources.Status{Running: true}, resources.Status{Running: true}},
		1: {resources.Status{Failed: true, Leftovers: true}, resources.Status{Failed: true, Leftovers: true}},
		5: {resources.Status{Ineligible: "the OCF agent cannot run the service on this node: exit status 5, not installed: no file /x"},
			resources.Status{Failed: true, Leftovers: true}},
		7:   {resources.Status{}, resources.Status{}},
		8:   {resources.Status{Failed: true, Leftovers: true}, resources.Status{Failed: true, Leftovers: true}},
		9:   {resources.Status{Failed: true, Leftovers: true}, resources.Status{Failed: true, Leftovers: true}},
		190: {resources.Status{Running: true}, resources.Status{Running: true}},
		127: {resources.Status{Failed: true, Leftovers: true}, resources.Status{Failed: true, Leftovers: true}},
	} {
		for started, want := range map[bool]resources.Status{false: c.fresh, true: c.started} {
			got := Status(code, why, started)
			if got.Detail == "" || code == 1 && got.Detail != "the OCF agent reports exit status 1, error: no file /x" {
				t.Errorf("%d: %q", code, got.Detail)
			}
			if got.Running != want.Running || got.Failed != want.Failed || got.Leftovers != want.Leftovers ||
				got.Ineligible != want.Ineligible {
				t.Errorf("%d, started %v: got %+v, want %+v", code, started, got, want)
			}
		}
	}
}

func TestAgentsThatNeedPacemaker(t *testing.T) {
	for _, c := range []struct {
		agent resources.Agent
		needs bool
	}{
		{resources.Agent{Name: "heartbeat:galera"}, true}, {resources.Agent{Name: "heartbeat:apache"}, false},
		{resources.Agent{Name: "mine:galera"}, false}, {resources.Agent{Name: "heartbeat:pgsql"}, false},
		{resources.Agent{Name: "heartbeat:pgsql", Params: map[string]string{"rep_mode": "sync"}}, true},
		{resources.Agent{Name: "heartbeat:pgsql", Params: map[string]string{"rep_mode": "none"}}, false},
		{resources.Agent{Name: "heartbeat:IPsrcaddr"}, true},
	} {
		if why, instead := UnsupportedReason(c.agent); (why != "") != c.needs || (instead != "") != c.needs {
			t.Errorf("%v: %q, %q", c.agent, why, instead)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`<resource-agent name="x"><parameters><parameter name="a" required="1" obsoletes="b">` +
		`<content type="select"><option value="1"/></content></parameter></parameters>` +
		`<actions><action name="off" on_target="1" timeout="20s"/></actions></resource-agent>`))
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := Parse(text)
		if err != nil {
			return
		}
		for _, p := range m.Parameters {
			if strings.ContainsAny(p.Name, "=\n\r\x00 ") {
				t.Fatalf("name %q", p.Name)
			}
			p.Check(p.Default)
		}
		for _, a := range m.Actions {
			if a.Name == "" || a.Timeout < 0 {
				t.Fatalf("%+v", a)
			}
		}
	})
}

func FuzzExitReason(f *testing.F) {
	f.Add("x\nocf-exit-reason:no\nocf-exit-reason:yes\n")
	f.Fuzz(func(t *testing.T, text string) {
		if got := ExitReason(text); strings.Contains(got, "\n") || strings.Contains(got, exitReasonPrefix) {
			t.Fatalf("%q", got)
		}
	})
}

// An agent may leave a child that keeps its output open, or print forever.
func TestLoadHandlesMisbehavingAgent(t *testing.T) {
	skipOnWindows(t)
	const metadata = `<resource-agent name="x"><actions><action name="start"/></actions></resource-agent>`
	for text, fault := range map[string]string{
		"sleep 20 & echo '" + metadata + "'": "",
		"yes '<a>'":                          "longer than",
		"head -c 9999 /dev/urandom":          "metadata",
		"echo '" + metadata + "'; exit 77":   "exit status 77",
	} {
		path := filepath.Join(t.TempDir(), "agent")
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		_, err := Load(t.Context(), path)
		if took := time.Since(begun); took > 10*time.Second || (err == nil) != (fault == "") ||
			err != nil && !strings.Contains(err.Error(), fault) {
			t.Errorf("%.30q: %v after %v", text, err, took)
		}
	}
}

func TestForceUnmountAcceptsSafe(t *testing.T) {
	for name, fits := range map[string]bool{"force_unmount": true, "fast_stop": false} {
		if wanted := (Parameter{Name: name, Type: "boolean"}).expectedInstead("safe"); (wanted == "") != fits {
			t.Errorf("%s wants %q", name, wanted)
		}
	}
}
