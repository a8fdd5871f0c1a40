// Command sbom writes a CycloneDX software bill of materials for Go programs, and a file with the licenses of
// all linked modules. It must run in the root of the repository, and uses the go command to locate the
// modules' sources.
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
	fs := flag.NewFlagSet("sbom", flag.ContinueOnError)
	fs.SetOutput(stderr)
	version := fs.String("version", "", "`version` of the programs")
	bomPath := fs.String("bill", "", "`file` for the bill of materials")
	licensesPath := fs.String("licences", "", "`file` for the licenses")
	if err := fs.Parse(args); err != nil || fs.NArg() == 0 {
		fmt.Fprintln(stderr, "sbom: at least one program is required")
		return 64
	}
	if err := writeFiles(*version, *bomPath, *licensesPath, fs.Args()); err != nil {
		fmt.Fprintln(stderr, "sbom:", err)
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
		return fmt.Errorf("reading the license of had: %w", err)
	}
	text, err := encodeBOM(version, programs, all)
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(bomPath, text, 0o644), os.WriteFile(licensesPath, formatLicenses(own, all), 0o644))
}

// A module is a dependency, or the standard library, with its licenses.
type module struct {
	Path, Version string
	License       string // SPDX identifiers, joined by AND
	Texts         []string
}

// linkedModules returns the modules that are linked into the programs, sorted by path.
func linkedModules(programs []string) ([]module, error) {
	versions := map[string]string{}
	for _, p := range programs {
		info, err := buildinfo.ReadFile(p)
		if err != nil {
			return nil, fmt.Errorf("reading the build information of %s: %w", p, err)
		}
		versions[stdlib] = strings.TrimPrefix(info.GoVersion, "go")
		for _, d := range info.Deps {
			if d.Replace != nil && d.Replace.Path != d.Path {
				return nil, fmt.Errorf("%s is replaced by another module: its license cannot be found", d.Path)
			}
			versions[d.Path] = cmp.Or(d.Replace, d).Version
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

// moduleDir returns the directory that contains a module's source.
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

// readLicenses sets License and Texts from the license and notice files in dir. A missing or unknown license
// is an error.
func (m *module) readLicenses(dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var ids []string
	for _, f := range files {
		name := strings.ToUpper(f.Name())
		isNotice := strings.HasPrefix(name, "NOTICE")
		isLicense := strings.HasPrefix(name, "LICEN") || strings.HasPrefix(name, "COPYING")
		if f.IsDir() || !(isLicense || isNotice) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return err
		}
		m.Texts = append(m.Texts, string(text))
		if isNotice {
			continue
		}
		id := identifyLicense(string(text))
		if id == "" {
			return fmt.Errorf("the license in %s is not known: review it and add it to identifyLicense", f.Name())
		}
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		return errors.New("there is no license")
	}
	slices.Sort(ids)
	m.License = strings.Join(slices.Compact(ids), " AND ")
	return nil
}

// identifyLicense returns the SPDX identifier of a license text, based on distinctive phrases, or "" if it is
// unknown.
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

// formatLicenses concatenates had's license and the licenses of all modules.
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
