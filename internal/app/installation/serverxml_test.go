package installation

import (
	"strings"
	"testing"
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
