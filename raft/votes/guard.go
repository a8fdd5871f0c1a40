package votes

import (
	"time"

	"hacluster/internal/core/cluster"
)

// GuardWait is how long an only voter waits after a boot if the other member is unreachable.
const GuardWait = 30 * time.Second

// Partner returns the other member of a cluster of two members. It returns "" in any other cluster, and if a forced
// quorum has excluded the other member.
func Partner(st cluster.State, self string) string {
	members := st.Members()
	if len(members) != 2 {
		return ""
	}
	for _, name := range members {
		if _, revoked := st.Revoked[st.Nodes[name].ID]; name != self && !revoked {
			return name
		}
	}
	return ""
}

// Guard is the timer of the boot guard. After a boot, an only voter does not stand for election before it has compared
// its History with that of its Partner, because the cluster may have continued there. Guard decides when to give up
// on a partner that seems to be off. The zero value has observed nothing.
type Guard struct{ quietSince time.Time }

// Observe records one failed attempt to compare the histories, and reports whether the node may now continue alone.
// inDoubt means that the partner responds in any way, that a machine answers for a virtual IP, or that this node has no
// link to its clients.
func (g *Guard) Observe(inDoubt bool, now time.Time) bool {
	//safeguard:guard-ignores-address
	if inDoubt || g.quietSince.IsZero() {
		g.quietSince = now
	}
	return now.Sub(g.quietSince) >= GuardWait
}
