package driver

import (
	"testing"

	"hacluster/resources"
)

func TestRenameKeepsOCFInstanceUnique(t *testing.T) {
	first := resources.Spec{Kind: resources.KindOCF, Group: "db", Name: "app", StateDir: t.TempDir(), RunDir: t.TempDir()}
	renamed := first
	renamed.Name = "legacy"
	if err := Rename(first, renamed); err != nil {
		t.Fatal(err)
	}
	if runs, next := ocfInstanceName(renamed).String(), ocfInstanceName(first).String(); runs != "db-app" || next == runs {
		t.Errorf("the renamed one is %s, and the next one of its former name %s", runs, next)
	}
}

func TestOCFInstanceNamesWithHyphensDiffer(t *testing.T) {
	dir := t.TempDir()
	one, other := resources.Spec{Group: "db-prod", Name: "app", StateDir: dir}, resources.Spec{Group: "db",
		Name: "prod-app", StateDir: dir}
	if ocfInstanceName(one).String() == ocfInstanceName(other).String() {
		t.Errorf("both are %s", ocfInstanceName(one))
	}
}
