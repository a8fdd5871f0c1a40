package catalog

// Steps and notes of a forecast (hactl simulate).
var (
	ForecastEvent = phrase("forecast-event",
		"{event}")
	ForecastNoLeader = phrase("forecast-no-leader",
		"nothing changes, because the cluster has no leader")
	ForecastNotRunning = phrase("forecast-not-running",
		"nothing changes, because resource {resource} is not running[[ on {node}]]")
	ForecastHangUndetected = phrase("forecast-hang-undetected",
		"the hang is not detected")
	ForecastNoHangProbe = phraseWithRemedy("forecast-no-hang-probe",
		"no probe of resource {resource} sends a request to the service",
		"Add a probe of type http, ajp or script.")
	ForecastStart = phrase("forecast-start",
		"node {node} starts {resource}")
	ForecastFreeze = phrase("forecast-freeze",
		"node {node} freezes {resource}")
	ForecastThaw = phrase("forecast-thaw",
		"node {node} thaws {resource}")
	ForecastKill = phrase("forecast-kill",
		"node {node} kills {resource}")
	ForecastAvailable = phrase("forecast-available",
		"group {group} is available again on {node} after {duration}")
	ForecastStillStarting = phrase("forecast-still-starting",
		"resource {resource} is still starting on {node}, but the forecast assumes that it is ready")
	ForecastLongTimeout = phrase("forecast-long-timeout",
		"the forecast ends before the hung_timeout of resource {resource} in group {group}, so it does not include that restart")
	ForecastBehindBalancer = phrase("forecast-behind-balancer",
		"the impact on the clients of group {group} depends on the load balancer in front of it. Users with a session "+
			"on the failed node wait until Apache takes that node out of rotation, and must log in again. If the only "+
			"Apache runs on that node, the service is down")
	ForecastWitnessVoteAcquired = phrase("forecast-witness-vote-acquired",
		"node {node} acquires the witness vote")
	ForecastWitnessVoteReleased = phrase("forecast-witness-vote-released",
		"node {node} releases the witness vote")
	ForecastAssumesWitness = phraseWithRemedy("forecast-assumes-witness",
		"the file does not list the nodes, so the forecast assumes that the cluster has a witness",
		"To simulate your own nodes, set `nodes` and `witnesses` in the file.")
	ForecastAssumesNoWitness = phraseWithRemedy("forecast-assumes-no-witness",
		"the file lists two members and no witness, so the forecast assumes that the cluster has no witness",
		"If the cluster has a witness node, set `witnesses` in the file. If it has a witness store, simulate the running "+
			"cluster without --file.")
	ForecastAssumesExamples = phraseWithRemedy("forecast-assumes-examples",
		"the groups are examples with a hot and a cold standby. Each has a virtual IP and a service with a default HTTP probe",
		"To get estimates for your own groups, run `hactl timing --file cluster.toml`.")
	ForecastNoQuorum = phrase("forecast-no-quorum",
		"the cluster has no quorum, so it cannot make decisions. Each group goes offline when the lease of its owner "+
			"expires. Only resources that run on every node keep running")
)
