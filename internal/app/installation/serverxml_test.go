package installation

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

// A service can write both files. Without a limit, the agent's memory use would be the product of their
// sizes.
func TestPropertyExpansionIsBounded(t *testing.T) {
	path := strings.Repeat("x", 200)
	known := map[string]string{"path": path}
	if got := ExpandProperties("${path}/apps", known); got != path+"/apps" {
		t.Errorf("a long path becomes %q", got)
	}
	text := strings.Repeat("${path}", 1000)
	if got := ExpandProperties(text, known); len(got) > len(text)+1000 {
		t.Errorf("%d bytes become %d", len(text), len(got))
	}
}

func FuzzEntities(f *testing.F) {
	f.Add([]byte(`<!DOCTYPE s [<!ENTITY a "&b;"><!ENTITY b 'x'>]><Server>&a;</Server>`))
	f.Fuzz(func(t *testing.T, text []byte) {
		_, _ = newServerReader(JVM{Options: []string{"-Dcatalina.base=" + t.TempDir()}}).expandEntities(text)
	})
}

func TestHostsAreBounded(t *testing.T) {
	hosts := "<Server><Service><Engine>" + strings.Repeat("<Host/>", 1000) + "</Engine></Service></Server>"
	if got := readServerOf(t, map[string]string{"conf/server.xml": hosts}).Applications; len(got) != maxHosts {
		t.Errorf("got %d applications", len(got))
	}
}

func inUTF16(text string) string {
	encoded := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		encoded = binary.LittleEndian.AppendUint16(encoded, unit)
	}
	return string(encoded)
}

func TestServerXMLIsReadAsTomcatReadsIt(t *testing.T) {
	server := func(route string) string {
		return `<Server><Service><Engine jvmRoute="` + route + `"><Host name="localhost"/></Engine></Service></Server>`
	}
	const serverXML, properties = "conf/server.xml", "conf/catalina.properties"
	for name, files := range map[string]map[string]string{
		"byte order mark": {serverXML: "\ufeff" + server("é€")},
		"UTF-16":          {serverXML: inUTF16(`<?xml version="1.0" encoding="UTF-16"?>` + server("é€"))},
		"XML 1.1":         {serverXML: `<?xml version="1.1"?>` + server("é€")},
		"ISO 8859-15":     {serverXML: "<?xml version='1.0'\n encoding = 'ISO-8859-15'?>" + server("\xe9\xa4")},
		"an entity in UTF-16": {serverXML: inUTF16(`<!DOCTYPE Server [<!ENTITY all SYSTEM "all.xml">]>&all;`),
			"conf/all.xml": `<?xml encoding="windows-1252"?>` + server("\xe9\x80")},
		"a property after a path of Windows": {serverXML: server("${a}"), properties: "dir=C:\\\\data\\\\\r\na=\xe9\\\r\n  \\u20ac\r\n"},
	} {
		s := readServerOf(t, files)
		if len(s.Services) != 1 {
			t.Errorf("%s: the file was not read", name)
		} else if got := ExpandProperties(s.Services[0].Engine.Route, s.Properties.All); got != "é€" {
			t.Errorf("%s: the route is %q", name, got)
		}
	}
}
