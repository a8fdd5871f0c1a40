package config

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"hacluster/internal/base/schema"
	"hacluster/internal/guard/watchdog"
)

func TestNodeDefaults(t *testing.T) {
	got, err := ParseNode("/etc/had/had.toml", []byte("name = \"n1\"\naddresses = [\"10.0.0.1\"]\n"))
	if err != nil {
		t.Fatal(err)
	}
	want := DefaultNode()
	want.Name, want.Addresses = "n1", []string{"10.0.0.1"}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

func TestRelativePathsUseDirectoryOfFile(t *testing.T) {
	text, err := os.ReadFile("testdata/valid-node-relative.toml")
	if err != nil {
		t.Fatal(err)
	}
	n, err := ParseNode("/srv/node1/had.toml", text)
	if err != nil {
		t.Fatal(err)
	}
	got := []string{n.DataDir, n.Socket, n.TLS.CA, n.TLS.Cert, n.TLS.Key, n.TLS.GossipKey}
	want := []string{"/srv/node1/state", "/srv/node1/run/had.sock", "/srv/node1/tls/ca.crt", `/srv/node1/tls\node.crt`,
		"/srv/tls/node.key", "/srv/gossip.key"}
	for i := range got {
		got[i], want[i] = strings.ReplaceAll(got[i], `\`, "/"), strings.ReplaceAll(want[i], `\`, "/")
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

func TestResolvePath(t *testing.T) {
	for _, c := range []struct{ folder, path, want string }{
		{"/etc/had", "/srv/had", "/srv/had"},
		{"/etc/had", `\srv\had`, `\srv\had`}, // a Windows file that is checked on Linux
		{`C:\ProgramData\had`, `D:\had`, `D:\had`},
		{`C:\ProgramData\had`, `D:/had`, `D:/had`},
		{`C:\ProgramData\had`, `\etc\had`, `C:\etc\had`},
		{`C:\ProgramData\had`, `/etc/had`, `C:/etc/had`},
		{`C:\ProgramData\had`, `\\server\share`, `\\server\share`},
		{"/srv", "had", filepath.Join("/srv", "had")},
	} {
		got := resolvePath(c.folder, c.path)
		if got != c.want {
			t.Errorf("%s in %s: got %s, want %s", c.path, c.folder, got, c.want)
		}
		if again := resolvePath(c.folder, got); again != got {
			t.Errorf("%s is written as it is and read back as %s", got, again)
		}
	}
}

// A path without a drive would depend on the agent's working directory.
func TestDefaultPathsAreAbsolute(t *testing.T) {
	n := DefaultNode()
	for _, path := range []string{NodeFile(), n.DataDir, n.Socket, n.TLS.CA, n.TLS.Cert, n.TLS.Key, n.TLS.GossipKey} {
		if !filepath.IsAbs(path) {
			t.Errorf("%s is not absolute", path)
		}
	}
	again, err := ParseNode(NodeFile(), []byte("name = 'n1'\naddresses = ['10.0.0.1']\n"))
	if err != nil {
		t.Fatal(err)
	}
	if back, err := ParseNode(NodeFile(), again.Encode()); err != nil || !cmp.Equal(again, back) {
		t.Errorf("written and read back: %v\n%s", err, cmp.Diff(again, back))
	}
}

func TestLoadNodeReportsUnreadableFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "had.toml")
	_, err := LoadNode(file)
	if !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), file) || schema.Errors(err) != nil {
		t.Error(err)
	}
}

func TestDefaultMOTDIsNotEncoded(t *testing.T) {
	if text := string(DefaultNode().Encode()); strings.Contains(text, "motd") {
		t.Error(text)
	}
}

// Encode and ParseNode are inverse for every node with absolute paths.
func TestEncodedNodeReadsBack(t *testing.T) {
	name := rapid.StringMatching(`[a-z0-9]([a-z0-9-]{0,20}[a-z0-9])?`)
	address := rapid.OneOf(rapid.StringMatching(`10\.[1-9]\.[1-9]\.[1-9]`), rapid.StringMatching(`fd00::[1-9a-f]`),
		rapid.StringMatching(`[a-z]{1,9}\.example`))
	path := rapid.Map(rapid.String(),
		func(s string) string { return "/" + strings.ReplaceAll(strings.ToValidUTF8(s, "?"), "\x00", "?") })
	port := rapid.IntRange(1, 65535)
	rapid.Check(t, func(t *rapid.T) {
		want := Node{
			Name:       name.Draw(t, "name"),
			Role:       rapid.SampledFrom(roles).Draw(t, "role"),
			Addresses:  rapid.SliceOfNDistinct(address, 1, 4, func(s string) string { return s }).Draw(t, "addresses"),
			Port:       port.Draw(t, "port"),
			GossipPort: port.Draw(t, "gossip port"),
			DataDir:    path.Draw(t, "data dir"),
			Socket:     path.Draw(t, "socket"),
			MOTD:       rapid.Bool().Draw(t, "motd"),
			TLS:        TLSFiles{path.Draw(t, "ca"), path.Draw(t, "cert"), path.Draw(t, "key"), path.Draw(t, "gossip key")},
			Watchdog: Watchdog{rapid.SampledFrom(watchdog.Modes).Draw(t, "watchdog"),
				path.Draw(t, "watchdog device"), time.Duration(rapid.IntRange(5, 600).Draw(t, "watchdog timeout")) * time.Second},
			Metrics: rapid.SampledFrom([][]string{nil, {"127.0.0.1:70"},
				{"0.0.0.0:71", "[fd00::1%eth0]:72"}}).Draw(t, "metrics"),
			Log: Log{rapid.SampledFrom(logLevels).Draw(t, "level"), rapid.SampledFrom(logFormats).Draw(t, "format")},
		}
		if want.Port == want.GossipPort || min(want.Port, want.GossipPort) < 80 {
			t.Skip("refused: one port for two purposes")
		}
		got, err := ParseNode("/etc/had/had.toml", want.Encode())
		if err != nil {
			t.Fatalf("%v\n%s", err, want.Encode())
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Fatal(d)
		}
	})
}

func TestEncodedDefaultsAreCommented(t *testing.T) {
	n := DefaultNode()
	n.Name, n.Role, n.Addresses = "witness", cluster.RoleWitness, []string{"10.0.0.13"}
	text := string(n.Encode())
	for _, want := range []string{"# ", `name = "witness"`, `role = "witness"`, `addresses = ["10.0.0.13"]`, "port = 7400",
		"[tls]", "[log]"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func FuzzNode(f *testing.F) {
	seedFuzz(f, "testdata/*-node-*.toml")
	f.Fuzz(func(t *testing.T, text []byte) {
		n, err := ParseNode("/etc/had/had.toml", text)
		if err != nil {
			checkErrorsAreComplete(t, string(text), err)
			return
		}
		again, err := ParseNode("/etc/had/had.toml", n.Encode())
		if err != nil {
			t.Fatalf("%v\n%s", err, n.Encode())
		}
		if d := cmp.Diff(n, again); d != "" {
			t.Error(d)
		}
	})
}

func seedFuzz(f *testing.F, pattern string) {
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		f.Fatalf("%s: %d files, %v", pattern, len(files), err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
	}
}

// Every node stores the addresses that the others report, and one of them may be a compromised witness.
func TestNodeAddressCountIsLimited(t *testing.T) {
	some := slices.Repeat([]string{"198.18.0.1:7400"}, maxAddresses)
	if err := CheckAddresses(some); err != nil {
		t.Error(err)
	}
	for _, wrong := range [][]string{append(some, some[0]), {"198.18.0.1:" + strings.Repeat("7", 1000)}} {
		if CheckAddresses(wrong) == nil {
			t.Errorf("taken: %.40q", wrong)
		}
	}
}
