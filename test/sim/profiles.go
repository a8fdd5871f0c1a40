package sim

import "time"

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
	weights            []int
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
		meanInterval:       w.between(w.timing.Patient/3, 3*w.timing.Patient),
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
		w.net.maxDelay, w.rates.alwaysSlow = w.upTo(w.timing.Patient/2), true
	}
	for range len(faults) - len(drainFaults) - len(leaseFaults) - len(livenessFaults) {
		w.rates.weights = append(w.rates.weights, w.rng.IntN(4))
	}
	w.rates.weights = append(w.rates.weights, make([]int, len(drainFaults)+len(leaseFaults)+len(livenessFaults))...)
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
}

// applyProfile adjusts the fault rates and disables all faults that are not part of the profile.
func (w *World) applyProfile(profile Profile) {
	d, r := w.timing.Patient, &w.rates
	w.profile = profile
	var only []string
	switch profile {
	case ProfileMoves:
		r.meanInterval, r.lateApply, r.killAfterRelease, r.snapshot, only = d/2, 0.5, 1, 0.5, []string{"administrator"}
		w.net.maxDelay, r.alwaysSlow = w.upTo(d/2), true
	case ProfileMute:
		r.meanInterval, only = 2*d, []string{"laggard"}
	case ProfileEdge:
		r.meanInterval, only = 2*d, []string{"no way out for a takeover wait"}
	case ProfilePause:
		r.meanInterval, only = 4*d, []string{"leader frozen and cut off"}
	case ProfileTiming:
		r.meanInterval, only = d, []string{"configuration applied", "no way out"}
	case ProfileFreeze:
		r.meanInterval, only = 3*d/2, []string{"agent killed", "agent frozen", "supervisor killed", "supervisor frozen",
			"both killed", "both frozen", "user space frozen", "upgrade", "agent ends with a lease unreported"}
	case ProfileKill:
		r.meanInterval, r.snapshot, only = 4*d, 0, []string{"both killed and cut off"}
	case ProfileSuspend:
		r.meanInterval, only = 2*d, []string{"suspend", "agent killed", "both frozen"}
	case ProfileLate:
		r.meanInterval, only = 4*d, []string{"late, then mute, then frozen"}
	case ProfileUnlucky:
		r.meanInterval, r.pauseBeforeSyscall, only = 4*d, 0.05, []string{"administrator"}
	case ProfilePower:
		r.meanInterval, only = d, []string{"power cut", "disk full", "leadership moved", "administrator"}
	case ProfileLease:
		r.meanInterval = w.between(d/4, 2*d)
		only = [][]string{
			// Voters lose their promises, or each voter reaches different nodes.
			{"agent killed", "one way between two", "leases late and doubled"},
			{"agent killed", "isolated", "no way out"},
			{"cut off from some", "leadership moved"},
			{"agent killed", "loss"},
			{"isolated", "administrator", "user space frozen"}, // An owner returns before the takeover.
			{"isolated", "no way in", "loss", "laggard", "agent killed", "both frozen", "suspend", "power cut",
				"leader frozen and cut off", "configuration applied", "upgrade"},
		}[w.rng.IntN(6)]
	case ProfileBusy:
		r.meanInterval, r.failedStart, only = d/2, 0.1, []string{"operating system busy", "service crashed",
			"administrator", "no way out", "agent killed"}
	case ProfileReplace:
		r.meanInterval, r.longStop, only = 3*d, 0.5, []string{"administrator", "agent killed", "service crashed"}
	case ProfileLife:
		w.applyLivenessProfile()
		return
	case ProfileDrain:
		w.applyDrainProfile()
		return
	case ProfileFence:
		r.meanInterval, only = 2*d, []string{"isolated", "no way out", "agent frozen", "administrator"}
	default:
		return
	}
	for i := range faults {
		r.weights[i] = 0
		for _, name := range only {
			if faults[i].name == name {
				r.weights[i] = 1
			}
		}
	}
}
