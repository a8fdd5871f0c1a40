package api

import (
	"context"
	"net/http"

	"hacluster/internal/localsock"
)

const noRoleRequired localsock.Role = "anybody" // what the request contains decides

// authorize refuses a caller whose role is not enough for a route.
func (r route) authorize(ctx context.Context) error {
	needed, role := r.role, callerOf(ctx).role()
	if callerOf(ctx).Witness && r.method == http.MethodGet && !localsock.Viewer.Includes(needed) {
		return Errorf(CodeRefused, "ask on a member", "a witness does not see logs and files of a member")
	}
	//safeguard:role-unasked
	if needed == noRoleRequired || role.Includes(needed) {
		return nil
	}
	who, has := CallerName(ctx), "has no role in this cluster"
	if who == "" {
		who = "the caller"
	}
	if role != "" {
		has = "has the role " + string(role)
	}
	return Errorf(CodeUnauthorized, "ask an administrator of the cluster: `hactl user add NAME --role "+string(needed)+
		"` makes a certificate with that role; on a Linux node it comes with the group "+localsock.Groups[needed],
		"this needs the role %s, and %s %s", needed, who, has)
}
