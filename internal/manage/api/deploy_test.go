package api

import (
	"net/http/httptest"
	"strings"
	"testing"

	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
)

func TestOnlyAdministratorsSeeChecksumsOfSecrets(t *testing.T) {
	all := []cluster.Deployment{{Files: []cluster.DeployedFile{{Name: "idm.war", SHA256: "public"}, {Name: "db.properties", SHA256: "secret"}}}}
	server := NewServer(nil, Options{Deployments: func() []cluster.Deployment { return all }})
	for _, role := range localsock.Roles {
		ctx := WithCaller(t.Context(), Caller{Role: func() localsock.Role { return role }})
		response := httptest.NewRecorder()
		server.ServeHTTP(response, httptest.NewRequestWithContext(ctx, "GET", "/v1/deployments", nil))
		if body := response.Body.String(); !strings.Contains(body, "public") || strings.Contains(body, "secret") != (role == localsock.Admin) {
			t.Errorf("%s: %s", role, body)
		}
	}
}
