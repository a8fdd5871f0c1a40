package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

func TestOnlyConfigExportShowsSecrets(t *testing.T) {
	w := healthyBackend()
	w.ConfigText = "name = \"idm\"\n[[group]]\nname = \"g\"\n[[group.resource]]\nname = \"app\"\ntype = \"process\"\n" +
		"command = [\"/bin/app\"]\nenv = { PASSWORD = \"s3cret\" } # of the database\n"
	d := newFixture(t, w)
	for _, c := range []struct {
		args, out, err string
	}{
		{"config show", strings.ReplaceAll(w.ConfigText, "s3cret", "********"),
			"1 secret value hidden. If you apply this output, hidden secrets keep their current values"},
		{"config export", w.ConfigText, ""},
	} {
		if code := d.hactl(testContext(t), strings.Fields(c.args)...); code != 0 || config.StripOrigin(d.Out.String()) != c.out ||
			!strings.Contains(d.Err.String(), c.err) || c.err == "" && d.Err.String() != "" {
			t.Errorf("%s: exit code %d\n%s%s", c.args, code, d.Out, d.Err)
		}
	}
	w.ConfigText += "# ****************\n"
	if code := d.hactl(testContext(t), "config", "export"); code != 0 {
		t.Errorf("with stars in a comment: exit code %d\n%s", code, d.Err)
	}
	shown := w.ConfigText // This is what the agent returns to callers without the admin role.
	w.ConfigText = strings.ReplaceAll(shown, "s3cret", "********")
	if code := d.hactl(testContext(t), "config", "export"); code == 0 || !strings.Contains(d.Err.String(), "admin role") {
		t.Errorf("without the right to see secrets: exit code %d\n%s%s", code, d.Out, d.Err)
	}
	if d.hactl(testContext(t), "config", "diff", "7", "7"); !strings.Contains(d.Out.String(), "or secrets") {
		t.Errorf("without the right to see secrets two may look the same: %s", d.Out)
	}
	w.ConfigText = shown
	if d.hactl(testContext(t), "config", "show", "-o", "json"); strings.Contains(d.Out.String(), "s3cret") ||
		!strings.Contains(d.Out.String(), `"hidden": 1`) {
		t.Errorf("%s", d.Out)
	}
}

// The manual starts each change with `config show > cluster.toml`, so all commands must accept such a file.
func TestCommandsAcceptHiddenSecrets(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.toml")
	text := "name = \"prod\"\n[[group]]\nname = \"g\"\n[[group.resource]]\nname = \"app\"\ntype = \"process\"\n" +
		"command = [\"/bin/app\"]\nenv = { PASSWORD = \"********\" }\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, d := range []*fixture{newFixture(t, healthyBackend()), newFixtureWithoutAgent()} {
		for _, args := range []string{"check", "timing --file", "simulate n1 dies --file"} {
			if code := d.hactl(testContext(t), append(strings.Fields(args), file)...); code != 0 {
				t.Errorf("hactl %s: exit code %d: %s", args, code, d.Err)
			}
		}
	}
}

// Another user may apply a configuration between the dry run and the real request.
func TestApplyRequiresPlannedVersion(t *testing.T) {
	w := healthyBackend()
	w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) {
		return api.Reply{Message: "m", Version: 7}, nil
	}
	d := newFixture(t, w)
	d.hactl(testContext(t), "apply", "testdata/cluster.toml")
	all := w.Writes()
	if len(all) != 2 || all[0].(api.ApplyRequest).IfVersion != 0 || all[1].(api.ApplyRequest).IfVersion != 7 {
		t.Errorf("%+v", all)
	}
}
