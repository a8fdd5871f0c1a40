package runner

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
)

// stopOrder is when the resources of former configurations may stop: a file system cannot be unmounted under the
// service that uses it.
type stopOrder map[*Runner]*turn

type turn struct {
	users []key     // the resources that needed it in its configuration, by their former names and their new ones
	calm  time.Time // since when nothing of its group stops; zero: something does
}

// calmAfter is how long a retired resource waits for a user that nobody stops. That may not need the resource any more,
// or wait for it in turn, if the new configuration has the opposite order.
const calmAfter = time.Second

// note records which of all resources need one that retires; names has the new names of those that get one. An address
// waits for nothing: another group may be about to get it.
func (so stopOrder) note(old *Runner, all []*Runner, names map[key]key) {
	t, other := &turn{}, func(name string) bool { return name != old.Resource.Name }
	for _, r := range all {
		if r.Group == old.Group && !old.Resource.Address && !r.Resource.DependsOn.IsSatisfied(other) {
			k := key{r.Group, r.Resource.Name}
			t.users = append(t.users, k, cmp.Or(names[k], k))
		}
	}
	so[old] = t
}

// waits reports whether a user of a retired resource still runs, and may be about to stop.
func (so stopOrder) waits(old *Runner, all []*Runner) bool {
	t, used, busy := so[old], false, false
	if t == nil {
		return false
	}
	for _, r := range all {
		if slices.ContainsFunc(t.users, func(k key) bool { return k.group == r.Group }) {
			lr := r.Snapshot()
			used = used || lr.Running && slices.Contains(t.users, key{r.Group, r.Resource.Name})
			busy = busy || lr.Action == reconcile.ActStop || lr.Action == reconcile.ActKill ||
				lr.State == cluster.StateInitializing
		}
	}
	switch {
	case !used || busy:
		t.calm = time.Time{}
		return used
	case t.calm.IsZero():
		t.calm = old.Clock()
		time.AfterFunc(calmAfter, old.Wake)
	}
	return old.Clock().Sub(t.calm) < calmAfter
}
