package main

import (
	"strings"
	"testing"
)

func TestMistypedOptionsAreRefused(t *testing.T) {
	for args, want := range map[string]string{
		"down":             `"down" is not an option`,
		"--service tomact": `not "tomact"`,
		"--timing=":        "--timing must be",
		"--keep --down":    "cannot be combined",
	} {
		var output strings.Builder
		if code := run(strings.Fields(args), &output, &output); code != 2 || !strings.Contains(output.String(), want) {
			t.Errorf("%s: exit status %d, and %q", args, code, output.String())
		}
	}
}
