//go:build integration

package main

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/vip"
	"hacluster/vip/filter"
	"hacluster/vip/stack"
)

func TestUnitsPassSystemdAnalyze(t *testing.T) {
	tool, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Skip("needs systemd-analyze")
	}
	for name, text := range map[string]string{"had.service": agentUnit, "had@idm.service": witnessUnit} {
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, []byte(strings.ReplaceAll(text, "/usr/bin/had", "/bin/true")), 0o644); err != nil {
			t.Fatal(err)
		}
		out, _ := exec.Command(tool, "verify", "--man=no", file).CombinedOutput()
		for line := range strings.Lines(string(out)) {
			if strings.Contains(line, name) {
				t.Errorf("systemd-analyze: %s", line)
			}
		}
	}
}

func TestSupervisorDoesNotRestartOnUnusableDataDir(t *testing.T) {
	for name, c := range unusableDataDirs {
		t.Run(name, func(t *testing.T) {
			file, n := writeNodeConfig(t)
			if err := c.prepare(n); err != nil {
				t.Fatal(err)
			}
			if os.Getenv(ownNetworkVar) == "" {
				t.Skip("needs root")
			}
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			out, err := exec.CommandContext(ctx, "/proc/self/exe", "run", "--config", file).CombinedOutput()
			var exit *exec.ExitError
			if !errors.As(err, &exit) || exit.ExitCode() != exitConfig {
				t.Errorf("behind the supervisor: %v, want exit code %d\n%s", err, exitConfig, out)
			}
			for _, s := range c.wantOutput {
				if n := strings.Count(string(out), s); n != 1 {
					t.Errorf("behind the supervisor: %q is said %d times in\n%s", s, n, out)
				}
			}
		})
	}
}

func TestReleaseNeedsNothingButTheKernel(t *testing.T) {
	if os.Getenv(ownNetworkVar) == "" {
		t.Skip("needs root")
	}
	if all := expectRun(t, exitOK, []string{"release"}); all != "" {
		t.Errorf("nothing is held, and it says %q", all)
	}
	expectRun(t, exitOK, []string{"release", "--unless-restarting"})
	// An address that is not a VIP is kept.
	for _, args := range [][]string{{"link", "add", "d0", "type", "veth", "peer", "name", "d1"},
		{"addr", "add", "198.18.0.9/24", "dev", "d0"}} {
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			t.Fatalf("ip %v: %v\n%s", args, err, out)
		}
	}
	t.Cleanup(func() { exec.Command("ip", "link", "del", "d0").Run() })
	expectRun(t, exitOK, []string{"release"})
	if out, err := exec.Command("ip", "-o", "addr", "show", "dev", "d0").Output(); err != nil ||
		!bytes.Contains(out, []byte("198.18.0.9")) {
		t.Errorf("somebody else's address was removed: %v %s", err, out)
	}
}

func TestReleaseRemovesFilter(t *testing.T) {
	if os.Getenv(ownNetworkVar) == "" {
		t.Skip("needs root")
	}
	if err := filter.Supported(); err != nil {
		t.Skip("needs nf_tables:", err)
	}
	for _, args := range [][]string{{"link", "add", "d2", "type", "veth", "peer", "name", "d3"},
		{"addr", "add", "198.18.1.9/24", "dev", "d2"}, {"link", "set", "d2", "up"}} {
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			t.Fatalf("ip %v: %v\n%s", args, err, out)
		}
	}
	t.Cleanup(func() { exec.Command("ip", "link", "del", "d2").Run() })
	k, err := stack.Open(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	s := vip.Spec{Address: netip.MustParsePrefix("198.18.1.100/24")}
	if err := errors.Join(k.Filter.SetUp(), k.Filter.Guard(s.Address.Addr()), k.VIPs.Add(s, time.Minute)); err != nil {
		t.Fatal(err)
	}
	expectRun(t, exitOK, []string{"release"}, "removed 198.18.1.100/32 from d2")
	if _, err := k.Filter.Entries(); !errors.Is(err, filter.ErrNotSetUp) {
		t.Errorf("the filter after the release: %v", err)
	}
	if there, err := k.VIPs.Present(s); there || err != nil {
		t.Errorf("the address after the release: %v, %v", there, err)
	}
}

func TestInstallRefusesAProgramThatARebootRemoves(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	file, _ := writeNodeConfig(t)
	bin, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// /etc is read-only, so nothing is installed on this machine even if the check is broken.
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `exec 3<"$0" 4<"$1"
		mount -t tmpfs none /tmp; cat <&3 >/tmp/had; cat <&4 >/tmp/had.toml; chmod 700 /tmp/had /tmp/had.toml
		mount -t tmpfs -o ro none /etc; exec /tmp/had install --config /tmp/had.toml`, bin, file)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != exitConfig || !bytes.Contains(out, []byte("/tmp/had: the file is in a temporary directory")) {
		t.Errorf("%v: %s", err, out)
	}
}
