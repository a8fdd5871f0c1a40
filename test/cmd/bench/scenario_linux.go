package main

import "time"

// Scenarios that affect the owner of the VIP.
const (
	Switchover    = "switchover"     // hactl group move, SIGTERM to keepalived, crm_resource --move or a manual move
	PowerCut      = "power cut"      // the link goes down, and the node loses its processes and addresses
	CablePulled   = "cable pulled"   // the link goes down, but the node keeps running
	SilentPort    = "silent port"    // the link stays up, but drops all frames
	DaemonsKilled = "daemons killed" // SIGKILL to all daemons of the cluster manager
	DaemonsFrozen = "daemons frozen" // SIGSTOP to all daemons of the cluster manager
	ServiceKilled = "service killed"
	ServiceFrozen = "service frozen" // connections are accepted, but get no response
	CutFromPeers  = "cut from peers" // traffic to and from the other nodes is dropped; clients are unaffected
	OutgoingCut   = "outgoing cut"   // only traffic to the other nodes is dropped
	IncomingCut   = "incoming cut"   // only traffic from the other nodes is dropped
	NoFault       = "no failure"     // the baseline, which shows the noise of the client and the host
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
	ofOwner bool // if false, the two other nodes are paused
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
	case system == Manual:
		return scenario == Switchover
	case isDisturbance(scenario):
		return true
	}
	return system != SingleServer // A single server would stay down until it is repaired.
}

// Scenarios lists all scenarios in the order of the report.
var Scenarios = []string{Switchover, PowerCut, CablePulled, SilentPort, DaemonsKilled, DaemonsFrozen, ServiceKilled,
	ServiceFrozen, CutFromPeers, OutgoingCut, IncomingCut, OwnerPaused1, OwnerPaused4, OwnerPaused9,
	OthersPaused1, OthersPaused4, OthersPaused9, LossyNetwork, NoFault}

// invisibleFaults may cause no downtime, so the benchmark cannot see when a system has finished reacting. It
// waits for the system's MaxReactionTime instead.
var invisibleFaults = []string{DaemonsKilled, DaemonsFrozen, CutFromPeers, OutgoingCut, IncomingCut}

// Names of the systems. requirements relies on the prefixes "keepalived" and "pacemaker".
const (
	SingleServer      = "single server"
	HadStandard       = "had standard"
	HadFast           = "had fast"
	HadLan            = "had lan"
	BeforeFast        = "before fast" // had in the version that -before names
	BeforeLan         = "before lan"
	KeepalivedDefault = "keepalived default"
	KeepalivedFast    = "keepalived fast"
	KeepalivedExtreme = "keepalived extreme"
	PacemakerDefault  = "pacemaker default"
	PacemakerFast     = "pacemaker token 300"
	Manual            = "by hand"
)

// SystemNames lists all systems in the order of the report.
var SystemNames = []string{SingleServer, HadStandard, HadLan, BeforeLan, HadFast, BeforeFast, KeepalivedDefault, KeepalivedFast,
	KeepalivedExtreme, PacemakerDefault, PacemakerFast, Manual}
