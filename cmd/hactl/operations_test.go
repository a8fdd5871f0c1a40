package main

import (
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/peer/pki"
)

// realWrites returns the requests that the backend has received, without the dry runs.
func realWrites(w *apitest.Backend) []api.Request {
	return slices.DeleteFunc(slices.Clone(w.Writes()), func(r api.Request) bool { return r.Info().DryRun })
}

// terminal returns an environment in which the user types the given answers.
func (d *fixture) terminal(answers string) *env {
	e := d.env()
	e.In, e.Interactive = iotest.OneByteReader(strings.NewReader(answers)), true
	return e
}

// setResourceStates makes the backend start and stop resources immediately.
func setResourceStates(w *apitest.Backend, req api.Request) (api.Reply, error) {
	if r, ok := req.(api.ResourceStateRequest); ok && !r.DryRun {
		state := cluster.StateOnline
		if r.Offline {
			state = cluster.StateOffline
		}
		w.Update(func(s *api.Status) {
			s.Groups = slices.Clone(s.Groups)
			s.Groups[0].Resources = slices.Clone(s.Groups[0].Resources)
			for i := range s.Groups[0].Resources {
				s.Groups[0].Resources[i].State = state
			}
		})
	}
	return api.Reply{Message: "done", Outage: true}, nil
}

func TestDisruptiveCommandsAskForConfirmation(t *testing.T) {
	for _, line := range []string{"group offline web", "group stop web", "resource offline tomcat",
		"resource restart tomcat", "node remove n2", "node remove n2 --force", "node drain n1 --force",
		"cluster rotate-keys", "user remove anna", "apply testdata/cluster.toml", "config rollback 7"} {
		for _, c := range []struct {
			flags, answer string
			code          int
			executed      bool
		}{
			{code: exitUsage},
			{flags: "-o json", answer: "yes\n", code: exitUsage},
			{answer: "no\n", code: exitFailed},
			{answer: "\n", code: exitFailed},
			{answer: "yes\n", executed: true},
			{flags: "--yes", executed: true},
			{flags: "--dry-run"},
		} {
			w := healthyBackend()
			w.OnWrite = setResourceStates
			d := newFixture(t, w)
			e := d.terminal(c.answer)
			e.Interactive = c.answer != ""
			code := e.run(testContext(t), strings.Fields(line+" "+c.flags))
			if executed := len(realWrites(w)) > 0; code != c.code || executed != c.executed {
				t.Errorf("hactl %s %s, answer %q: exit code %d, executed %t: %s", line, c.flags, c.answer, code, executed, d.Err)
			}
			if code == exitUsage && !strings.Contains(d.Err.String(), "--yes") {
				t.Errorf("hactl %s: the error does not name --yes: %s", line, d.Err)
			}
		}
	}
}

func TestCommandLineBecomesRequest(t *testing.T) {
	token := pki.NewToken(strings.Repeat("0", 64))
	for line, want := range map[string]api.Request{
		"switchover":                          api.MoveRequest{Group: "web", Drain: 30 * time.Second},
		"failover --to n2 --drain-timeout 0s": api.MoveRequest{Group: "web", Node: "n2"},
		"maintenance on --node n2 --for 1d2h": api.MaintenanceRequest{Node: "n2", For: 26 * time.Hour},
		"maintenance off --all":               api.MaintenanceRequest{Off: true},
		"maintenance off --group web":         api.MaintenanceRequest{Off: true, Group: "web"},
		"maintenance off":                     nil,
		"maintenance off --all --node n2":     nil,
		"token --ttl 2d --role witness":       api.TokenRequest{Role: cluster.RoleWitness, TTL: 48 * time.Hour},
		"token lst":                           nil,
		"token revoke " + token.ID:            api.RevokeTokenRequest{ID: token.ID},
		"token revoke " + token.String():      api.RevokeTokenRequest{ID: token.ID},
		"token revoke had2.cut":               nil,
	} {
		w := healthyBackend()
		d := newFixture(t, w)
		code := d.hactl(testContext(t), strings.Fields(line)...)
		switch got := w.Writes(); {
		case want == nil && (code != exitUsage || len(got) > 0):
			t.Errorf("hactl %s: exit code %d and requests %+v, want a usage error", line, code, got)
		case want != nil && !reflect.DeepEqual(got, []api.Request{want}):
			t.Errorf("hactl %s: got %+v, want %+v: %s", line, got, want, d.Err)
		}
	}
}

func TestMaintenanceOffWithoutTarget(t *testing.T) {
	onNode := cluster.Maintenance{Scope: cluster.Scope{Node: "n2"}}
	for _, c := range []struct {
		active []cluster.Maintenance
		code   int
	}{
		{[]cluster.Maintenance{{}}, exitOK},
		{[]cluster.Maintenance{{}, onNode}, exitUsage},
		{[]cluster.Maintenance{onNode}, exitUsage},
		{[]cluster.Maintenance{{ForRollingRun: true}}, exitUsage},
	} {
		backend := healthyBackend()
		backend.Update(func(st *api.Status) { st.Maintenance = c.active })
		d := newFixture(t, backend)
		code := d.hactl(testContext(t), "maintenance", "off")
		if code != c.code || (len(backend.Writes()) == 1) != (c.code == exitOK) {
			t.Errorf("%+v: exit code %d, requests %v: %s", c.active, code, backend.Writes(), d.Err)
		}
	}
}

func TestServerFromEnvironment(t *testing.T) {
	t.Setenv(serverVariable, "env-host")
	t.Setenv(certVariable, "env.pem")
	for flags, want := range map[string][2]string{
		"status":                             {"env-host", "env.pem"},
		"status --server host --cert my.pem": {"host", "my.pem"},
		"status --server host":               {"host", "env.pem"},
		"status --socket /run/other.sock":    {},
		"status --instance other":            {},
		"cluster force-quorum":               {},
		"join":                               {},
	} {
		e := newFixtureWithoutAgent().env()
		e.run(testContext(t), strings.Fields(flags+" --help"))
		if got := [2]string{e.Remote, e.Cert}; got != want {
			t.Errorf("%q: got %q, want %q", flags, got, want)
		}
	}
}

// The client can die after any request, so there must be only one.
func TestRestartIsOneRequest(t *testing.T) {
	at := func(step cluster.RestartStep, state cluster.ResourceState, since time.Duration) func(*api.Status) {
		return changeGroup(func(g *api.GroupStatus) {
			g.Restart = cluster.ManualRestart{Resource: "tomcat", Node: "n1", Step: step}
			g.Resources = []api.ResourceStatus{{Group: "web", Name: "tomcat", Node: "n1", State: state, Since: noon.Add(since)}}
		})
	}
	stopping, stopped := at(cluster.RestartStopping, cluster.StateOnline, 0), at(cluster.RestartStopped, cluster.StateFailed, 1)
	for name, c := range map[string]struct {
		last func(*api.Status)
		code int
	}{
		"started":      {at(cluster.RestartStopped, cluster.StateOnline, 2), exitOK},
		"failed again": {at(cluster.RestartStopped, cluster.StateFailed, 2), exitFailed},
		"canceled":     {at(cluster.RestartCanceled, cluster.StateOnline, 2), exitFailed},
		"moved away":   {unowned, exitFailed},
	} {
		w := &stagedBackend{Backend: healthyBackend(), stages: []func(*api.Status){stopping, stopped, stopped, c.last}}
		d := newFixture(t, w)
		code := d.hactl(testContext(t), "resource", "restart", "tomcat", "--yes")
		want := []api.Request{api.RestartResourceRequest{Group: "web", Resource: "tomcat", Node: "n1"}}
		if got := w.Writes(); !reflect.DeepEqual(got, want) || code != c.code {
			t.Errorf("%s: exit code %d, requests %+v: %s", name, code, got, d.Err)
		}
	}
}

func TestColdMoveShowsCostAndAsksOnlyInTerminal(t *testing.T) {
	for _, line := range []string{"switchover", "group move web", "node drain n1"} {
		for _, c := range []struct {
			flags, answer   string
			isHot, executed bool
		}{
			{executed: true},
			{answer: "no\n"},
			{answer: "yes\n", executed: true},
			{answer: "no\n", flags: "--yes", executed: true},
			{answer: "no\n", isHot: true, executed: true},
		} {
			runWithFakeClock(t, line, func(t *testing.T) {
				w := healthyBackend()
				w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) {
					return api.Reply{Outage: !c.isHot, Effects: []string{"40s"}, Warnings: []string{"idm.war"}}, nil
				}
				d := newPipeFixture(t, w)
				e := d.terminal(c.answer)
				e.Interactive = c.answer != ""
				e.PollInterval = time.Second // The group never moves, so a command that waits runs into its timeout.
				e.run(testContext(t), strings.Fields(line+" "+c.flags))

				isShownOnce := strings.Count(d.Err.String(), "40s") == 1 && strings.Count(d.Err.String(), "idm.war") == 1
				if executed := len(realWrites(w)) > 0; executed != c.executed || !isShownOnce {
					t.Errorf("hactl %s, %+v: executed %t: %s", line, c, executed, d.Err)
				}
			})
		}
	}
}

func TestTokenListOmitsSecretsAndExpiredTokens(t *testing.T) {
	d := &fixture{sock: apitest.Serve(t, healthyBackend(), api.Options{JoinTokens: func() map[string]cluster.Token {
		return map[string]cluster.Token{
			"valid":   {Hash: "5ecre7", Role: cluster.RoleWitness, Expires: time.Now().Add(time.Hour)},
			"expired": {Hash: "5ecre7", Role: cluster.RoleMember, Expires: time.Now().Add(-time.Hour)},
		}
	}})}
	d.hactl(testContext(t), "token", "list", "-o", "json")
	var got []api.JoinToken
	if err := json.Unmarshal([]byte(d.Out.String()), &got); err != nil || len(got) != 1 || got[0].ID != "valid" ||
		strings.Contains(d.Out.String(), "5ecre7") {
		t.Errorf("%v: %s%s", err, d.Out, d.Err)
	}
}

func TestListsShowMaintenanceAndRollingRun(t *testing.T) {
	w := healthyBackend()
	d := newFixture(t, w)
	transcript := ""
	run := func() {
		for _, args := range [][]string{{"maintenance", "list"}, {"rolling", "status"}} {
			code := d.hactl(testContext(t), args...)
			transcript += d.transcript(args, code)
		}
	}
	run()
	w.Update(func(s *api.Status) {
		s.Maintenance = []cluster.Maintenance{
			{Scope: cluster.Scope{Node: "n2"}, Since: noon, Until: noon.Add(2 * time.Hour), Reason: "Java upgrade"},
			{Scope: cluster.Scope{Group: "web"}, Since: noon.Add(-48 * time.Hour)}}
		s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: []string{"./patch", "{node}"}, Since: noon,
			Turns: []cluster.RollingTurn{{Node: "n2", Step: cluster.RollingRunning}, {Node: "n1"}}}}
	})
	run()
	checkGolden(t, "maintenance-and-rolling", transcript)
}

func TestOnlyConfigShowNamesVersion(t *testing.T) {
	d := newFixture(t, healthyBackend())
	for command, want := range map[string]uint64{"show": 7, "export": 0} {
		d.hactl(testContext(t), "config", command)
		if origin, _ := config.FindOrigin(d.Out.String()); origin.Version != want {
			t.Errorf("config %s: got version %d, want %d", command, origin.Version, want)
		}
	}
}

// The default timing values depend on the lease enforcement that the leader selected.
func TestConfigDiffUsesTimingThatWasInEffect(t *testing.T) {
	fast, err := lease.Derive(lease.Fast, lease.Filter, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	changes := strings.Join(diffConfigs(
		api.Config{Text: "name = 'idm'\ntiming = 'fast'\n", LeaseEnforcement: string(lease.Filter)},
		api.Config{Text: "name = 'idm'\ntiming = 'standard'\n", LeaseEnforcement: string(lease.Address)}), "; ")
	if want := "; lease " + fast.Lease.String() + " -> "; !strings.Contains(changes, want) {
		t.Errorf("got %q, want %q in it", changes, want)
	}
}

func TestConfigEdit(t *testing.T) {
	const valid, invalid = "timing = 'lan'\n", "timing = \n"
	for name, c := range map[string]struct {
		edits         []string // What the user appends in each editor session.
		answers       string
		code          int
		applied, kept bool
	}{
		"unchanged":     {edits: []string{""}},
		"confirmed":     {edits: []string{valid}, answers: "yes\n", applied: true},
		"declined":      {edits: []string{valid}, answers: "no\n", code: exitFailed, kept: true},
		"corrected":     {edits: []string{invalid, valid}, answers: "yes\nyes\n", applied: true},
		"not corrected": {edits: []string{invalid}, answers: "no\n", code: exitFailed, kept: true},
	} {
		w := healthyBackend()
		w.OnWrite = replyToApply
		d := newFixture(t, w)
		e := d.terminal(c.answers)
		var file string
		var original []byte
		e.RunEditor = func(name string) error {
			if file == "" {
				file = name
				original, _ = os.ReadFile(name)
			}
			edit := c.edits[0]
			c.edits = c.edits[1:]
			return os.WriteFile(name, []byte(string(original)+edit), 0o600)
		}
		code := e.run(testContext(t), []string{"config", "edit"})
		applied, kept := len(realWrites(w)) > 0, os.Remove(file) == nil
		if code != c.code || applied != c.applied || kept != c.kept {
			t.Errorf("%s: exit code %d, applied %t, file kept %t: %s", name, code, applied, kept, d.Err)
		}
		if applied && w.Writes()[0].(api.ApplyRequest).IfVersion != 7 {
			t.Errorf("%s: the request does not require the edited version: %+v", name, w.Writes())
		}
	}
}
