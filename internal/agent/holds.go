package agent

import (
	"net/netip"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/vip/hold"
)

// holdSocketSuffix extends the path of the control socket to that of the process that holds connections.
const holdSocketSuffix = ".hold"

// holdStates returns reconcile.Input.Holds.
func (s *vipSet) holdStates() map[reconcile.Key]reconcile.HoldState {
	if s.holds == nil || !s.filter.IsRequired() {
		return nil
	}
	states := map[reconcile.Key]reconcile.HoldState{}
	for _, a := range s.drivers() {
		state := s.holds.State(a.Spec().Address.Addr())
		states[a.key()] = reconcile.HoldState{IsArriving: state.IsArriving, Held: state.Held, IsPending: state.IsPending}
	}
	return states
}

// syncHolds carries out reconcile.Plan.Holds. It does not block.
func (s *vipSet) syncHolds(holds map[reconcile.Key]reconcile.Hold) {
	if s.holds == nil {
		return
	}
	goals := map[netip.Addr]hold.Goal{}
	for _, a := range s.drivers() {
		if h, ok := holds[a.key()]; ok {
			goals[a.Spec().Address.Addr()] = hold.Goal(h)
		}
	}
	s.holds.SetGoals(goals)
}

func (a vipDriver) key() reconcile.Key {
	return reconcile.Key{Group: a.Spec().Group, Resource: a.Spec().Resource}
}

// countHeld returns the held connections of a VIP.
func (s *vipSet) countHeld(vip netip.Addr) cluster.HeldConnections {
	if s.holds == nil {
		return cluster.HeldConnections{}
	}
	return cluster.HeldConnections(s.holds.State(vip).Counts)
}

// lastHeld returns the latest time at which connections to a VIP had to wait. Any goroutine may call it.
func (s *vipSet) lastHeld(vip netip.Addr) time.Time {
	if s.holds == nil {
		return time.Time{}
	}
	return s.holds.State(vip).LastHeld
}
