package api

import (
	"time"

	"hacluster/internal/core/cluster"
)

// PatchRequestLifetime is how long an agent keeps a PatchRequest that is not repeated.
const PatchRequestLifetime = 5 * time.Second

// PatchRequest reports the progress of `hactl node patch` on the member that receives it. The request expires unless it
// is repeated within 5 seconds.
type PatchRequest struct {
	Patch cluster.PatchReport `json:"patch"`
}

// Info implements Request.
func (r PatchRequest) Info() RequestInfo { return RequestInfo{Endpoint: "POST /v1/patch"} }

func (r PatchRequest) validate() error {
	if r.Patch.ID == "" || len(r.Patch.ID) > 64 || r.Patch.ReadyTimeout <= 0 {
		return Errorf(CodeInvalid, "use `hactl node patch`", "a patch requires an ID of up to 64 bytes and a positive time limit")
	}
	return validateDrainTimeout(r.Patch.DrainTimeout)
}
