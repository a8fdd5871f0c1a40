package api

import (
	"cmp"
	"context"
	"net/http"

	"hacluster/internal/base/localsock"
)

// noRoleRequired marks a route whose handler authenticates the request by its content.
const noRoleRequired localsock.Role = "anybody"

// authorize returns an error unless the caller may use the route. A witness may read only what a viewer may
// read.
func (r route) authorize(ctx context.Context) error {
	caller := callerOf(ctx)
	needed, role := r.role, caller.role()
	if caller.Witness && r.method == http.MethodGet && !localsock.Viewer.Includes(needed) {
		return Errorf(CodeRefused, "run the command on a member node", "a witness cannot read the logs, files and secrets of members")
	}
	//safeguard:role-unasked
	if needed == noRoleRequired || role.Includes(needed) {
		return nil
	}
	who := cmp.Or(CallerName(ctx), "the caller")
	has := "has no role in this cluster"
	if role != "" {
		has = "has the role " + string(role)
	}
	return Errorf(CodeUnauthorized, "ask a cluster administrator for access. `hactl user add NAME --role "+string(needed)+
		"` creates a certificate with that role. On a Linux node, the role is also granted to members of the group "+localsock.Groups[needed],
		"permission denied: this operation requires the role %s, but %s %s", needed, who, has)
}
