package confgen

import (
	"fmt"
	"strings"
	"testing"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
)

// If httpd uses another connector, plain HTTP is bound to loopback, unless that would break a probe.
func TestHTTPConnectorBindAddress(t *testing.T) {
	const ajp, https = `{ type = "ajp" },`, `{ type = "http", url = "https://{address}:8443/" },`
	for _, c := range []struct {
		other, host string
		closed      bool
	}{
		{"", "127.0.0.1", false},
		{ajp, "127.0.0.1", true},
		{https, "localhost", true},
		{ajp, "{address}", false},
	} {
		cluster, err := config.ParseCluster("cluster.toml", fmt.Appendf(nil, `name = "idm"
[[group]]
name = "idm"
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "tomcat10.service"
probe = [%s { name = "plain", type = "http", url = "http://%s:8080/" }]`, c.other, c.host), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		g, p := cluster.Groups[0], newXMLWriter(text.Linux)
		tomcat, err := newPool(g, g.Resources[0], nil, Options{})
		if err != nil {
			t.Fatal(err)
		}
		p.writeConnectors(tomcat, Member{})
		if strings.Contains(p.String(), `port="8080" address="127.0.0.1"`) != c.closed {
			t.Errorf("%+v:\n%s", c, p)
		}
	}
}
