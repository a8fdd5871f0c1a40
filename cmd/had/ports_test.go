package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestReservePortsKeepsExistingEntries(t *testing.T) {
	list := filepath.Join(t.TempDir(), "ports")
	if reservePorts(list, 7400) == nil {
		t.Error("a system without the list has one now")
	}
	for before, want := range map[string]string{"\n": "7400,7401", "8080,9000-9010\n": "8080,9000-9010,7400,7401"} {
		if err := os.WriteFile(list, []byte(before), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := reservePorts(list, 7400, 7401); err != nil {
			t.Fatal(err)
		}
		if got, _ := os.ReadFile(list); string(got) != want {
			t.Errorf("%q became %q, want %q", before, got, want)
		}
	}
}
