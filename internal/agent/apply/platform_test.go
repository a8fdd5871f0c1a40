package apply

import (
	"errors"
	"slices"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/resources"
)

// Without this check, a configuration written for Linux would take a group down on Windows nodes.
func TestUnsupportedResourceTypeIsRefused(t *testing.T) {
	c := config.Cluster{Groups: []config.Group{{GroupPolicy: cluster.GroupPolicy{Name: "idm"},
		Resources: []config.Resource{{ResourcePolicy: cluster.ResourcePolicy{Name: "tomcat"},
			Spec: resources.Spec{Kind: resources.KindProcess, User: "tomcat"}}}}}}
	asked, owners := requirementsOf(c), map[string][]string{"idm": {"n1", "n2"}}
	no, yes := preflightResponse{TypeErrors: []string{"the key user is for Linux"}},
		preflightResponse{TypeErrors: []string{""}}
	for name, c2 := range map[string]struct {
		n1, n2   preflightResponse
		warnings []string
		problems []string
	}{
		"both can":        {yes, yes, nil, nil},
		"one of an older": {preflightResponse{}, yes, nil, nil},
		"one cannot": {yes, no, []string{"group idm cannot run on n2: tomcat: the key user is for Linux"},
			nil},
		"none can": {no, no, nil, []string{"group idm cannot run on n1 and n2: tomcat: the key user is for Linux"}},
	} {
		warnings, err := checkTypes(c, asked, owners, map[string]preflightResponse{"n1": c2.n1, "n2": c2.n2})
		var refusal *api.Error
		errors.As(err, &refusal)
		if !slices.Equal(warnings, c2.warnings) || (refusal != nil) != (c2.problems != nil) ||
			refusal != nil && !slices.Equal(refusal.Details, c2.problems) {
			t.Errorf("%s: %q, %+v", name, warnings, refusal)
		}
	}
}
