package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The input is the test binary, which links only the standard library.
func TestRunWritesBOMAndLicenses(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir("../..")
	dir := t.TempDir()
	out, licences := filepath.Join(dir, "bill"), filepath.Join(dir, "licences")
	var stderr bytes.Buffer
	if code := run([]string{"-version", "v1.2.3", "-bill", out, "-licences", licences, self}, &stderr); code != 0 {
		t.Fatalf("%d: %s", code, &stderr)
	}
	text, err := os.ReadFile(licences)
	if err != nil || !strings.Contains(string(text), "stdlib") || !strings.Contains(string(text), "The Go Authors") {
		t.Errorf("%v: Go's license is missing:\n%.300s", err, text)
	}
	text, err = os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	var b bom
	if err := json.Unmarshal(text, &b); err != nil {
		t.Fatal(err)
	}
	if b.Metadata.Component.Version != "v1.2.3" || len(b.Components) < 2 || len(b.Components[0].Hashes) != 1 ||
		b.Components[len(b.Components)-1].Licenses[0].Expression != "BSD-3-Clause" {
		t.Errorf("%s", text)
	}
}

func TestIdentifyLicense(t *testing.T) {
	for id, text := range map[string]string{
		"Apache-2.0":   "Apache License\n   Version 2.0, January 2004",
		"MPL-2.0":      "Mozilla Public License, version 2.0",
		"MIT":          "Permission is hereby granted, free of\ncharge, to any person obtaining a copy of",
		"BSD-2-Clause": "Redistribution and use in source and binary forms, with or without",
		"BSD-3-Clause": "Redistribution and use in source and binary forms ... used to endorse or promote products derived",
		"":             "All rights reserved",
	} {
		if got := identifyLicense(text); got != id {
			t.Errorf("%q: got %q, want %q", text, got, id)
		}
	}
}

// An unknown license must fail the build, so that the author of a new dependency reviews it.
func TestUnknownLicenseIsRejected(t *testing.T) {
	dir := t.TempDir()
	if err := (&module{}).readLicenses(dir); err == nil || !strings.Contains(err.Error(), "no license") {
		t.Errorf("missing license: got error %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "LICENSE"), []byte("Do not copy."), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := (&module{}).readLicenses(dir); err == nil || !strings.Contains(err.Error(), "is not known") {
		t.Errorf("unknown license: got error %v", err)
	}
}
