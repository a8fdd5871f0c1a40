package e2e

import (
	"context"
	"fmt"
)

// ApacheUnit is Debian's unit of the other service on nodes with a systemd.
const ApacheUnit = "apache2.service"

// configureApache has Debian's apache2 listen where the instruments of the lab ask.
func (c *Cluster) configureApache(ctx context.Context, name string) error {
	_, err := c.Shell(ctx, name, "sh", "-c", fmt.Sprintf("sed -i 's/Listen 80$/Listen %d/' /etc/apache2/ports.conf && "+
		"sed -i 's/:80>/:%d>/' /etc/apache2/sites-available/000-default.conf && echo node=%s >/var/www/html/index.html && "+
		"systemctl disable --quiet apache2", Port, Port, name))
	return err
}

// apacheConfig is a hot pair with every setting as users get it.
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
