package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAnAddressDoesNotDependOnASideResource(t *testing.T) {
	const text = `name = "c"
[[group]]
name = "web"
resource = [{ name = "vip", type = "address", address = "10.0.0.5/24" },
  { name = "logs", type = "systemd", unit = "logs.service", restart_action = "none" },
  { name = "tomcat", type = "systemd", unit = "tomcat.service", %s }]`
	for keys, want := range map[string]string{`restart_action = "restart"`: "tomcat, side true",
		`restart_action = "none"`: "logs and tomcat, side false", `depends_on = "logs"`: "refused"} {
		c, err := ParseCluster("cluster.toml", fmt.Appendf(nil, text, keys), Environment{})
		if err != nil {
			if want != "refused" || !strings.Contains(err.Error(), "others depend on logs") {
				t.Errorf("%s: %v", keys, err)
			}
			continue
		}
		g := c.Policy().Groups[0]
		vip, _ := g.Resource("vip")
		logs, _ := g.Resource("logs")
		if got := fmt.Sprintf("%s, side %t", formatExpr(vip.DependsOn), g.IsOptional(logs)); got != want {
			t.Errorf("%s: %s, want %s", keys, got, want)
		}
	}
}
