package e2e

import (
	"context"
	"fmt"
)

// ApacheUnit is Debian's systemd unit for Apache httpd.
const ApacheUnit = "apache2.service"

// configureApache makes Apache listen on Port and serve a page with the name of the node, as the lab's client
// expects.
func (c *Cluster) configureApache(ctx context.Context, name string) error {
	_, err := c.Shell(ctx, name, "sh", "-c", fmt.Sprintf("sed -i 's/Listen 80$/Listen %d/' /etc/apache2/ports.conf && "+
		"sed -i 's/:80>/:%d>/' /etc/apache2/sites-available/000-default.conf && echo node=%s >/var/www/html/index.html && "+
		"systemctl disable --quiet apache2", Port, Port, name))
	return err
}

// apacheConfig returns a cluster.toml for two Apache servers in hot standby.
func (c *Cluster) apacheConfig() string {
	return fmt.Sprintf(`name = %q
nodes = ["tomcat1", "tomcat2"]
witnesses = ["witness"]
[[group]]
name = %q
standby = "hot"
[[group.resource]]
name = "apache"
type = "systemd"
unit = %q
run_on = "every-node"
probe = [{ type = "http", url = "http://127.0.0.1:%d/", interval = "500ms", timeout = "450ms" }]
[[group.resource]]
name = "vip"
type = "address"
address = %q
`, Group, Group, ApacheUnit, Port, c.VIP)
}
