//go:build release

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

// sshSetup lets the ordinary user alice log in to her own machine, with Debian's PAM configuration.
const sshSetup = `useradd -m alice
runuser -u alice -- sh -ec 'cd; mkdir .ssh; ssh-keygen -q -t ed25519 -N "" -f .ssh/id_ed25519; cp .ssh/id_ed25519.pub .ssh/authorized_keys'
systemctl start ssh`

// An SSH login shows the current role and incidents, and nothing once had has ended.
func TestLoginMessage(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Timing: *timingFlag})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	owner, err := c.Owner(ctx)
	must(err)
	node := OtherMember(owner)
	run := func(node, script string) string {
		t.Helper()
		out, err := c.Shell(ctx, node, "sh", "-ec", script)
		must(err)
		return out
	}
	login := func() string {
		out := run(node, "echo exit | runuser -u alice -- ssh -tt -o StrictHostKeyChecking=no 127.0.0.1")
		return strings.Join(regexp.MustCompile(`had: [^\r\n]*`).FindAllString(out, -1), "\n")
	}
	expect := func(what, pattern string) {
		t.Helper()
		var shown string
		must(c.waitUntil(ctx, what, func() (bool, string) {
			shown = login()
			return regexp.MustCompile(pattern).MatchString(shown), shown
		}))
		t.Logf("%s:\n%s", what, shown)
	}
	must(c.System(node).InstallPackages(ctx, "openssh-server"))
	run(node, sshSetup)
	expect("a healthy standby", "^.*STANDBY.* active node is "+owner+`\.$`)

	run(owner, "hactl switchover "+Group+" --wait --yes")
	expect("after a switchover", "^.*ACTIVE.*")
	must(c.WaitReady(ctx))
	run(owner, "hactl switchover "+Group+" --wait --yes")
	must(c.WaitReady(ctx))

	run(owner, "hactl maintenance on --reason secret")
	expect("in maintenance mode", `STANDBY.*\n.*MAINTENANCE mode is on for the cluster\.$`)
	run(owner, "hactl maintenance off")

	must(c.Lab.Node("witness").Silence())
	expect("the witness is down", "STANDBY.*\n.*WARNING: node witness is down")
	must(c.Lab.Node("witness").Unsilence())
	must(c.WaitReady(ctx))

	must(c.Lab.Node(node).Silence())
	expect("the node is cut off", "^.*CRITICAL: this node cannot reach enough nodes.*$")
	must(c.Lab.Node(node).Unsilence())
	expect("the node is back", "STANDBY")

	// Without the restart, no new agent can hide a file that was left.
	run(node, `mkdir -p /run/systemd/system/had.service.d
		printf '[Service]\nRestart=no\n' >/run/systemd/system/had.service.d/once.conf; systemctl daemon-reload`)
	const findProcesses = "supervisor=$(systemctl show --value -p MainPID had); agent=$(cat /proc/$supervisor/task/*/children); "
	for _, end := range []struct{ name, script string }{
		{"a stop", "systemctl stop had"},
		{"the supervisor is killed", findProcesses + "kill -KILL $supervisor"},
		{"both processes are killed", findProcesses + "kill -STOP $supervisor $agent; kill -KILL $agent $supervisor"},
	} {
		run(node, end.script)
		expect(end.name, "^$")
		must(c.waitUntil(ctx, "had has ended", func() (bool, string) {
			state := run(node, "systemctl show --value -p ActiveState had")
			return state == "inactive" || state == "failed", state
		}))
		run(node, "systemctl start had")
		expect("had has started again", "STANDBY")
	}

	run(node, "sed -i '1i motd = false' /etc/had/had.toml; systemctl restart had")
	must(c.WaitReady(ctx))
	if shown := login(); shown != "" {
		t.Errorf("with motd = false: %s", shown)
	}
}
