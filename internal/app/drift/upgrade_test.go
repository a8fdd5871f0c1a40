package drift

import (
	"encoding/json"
	"testing"
)

// upgrade restarts the agent of a node with the history of the previous InventoryVersion. It now compares the directories too.
func (p pair) upgrade(n *node, newDirs ...string) {
	in := &n.installed[0]
	for _, dir := range newDirs {
		in.Paths = append(in.Paths, n.path(dir))
	}
	text, err := json.Marshal(historyFile{Version: 1, Parser: parserVersion, Groups: n.detector.histories})
	p.must(err)
	n.write(p.T, "history.json", string(text))
	n.start(p.T, *n.state)
}

func TestNewSourceWarnsUntilItChanges(t *testing.T) {
	p := newTomcatPair(t)
	p.n1.write(t, "extra/a.conf", "one")
	p.n2.write(t, "extra/a.conf", "two")
	p.install(1, p.n1, p.n2)
	p.scan()

	p.upgrade(p.n1, "extra")
	p.upgrade(p.n2, "extra")
	p.scan()
	p.expect("a.conf inherited")

	p.n1.write(t, "extra/a.conf", "three")
	p.expect("a.conf behind")
}
