// Package filetype says what the extension of a file means: a setting, a key, code or a log.
//
// No such table is complete, so each caller must do something harmless with a file that has no Type. Do not add extensions,
// and do not change the uses of one. They select the compared files, and a file that only one version of had selects would
// prevent a move during or after an upgrade.
package filetype

import (
	"path/filepath"
	"strings"
)

// A Type is a set of traits: at most one kind, and any number of uses.
type Type uint32

// The kinds say what a file is.
const (
	Setting Type = 1 << iota
	Certificate
	PrivateKey
	Keystore
	Credentials // A trust store or a keytab, which belongs to no certificate of the service.
	Bytecode    // Java code, which has no values to compare.
	Program     // A script, a template or a native program.
	Page        // A server reads it for each request, so a change needs no restart.
	Output      // A log, a dump or a socket.
	Temporary
	Cache

	// The uses say which rule selects the file. Each rule has its own, because a mistake has another price in each.

	HasValues   // It holds settings as text. In a key or a page, the name of a node is a coincidence.
	Loaded      // A service may load it without naming it anywhere, so it is no spare copy.
	OfOption    // A Java option that names it names an input of the service.
	InWebInf    // Administrators edit or add it in an unpacked application.
	Opaque      // A comparison on Windows shows nothing of its content.
	Unlisted    // An inventory omits it.
	Installed   // It shows that a program is installed in its directory.
	Handwritten // An administrator normally writes it, so it is no evidence of an application's data.
	Byproduct   // A program leaves it anywhere on a disk.

	Code = Bytecode | Program | Page
	Key  = Certificate | PrivateKey | Keystore | Credentials
)

var table = []struct {
	extensions string
	traits     Type
}{
	{"xml properties yml yaml conf", Setting | HasValues | Loaded | OfOption | Handwritten | InWebInf},
	{"toml cfg ini env", Setting | HasValues | Loaded | OfOption | Handwritten},
	{"config", Setting | HasValues | Loaded | OfOption},
	{"json", Setting | HasValues | Loaded},
	{"service", Setting | HasValues},
	{"policy", Setting | Loaded | OfOption | Handwritten},
	{"security", Setting | OfOption},

	{"pem crt", Certificate | Loaded | OfOption | Opaque | Handwritten},
	{"cer", Certificate | Loaded | OfOption | Opaque},
	{"cert", Certificate},
	{"key", PrivateKey | Loaded | OfOption | Opaque | Handwritten},
	{"jks p12 pfx", Keystore | Loaded | OfOption | Opaque | Handwritten},
	{"keystore", Keystore | Loaded | OfOption | Opaque},
	{"jceks bcfks", Keystore | OfOption},
	{"truststore", Credentials | Loaded | OfOption | Opaque},
	{"keytab", Credentials | OfOption},

	{"jar", Bytecode | Loaded | Installed | OfOption | Opaque},
	{"war class", Bytecode | Loaded | Installed},
	{"sh", Program | Loaded | Installed | HasValues},
	{"so", Program | Loaded | Installed},
	{"bat", Program | Loaded | HasValues},
	{"dll", Program | Loaded},
	{"py pyc jsa", Program | Installed},
	{"groovy", Program | OfOption},
	{"exe pl tld ftl vm", Program},
	{"jsp jspx jspf php", Page | Installed},
	{"html htm css js", Page | Handwritten},
	{"tag xhtml mjs map png jpg jpeg gif svg ico webp woff woff2 ttf", Page},

	{"log", Output | Unlisted},
	{"out err hprof jfr", Output | Byproduct},
	{"trace dump sock", Output},
	{"pid tmp lock", Temporary | Unlisted},
	{"lck", Temporary},
	{"cache", Cache},
	{"ser session", Byproduct},
}

var byExtension = func() map[string]Type {
	all := map[string]Type{"": HasValues} // As in /etc/default.
	for _, row := range table {
		for extension := range strings.FieldsSeq(row.extensions) {
			all["."+extension] = row.traits
		}
	}
	return all
}()

// Of returns the type of a file, whatever the case of its name is.
func Of(path string) Type { return OfExact(strings.ToLower(path)) }

// OfExact is like Of, but knows only the extensions in lower case, as Java does for jars and classes.
func OfExact(path string) Type { return byExtension[filepath.Ext(path)] }

// Is reports whether t has any of the traits.
func (t Type) Is(traits Type) bool { return t&traits != 0 }

// Pattern returns a regular expression for the extensions, with their dots, that have any of the traits.
func Pattern(traits Type) string {
	var all []string
	for _, row := range table {
		if row.traits.Is(traits) {
			all = append(all, strings.Fields(row.extensions)...)
		}
	}
	return `\.(` + strings.Join(all, "|") + `)`
}

// KeyRole returns the part of a TLS identity that a file holds: Certificate, PrivateKey, Keystore, or 0 for other files.
func KeyRole(path string) Type {
	switch name := strings.ToLower(filepath.Base(path)); {
	case name == "keystore":
		return Keystore
	case filepath.Ext(name) == ".pem" && strings.Contains(name, "key"):
		return PrivateKey
	}
	return Of(path) & (Certificate | PrivateKey | Keystore)
}
