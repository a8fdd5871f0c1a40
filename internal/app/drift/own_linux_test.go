package drift

import (
	"errors"
	"os"
	"slices"
	"testing"

	"hacluster/internal/base/servicefs"
)

func TestFileThatWasNeverEqualMayDifferOnPurpose(t *testing.T) {
	for _, name := range []string{"conf/key.pem", "conf/node.uuid"} {
		p := newTomcatPair(t)
		p.scan()
		change := func(n *node, content string) Difference {
			n.write(t, name, content)
			p.scan()
			differences := p.n2.detector.Compare(t.Context(), "idm", "n1").Differences
			return append(differences, Difference{})[0]
		}

		for _, generation := range []string{"first", "renewed"} {
			change(p.n2, generation+" here")
			if d := change(p.n1, generation+" there"); !d.MayBeIntended() || d.ExcludeCommand() == "" {
				t.Errorf("a sync without a path replaces the %s %s: %+v", generation, name, d)
			}
		}

		change(p.n2, "renewed there")
		if d := change(p.n1, "for both"); d.State != Behind || d.MayBeIntended() {
			t.Errorf("%s has been equal, but: %+v", name, d)
		}
	}
}

func TestWhatCannotBeReadIsListedAsNotCompared(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	p := newTomcatPair(t)
	p.install(1, p.n1, p.n2)
	for _, n := range []*node{p.n1, p.n2} {
		n.installed[0].Files = servicefs.ForUser(servicefs.User{Name: "nobody"})
		n.installed[0].Omitted = map[string]string{"/opt/shop/shop.env": "a reason"}
		if err := errors.Join(os.Chmod(n.path("webapps"), 0o755), os.Chmod(n.path(testWAR), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(p.n2.path(testWAR), 0o600); err != nil {
		t.Fatal(err)
	}

	omitted := p.n2.detector.Compare(t.Context(), "idm", "n1").Omitted
	for _, path := range []string{p.n2.path(testWAR), "/opt/shop/shop.env"} {
		if !slices.ContainsFunc(omitted, func(o Omission) bool { return o.Path == path }) {
			t.Errorf("%s is not among %v", path, omitted)
		}
	}
}
