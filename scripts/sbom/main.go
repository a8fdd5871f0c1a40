// Command linked writes down what programs are linked from, as `go version -m` has it: a bill of materials (CycloneDX)
// and the texts of all licences. It runs the go tool, which has the sources of the modules.
package main

import (
	"bytes"
	"cmp"
	"debug/buildinfo"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

func main() { os.Exit(run(os.Args[1:], os.Stderr)) }

func run(args []string, stderr io.Writer) int {
	fs := flag.NewFlagSet("linked", flag.ContinueOnError)
	fs.SetOutput(stderr)
	version := fs.String("version", "", "of the programs")
	bomPath := fs.String("bill", "", "`file` for the bill of materials")
	licensesPath := fs.String("licences", "", "`file` for the licences")
	if err := fs.Parse(args); err != nil || fs.NArg() == 0 {
		fmt.Fprintln(stderr, "linked: name the programs")
		return 64
	}
	if err := writeFiles(*version, *bomPath, *licensesPath, fs.Args()); err != nil {
		fmt.Fprintln(stderr, "linked:", err)
		return 1
	}
	return 0
}

func writeFiles(version, bomPath, licensesPath string, programs []string) error {
	all, err := linkedModules(programs)
	if err != nil {
		return err
	}
	own, err := os.ReadFile("LICENSE")
	if err != nil {
		return fmt.Errorf("reading the licence of had: %w", err)
	}
	text, err := encodeBOM(version, programs, all)
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(bomPath, text, 0o644), os.WriteFile(licensesPath, formatLicenses(own, all), 0o644))
}

// module is a module, or the standard library, with its licences.
type module struct {
	Path, Version string
	License       string // SPDX identifier; of several: joined by AND
	Texts         []string
}

// linkedModules lists what the programs are linked from, by path.
func linkedModules(programs []string) ([]module, error) {
	versions := map[string]string{}
	for _, p := range programs {
		info, err := buildinfo.ReadFile(p)
		if err != nil {
			return nil, fmt.Errorf("reading what %s is linked from: %w", p, err)
		}
		versions[stdlib] = strings.TrimPrefix(info.GoVersion, "go")
		for _, d := range info.Deps {
			if d.Replace != nil {
				return nil, fmt.Errorf("%s is replaced: its licence cannot be found", d.Path)
			}
			versions[d.Path] = d.Version
		}
	}
	var all []module
	for path, version := range versions {
		dir, err := moduleDir(path, version)
		if err != nil {
			return nil, err
		}
		p := module{Path: path, Version: version}
		if err := p.readLicenses(dir); err != nil {
			return nil, fmt.Errorf("%s %s: %w", path, version, err)
		}
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b module) int { return cmp.Compare(a.Path, b.Path) })
	return all, nil
}

// stdlib is the name of the standard library in bills of materials.
const stdlib = "stdlib"

// moduleDir finds the files of a module.
func moduleDir(path, version string) (string, error) {
	args := []string{"list", "-m", "-f", "{{.Dir}}", path + "@" + version}
	if path == stdlib {
		args = []string{"env", "GOROOT"}
	}
	var stderr bytes.Buffer
	cmd := exec.Command("go", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}

// readLicenses reads the licences in the folder of a module.
func (p *module) readLicenses(dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var ids []string
	for _, f := range files {
		name := strings.ToUpper(f.Name())
		notice := strings.HasPrefix(name, "NOTICE")
		if f.IsDir() || !notice && !strings.HasPrefix(name, "LICEN") && !strings.HasPrefix(name, "COPYING") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return err
		}
		p.Texts = append(p.Texts, string(text))
		if notice {
			continue
		}
		id := identifyLicense(string(text))
		if id == "" {
			return fmt.Errorf("the licence in %s is not known: read it, and add it to identify", f.Name())
		}
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		return errors.New("there is no licence")
	}
	slices.Sort(ids)
	p.License = strings.Join(slices.Compact(ids), " AND ")
	return nil
}

// identifyLicense returns the SPDX identifier of a licence by words that only it has; empty: it is none of these.
func identifyLicense(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	has := func(s string) bool { return strings.Contains(text, s) }
	switch {
	case has("Mozilla Public License") && has("2.0"):
		return "MPL-2.0"
	case has("Apache License") && has("Version 2.0"):
		return "Apache-2.0"
	case has("Permission is hereby granted, free of charge, to any person obtaining a copy"):
		return "MIT"
	case has("Redistribution and use in source and binary forms") && has("ndorse or promote products"):
		return "BSD-3-Clause"
	case has("Redistribution and use in source and binary forms"):
		return "BSD-2-Clause"
	}
	return ""
}

// formatLicenses is the file with all licences, that of had first.
func formatLicenses(productLicense []byte, mods []module) []byte {
	var b bytes.Buffer
	line := strings.Repeat("-", 78)
	fmt.Fprintf(&b, "had is under the Apache License 2.0. Its programs contain the libraries below.\n\n%s", productLicense)
	for _, p := range mods {
		fmt.Fprintf(&b, "\n%s\n%s %s (%s)\n%s\n", line, p.Path, p.Version, p.License, line)
		for _, t := range p.Texts {
			fmt.Fprintf(&b, "\n%s\n", strings.TrimSpace(t))
		}
	}
	return b.Bytes()
}
