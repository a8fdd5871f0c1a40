package main

import (
	"os"
	"reflect"
	"strings"
	"testing"
)

func TestCommandsLeaveOtherFormatDataUnchanged(t *testing.T) {
	f, m, _ := newDamagedNode(t)
	const old = `{"format": 2, "node": {"cluster": "c", "cluster_id": "i", "name": "n2", "node_id": "x", "role": "member"}}`
	if err := os.WriteFile(m.path("data/identity.json"), []byte(old), 0o600); err != nil {
		t.Fatal(err)
	}
	saved := m.write(t, "backup", encodeBackup(t, sampleBackup()))
	before := m.snapshot(t)
	for name, args := range map[string][]string{
		"init":                 m.args("init", "n2", "--cluster", "c"),
		"join":                 m.args("join", "n2", f.addr, "--token", f.token.String()),
		"restore":              m.freshRestoreArgs(saved, "--yes"),
		"node rejoin":          {"--config", m.path("etc/had.toml"), "node", "rejoin", "--yes"},
		"cluster force-quorum": {"--config", m.path("etc/had.toml"), "cluster", "force-quorum"},
	} {
		d := newFixtureWithoutAgent()
		if code := d.hactl(testContext(t), args...); code == 0 || !strings.Contains(d.Err.String(), "hactl config export") {
			t.Errorf("%s: exit code %d without the instructions: %s", name, code, d.Err)
		}
		if !reflect.DeepEqual(m.snapshot(t), before) {
			t.Fatalf("%s changed the files", name)
		}
	}
}
