package api

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"hacluster/internal/app/drift"
	"hacluster/internal/base/localsock"
)

func TestOnlyAdministratorsSeeTheContentOfFiles(t *testing.T) {
	server := NewServer(nil, Options{Drift: func(context.Context) drift.Report {
		return drift.Report{Differences: []drift.Difference{
			{File: "/etc/shop.env", Kind: drift.Changed, Key: "db.pw", NodeValue: "tulip", OwnerValue: "daisy"},
			{File: "/etc/shop.env", Kind: drift.Changed, Key: "orchid"},
			{File: "Java", Kind: drift.Version, NodeValue: "21.0.4", OwnerValue: "21.0.5"}}}
	}})
	for _, role := range []localsock.Role{localsock.Operator, localsock.Admin} {
		ctx := WithCaller(t.Context(), Caller{Role: func() localsock.Role { return role }})
		response := httptest.NewRecorder()
		server.ServeHTTP(response, httptest.NewRequestWithContext(ctx, "GET", "/v1/drift", nil))

		body, isAdmin := response.Body.String(), role == localsock.Admin
		for _, content := range []string{"db.pw", "tulip", "daisy", "orchid"} {
			if strings.Contains(body, content) != isAdmin {
				t.Errorf("%s, %s: %s", role, content, body)
			}
		}
		if !strings.Contains(body, "21.0.4") || !isAdmin && strings.Count(body, "/etc/shop.env") != 1 {
			t.Errorf("%s: %s", role, body)
		}
	}
}
