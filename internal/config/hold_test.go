package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestHeldPorts(t *testing.T) {
	const site = `name = "idm"
[[group]]
name = "web"
# group
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "tomcat10.service"
# tomcat
[[group.resource.probe]]
type = "http"
url = "http://localhost:8080/"
[[group.resource.probe]]
type = "ajp"
port = 8009
[[group.resource]]
name = "apache"
type = "systemd"
unit = "apache2.service"
# apache
[[group.resource.probe]]
type = "http"
url = "https://localhost/"
[[group.resource]]
name = "ip"
type = "address"
address = "10.0.0.5/24"
`
	for _, c := range []struct{ at, line, want string }{
		{"# group", "", "[8080] [80 443] true"},
		{"# apache", `depends_on = "tomcat"`, "[] [80 443] true"},
		{"# tomcat", `cgroup = "idm.slice"`, "[] [80 443] true"},
		{"# group", `announce = ["/usr/bin/true"]`, "[8080] [80 443] false"},
		{"# group", "hold_connections = false", "[] [] false"},
		{`type = "systemd"`, `type = "systemd"` + "\n" + `run_on = "every-node"`, "[] [] false"},
	} {
		text := strings.ReplaceAll(site, c.at, c.line)
		if strings.Contains(text, "every-node") {
			text = strings.Replace(text, "# group", `standby = "hot"`, 1)
		}
		parsed, err := ParseCluster("cluster.toml", []byte(text), Environment{})
		if err != nil {
			t.Fatal(err)
		}
		g := parsed.Groups[0]
		if got := fmt.Sprint(g.Resources[0].HeldPorts, g.Resources[1].HeldPorts, g.HoldsConnections()); got != c.want {
			t.Errorf("%s: got %s, want %s", c.line, got, c.want)
		}
	}
}
