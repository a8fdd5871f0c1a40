package agent

import (
	"fmt"
	"slices"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// newServiceList returns the services of a group in which the jar "shop" has the given dependency.
func newServiceList(t *testing.T, dependsOn string) *serviceList {
	const text = `name = "c"
[[group]]
name = "web"
resource = [{ name = "vip", type = "address", address = "10.0.0.5/24", depends_on = "" },
  { name = "disk", type = "script", start = ["/bin/true"], stop = ["/bin/true"], status = ["/bin/true"] },
  { name = "cache", type = "process", command = ["/bin/sleep", "1000"] },
  { name = "index", type = "process", command = ["/bin/sleep", "2000"], depends_on = "disk" },
  { name = "shop", type = "process", command = ["/usr/bin/java", "-jar", "/opt/shop.jar"], depends_on = %q },
  { name = "front", type = "process", command = ["/usr/bin/java", "-jar", "/opt/front.jar"], depends_on = "shop" }]`
	c, err := config.ParseCluster("cluster.toml", fmt.Appendf(nil, text, dependsOn), config.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	var l serviceList
	l.configure(cluster.State{}, c, "n1", func(group string, r config.Resource) resources.Spec {
		r.Spec.Group, r.Spec.Name = group, r.Name
		return r.Spec
	})
	return &l
}

func TestFilesAreComparedUnlessADependencyMayMountThem(t *testing.T) {
	both := []string{"shop", "front"}
	for dependsOn, want := range map[string][]string{"": both, "vip": both, "cache": both, "disk": nil, "index": nil, "cache or disk": nil} {
		all, err := newServiceList(t, dependsOn).installations(t.Context(), "web")
		var got []string
		for _, in := range all {
			got = append(got, in.Resource)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("with depends_on = %q, the files of %q are compared, want %q. Error: %v", dependsOn, got, want, err)
		}
	}
}
