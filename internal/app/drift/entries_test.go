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

func TestTypoInXMLIsReportedWithItsLine(t *testing.T) {
	valid := "<Server>\n" + strings.Repeat("<!-- comment -->\n", 29) + `<Connector port="8080"/>` + "\n</Server>\n"
	good, _ := parseEntries("server.xml", []byte(valid), false)
	broken, _ := parseEntries("server.xml", []byte(strings.Replace(valid, `"8080"`, "8080", 1)), false)
	const want = "error in line 31"
	if all := compareEntries(Difference{}, broken, good, nil); len(all) != 1 || all[0].NodeValue != want {
		t.Errorf("with the typo on the standby: %+v", all)
	}
	if all := compareEntries(Difference{}, good, broken, nil); len(all) != 1 || all[0].OwnerValue != want {
		t.Errorf("with the typo on the owner: %+v", all)
	}
}
