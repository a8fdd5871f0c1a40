package api

import (
	"time"

	"hacluster/internal/core/cluster"
)

// Reply is the response to an accepted Request. The change may still be in progress; Status shows when it is
// complete.
type Reply struct {
	Message string   `json:"message"`           // A summary in one sentence.
	Epoch   uint64   `json:"epoch,omitempty"`   // The group's epoch at the time of the decision.
	Version uint64   `json:"version,omitempty"` // The configuration version (ApplyRequest).
	Changes []string `json:"changes,omitempty"` // The configuration differences (ApplyRequest).
	// Effects describes what stops or restarts, in order, and the impact on clients.
	Effects   []string       `json:"effects,omitempty"`
	Outage    bool           `json:"outage,omitempty"` // The request causes downtime or, for a configuration, more than a switchover.
	Token     string         `json:"token,omitempty"`
	Cert      []byte         `json:"cert,omitempty"` // The user and CA certificates in PEM (AddUserRequest).
	Target    string         `json:"target,omitempty"`
	Unchanged bool           `json:"unchanged,omitempty"` // The cluster was already in the requested state.
	Fenced    *FenceResult   `json:"fenced,omitempty"`    // For FenceRequest and FenceCheckRequest.
	Notified  []NotifyResult `json:"notified,omitempty"`  // For NotifyTestRequest.
	// DrainTimeout is how long the clients of a load balancer may take to leave a drained node.
	DrainTimeout time.Duration `json:"drain_timeout_ns,omitempty"`
	// Deployment is the deployment that a DeployRequest or a SyncRequest has started or would start.
	Deployment *cluster.Deployment `json:"deployment,omitempty"`
	// NeedsUpload means that a check of a deployment depends on the content of the files. Repeat the dry run after the upload.
	NeedsUpload bool `json:"needs_upload,omitempty"`
	// EndsSessions means that a deployment changes the number of an application, so Tomcat will not find its replicated or
	// externally stored sessions. Saved sessions move to the new number.
	EndsSessions bool `json:"ends_sessions,omitempty"`
	// ReplicatedFiles lists the files of a deployment, by index, that replace an application with replicated sessions.
	ReplicatedFiles []int `json:"replicated_files,omitempty"`
	// KeepsOwner means that the owner runs the files of a deployment already, so only the standbys change.
	KeepsOwner bool `json:"keeps_owner,omitempty"`
	// UncopiedPaths lists the paths of a SyncRequest at or beneath which files differ, although none of them is copied.
	UncopiedPaths []string `json:"uncopied_paths,omitempty"`
	// BlockingFiles lists the files that still prevent a planned move, if a SyncRequest finds nothing to copy.
	BlockingFiles []string `json:"blocking_files,omitempty"`

	Warnings []string `json:"warnings,omitempty"` // Problems that did not prevent the request.
	// StoredOnlyOn names the only voter if no other member has stored the change yet.
	StoredOnlyOn string `json:"stored_only_on,omitempty"`
}

// NotifyResult is the result of sending a test notification to one receiver.
type NotifyResult struct {
	Receiver string `json:"receiver"` // The name of the receiver.
	Response string `json:"response,omitempty"`
	Error    string `json:"error,omitempty"` // The error, if delivery failed.
}

// FenceResult is the result of a fence operation or of a device check. An operation is confirmed when all
// devices of one level have confirmed it. A check is confirmed when no device has failed.
type FenceResult struct {
	Confirmed bool          `json:"confirmed"` // The operation or the check succeeded.
	Reason    string        `json:"reason,omitempty"`
	Devices   []string      `json:"devices,omitempty"` // The response of each device, in order.
	Health    []FenceHealth `json:"health,omitempty"`  // Set only for a check.
}

// FenceHealth is the result of querying one fence device about one node.
type FenceHealth struct {
	Node   string `json:"node"`
	Device string `json:"device"` // The name of the fence device.
	Level  int    `json:"level"`
	State  string `json:"state,omitempty"` // "on", "off" or "unknown". Empty if the fence agent cannot tell.
	Error  string `json:"error,omitempty"` // The error, if the query failed.
}
