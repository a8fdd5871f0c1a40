package drift

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"hacluster/internal/base/servicefs"
	"hacluster/internal/core/cluster"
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

func TestSecondUpgradeKeepsOldDifferencesAsWarnings(t *testing.T) {
	p := newPairWithUnitFiles(t)
	p.n1.write(t, testDropIn, "[Service]\nLimitNOFILE=8000\n")
	p.n2.write(t, testDropIn, "[Service]\nLimitNOFILE=9000\n")
	p.n2.write(t, "secrets.env", "DB=one\n")
	p.restartAfterUpgrade(p.n1)
	p.restartAfterUpgrade(p.n2)
	p.scan()

	// After a downgrade, the previous version records the files of the unit as removed.
	unitFiles := p.n2.installed[0].UnitFiles
	p.n2.installed[0].UnitFiles = nil
	p.scan()
	p.n2.installed[0].UnitFiles = unitFiles
	p.restartAfterUpgrade(p.n2)
	p.scan()
	p.expect("secrets.env inherited", "override.conf inherited")
}

func TestFileThatOnlyOneMemberHadReadBeforeTheUpgradeOnlyWarns(t *testing.T) {
	p := newTomcatPair(t)
	p.install(1, p.n1)
	p.install(2, p.n2)
	_, err := p.n1.detector.readFiles(t.Context(), p.n1.detector.groups["idm"], nil, time.Minute)
	p.must(err)
	p.restartAfterUpgrade(p.n1)
	p.restartAfterUpgrade(p.n2)
	p.scan()
	p.expect("idm.war inherited")

	p.install(3, p.n1)
	p.expect("idm.war behind")
}

func TestDropInThatOnlyTheThirdMemberLacksAfterAnUpgradeOnlyWarns(t *testing.T) {
	p, n3 := newPairWithUnitFiles(t), newPairWithUnitFiles(t).n1
	n3.name, n3.state, n3.peers = "n3", p.n1.state, p.n1.peers
	p.n1.peers["n3"] = n3
	p.n1.state.Nodes["n3"] = cluster.NodeState{Role: cluster.RoleMember}
	p.n1.write(t, testDropIn, "[Service]\nLimitNOFILE=8000\n")
	n3.write(t, testDropIn, "[Service]\nLimitNOFILE=8000\n")
	for _, n := range []*node{p.n1, p.n2, n3} {
		p.restartAfterUpgrade(n)
	}
	p.scan()
	p.expect("override.conf inherited")

	p.n1.write(t, testDropIn, "[Service]\nLimitNOFILE=9000\n")
	p.expect("override.conf behind")
}

func TestReinstalledMemberNeedsTheDropInThatThePairHadBeforeAnUpgrade(t *testing.T) {
	p := newPairWithUnitFiles(t)
	for _, n := range []*node{p.n1, p.n2} {
		n.write(t, testDropIn, "[Service]\nLimitNOFILE=8000\n")
		p.restartAfterUpgrade(n)
	}
	p.scan()

	p.must(os.Remove(p.n2.path(testDropIn)))
	p.must(os.Remove(p.n2.path("history.json")))
	p.n2.start(t, cluster.State{})
	p.expect("override.conf behind")
}

// An unreadable key must be reported neither as removed nor as equal on both members.
func TestKeyThatCannotBeReadIsReportedAsNotCompared(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	for name, closed := range map[string]string{"directory": "keys", "file": "keys/key.pem"} {
		t.Run(name, func(t *testing.T) {
			p := newTomcatPair(t)
			for _, n := range []*node{p.n1, p.n2} {
				in, key := &n.installed[0], n.path("keys/key.pem")
				in.Paths, in.TLSFiles, in.Files = []string{key}, []string{key}, servicefs.ForUser(servicefs.User{Name: "nobody"})
				n.write(t, "keys/key.pem", "key")
				for path, mode := range map[string]os.FileMode{n.dir: 0o755, n.path("keys"): 0o755, key: 0o644} {
					p.must(os.Chmod(path, mode))
				}
			}
			p.scan()

			for _, n := range []*node{p.n2, p.n1} {
				p.must(os.Chown(n.path(closed), 1, 1))
				p.must(os.Chmod(n.path(closed), 0o700))
				report := p.n2.detector.Compare(t.Context(), "idm", "n1")
				isKey := func(o Omission) bool { return filepath.Base(o.Path) == "key.pem" }
				hasOrder := func(d Difference) bool { return d.State != "" }
				if !slices.ContainsFunc(report.Omitted, isKey) || slices.ContainsFunc(report.Differences, hasOrder) {
					t.Errorf("after the change on %s, the report is %+v", n.name, report)
				}
			}
		})
	}
}
