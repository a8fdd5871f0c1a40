package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/peer/identity"
	"hacluster/raft/votes"
)

const ownNetworkVar = "HAD_TEST_OWN_NETWORK"

// TestMain acts as had if the supervisor or a test starts this binary with a had command.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && (os.Args[1] == "run" || os.Args[1] == "install") {
		os.Exit(run(os.Args[1:], os.Stdout, errorOutput()))
	}
	// As root, had changes network settings and removes every VIP. Keep the tests away from this machine's network.
	if os.Getenv(ownNetworkVar) == "" && os.Geteuid() == 0 {
		cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
		cmd.Env = append(os.Environ(), ownNetworkVar+"=1")
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		var exit *exec.ExitError
		switch err := cmd.Run(); {
		case err == nil:
			os.Exit(0)
		case errors.As(err, &exit):
			os.Exit(max(1, exit.ExitCode()))
		case errors.Is(err, syscall.EPERM):
			// Root in an unprivileged container runs the same tests as an ordinary user.
		default:
			fmt.Fprintln(os.Stderr, "running the tests in a network namespace:", err)
			os.Exit(1)
		}
	}
	os.Exit(m.Run())
}

// runHad runs a command line in this process.
func runHad(args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = run(args, &out, &errs)
	return code, out.String(), errs.String()
}

// expectRun runs a command line, checks its exit code and that its output contains each of the strings, and
// returns the output.
func expectRun(t *testing.T, code int, args []string, wantOutput ...string) (all string) {
	t.Helper()
	got, stdout, stderr := runHad(args...)
	all = stdout + stderr
	if got != code {
		t.Errorf("had %s: exit code %d, want %d", strings.Join(args, " "), got, code)
	}
	for _, s := range wantOutput {
		if !strings.Contains(all, s) {
			t.Errorf("had %s: no %q in\n%s", strings.Join(args, " "), s, all)
		}
	}
	return all
}

func TestUsage(t *testing.T) {
	expectRun(t, exitOK, []string{"version"}, "had "+version+"\n")
	expectRun(t, exitOK, []string{"--version"}, "had "+version+"\n")
	expectRun(t, exitOK, []string{"--help"}, "Run the agent in the foreground")
	expectRun(t, exitOK, []string{"help"}, "Run the agent in the foreground", "Remove all virtual IPs")
	expectRun(t, exitUsage, []string{"run", "--no-such-flag"}, "no-such-flag", "what to do: see `had help`")
	expectRun(t, exitUsage, []string{"--no-such-flag"}, "no-such-flag", "what to do: see `had help`")
	expectRun(t, exitOK, []string{"help", "install"}, "had install [options]", "had install --now")
	expectRun(t, exitUsage, []string{"help", "no-such-verb"}, "no-such-verb")
	expectRun(t, exitUsage, []string{"no-such-verb"}, "no-such-verb", "what to do: see `had help`")
}

func TestInstallWritesTheUnitAndUninstallRemovesIt(t *testing.T) {
	root := t.TempDir()
	path := filepath.Join(root, "etc/systemd/system/had.service")
	t.Chdir("/") // The relative path must become absolute in the unit.
	expectRun(t, exitOK, []string{"install", "--root", root, "--config", "srv/had.toml"}, "wrote "+path)
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	bin, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"ExecStart=" + bin + " run --config /srv/had.toml",
		"ExecStopPost=" + bin + " release --unless-restarting", "ReadWritePaths=/srv",
		"RequiresMountsFor=/var/lib/had", "TasksMax=infinity"} {
		if !strings.Contains(string(got), "\n"+line+"\n") {
			t.Errorf("the unit lacks %s:\n%s", line, got)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o644 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	expectRun(t, exitOK, []string{"uninstall", "--root", root}, "removed "+path)
	expectRun(t, exitOK, []string{"uninstall", "--root", root}) // A missing unit is not an error.
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the unit is left: %v", err)
	}
}

// A copy in /etc would override the unit of the package's next version.
func TestInstallPrefersPackagedUnit(t *testing.T) {
	root := t.TempDir()
	u := newUnit("/usr/bin/had", "/etc/had/had.toml", "")
	if u.text != agentUnit {
		t.Fatalf("had install changes the package's own unit:\n%s", u.text)
	}
	path, written, err := u.write(root)
	if err != nil || !written {
		t.Fatalf("without a package: %v, written %v", err, written)
	}
	packaged := filepath.Join(root, "usr/lib/systemd/system/had.service")
	if err := errors.Join(os.MkdirAll(filepath.Dir(packaged), 0o755),
		os.WriteFile(packaged, []byte(agentUnit), 0o644)); err != nil {
		t.Fatal(err)
	}
	if _, written, err = u.write(root); err != nil || written {
		t.Errorf("with a package: %v, written %v", err, written)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the copy is left: %v", err)
	}
	// An installation in another directory needs its own unit.
	if _, written, err = newUnit("/opt/had", "/etc/had/had.toml", "").write(root); err != nil || !written {
		t.Errorf("another program: %v, written %v", err, written)
	}
}

// One machine can be the witness of many clusters. Their agents share no files and cannot remove VIPs.
func TestWitnessInstanceIsIsolated(t *testing.T) {
	u := newUnit("/opt/had", config.InstanceFile("idm"), "idm")
	if u.name != "had@idm.service" || u.file != "had@.service" {
		t.Errorf("unit %s in %s", u.name, u.file)
	}
	for _, not := range []string{"NET_ADMIN", "NET_RAW", "had release", "/usr/bin/had", "/etc/had/"} {
		if strings.Contains(u.text, not) {
			t.Errorf("the unit has %s", not)
		}
	}
	n := config.DefaultInstance("%i")
	for _, line := range []string{"ExecStart=/opt/had run --config " + config.InstanceFile("%i"),
		"ReadWritePaths=" + filepath.Dir(filepath.Dir(n.TLS.CA)),
		"RuntimeDirectory=" + filepath.Base(filepath.Dir(n.Socket))} {
		if !strings.Contains(u.text, "\n"+line+"\n") {
			t.Errorf("the unit lacks %s", line)
		}
	}
}

// writeNodeConfig writes a valid had.toml, but none of the node's other files.
func writeNodeConfig(t *testing.T) (file string, n config.Node) {
	t.Helper()
	dir := t.TempDir()
	n = config.DefaultNode()
	n.Name, n.Addresses, n.DataDir, n.Socket = "n1", []string{"127.0.0.1"}, filepath.Join(dir, "data"),
		filepath.Join(dir, "run", "had.sock")
	tls := func(f string) string { return filepath.Join(dir, "tls", f) }
	n.TLS = config.TLSFiles{CA: tls("ca.crt"), Cert: tls("node.crt"), Key: tls("node.key"), GossipKey: tls("gossip.key")}
	file = filepath.Join(dir, "had.toml")
	if err := os.WriteFile(file, n.Encode(), 0o600); err != nil {
		t.Fatal(err)
	}
	return file, n
}

func TestCheckReportsAllConfigErrors(t *testing.T) {
	file, _ := writeNodeConfig(t)
	expectRun(t, exitOK, []string{"check", file}, "is valid: node n1 is a member at [127.0.0.1], port 7400")
	bad := filepath.Join(t.TempDir(), "had.toml")
	if err := os.WriteFile(bad, []byte("node = \"n 1\"\nrole = \"king\"\nport = 0\nadress = [\"10.0.0.1\"]\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	for _, verb := range [][]string{{"check", bad}, {"run", "--config", bad}} {
		expectRun(t, exitConfig, verb, bad+":1", bad+":2", bad+":3", bad+":4", "king", "adress")
	}
	none := filepath.Join(t.TempDir(), "none.toml")
	for _, verb := range [][]string{{"check", none}, {"run", "--config", none}} {
		expectRun(t, exitConfig, verb, none)
	}
}

func TestCheckReportsMissingWatchdog(t *testing.T) {
	file, n := writeNodeConfig(t)
	n.Watchdog.Mode, n.Watchdog.Device = "required", filepath.Join(t.TempDir(), "none")
	if err := os.WriteFile(file, n.Encode(), 0o600); err != nil {
		t.Fatal(err)
	}
	expectRun(t, exitConfig, []string{"check", file}, "watchdog.device", "Load the driver")
}

// unusableDataDirs lists states of the data directory that no restart fixes, with the expected messages.
var unusableDataDirs = map[string]struct {
	prepare    func(n config.Node) error
	wantOutput []string
}{
	"a machine that is no member": {func(config.Node) error { return nil },
		[]string{"no identity", "hactl init", "hactl join"}},
	"a wiped disk": {func(n config.Node) error {
		return errors.Join(os.MkdirAll(filepath.Dir(n.TLS.Cert), 0o700), os.WriteFile(n.TLS.Cert, []byte("x"), 0o600))
	}, []string{"node n1 has certificates, but no identity in its data directory", "lost its Raft state", "hactl node rejoin"}},
	"the disk of another node": {func(n config.Node) error {
		return identity.Save(n.DataDir, identity.Identity{Cluster: "c", ClusterID: "i", Name: "n2",
			NodeID: "x", Role: n.Role})
	}, []string{"for node n2", "Restore the previous name"}},
}

func TestUnusableDataDirIsConfigError(t *testing.T) {
	for name, c := range unusableDataDirs {
		t.Run(name, func(t *testing.T) {
			file, n := writeNodeConfig(t)
			if err := c.prepare(n); err != nil {
				t.Fatal(err)
			}
			expectRun(t, exitConfig, []string{"run", "--alone", "--config", file}, append(c.wantOutput, "starting node n1")...)
		})
	}
}

func TestTheUnitAndTheProgramAgree(t *testing.T) {
	for _, line := range []string{fmt.Sprintf("RestartPreventExitStatus=%d", exitConfig), "Restart=always",
		"KillMode=process", "Type=notify", "Wants=network-online.target had.slice resource-agents-deps.target",
		"After=network-online.target dbus.service had.slice resource-agents-deps.target", "ManagedOOMPreference=omit"} {
		if !strings.Contains(agentUnit, "\n"+line+"\n") {
			t.Errorf("the unit lacks %s", line)
		}
	}
	if !strings.Contains(agentUnit, "ExecStopPost=/usr/bin/had release --unless-restarting\n") {
		t.Error("the end of the agent does not release the addresses")
	}
	var budget int
	for line := range strings.Lines(agentUnit) {
		fmt.Sscanf(line, "TimeoutStopSec=%d", &budget)
	}
	if time.Duration(budget)*time.Second <= jobQueryTimeout+leaveTimeout+votes.ShutdownWait {
		t.Errorf("systemd kills after %ds an agent that may take %v to hand over", budget, jobQueryTimeout+leaveTimeout+votes.ShutdownWait)
	}
}

func TestInstallSuggestsInitOnlyForMissingConfig(t *testing.T) {
	file := filepath.Join(t.TempDir(), "had.toml")
	if _, err := loadNodeForInstall(file); err == nil || !strings.Contains(err.Error(), "run `hactl init`") {
		t.Errorf("without a file: %v", err)
	}
	if err := os.WriteFile(file, []byte("name = 'n1'\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := loadNodeForInstall(file); err == nil || strings.Contains(err.Error(), "run `hactl init`") {
		t.Errorf("with a faulty one: %v", err)
	}
	if _, err := loadNodeForInstall(filepath.Dir(file)); err == nil || !strings.Contains(err.Error(), "close any program that has") {
		t.Errorf("with one that cannot be read: %v", err)
	}
}
