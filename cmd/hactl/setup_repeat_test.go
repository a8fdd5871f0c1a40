package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/peer/pki"
)

// isUnchanged returns the field "unchanged" of the last command's JSON output.
func isUnchanged(t *testing.T, d *fixture) bool {
	t.Helper()
	var result struct{ Unchanged bool }
	if err := json.Unmarshal([]byte(d.Out.String()), &result); err != nil {
		t.Fatal(err, d.Err)
	}
	return result.Unchanged
}

// expectNoChange runs a command that must not touch the machine's files, and that must say so if it succeeds.
func (m machine) expectNoChange(t *testing.T, wantCode int, wantError string, args []string) {
	t.Helper()
	before, d := m.snapshot(t), newFixtureWithoutAgent()
	code := d.hactl(testContext(t), args...)
	if code != wantCode || !strings.Contains(d.Err.String(), wantError) || (code == exitOK && !isUnchanged(t, d)) {
		t.Errorf("exit code %d, want %d and %q: %s%s", code, wantCode, wantError, d.Out, d.Err)
	}
	if diff := cmp.Diff(before, m.snapshot(t)); diff != "" {
		t.Error(diff)
	}
}

func TestInitCanBeRepeated(t *testing.T) {
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	args := m.args("init", "n1", "--cluster", "prod")
	if code := d.hactl(testContext(t), args...); code != exitOK || isUnchanged(t, d) {
		t.Fatal(code, d.Out, d.Err)
	}
	m.expectNoChange(t, exitOK, "", args)
	m.expectNoChange(t, exitFailed, "--cluster is test", m.args("init", "n1", "--cluster", "test"))
	m.expectNoChange(t, exitFailed, "--name is n2", m.args("init", "n2", "--cluster", "prod"))
	if err := os.Remove(m.path("data/identity.json")); err != nil {
		t.Fatal(err)
	}
	m.expectNoChange(t, exitFailed, "Nothing was changed", args)
}

func TestJoinCanBeRepeated(t *testing.T) {
	f, other := startFirstNode(t), startFirstNode(t)
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	join := func(addr string, token pki.Token, more ...string) []string {
		return m.args("join", "n2", append(more, addr, "--token", token.String())...)
	}
	if code := d.hactl(testContext(t), join(f.addr, f.token)...); code != exitOK || isUnchanged(t, d) {
		t.Fatal(code, d.Out, d.Err)
	}
	fresh := pki.NewToken(f.fingerprint())
	m.expectNoChange(t, exitOK, "", join("127.0.0.1:1", f.token)) // The member need not be up.
	m.expectNoChange(t, exitOK, "", join(f.addr, fresh))
	m.expectNoChange(t, exitFailed, "--role is witness", join(f.addr, f.token, "--role", "witness"))
	m.expectNoChange(t, exitFailed, "not from its cluster", join(other.addr, other.token))
	f.refuses.Store(true)
	m.expectNoChange(t, exitFailed, "hactl node rejoin", join(f.addr, fresh))
	m.expectNoChange(t, exitFailed, "hactl node rejoin", join(f.addr, f.token))
	m.expectNoChange(t, exitOK, "", join("127.0.0.1:1", f.token, "--wait"))
}

// Members block a machine whose agent they have rejected repeatedly, so they seem to be unreachable.
func TestRepeatedJoinReportsRejectionThatLocalAgentKnows(t *testing.T) {
	f, agent := startFirstNode(t), healthyBackend()
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	socket := apitest.Serve(t, agent, api.Options{Node: "n2"})
	join := func(addr string) []string {
		return m.args("join", "n2", addr, "--token", f.token.String(), "--socket", socket)
	}
	if code := d.hactl(testContext(t), join(f.addr)...); code != exitOK {
		t.Fatal(code, d.Err)
	}
	m.expectNoChange(t, exitOK, "", join("127.0.0.1:1"))
	agent.Update(func(s *api.Status) { s.Incidents = []incident.Description{{Code: catalog.NodeRejected}} })
	m.expectNoChange(t, exitFailed, "hactl node rejoin", join("127.0.0.1:1"))
}

func TestJoinWaitRetriesOnlyWhatMayPass(t *testing.T) {
	f, other := startFirstNode(t), startFirstNode(t)
	m := machine{t.TempDir()}
	m.expectNoChange(t, exitUnreachable, "fingerprint", m.args("join", "n2", f.addr, "--wait", "--token", other.token.String()))
	m.expectNoChange(t, exitFailed, "", m.args("join", "n2", f.addr, "--wait", "--token", pki.NewToken(f.fingerprint()).String()))

	admit, failures := f.backend.OnJoin, []error{api.Errorf(api.CodeUnreachable, "", "down"), api.RetryableErrorf("", "no leader")}
	f.backend.OnJoin = func(j api.JoinRequest) (api.JoinResponse, error) {
		if len(failures) == 0 {
			return admit(j)
		}
		err := failures[0]
		failures = failures[1:]
		return api.JoinResponse{}, err
	}
	d := newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), m.args("join", "n2", f.addr, "--wait", "--token", f.token.String())...); code != exitOK {
		t.Error(code, d.Err)
	}
}

func TestUserAddCanBeRepeated(t *testing.T) {
	ca, err := pki.NewCA("prod", "c")
	if err != nil {
		t.Fatal(err)
	}
	users, backend := cluster.Users{}, healthyBackend()
	backend.OnWrite = func(_ *apitest.Backend, req api.Request) (api.Reply, error) {
		add := req.(api.AddUserRequest)
		id, _ := pki.CSRKeyID(add.CSR, add.User)
		users[add.User] = cluster.User{ID: id, Role: string(add.UserRole)}
		cert, err := ca.IssueUser(add.CSR, pki.User{Cluster: "prod", ClusterID: "c", Name: add.User})
		return api.Reply{Cert: append(cert, ca.CertPEM()...)}, err
	}
	d := &fixture{sock: apitest.Serve(t, backend, api.Options{Users: func() cluster.Users { return users }})}
	file := filepath.Join(t.TempDir(), "user.pem")
	add := func(name, role string) int {
		return d.hactl(testContext(t), "user", "add", name, "--role", role, "--file", file, "-o", "json")
	}
	for _, wantUnchanged := range []bool{false, true} {
		if code := add("anna", "operator"); code != exitOK || isUnchanged(t, d) != wantUnchanged {
			t.Fatal(code, d.Out, d.Err)
		}
	}
	if add("anna", "admin") != exitFailed || add("ben", "operator") != exitFailed {
		t.Error("another role or another user counts as a repetition")
	}
	delete(users, "anna")
	if add("anna", "operator") != exitFailed {
		t.Error("a revoked certificate counts as a repetition")
	}
}
