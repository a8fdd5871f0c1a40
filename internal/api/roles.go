package api

import (
	"cmp"
	"context"
	"net/http"

	"hacluster/internal/localsock"
)

// noRoleRequired marks a route whose handler authenticates the request by its content.
const noRoleRequired localsock.Role = "anybody"

// authorize returns an error unless the caller may use the route. A witness may read only what a viewer may
// read.
func (r route) authorize(ctx context.Context) error {
	caller := callerOf(ctx)
	needed, role := r.role, caller.role()
	if caller.Witness && r.method == http.MethodGet && !localsock.Viewer.Includes(needed) {
		return Errorf(CodeRefused, "ask on a member", "a witness does not see logs and files of a member")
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
	return Errorf(CodeUnauthorized, "ask an administrator of the cluster: `hactl user add NAME --role "+string(needed)+
		"` makes a certificate with that role; on a Linux node it comes with the group "+localsock.Groups[needed],
		"this needs the role %s, and %s %s", needed, who, has)
}
