package sim

import (
	"slices"
	"time"
)

// Profile restricts a run to a few kinds of faults, which makes rare interleavings likely. About one run in
// three has a profile.
type Profile string

const (
	NoProfile    Profile = ""
	ProfileMoves Profile = "moves" // frequent switchovers; agents die right after a release
	ProfileMute  Profile = "mute"  // nodes receive late and then cannot send
	// ProfileEdge makes nodes return at the moment of the takeover.
	ProfileEdge Profile = "edge"
	// ProfilePause freezes and isolates the leader for longer than a lease.
	ProfilePause Profile = "pause"
	// ProfileTiming changes the duration, profile and enforcement layer of leases while nodes become
	// unreachable.
	ProfileTiming Profile = "timing"
	// ProfileFreeze kills and freezes agents and supervisors, alone and together.
	ProfileFreeze Profile = "freeze"
	// ProfileKill kills the agent and the supervisor together and isolates the node. Nodes take no snapshots.
	ProfileKill    Profile = "kill"
	ProfileSuspend Profile = "suspend" // machines are suspended
	ProfileLate    Profile = "late"    // responses are late, and their receivers then freeze
	ProfileUnlucky Profile = "unlucky" // agents pause between reading the clock and a system call
	ProfilePower   Profile = "power"   // machines lose power, disks are full, leadership moves
	ProfileFence   Profile = "fence"   // owners become unreachable, and fence devices are unreliable
	ProfileLease   Profile = "lease"   // owners leave and return, and voters lose their promises
	// ProfileBusy makes operating systems respond late while services crash and groups move.
	ProfileBusy  Profile = "busy"
	ProfileLife  Profile = "life"  // a liveness run; see drawLivenessRun
	ProfileDrain Profile = "drain" // a drain run; see drawDrainRun
	// ProfileReplace changes the settings of services that are slow to stop. It is never drawn, but some of the other
	// runs change settings too.
	ProfileReplace Profile = "replace"
)

var faultProfiles = []Profile{ProfileMoves, ProfileMute, ProfileEdge, ProfilePause, ProfileTiming, ProfileFreeze,
	ProfileSuspend, ProfileLate, ProfileUnlucky, ProfilePower, ProfileFence, ProfileKill, ProfileLease, ProfileBusy}

// faultRates holds the fault rates of a run. Each float64 is a probability per opportunity.
type faultRates struct {
	meanInterval       time.Duration // average time between two faults
	lateApply          float64
	lostProposal       float64
	snapshot           float64 // a snapshot is taken after entries were applied
	failedStart        float64
	longStop           float64
	failedKill         float64 // a service becomes unkillable
	alwaysSlow         bool
	killAfterRelease   float64 // an agent is killed right after releasing an epoch
	lateWakeup         float64 // a loop wakes up late, but within the margin
	pauseBeforeSyscall float64 // an agent pauses between reading the clock and a system call
	margin             time.Duration
	weights            []int // relative frequency of each entry of faults
}

// jitter returns how late a loop wakes up. The safety margin of the timing covers this delay.
func (r *faultRates) jitter(w *World) time.Duration {
	if r.lateWakeup == 0 || !w.chance(r.lateWakeup) {
		return 0
	}
	return w.upTo(r.margin / 3)
}

func (w *World) drawFaultRates() {
	pick := func(values ...float64) float64 { return values[w.rng.IntN(len(values))] }
	w.rates = faultRates{
		meanInterval:       w.between(w.timing.ExtendedLease/3, 3*w.timing.ExtendedLease),
		lateApply:          pick(0, 0.01, 0.1, 0.5),
		killAfterRelease:   pick(0, 0, 0.5),
		lostProposal:       pick(0, 0, 0.05),
		snapshot:           pick(0.02, 0.1, 0.5),
		failedStart:        pick(0, 0, 0.1),
		longStop:           pick(0, 0.1, 0.5),
		failedKill:         pick(0, 0, 0, 0.2),
		lateWakeup:         pick(0, 0, 0, 0.2),
		pauseBeforeSyscall: pick(0, 0, 0.01),
		margin:             15 * time.Millisecond,
	}
	if w.chance(0.25) {
		w.net.maxDelay = w.upTo(w.timing.ExtendedLease / 2)
		w.rates.alwaysSlow = true
	}
	// The faults at the end of the table occur only in their own profiles, or with a witness store.
	w.rates.weights = make([]int, len(faults))
	for i := range len(faults) - len(drainFaults) - len(leaseFaults) - len(livenessFaults) - len(witnessStoreFaults) {
		w.rates.weights[i] = w.rng.IntN(4)
	}
	profile := w.opt.Profile
	if profile == NoProfile && w.chance(0.35) {
		profile = faultProfiles[w.rng.IntN(len(faultProfiles))]
	}
	if w.isDrainRun {
		profile = ProfileDrain
	}
	if w.isLivenessRun {
		profile = ProfileLife
	}
	w.applyProfile(profile)
	if w.pairing == WithWitnessStore && !w.isLivenessRun && w.chance(0.7) {
		w.rates.meanInterval += w.upTo(3 * w.timing.Longest) // The witness vote is released only in a quiet period.
	}
}

// applyProfile adjusts the fault rates and disables all faults that are not part of the profile.
func (w *World) applyProfile(profile Profile) {
	d, r := w.timing.ExtendedLease, &w.rates
	w.profile = profile
	var only []string
	switch profile {
	case ProfileMoves:
		r.meanInterval = d / 2
		r.lateApply = 0.5
		r.killAfterRelease = 1
		r.snapshot = 0.5
		only = []string{"administrator command"}
		w.net.maxDelay = w.upTo(d / 2)
		r.alwaysSlow = true
	case ProfileMute:
		r.meanInterval = 2 * d
		only = []string{"inbound delayed, outbound blocked"}
	case ProfileEdge:
		r.meanInterval = 2 * d
		only = []string{"outbound blocked until takeover"}
	case ProfilePause:
		r.meanInterval = 4 * d
		only = []string{"leader frozen and isolated"}
	case ProfileTiming:
		r.meanInterval = d
		only = []string{"configuration applied", "outbound traffic blocked"}
	case ProfileFreeze:
		r.meanInterval = 3 * d / 2
		only = []string{"agent killed", "agent frozen", "supervisor killed", "supervisor frozen",
			"agent and supervisor killed", "agent and supervisor frozen", "user space frozen", "upgrade",
			"agent exits with an unreported lease"}
	case ProfileKill:
		r.meanInterval = 4 * d
		r.snapshot = 0
		only = []string{"agent and supervisor killed and isolated"}
	case ProfileSuspend:
		r.meanInterval = 2 * d
		only = []string{"suspend", "agent killed", "agent and supervisor frozen"}
	case ProfileLate:
		r.meanInterval = 4 * d
		only = []string{"delayed, blocked, then frozen"}
	case ProfileUnlucky:
		r.meanInterval = 4 * d
		r.pauseBeforeSyscall = 0.05
		only = []string{"administrator command"}
	case ProfilePower:
		r.meanInterval = d
		only = []string{"power cut", "disk full", "leadership transferred", "administrator command"}
	case ProfileLease:
		r.meanInterval = w.between(d/4, 2*d)
		only = [][]string{
			// Voters lose their promises, or each voter reaches different nodes.
			{"agent killed", "one-way link failure", "heartbeats reordered and duplicated"},
			{"agent killed", "isolated", "outbound traffic blocked"},
			{"partial partition", "leadership transferred"},
			{"agent killed", "packet loss"},
			{"isolated", "administrator command", "user space frozen"}, // An owner returns before the takeover.
			{"isolated", "inbound traffic blocked", "packet loss", "inbound delayed, outbound blocked", "agent killed",
				"agent and supervisor frozen", "suspend", "power cut",
				"leader frozen and isolated", "configuration applied", "upgrade"},
		}[w.rng.IntN(6)]
	case ProfileBusy:
		r.meanInterval = d / 2
		r.failedStart = 0.1
		only = []string{"operating system busy", "service crashed",
			"administrator command", "outbound traffic blocked", "agent killed"}
	case ProfileReplace:
		r.meanInterval = 3 * d
		r.longStop = 0.5
		only = []string{"administrator command", "agent killed", "service crashed"}
	case ProfileLife:
		w.applyLivenessProfile()
		return
	case ProfileDrain:
		w.applyDrainProfile()
		return
	case ProfileFence:
		r.meanInterval = 2 * d
		only = []string{"isolated", "outbound traffic blocked", "agent frozen", "administrator command"}
	default:
		return
	}
	for i := range faults {
		r.weights[i] = 0
		if slices.Contains(only, faults[i].name) {
			r.weights[i] = 1
		}
	}
}
