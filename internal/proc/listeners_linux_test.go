package proc

import (
	"strings"
	"testing"
)

func FuzzParseListener(f *testing.F) {
	f.Add("0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 4711 1")
	f.Add("0: 01007F:1F90 00000000:0000 0A 0 0 0 0 0 4711")
	f.Fuzz(func(t *testing.T, line string) {
		if l, ok := parseListener(line); ok && !l.Address.IsValid() {
			t.Errorf("accepted an invalid address: %+v", l)
		}
	})
}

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
