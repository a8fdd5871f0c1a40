package e2e

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
)

// databaseDownFile is a file on a node; while it exists, the health page of the stand-in answers 500.
const databaseDownFile = "/srv/database-away"

// installFakeTomcat has Debian's unit of Tomcat run the lab's service, which answers the same questions and starts at once.
func (c *Cluster) installFakeTomcat(node string) error {
	s := c.systems[node]
	text := fmt.Sprintf("[Service]\nExecStart=\nExecStart=/usr/local/bin/testservice -name %s -listen :%d -ajp :8009 "+
		"-database-away %s\n", node, Port, databaseDownFile)
	return errors.Join(s.CopyIn(filepath.Join(c.Bin, "testservice"), "/usr/local/bin/testservice"),
		s.WriteFile("/etc/systemd/system/"+TomcatUnit+".d/10-stand-in.conf", []byte(text), 0o644))
}

// powerOnSystemdNode brings a node with a systemd back after a power cut.
func (c *Cluster) powerOnSystemdNode(ctx context.Context, node string) (err error) {
	if err := c.Lab.Node(node).PowerOn(); err != nil {
		return err
	}
	c.systems[node], err = c.Lab.Node(node).BootSystemd(ctx, c.baseImage)
	return err
}
