//go:build release

package cliutil

import (
	"os/exec"
	"strings"
	"testing"
)

func TestManPageRendersWithGroff(t *testing.T) {
	page, err := ManPage(exampleApp(), "v1.2.3", "had(8)")
	if err != nil {
		t.Fatal(err)
	}
	man, err := exec.LookPath("groff")
	if err != nil {
		t.Skip("needs groff")
	}
	cmd := exec.Command(man, "-man", "-Tascii", "-P-cbou", "-ww", "-rLL=100n")
	cmd.Stdin = strings.NewReader(page)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	shown := strings.Join(strings.Fields(string(out)), " ")
	for _, want := range []string{"tool(8)", "had v1.2.3", "tool - does all of it", "--output, -o OUTPUT table or json",
		"tool group move GROUP move a group. .hidden files stay 'quoted' ones too", "--drain-timeout LONG how LONG",
		"Exit codes: 0 done 1 failed"} {
		if !strings.Contains(shown, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	if strings.Contains(shown, "warning") {
		t.Errorf("groff warns:\n%s", out)
	}
}
