package lifecycle

import (
	"time"

	"hacluster/internal/app/copyage"
	"hacluster/internal/base/clock"
)

// A CompleteCopy is a standby's copy of a mirrored directory.
type CompleteCopy struct {
	Group, Path string
	Age         time.Duration
}

// ListCompleteCopies returns the copies with which groups of other members continue if quorum is forced on this node. A group is
// left out unless all of its copies are complete and of a known age.
func (n StoppedNode) ListCompleteCopies() (all []CompleteCopy) {
	st := n.Store.State
	for _, g := range st.Policy.Groups {
		var copies []CompleteCopy
		for _, path := range g.MirroredData {
			cut := copyage.Open(n.Config.Socket, path).Load()
			if st.ReadMirrorRecord(g.Name, path, n.Identity.Name, cut.Record).IsComplete() {
				copies = append(copies, CompleteCopy{Group: g.Name, Path: path, Age: clock.Now().Sub(cut.At())})
			}
		}
		if len(copies) == len(g.MirroredData) && st.Groups[g.Name].Mirror.Permit.Node != n.Identity.Name {
			all = append(all, copies...)
		}
	}
	return all
}
