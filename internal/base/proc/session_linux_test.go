package proc

import (
	"strings"
	"testing"
)

func FuzzParseSession(f *testing.F) {
	f.Add("UID=1\nSCOPE=session-c1.scope\nSERVICE=su\nLEADER=7\nMONOTONIC=12\n")
	f.Add("SCOPE=session-/../../init.scope\nMONOTONIC=12\n")
	f.Add("MONOTONIC=12\n")
	f.Fuzz(func(t *testing.T, text string) {
		if s, ok := parseSession(text); ok && (s.Scope == "" || strings.Contains(s.Scope, "/")) {
			t.Errorf("accepted a scope that names another cgroup: %+v", s)
		}
	})
}
