package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// bom is the subset of a CycloneDX document that is needed here (https://cyclonedx.org/docs/1.6/json/). It
// omits the timestamp and the serial number, so that builds are reproducible.
type bom struct {
	Schema       string       `json:"$schema"`
	Format       string       `json:"bomFormat"`
	SpecVersion  string       `json:"specVersion"`
	Version      int          `json:"version"`
	Metadata     metadata     `json:"metadata"`
	Components   []component  `json:"components"`
	Dependencies []dependency `json:"dependencies"`
}

type metadata struct {
	Component component `json:"component"`
}

type component struct {
	Type     string    `json:"type"`
	Ref      string    `json:"bom-ref"`
	Name     string    `json:"name"`
	Version  string    `json:"version,omitempty"`
	PURL     string    `json:"purl,omitempty"`
	Hashes   []hash    `json:"hashes,omitempty"`
	Licenses []license `json:"licenses,omitempty"`
}

type hash struct {
	Algorithm string `json:"alg"`
	Content   string `json:"content"`
}

type license struct {
	Expression string `json:"expression"`
}

type dependency struct {
	Ref       string   `json:"ref"`
	DependsOn []string `json:"dependsOn"`
}

// encodeBOM returns the JSON document that lists the programs, their checksums and the modules linked into
// them.
func encodeBOM(version string, programs []string, mods []module) ([]byte, error) {
	product := component{Type: "application", Ref: "had", Name: "had", Version: version,
		Licenses: []license{{"Apache-2.0"}}}
	b := bom{Schema: "http://cyclonedx.org/schema/bom-1.6.schema.json", Format: "CycloneDX", SpecVersion: "1.6",
		Version: 1, Metadata: metadata{product}}
	deps := dependency{Ref: product.Ref}
	for _, p := range programs {
		text, err := os.ReadFile(p)
		if err != nil {
			return nil, err
		}
		name := filepath.Base(p)
		b.Components = append(b.Components, component{Type: "file", Ref: "file:" + name, Name: name,
			Hashes: []hash{{"SHA-256", fmt.Sprintf("%x", sha256.Sum256(text))}}})
	}
	for _, p := range mods {
		purl := "pkg:golang/" + p.Path + "@" + strings.ReplaceAll(p.Version, "+", "%2B")
		b.Components = append(b.Components, component{Type: "library", Ref: purl, Name: p.Path, Version: p.Version,
			PURL: purl, Licenses: []license{{p.License}}})
		deps.DependsOn = append(deps.DependsOn, purl)
	}
	b.Dependencies = []dependency{deps}
	text, err := json.MarshalIndent(b, "", "  ")
	return append(text, '\n'), err
}
