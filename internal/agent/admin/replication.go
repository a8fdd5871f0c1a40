package admin

import (
	"context"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// storeTimeout bounds how long a command waits for the disk of a member that does not vote.
const storeTimeout = 2 * time.Second

// awaitSecondCopy waits, on an only voter, until another member has stored the log up to the given state. It returns
// the name of this node if the state is on its disk only, and "" otherwise.
func (b *Backend) awaitSecondCopy(ctx context.Context, st cluster.State) (onlyOn string) {
	members := st.Members()
	if st.OnlyVoter() != b.Node || len(members) < 2 {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	for {
		responding := false
		for _, name := range members {
			if name == b.Node {
				continue
			}
			if b.Raft.StoredIndex(name) >= st.Index {
				return ""
			}
			age, _, _ := b.Controller.HeartbeatAge(name)
			responding = responding || age <= b.Timing().Suspect
		}
		if !responding {
			return b.Node
		}
		if !clock.Sleep(ctx, 2*time.Millisecond) {
			return b.Node
		}
	}
}
