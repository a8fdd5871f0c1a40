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

func TestSecretWithSpacesOrOnTheNextLineIsHidden(t *testing.T) {
	for name, text := range map[string]string{"a.yaml": "password: my sunshine\n", "a.conf": "password =\nsunshine\n"} {
		entries, _ := parseEntries(name, []byte(text), false)
		if len(entries) == 0 || slices.ContainsFunc(entries, func(e Entry) bool { return strings.Contains(e.Display, "sunshine") }) {
			t.Errorf("%q: %+v", text, entries)
		}
	}
}

func TestQuotedRouteIsAPerNodeValue(t *testing.T) {
	for _, quote := range []string{"", `'`, `\"`} {
		parse := func(route string) []Entry {
			entries, _ := (&entryParser{perNode: routePattern}).parse("setenv.sh", []byte(`OPTS="-DjvmRoute=`+quote+route+quote+`"`))
			return entries
		}
		if !hasPerNodeValues("setenv.sh", parse("a"), parse("b"), nil) {
			t.Errorf("a sync would copy a route in the quotes %s", quote)
		}
	}
}
