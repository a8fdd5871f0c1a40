package e2e

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
)

// databaseDownFile is a path on a node. While it exists, the health page of the fake Tomcat returns status
// 500.
const databaseDownFile = "/srv/database-away"

// installFakeTomcat makes Tomcat's unit run the test service, which answers the same probes and starts
// immediately.
func (c *Cluster) installFakeTomcat(node string) error {
	s := c.systems[node]
	text := fmt.Sprintf("[Service]\nExecStart=\nExecStart=/usr/local/bin/testservice -name %s -listen :%d -ajp :8009 "+
		"-database-away %s\n", node, Port, databaseDownFile)
	return errors.Join(s.CopyIn(filepath.Join(c.Bin, "testservice"), "/usr/local/bin/testservice"),
		s.WriteFile("/etc/systemd/system/"+TomcatUnit+".d/10-stand-in.conf", []byte(text), 0o644))
}

// powerOnSystemdNode boots a systemd node after a power cut.
func (c *Cluster) powerOnSystemdNode(ctx context.Context, node string) (err error) {
	if err := c.Lab.Node(node).PowerOn(); err != nil {
		return err
	}
	c.systems[node], err = c.Lab.Node(node).BootSystemd(ctx, c.baseImage)
	return err
}
