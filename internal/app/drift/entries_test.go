package drift

import (
	"slices"
	"strings"
	"testing"
)

// If such a file were compared as lines or bytes, a value that must differ would be reported as a difference.
func TestXMLWithEntitiesOrLatin1HasValues(t *testing.T) {
	const route = `<Server><Engine jvmRoute="n1">&hosts;</Engine></Server>`
	for _, text := range []string{`<!DOCTYPE s [<!ENTITY hosts SYSTEM "hosts.xml">]>` + route,
		"<!-- M\xfcller -->" + strings.ReplaceAll(route, "&hosts;", "")} {
		entries, _ := parseEntries("server.xml", []byte(text), false)
		has := func(key string) bool { return slices.ContainsFunc(entries, func(e Entry) bool { return e.Key == key }) }
		if !has("/Server/Engine/@jvmRoute") || has("DOCTYPE") != strings.Contains(text, "ENTITY") {
			t.Errorf("%q: %+v", text, entries)
		}
	}
}
