package drift

import (
	"context"
	"os"
	"testing"

	"hacluster/internal/base/servicefs"
)

const testDropIn = "tomcat.service.d/override.conf"

func newPairWithUnitFiles(t *testing.T) pair {
	p := newTomcatPair(t)
	for _, n := range []*node{p.n1, p.n2} {
		n.installed[0].Base, n.installed[0].Home = n.path("conf"), n.path("conf")
		n.installed[0].UnitFiles = []string{n.path("tomcat.service.d/*.conf"), n.path("secrets.env")}
	}
	return p
}

func TestDropInIsASetting(t *testing.T) {
	p := newPairWithUnitFiles(t)
	p.scan()
	p.n1.write(t, testDropIn, "[Service]\nEnvironment=JAVA_OPTS=-Xmx2g\n")
	p.expect("override.conf behind")

	ids := []FileID{{"tomcat", p.n2.path(testDropIn)}, {"tomcat", p.n2.path(testDropIn + "/below")}, {"tomcat", p.n2.path("other.env")}}
	at, err := p.n2.detector.Locate(t.Context(), "idm", ids)
	if err != nil || at[0].Path != ids[0].Name || at[1].Path != "" || at[2].Path != "" {
		t.Errorf("the locations are %+v. Error: %v", at, err)
	}
}

func TestEnvironmentFileOfRootIsComparedButNotShown(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	p := newPairWithUnitFiles(t)
	for _, n := range []*node{p.n1, p.n2} {
		n.installed[0].User = servicefs.User{Name: "nobody"}
		n.installed[0].Files = servicefs.ForUser(n.installed[0].User)
		n.write(t, "secrets.env", "DB=one\n")
		p.must(os.Chmod(n.path("secrets.env"), 0o600))
	}
	p.scan()
	p.n1.write(t, "secrets.env", "DB=two\n")

	all := p.n2.detector.Compare(t.Context(), "idm", "n1").Differences
	if len(all) != 1 || all[0].State != Behind || all[0].NodeValue != Hidden || all[0].OwnerValue != Hidden {
		t.Errorf("the differences are %+v", all)
	}
}

// oldPeer makes the other member respond as version 2.1 does.
type oldPeer struct{ *node }

func (n oldPeer) QueryFiles(ctx context.Context, to string, req Request) (Response, error) {
	req.Version = 0
	resp, err := n.node.QueryFiles(ctx, to, req)
	if resp.Inventory != nil {
		resp.Inventory.Version = 0
	}
	return resp, err
}

func TestUnitFilesAreNotComparedWithVersion21(t *testing.T) {
	p := newPairWithUnitFiles(t)
	p.n2.detector.cfg.Cluster = oldPeer{p.n2}
	p.scan()

	// Version 2.1 neither receives the drop-in, nor appears to lack it.
	p.n1.write(t, testDropIn, "[Service]\n")
	p.n2.write(t, "tomcat.service.d/other.conf", "[Service]\n")
	p.expect()
	inventory := p.n1.detector.HandleRequest(t.Context(), Request{Group: "idm", WantsInventory: true}).Inventory
	if file, isSent := inventory.Files["tomcat|"+p.n1.path(testDropIn)]; isSent {
		t.Errorf("version 2.1 receives %+v", file)
	}
}
