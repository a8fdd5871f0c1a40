package main

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/peer/identity"
)

// Moving a VIP that is also a node's address would disconnect that node.
func TestCheckRejectsNodeAddressAsVIP(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	node := write("had.toml", "name = \"n1\"\naddresses = [\"10.0.0.11\"]\ndata_dir = '"+dir+"'\n")
	if err := identity.SavePeers(dir,
		identity.Peers{Nodes: map[string]cluster.NodeState{"n2": {Addresses: []string{"10.0.0.12:7400"}}}}); err != nil {
		t.Fatal(err)
	}
	for address, want := range map[string]string{"10.0.0.5": "", "10.0.0.11": "node n1", "10.0.0.12": "node n2"} {
		file := write("cluster.toml", "name = \"c\"\n[[group]]\nname = \"g\"\n[[group.resource]]\nname = \"v\"\n"+
			"type = \"address\"\naddress = \""+address+"/24\"\n")
		var out, errs bytes.Buffer
		e := newEnv(&out, &errs)
		e.Now = time.Now
		code := e.run(t.Context(), []string{"--config", node, "check", file})
		if (code == exitOK) != (want == "") || !strings.Contains(errs.String(), want) {
			t.Errorf("%s: exit code %d, %s%s", address, code, &out, &errs)
		}
	}
}

// Only the cluster knows that an owner is a witness.
func TestCheckUsesMatchingCluster(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.toml")
	text := "name = \"prod\"\n[[group]]\nname = \"g\"\npreferred_owners = [\"w1\"]\n[[group.resource]]\nname = \"v\"\n" +
		"type = \"address\"\naddress = \"10.0.0.5/24\"\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	w := healthyBackend()
	w.OnWrite = func(_ *apitest.Backend, wr api.Request) (api.Reply, error) {
		if apply, ok := wr.(api.ApplyRequest); !ok || !apply.DryRun || apply.Config != text {
			t.Errorf("check wrote %+v", wr)
		}
		apiErr := api.Errorf(api.CodeInvalid, "fix it", "the configuration is invalid")
		apiErr.Details = []string{"\"w1\" is a witness"}
		return api.Reply{}, apiErr
	}
	d := newFixture(t, w)
	if code := d.hactl(testContext(t), "check", file); code != exitFailed ||
		!strings.Contains(d.Err.String(), "is a witness") {
		t.Errorf("exit code %d: %s%s", code, d.Out, d.Err)
	}
	for name, change := range map[string]func(*api.Status){
		"no leader":     func(s *api.Status) { s.Leader = "" },
		"cluster other": func(s *api.Status) { s.Cluster = "other" },
	} {
		w := healthyBackend()
		w.Update(change)
		d := newFixture(t, w)
		if code := d.hactl(testContext(t), "check", file); code != exitOK || !strings.Contains(d.Out.String(), name) ||
			!strings.Contains(d.Out.String(), "Not checked: ") || len(w.Writes()) > 0 {
			t.Errorf("%s: exit code %d: %s%s", name, code, d.Out, d.Err)
		}
	}
	w = healthyBackend()
	w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) {
		return api.Reply{}, api.Errorf(api.CodeUnauthorized, "", "permission denied: this operation requires the role admin")
	}
	d = newFixture(t, w)
	if code := d.hactl(testContext(t), "check", file); code != exitOK || !strings.Contains(d.Out.String(), "permission denied") {
		t.Errorf("for a viewer: exit code %d: %s%s", code, d.Out, d.Err)
	}
	d = newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), "check", file); code != exitOK ||
		!strings.Contains(d.Out.String(), "No agent is reachable") {
		t.Errorf("exit code %d: %s%s", code, d.Out, d.Err)
	}
}

// Without a cluster, check uses the local OCF agents and watchdog setting.
func TestCheckUsesLocalOCFAgents(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("agents are for Linux")
	}
	dir := t.TempDir()
	own, file := filepath.Join(dir, "own"), filepath.Join(dir, "cluster.toml")
	text := "#!/bin/sh\necho '<resource-agent><parameters><parameter name=\"port\"/></parameters>" +
		"<actions><action name=\"start\"/></actions></resource-agent>'\n"
	if err := os.WriteFile(own, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	const disk = "heartbeat:Filesystem\"\nparams = { device = \"/dev/sdb\", directory = \"/srv\", fstype = \"ext4\" }\n"
	for name, c := range map[string]struct{ agent, head, want string }{
		"right":         {own + "\"\nparams = { port = 80 }\n", "", "is valid"},
		"misspelt":      {own + "\"\nparams = { prot = 80 }\n", "", `Did you mean "port"?`},
		"not here":      {"none:thing\"\n", "", "not installed on this machine: none:thing"},
		"a shared disk": {disk, "", "its owner could keep writing to the shared device"},
		"a shared disk, and a device": {disk, "[[fence]]\nname = \"bmc\"\nagent = \"fence_ipmilan\"\nnodes = { n1 = {} }\n",
			"is valid"},
	} {
		toml := "name = \"c\"\n" + c.head + "[[group]]\nname = \"g\"\n[[group.resource]]\nname = \"v\"\n" +
			"type = \"ocf\"\nagent = \"" + c.agent
		if err := os.WriteFile(file, []byte(toml), 0o600); err != nil {
			t.Fatal(err)
		}
		var out, errs bytes.Buffer
		e := newEnv(&out, &errs)
		e.Now = time.Now
		e.run(t.Context(), []string{"--config", filepath.Join(dir, "none.toml"), "check", file})
		if said := strings.Join(strings.Fields(out.String()+errs.String()), " "); !strings.Contains(said, c.want) {
			t.Errorf("%s: %s", name, said)
		}
	}
}
