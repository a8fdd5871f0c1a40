package apply

import (
	"context"
	"strings"
	"testing"

	"hacluster/internal/agent/shares"
	"hacluster/internal/core/catalog"
)

func TestDirectoryThatOnlyTheStandbyLacks(t *testing.T) {
	c := directoryCheck{members: []string{"tomcat1", "tomcat2"}}
	c.call = func(_ context.Context, node string, r shares.Request) (resp shares.Response, err error) {
		if node == "tomcat2" {
			resp.Problem = catalog.New(catalog.DataDirectoryMissing, "directory", r.Directory.Path)
		}
		return resp, nil
	}
	d := shares.Directory{Path: "/srv/data"}

	if err := c.checkLocal(t.Context(), d); err != nil || len(c.warnings) != 1 {
		t.Errorf("local directory: got the error %v and the warnings %q", err, c.warnings)
	}
	if err := c.checkShared(t.Context(), d); err == nil || !strings.Contains(err.Error(), "tomcat2") {
		t.Errorf("shared directory: got the error %v", err)
	}
}

func TestManuallyMountedShareGetsWarning(t *testing.T) {
	c := directoryCheck{members: []string{"tomcat1"}}
	c.call = func(context.Context, string, shares.Request) (shares.Response, error) {
		return shares.Response{UnconfiguredMount: "/srv/data"}, nil
	}
	if err := c.checkShared(t.Context(), shares.Directory{Path: "/srv/data"}); err != nil || len(c.warnings) != 1 {
		t.Errorf("got the error %v and the warnings %q", err, c.warnings)
	}
}
