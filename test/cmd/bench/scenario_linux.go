package main

import "time"

// What happens to the node that owns the address.
const (
	PlannedMove   = "switchover"     // hactl group move, SIGTERM to keepalived, crm_resource --move, the script
	PowerCut      = "power cut"      // its port goes down, everything on it is killed, its addresses are gone
	CablePulled   = "cable pulled"   // its port goes down, the node lives on
	SilentPort    = "silent port"    // its port stays up, but no frame passes
	DaemonsKilled = "daemons killed" // kill -9 of all daemons of the cluster manager at once
	DaemonsFrozen = "daemons frozen" // SIGSTOP of all of them
	ServiceKilled = "service killed"
	ServiceFrozen = "service frozen" // connections are accepted, nothing answers
	CutFromPeers  = "cut from peers" // no frame passes to and from the other nodes; clients reach the node
	OutgoingCut   = "outgoing cut"   // the other nodes do not hear it, it hears them; clients reach it
	IncomingCut   = "incoming cut"   // the other way round
	NoFault       = "no failure"     // what the client and the machine do on their own
)

// Disturbances that end by themselves. A cluster should not make them worse than they are for a single server.
const (
	OwnerPaused1  = "owner paused 1 s"
	OwnerPaused4  = "owner paused 4 s"
	OwnerPaused9  = "owner paused 9 s"
	OthersPaused1 = "others paused 1 s"
	OthersPaused4 = "others paused 4 s"
	OthersPaused9 = "others paused 9 s"
	LossyNetwork  = "lossy network" // packets between the nodes are lost, those of clients are not
)

const (
	lossPercent  = 33
	lossDuration = 30 * time.Second
)

// A pause suspends machines as a hypervisor does.
type pause struct {
	ofOwner bool // false: of the two other nodes
	length  time.Duration
}

var pauses = map[string]pause{
	OwnerPaused1: {true, time.Second}, OthersPaused1: {false, time.Second},
	OwnerPaused4: {true, 4 * time.Second}, OthersPaused4: {false, 4 * time.Second},
	OwnerPaused9: {true, 9 * time.Second}, OthersPaused9: {false, 9 * time.Second},
}

func isDisturbance(scenario string) bool {
	_, isPause := pauses[scenario]
	return isPause || scenario == LossyNetwork
}

// isMeasured reports whether the benchmark runs a scenario for a system.
func isMeasured(system, scenario string) bool {
	switch {
	case scenario == NoFault:
		return true
	case isDisturbance(scenario):
		return system == HadStandard || system == KeepDefault || system == SingleServer
	case system == ByHand:
		return scenario == PlannedMove
	}
	return system != SingleServer // it would stay down until it is repaired
}

// Scenarios are all of them, in the order of the report.
var Scenarios = []string{PlannedMove, PowerCut, CablePulled, SilentPort, DaemonsKilled, DaemonsFrozen, ServiceKilled,
	ServiceFrozen, CutFromPeers, OutgoingCut, IncomingCut, OwnerPaused1, OwnerPaused4, OwnerPaused9,
	OthersPaused1, OthersPaused4, OthersPaused9, LossyNetwork, NoFault}

// lasting are those in which clients may be served all the time, so that nothing but time shows that they have ended.
var lasting = []string{DaemonsKilled, DaemonsFrozen, CutFromPeers, OutgoingCut, IncomingCut}

// The systems. Those of had and of the peers begin alike.
const (
	SingleServer   = "single server"
	HadStandard    = "had standard"
	HadFast        = "had fast"
	HadLan         = "had lan"
	BeforeFast     = "before fast" // had in the version that -before names
	BeforeLan      = "before lan"
	KeepDefault    = "keepalived default"
	KeepFast       = "keepalived fast"
	KeepExtreme    = "keepalived extreme"
	PacemakerStock = "pacemaker default"
	PacemakerFast  = "pacemaker token 300"
	ByHand         = "by hand"
)

// SystemNames are all of them, in the order of the report.
var SystemNames = []string{SingleServer, HadStandard, HadLan, BeforeLan, HadFast, BeforeFast, KeepDefault, KeepFast,
	KeepExtreme, PacemakerStock, PacemakerFast, ByHand}
