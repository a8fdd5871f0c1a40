package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestExternalDependencies(t *testing.T) {
	parse := func(list string) (Cluster, error) {
		return ParseCluster("cluster.toml", fmt.Appendf(nil, `name = "idm"
[[group]]
name = "web"
resource = [{name = "tomcat", type = "systemd", unit = "a", external_dependencies = [%s]}]`, list), Environment{})
	}
	for _, bad := range []string{"db1", ":5432", "db1:0", "db1:postgres", "db 1:5432", "secret@db1:5432",
		"jdbc:postgresql://db1:5432/idm?password=secret"} {
		_, err := parse(`"` + bad + `"`)
		if err == nil || !strings.Contains(err.Error(), "HOST:PORT") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", bad, err)
		}
	}

	before, err := parse("")
	if err != nil {
		t.Fatal(err)
	}
	after, err := parse(`"db-1.example:5432", "[2001:db8::1]:389"`)
	if err != nil {
		t.Fatal(err)
	}
	got, diff, restarts := after.Policy().Groups[0].ExternalDependencies(), Diff(before, after), RequiredRestarts(before, after)
	if len(got) != 2 || len(diff) != 1 || len(restarts) > 0 {
		t.Errorf("dependencies %q, diff %q, restarts %v", got, diff, restarts)
	}
}
