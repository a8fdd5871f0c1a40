package drift

import (
	"context"
	"encoding/json"
	"testing"
)

// previousVersion makes a member request and respond with the previous InventoryVersion. It wraps the Cluster of that member
// if isCaller is set, and otherwise that of its peer.
type previousVersion struct {
	Cluster
	isCaller bool
}

func (p previousVersion) QueryFiles(ctx context.Context, node string, req Request) (Response, error) {
	if p.isCaller {
		req.Version = InventoryVersion - 1
	}
	resp, err := p.Cluster.QueryFiles(ctx, node, req)
	if !p.isCaller && resp.Inventory != nil {
		resp.Inventory.Version = InventoryVersion - 1
	}
	return resp, err
}

// upgrade restarts the agent of a node with the history of the previous InventoryVersion. It now compares the directories too.
func (p pair) upgrade(n *node, newDirs ...string) {
	in := &n.installed[0]
	in.NewPaths = map[string]bool{}
	for _, dir := range newDirs {
		in.Paths, in.NewPaths[n.path(dir)] = append(in.Paths, n.path(dir)), true
	}
	text, err := json.Marshal(historyFile{Version: 1, Parser: parserVersion, Groups: n.detector.histories})
	p.must(err)
	n.write(p.T, "history.json", string(text))
	n.start(p.T, *n.state)
}

// inEachOrder runs a test with the owner as the member that is upgraded first, and then with the standby.
func inEachOrder(t *testing.T, run func(p pair, first, second *node)) {
	for _, name := range []string{"owner first", "standby first"} {
		t.Run(name, func(t *testing.T) {
			p := newTomcatPair(t)
			if name == "owner first" {
				run(p, p.n1, p.n2)
			} else {
				run(p, p.n2, p.n1)
			}
		})
	}
}

func mixVersions(upgraded, older *node) {
	upgraded.detector.cfg.Cluster = previousVersion{Cluster: upgraded}
	older.detector.cfg.Cluster = previousVersion{Cluster: older, isCaller: true}
}

func TestNewSourceDiffersOnlyAfterBothUpgradesAndWarnsUntilItChanges(t *testing.T) {
	inEachOrder(t, func(p pair, first, second *node) {
		p.n1.write(p.T, "extra/a.conf", "one")
		p.n2.write(p.T, "extra/a.conf", "two")
		p.install(1, p.n1, p.n2)
		p.scan()

		p.upgrade(first, "extra")
		mixVersions(first, second)
		p.scan()
		first.write(p.T, "extra/b.conf", "new")
		p.scan()
		p.install(2, p.n1)
		p.expect("idm.war behind")

		p.install(2, p.n2)
		second.write(p.T, "extra/b.conf", "new")
		p.upgrade(second, "extra")
		first.detector.cfg.Cluster = first
		p.scan()
		p.expect("a.conf inherited")

		p.n1.write(p.T, "extra/a.conf", "three")
		p.expect("a.conf behind")
	})
}

func TestNewPathThatThePreviousVersionListsTooStaysCompared(t *testing.T) {
	inEachOrder(t, func(p pair, first, second *node) {
		p.install(1, p.n1, p.n2)
		p.scan()
		p.upgrade(first, "webapps/*.war")
		mixVersions(first, second)
		p.expect()

		p.scan()
		p.install(2, p.n1)
		p.expect("idm.war behind")
	})
}

func TestFileThatOnlyThePreviousVersionListsIsNotRemoved(t *testing.T) {
	inEachOrder(t, func(p pair, first, second *node) {
		for _, n := range []*node{p.n1, p.n2} {
			n.write(p.T, "guessed/old.war", "PK")
			n.installed[0].Paths = append(n.installed[0].Paths, n.path("guessed"))
		}
		p.scan()
		p.scan()

		first.installed[0].Paths = first.installed[0].Paths[:2]
		p.upgrade(first)
		mixVersions(first, second)
		p.scan()
		p.expect()
	})
}
