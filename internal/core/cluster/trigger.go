package cluster

// A Trigger is what has set off a change of owner. Decisions read it instead of the Reason, which only explains.
type Trigger string

const (
	TriggerConfig      Trigger = "config"             // The group was added to the configuration.
	TriggerOnline      Trigger = "online"             // An administrator has brought the group online.
	TriggerOffline     Trigger = "offline"            // An administrator has taken the group offline.
	TriggerStart       Trigger = "start"              // The group did not run anywhere.
	TriggerMove        Trigger = "move"               // An administrator has requested a switchover.
	TriggerManualStop  Trigger = "manual-stop"        // An administrator has stopped a service on the owner.
	TriggerRestart     Trigger = "restart"            // An administrator has requested a restart on the owner.
	TriggerDrain       Trigger = "drain"              // The owner is being drained.
	TriggerNodeLeaving Trigger = "node-leaving"       // The owner is shutting down.
	TriggerNotPossible Trigger = "not-possible-owner" // The owner was excluded by the configuration, or removed.
	TriggerReconfigure Trigger = "reconfigure"        // The owner has to restart with new settings.
	TriggerFailback    Trigger = "failback"           // A preferred owner has returned, or a stopped member with newer files.
	TriggerFailover    Trigger = "failover"           // A resource has failed.
	TriggerNodeLost    Trigger = "node-lost"          // The owner is lost or was fenced.
)

// IsFailure reports whether a resource or the owner has failed.
func (t Trigger) IsFailure() bool { return t == TriggerFailover || t == TriggerNodeLost }
