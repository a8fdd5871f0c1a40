package hold

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/vip/filter"
	"hacluster/vip/internal/nl"
)

const (
	// holdInterval is the time between two steps during a hold, and relayInterval while only joined connections are left.
	holdInterval, relayInterval = 100 * time.Millisecond, time.Second
	// handshakeTime is how long after the end of a hold the holder may still accept a connection.
	handshakeTime = 2 * time.Second
	// countsInterval limits how often a new number of waiting connections causes a call of Config.OnChange.
	countsInterval = time.Second
)

// Keeper maintains the rules and the holder of one node. It does nothing while no VIP arrives and nothing is held or joined.
// Only Run blocks, so that no hold can delay the renewal of a lease.
type Keeper struct {
	ns   nl.Namespace
	cfg  Config
	wake chan struct{}

	mu     sync.Mutex
	goals  map[netip.Addr]Goal // nil until SetGoals is called
	states map[netip.Addr]State
	// selfTests holds the outcome for each VIP with held ports. A missing entry means that the test is still to be made.
	selfTests map[netip.Addr]bool
	// settled holds the held ports for which the rule is in place, or will not be.
	settled map[netip.AddrPort]bool

	// Only Run uses these fields, after Adopt.
	rules      rules
	hasTable   bool
	holder     *holderConn // nil if there is none
	isMapped   bool        // see request
	lastHeld   time.Time
	lastChange time.Time // when Config.OnChange was last called
	hasNews    bool      // the counts have changed since then
	lastError  string
}

// NewKeeper returns a Keeper that holds nothing yet.
func NewKeeper(ns nl.Namespace, c Config) *Keeper {
	return &Keeper{ns: ns, cfg: c, wake: make(chan struct{}, 1), rules: rules{conn: filter.NewConn(ns)},
		states: map[netip.Addr]State{}, selfTests: map[netip.Addr]bool{}, settled: map[netip.AddrPort]bool{}}
}

// Adopt takes over the rules and the holder of the previous agent, if there are any. It must precede all other calls.
func (k *Keeper) Adopt() {
	k.holder, _ = dialHolder(k.cfg.Socket)
	arriving, held, err := k.rules.read()
	k.hasTable = err == nil
	for _, vip := range arriving {
		k.states[vip] = State{IsArriving: true}
	}
	for _, port := range held {
		state := k.states[port.Addr()]
		state.Held = append(state.Held, port.Port())
		k.states[port.Addr()], k.selfTests[port.Addr()] = state, k.holder != nil
	}
}

// SetGoals replaces the goals of all VIPs. The caller must not modify them afterwards.
func (k *Keeper) SetGoals(goals map[netip.Addr]Goal) {
	k.mu.Lock()
	defer k.mu.Unlock()
	isSame := k.goals != nil && maps.EqualFunc(k.goals, goals, func(a, b Goal) bool {
		return a.IsArriving == b.IsArriving && a.IsDue == b.IsDue && slices.Equal(a.Held, b.Held) && slices.Equal(a.Open, b.Open)
	})
	if isSame {
		return
	}
	k.goals = map[netip.Addr]Goal{}
	maps.Copy(k.goals, goals)

	// What has ended is forgotten now, because Run may never see this goal.
	for vip, state := range k.states {
		state.IsArriving, state.Held = state.IsArriving && goals[vip].IsArriving, nil
		k.states[vip] = state
	}
	maps.DeleteFunc(k.selfTests, func(vip netip.Addr, _ bool) bool { return len(goals[vip].Held) == 0 })
	maps.DeleteFunc(k.settled, func(port netip.AddrPort, _ bool) bool { return !slices.Contains(goals[port.Addr()].Held, port.Port()) })
	clock.Wake(k.wake)
}

// State returns the state of a VIP.
func (k *Keeper) State(vip netip.Addr) State {
	k.mu.Lock()
	defer k.mu.Unlock()
	state := k.states[vip]
	if k.goals != nil {
		state.Held = k.goals[vip].Held
	}
	state.IsPending = slices.ContainsFunc(state.Held, func(port uint16) bool { return !k.settled[netip.AddrPortFrom(vip, port)] })
	return state
}

// Run carries out the goals until ctx ends. It leaves the rules and the holder to the next agent if they are still needed.
func (k *Keeper) Run(ctx context.Context) {
	var next <-chan time.Time
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-k.wake:
		case <-next:
		}

		k.mu.Lock()
		goals := k.goals
		k.mu.Unlock()
		if goals == nil {
			continue
		}
		next = nil
		if wait := k.step(goals); wait > 0 {
			next = time.After(wait)
		}
	}

	if k.holder != nil {
		k.holder.Close()
	}
	_ = k.rules.conn.Close() // Nothing is queued.
}

// step brings the holder and the rules in line with the goals. It returns the time until the next step, or 0 if only a new
// goal requires one.
func (k *Keeper) step(goals map[netip.Addr]Goal) time.Duration {
	elements := map[element]time.Duration{}
	for vip, goal := range goals {
		if goal.IsArriving {
			elements[arrivingElement(vip)] = maxHoldTime
		}
	}
	isArriving := len(elements) > 0

	// The holder learns of a port before the rule sends it any connection.
	req := k.buildRequest(goals)
	r := k.exchange(req)
	for _, port := range req.Held {
		if remaining := r.Remaining[port]; remaining > 0 && k.passesSelfTest(port.Addr(), r.Ports) {
			elements[heldElement(port, r.Ports.listenerFor(port.Addr()))] = min(remaining, maxHoldTime)
		}
	}

	now := time.Now()
	isWaiting := slices.ContainsFunc(slices.Collect(maps.Values(r.Counts)), func(c Counts) bool { return c.Waiting > 0 })
	if len(req.Held) > 0 || isWaiting {
		k.lastHeld = now
	}
	isHolding := k.holder != nil && now.Sub(k.lastHeld) < handshakeTime
	if !isHolding && r.Joined == 0 {
		k.dismissHolder()
	}

	// One transaction ends a hold and maps its first connections, so none of them reaches the service before the release.
	var err error
	switch {
	case isArriving || k.holder != nil:
		k.hasTable = true
		joins := slices.DeleteFunc(r.Joins, func(j join) bool { return !j.isAllowed(req.Open) })
		err = k.rules.write(elements, joins, r.Ports.Closed)
	case k.hasTable:
		err = k.rules.drop()
		k.hasTable = err != nil
	}
	k.isMapped = err == nil
	k.logOnce(err)
	k.publish(goals, r.Counts, err == nil)

	switch {
	case err == nil && (isHolding || isArriving):
		return holdInterval
	case k.hasTable:
		return relayInterval
	}
	return 0
}

// isAllowed checks a join, because the holder has no privileges and reads data from the network.
func (j join) isAllowed(open []netip.AddrPort) bool {
	isForeign := j.Client.IsValid() && !j.Client.Unmap().IsLoopback() && !j.Client.IsUnspecified() && j.Client.Unmap() != j.Service.Addr()
	return isForeign && j.Client.Is4() == j.Service.Addr().Is4() && slices.Contains(open, j.Service)
}

func (k *Keeper) buildRequest(goals map[netip.Addr]Goal) request {
	k.mu.Lock()
	defer k.mu.Unlock()
	req := request{IsMapped: k.isMapped}
	for vip, goal := range goals {
		if hasPassed, isTested := k.selfTests[vip]; hasPassed || !isTested && goal.IsDue {
			for _, port := range goal.Held {
				req.Held = append(req.Held, netip.AddrPortFrom(vip, port))
			}
		}
		for _, port := range goal.Open {
			req.Open = append(req.Open, netip.AddrPortFrom(vip, port))
		}
	}
	return req
}

// exchange sends a request to the holder, which it starts if necessary. Without a holder, the reply is empty.
func (k *Keeper) exchange(req request) (r reply) {
	var err error
	if k.holder == nil && len(req.Held) > 0 {
		k.holder, err = startHolder(k.ns, k.cfg.Socket)
	}
	if k.holder != nil {
		r, err = k.holder.exchange(req)
	}
	if err != nil {
		k.cfg.Log.Warn("the process that holds connections failed; clients get errors until the service has started", "err", err)
		k.dismissHolder()
		for _, port := range req.Held {
			k.recordSelfTest(port.Addr(), false)
		}
	}
	return r
}

func (k *Keeper) dismissHolder() {
	if k.holder != nil {
		k.holder.Close()
		k.holder = nil
		_ = os.Remove(k.cfg.Socket) // The next holder replaces it otherwise.
	}
}

// passesSelfTest tests the rules for a VIP once in each hold.
func (k *Keeper) passesSelfTest(vip netip.Addr, ports holderPorts) bool {
	k.mu.Lock()
	hasPassed, isTested := k.selfTests[vip]
	k.mu.Unlock()
	if isTested {
		return hasPassed
	}

	k.hasTable = true
	err := testJoin(k.ns, vip, ports.Closed, func(j join) error { return k.rules.addJoin(j, ports.Closed) })
	if ports.listenerFor(vip) == 0 {
		err = errors.New("the holder has no listener for this address family")
	}
	if err != nil {
		k.cfg.Log.Warn("cannot hold connections; clients get errors until the service has started", "vip", vip,
			"err", fmt.Errorf("self-test: %w", err))
	}
	k.recordSelfTest(vip, err == nil)
	return err == nil
}

func (k *Keeper) recordSelfTest(vip netip.Addr, hasPassed bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.goals[vip].Held) > 0 {
		k.selfTests[vip] = hasPassed
	}
}

func (k *Keeper) logOnce(err error) {
	if err == nil {
		k.lastError = ""
	} else if err.Error() != k.lastError {
		k.lastError = err.Error()
		k.cfg.Log.Warn("failed to update the nftables rules that hold connections", "err", err)
	}
}

// publish updates the states after a step for the given goals, which SetGoals may have replaced since.
func (k *Keeper) publish(goals map[netip.Addr]Goal, counts map[netip.Addr]Counts, isWritten bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now, isUrgent := time.Now(), false
	for vip, goal := range goals {
		state := k.states[vip]
		if isWritten && goal.IsArriving && k.goals[vip].IsArriving && !state.IsArriving {
			state.IsArriving, isUrgent = true, true
		}
		k.states[vip] = state

		_, isTested := k.selfTests[vip]
		for _, port := range goal.Held {
			key := netip.AddrPortFrom(vip, port)
			if isTested && slices.Contains(k.goals[vip].Held, port) && !k.settled[key] {
				k.settled[key], isUrgent = true, true
			}
		}
	}

	for vip, state := range k.states {
		old, news := state.Counts, counts[vip]
		state.Counts = Counts{Waiting: news.Waiting, Served: old.Served + news.Served, GaveUp: old.GaveUp + news.GaveUp,
			Reset: old.Reset + news.Reset}
		if k.holder == nil { // Whatever was waiting has ended with the holder.
			state.Counts.Reset += max(0, old.Waiting-news.Served-news.GaveUp-news.Reset)
		}
		if state.Counts != old {
			k.hasNews, isUrgent = true, isUrgent || news.Waiting == 0
		}
		if len(goals[vip].Held) > 0 || news.Waiting > 0 || state.Counts != old {
			state.LastHeld = now
		}
		k.states[vip] = state
	}

	if isUrgent || k.hasNews && now.Sub(k.lastChange) >= countsInterval {
		k.lastChange, k.hasNews = now, false
		k.cfg.OnChange()
	}
}
