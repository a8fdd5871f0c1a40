package drift

import (
	"os"
	"strings"
	"testing"
)

const testUnit = "[Service]\nEnvironment=DB=first\nEnvironment=OPTS=-DjvmRoute=one\n"

func newPairWithUnit(t *testing.T) pair {
	p := newPairWithUnitFiles(t)
	for _, n := range []*node{p.n1, p.n2} {
		n.installed[0].UnitFiles = []string{n.path("tomcat.service")}
		n.write(t, "tomcat.service", testUnit)
		p.must(os.Chmod(n.path("tomcat.service"), 0o644))
		p.must(os.Chmod(n.dir, 0o755))
	}
	return p
}

func TestUnitIsComparedButNotShown(t *testing.T) {
	p := newPairWithUnit(t)
	p.scan()
	p.n1.write(t, "tomcat.service", strings.Replace(testUnit, "first", "second", 1))

	all := p.n2.detector.Compare(t.Context(), "idm", "n1").Differences
	if len(all) != 1 || !all[0].NeedsOnlySync() || all[0].NodeValue != Hidden || all[0].OwnerValue != Hidden {
		t.Errorf("the differences are %+v", all)
	}
}

func TestHarmlessEditsOfAUnit(t *testing.T) {
	p := newPairWithUnit(t)
	p.scan()
	for _, edited := range []string{testUnit, "# Tomcat\n\n" + testUnit, strings.ReplaceAll(testUnit, "\n", "\r\n"),
		strings.Replace(testUnit, "=one", "=two", 1)} {
		p.n1.write(t, "tomcat.service", edited)
		p.expect()
	}
}

func TestUnitWithAPerNodeValueIsNotCopied(t *testing.T) {
	p := newPairWithUnit(t)
	p.scan()
	p.n1.write(t, "tomcat.service", strings.NewReplacer("first", "second", "=one", "=two").Replace(testUnit))
	if all := p.n2.detector.Compare(t.Context(), "idm", "n1").Differences; len(all) != 1 || !all[0].HasPerNodeValues {
		t.Errorf("the differences are %+v", all)
	}
}
