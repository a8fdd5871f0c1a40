package drift

import (
	"os"
	"testing"
)

// newLinkedPair returns two Tomcats whose conf is a link, as on Debian. Each has its own keystore in the link's target.
func newLinkedPair(t *testing.T, except ...string) pair {
	p := newTomcatPair(t)
	for _, n := range []*node{p.n1, p.n2} {
		n.write(t, "etc/ks.p12", "\x00key of "+n.name)
		p.must(os.RemoveAll(n.path("conf")))
		p.must(os.Symlink("etc", n.path("conf")))
		n.detector.groups["idm"].tables = []Files{{Except: except}}
	}
	return p
}

// nameKeystore lets server.xml name the keystore by the link's target.
func (n *node) nameKeystore() {
	in := &n.installed[0]
	in.Paths, in.TLSFiles = append(in.Paths, n.path("etc/ks.p12")), []string{n.path("etc/ks.p12")}
}

func TestKeystoreWithTwoNamesGetsOneAdvice(t *testing.T) {
	p := newLinkedPair(t)
	p.n1.nameKeystore()
	p.scan()
	got := p.n2.detector.Compare(t.Context(), "idm", "n1").Differences
	if len(got) != 1 || got[0].File != p.n2.path("conf/ks.p12") || !got[0].MayBeIntended() {
		t.Errorf("only the owner names the keystore: %+v", got)
	}

	p = newLinkedPair(t)
	p.n1.nameKeystore()
	p.n2.nameKeystore()
	p.scan()
	p.expect("ks.p12 inherited")
}

func TestKeystoreWithTwoNamesIsExcludedByEither(t *testing.T) {
	for _, name := range []string{"conf/ks.p12", "etc/ks.p12"} {
		p := newLinkedPair(t, name)
		p.n1.nameKeystore()
		p.expect()
		p.n2.nameKeystore()
		p.expect()
	}
}

func TestOwnKeystoreThatOnlyTheOwnerNamesIsNotMissing(t *testing.T) {
	for content, want := range map[string]Kind{"\x00key of n2": Changed, "\x00key of n1": Missing, "": Missing} {
		p := newTomcatPair(t)
		p.n1.write(t, "etc/ks.p12", "\x00key of n1")
		if content != "" {
			p.n2.write(t, "etc/ks.p12", content)
		}
		p.n1.nameKeystore()
		p.scan()
		got := p.n2.detector.Compare(t.Context(), "idm", "n1").Differences
		if len(got) != 1 || got[0].Kind != want || got[0].MayBeIntended() != (want == Changed) {
			t.Errorf("with %q on the standby: %+v", content, got)
		}
	}
}
