package main

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"hacluster/internal/peer/pki"
)

func TestTokenSources(t *testing.T) {
	want := pki.NewToken(strings.Repeat("ab", 32))
	file, big := filepath.Join(t.TempDir(), "token"), filepath.Join(t.TempDir(), "big")
	for path, text := range map[string]string{file: want.String() + "\n", big: strings.Repeat("x", maxSecretSize+1)} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		args  []string
		stdin string
		fault string
	}{
		"command line":        {args: []string{"--token", want.String()}},
		"file":                {args: []string{"--token-file", file}},
		"stdin":               {args: []string{"--token", "-"}, stdin: want.String() + "\n"},
		"wrapped in a mail":   {args: []string{"--token", "-"}, stdin: "\ufeff\r\n" + want.String()[:70] + "\r\n " + want.String()[70:]},
		"UTF-16":              {args: []string{"--token", "-"}, stdin: "\xfe\xff\x00" + strings.Join(strings.Split(want.String(), ""), "\x00")},
		"both":                {args: []string{"--token", "-", "--token-file", file}, fault: "cannot be combined"},
		"an empty stdin":      {args: []string{"--token", "-"}, fault: "the input is empty"},
		"a file that is none": {args: []string{"--token-file", file + "x"}, fault: "tokenx"},
		"a large file":        {args: []string{"--token-file", big}, fault: "longer than 4096 bytes"},
	} {
		set := flag.NewFlagSet("join", flag.ContinueOnError)
		for _, f := range tokenFlags("") {
			if err := f.Apply(set); err != nil {
				t.Fatal(err)
			}
		}
		if err := set.Parse(c.args); err != nil {
			t.Fatal(err)
		}
		got, err := readToken(cli.NewContext(nil, set, nil), strings.NewReader(c.stdin))
		if c.fault == "" && (err != nil || got != want) ||
			c.fault != "" && (err == nil || !strings.Contains(err.Error(), c.fault)) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}

// Such an address would create a cluster with "0 of 0 voters".
func TestForeignAddressIsRejected(t *testing.T) {
	for _, args := range [][]string{{"init", "--cluster", "c"},
		{"join", "10.0.0.1", "--token", pki.NewToken(strings.Repeat("ab", 32)).String()}} {
		m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
		code := d.hactl(testContext(t), append(args, "--name", "n1", "--address", "203.0.113.9", "--dir", m.path("etc"),
			"--data-dir", m.path("data"))...)
		if code != exitUsage || !strings.Contains(d.Err.String(), "this machine does not have the address 203.0.113.9") {
			t.Errorf("%s: %d %s", args[0], code, d.Err)
		}
		if files := m.snapshot(t); len(files) > 0 {
			t.Errorf("%s left %v", args[0], files)
		}
	}
}
