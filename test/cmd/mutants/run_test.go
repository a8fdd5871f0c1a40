package main

import (
	"fmt"
	"slices"
	"testing"
)

func TestParseEvents(t *testing.T) {
	line := func(action, test string) string {
		return fmt.Sprintf(`{"Action":%q,"Test":%q,"Output":""}`+"\n", action, test)
	}
	for name, c := range map[string]struct {
		events string
		passed int
		failed []string
	}{
		"all pass":         {line("pass", "TestA/x") + line("pass", "TestA") + line("pass", ""), 1, nil},
		"one subtest":      {line("fail", "TestA/x") + line("fail", "TestA") + line("fail", ""), 0, []string{"TestA"}},
		"one of two tests": {line("pass", "TestB") + line("fail", "TestA") + line("fail", ""), 1, []string{"TestA"}},
		"a crash":          {line("fail", ""), 0, []string{""}},
		"a skip":           {line("skip", "TestA") + line("pass", ""), 0, nil},
	} {
		if result := parseEvents([]byte(c.events)); result.err != nil || result.passed != c.passed || !slices.Equal(result.failed, c.failed) {
			t.Errorf("%s: %+v", name, result)
		}
	}
	if parseEvents([]byte("no event\n")).err == nil || parseEvents([]byte(line("build-fail", ""))).err == nil {
		t.Error("garbage, or a text that is no Go, is taken for a verdict")
	}
}
