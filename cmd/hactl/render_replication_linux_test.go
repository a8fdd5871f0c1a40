package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/app/drift"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// tomcatConf is a configuration directory.
type tomcatConf string

func newTomcatConf(t *testing.T, manager string) tomcatConf {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"server.xml":          "<Server><!-- \xe4 <Cluster/> --><Service><Engine><Host/></Engine></Service></Server>",
		"context.xml":         "<Context><!-- <Manager/> -->" + manager + "<Resource/></Context>",
		"catalina.properties": "a=b",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return tomcatConf(dir)
}

func (c tomcatConf) read() map[string]string {
	files := map[string]string{}
	entries, _ := os.ReadDir(string(c))
	for _, entry := range entries {
		text, _ := os.ReadFile(filepath.Join(string(c), entry.Name()))
		files[entry.Name()] = string(text)
	}
	return files
}

func (c tomcatConf) render(t *testing.T, node string) (output string, code int) {
	var out buffer
	args := strings.Fields("config render replication --file ../../examples/tomcat-sessions/cluster.toml " +
		"--address tomcat1=10.0.0.11 --address tomcat2=10.0.0.12 --node " + node)
	code = newEnv(&out, &out).run(testContext(t), append(args, "--write", string(c)))
	return out.String(), code
}

func TestRenderReplicationEditsFiles(t *testing.T) {
	first, second := newTomcatConf(t, `<Manager pathname="SESSIONS.ser"/>`), newTomcatConf(t, "")
	out, _ := first.render(t, "tomcat1")
	edited := first.read()
	if len(edited) != 6 || edited["context.xml"] != second.read()["context.xml"] {
		t.Fatalf("%s%q", out, edited)
	}
	if out, code := first.render(t, "tomcat1"); code != 0 || !maps.Equal(first.read(), edited) {
		t.Errorf("a second run has changed the files: %s", out)
	}

	_, key, _ := strings.Cut(strings.TrimSpace(out), sessionKeyVariable+"=")
	t.Setenv(sessionKeyVariable, key)
	out, _ = second.render(t, "tomcat2")
	files := second.read()
	if files["catalina.properties"] != edited["catalina.properties"] || !strings.Contains(files["server.xml"], `address="10.0.0.12"`) {
		t.Errorf("%s%q", out, files)
	}
}

func TestRenderReplicationRefusals(t *testing.T) {
	linked := newTomcatConf(t, "")
	link := filepath.Join(string(linked), "catalina.properties")
	os.Remove(link)
	if err := os.Symlink(filepath.Join(string(newTomcatConf(t, "")), "catalina.properties"), link); err != nil {
		t.Fatal(err)
	}

	for name, conf := range map[string]tomcatConf{
		"link out of the directory": linked,
		"other manager":             newTomcatConf(t, `<Manager className="com.example.RedisManager"/>`),
		"invalid XML":               newTomcatConf(t, "<Manager>"),
	} {
		before := conf.read()
		if out, code := conf.render(t, "tomcat1"); code == 0 || !maps.Equal(conf.read(), before) {
			t.Errorf("%s: exit code %d: %s", name, code, out)
		}
	}
}

func TestRenderReplicationMakesNoSecondKey(t *testing.T) {
	const file = "/etc/tomcat10/catalina.properties"
	for name, c := range map[string]struct {
		difference drift.Difference
		isRefused  bool
	}{
		"the owner has a key":       {drift.Difference{Node: "n1", Owner: "n2", File: file, Key: "session.key", OwnerValue: drift.Hidden}, true},
		"the standby has a key":     {drift.Difference{Node: "n2", Owner: "n1", File: file, Key: "session.key", NodeValue: drift.Hidden}, true},
		"only the element shows it": {drift.Difference{Node: "n1", Owner: "n2", LacksReplicationOn: "n1", OwnerValue: "session replication"}, true},
		"another property":          {drift.Difference{Node: "n1", Owner: "n2", File: file, Key: "a", OwnerValue: "b"}, false},
	} {
		var out buffer
		cmd := &renderCmd{env: newEnv(&out, &out), Node: "n1", WriteDir: string(newTomcatConf(t, ""))}
		cmd.env.Socket = apitest.Serve(t, healthyBackend(), api.Options{Node: "n1", Drift: func(context.Context) drift.Report {
			return drift.Report{Differences: []drift.Difference{c.difference}}
		}})
		err := cmd.writeReplication(testContext(t), "<Cluster/>")
		hasKey := strings.Contains(tomcatConf(cmd.WriteDir).read()["catalina.properties"], "session.key")
		if hasKey == c.isRefused || c.isRefused && !strings.Contains(fmt.Sprint(err), "n2 already has a key") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
