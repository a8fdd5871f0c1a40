//go:build release

package e2e

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// Remote users may do what their role allows, until they are removed. Guessing join tokens is rate limited.
func TestRemoteUserAuthorization(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{})
	f.mustBeReady()
	dir := t.TempDir()
	from := f.Lab.Node("witness")
	run := func(args ...string) (string, error) {
		out, err := from.Command(f.ctx, filepath.Join(f.Bin, "hactl"), args...).CombinedOutput()
		return unwrapLines(string(out)), err
	}
	file := func(user string) string { return filepath.Join(dir, user+".pem") }
	as := func(user, node string, args ...string) (string, error) {
		return run(append([]string{"--cert", file(user), "--server", f.Lab.Node(node).Addr(0).String()}, args...)...)
	}
	refused := func(why, user, node string, args ...string) {
		t.Helper()
		out, err := as(user, node, args...)
		if err == nil || !strings.Contains(out, why) {
			t.Errorf("%s: hactl %v: %v, %s, want %q", user, args, err, out, why)
		}
		t.Log(out)
	}
	for user, role := range map[string]string{"anna": "operator", "ben": "viewer"} {
		out, err := f.Hactl(f.ctx, "tomcat1", "user", "add", user, "--role", role, "--file", file(user))
		f.must(err)
		t.Log(out)
	}
	cert, err := tls.LoadX509KeyPair(file("ben"), file("ben"))
	f.must(err)
	if keys := cert.Leaf.URIs[0].Query()["node"]; len(keys) != 2 {
		t.Errorf("ben trusts the keys %v, whatever they sign: these must be those of the two members", keys)
	}
	since := f.lastEventSeq()
	for _, node := range members { // This also covers a request that is forwarded to the leader.
		out, err := as("anna", node, "group", "move", Group, "--wait")
		if err != nil {
			t.Fatal(err, out)
		}
		f.mustBeReady()
	}
	ordered := 0
	for _, e := range f.events("tomcat1") {
		if e.Seq > since && e.Kind == string(cluster.CmdRelease) &&
			slices.Contains(catalog.Strings(e.Reason.Evidence), fmt.Sprintf("requested by anna from %s", from.Addr(0))) {
			ordered++
		}
	}
	if ordered != 2 {
		t.Errorf("%d of two moves say who ordered them: %v", ordered, f.events("tomcat1"))
	}
	refused("requires the role operator, but ben from", "ben", "tomcat1", "group", "move", Group)
	refused("requires the role admin, but anna from", "anna", "tomcat2", "user", "remove", "ben")
	_, err = f.Hactl(f.ctx, "tomcat1", "cluster", "rotate-keys", "--yes")
	f.must(err)
	refused("witness is a witness", "ben", "witness", "status")
	curl := func(user string) (string, error) { // Unlike hactl, other clients may query the witness.
		out, err := from.Command(f.ctx, "curl", "--silent", "--show-error", "--fail", "--insecure", "--cert", file(user),
			"https://"+from.Addr(0).String()+":7400/v1/status").CombinedOutput()
		return string(out), err
	}
	if out, err := curl("anna"); err != nil {
		t.Errorf("after new keys the witness says to anna: %v %s", err, out)
	}
	for _, node := range members {
		if out, err := as("ben", node, "user", "list"); err != nil || !strings.Contains(out, "anna operator") {
			t.Errorf("after new keys %s says to ben: %v %s", node, err, out)
		}
	}
	_, err = f.Hactl(f.ctx, "tomcat1", "user", "remove", "anna", "--yes")
	f.must(err)
	for _, node := range members { // A follower may lag, but the leader checks the user again.
		refused("", "anna", node, "group", "move", Group)
	}
	f.eventually("every node refuses the certificate", func() (bool, string) {
		output, _ := curl("anna")
		if !strings.Contains(output, "alert") {
			return false, output
		}
		for _, node := range members {
			out, _ := as("anna", node, "version")
			output += out
			if !strings.Contains(out, "rejected the client certificate") {
				return false, out
			}
		}
		return true, output
	})
	f.checkJoinRateLimit(run, dir)
}

// checkJoinRateLimit checks that the eleventh attempt to join with a forged token is rate limited.
func (f *fixture) checkJoinRateLimit(run func(...string) (string, error), dir string) {
	token, err := f.createJoinToken(f.ctx, string(cluster.RoleMember))
	f.must(err)
	parts := strings.Split(token, ".")
	parts[2] = strings.Repeat("0", len(parts[2]))
	for n := range 11 {
		out, err := run("join", f.Lab.Node("tomcat1").Addr(0).String(), "--token", strings.Join(parts, "."), "--name", "eve",
			"--address", f.Lab.Node("witness").Addr(0).String(), "--dir", filepath.Join(dir, "etc"),
			"--data-dir", filepath.Join(dir, "data"))
		want := "the join token is not valid for this cluster"
		if n == 10 {
			want = "too many invalid join tokens from"
			f.t.Log(out)
		}
		if err == nil || !strings.Contains(out, want) {
			f.t.Errorf("try %d: %v, %s, want %q", n+1, err, out, want)
		}
	}
}
