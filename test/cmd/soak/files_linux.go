package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"hacluster/test/e2e"
)

const mirroredDir = "/srv/files"

// filesGroup is the cold group of the soak test. Its owner may be either member, so events hit the sender and the receiver.
// The parameters are the mirrored directory and that of the journal.
const filesGroup = `
[[group]]
name = "files"
standby = "cold"
mirrored_data = [%q]
local_data = [%q]

[[group.resource]]
name = "writer"
type = "systemd"
unit = "writer.service"
`

// startFileWriter adds filesGroup to the cluster.
func (s *soak) startFileWriter(ctx context.Context) error {
	c := s.cluster
	share, err := c.Lab.NewShare("journal")
	if err != nil {
		return err
	}
	s.files = &e2e.FileAudit{Cluster: c, Group: "files", Journal: filepath.Join(share.Dir, "acknowledged"), Dir: mirroredDir}

	unit := fmt.Sprintf("[Service]\nUser=tomcat\nExecStart=/bin/sh /usr/local/bin/writer %s %s/acknowledged\n", mirroredDir, share.Source)
	for _, node := range e2e.Nodes[:2] {
		if err := errors.Join(c.System(node).WriteFile("/usr/local/bin/writer", []byte(e2e.FileWriterScript), 0o644),
			c.System(node).WriteFile("/etc/systemd/system/writer.service", []byte(unit), 0o644)); err != nil {
			return err
		}
		if _, err := c.Shell(ctx, node, "sh", "-ec", `install -d -o tomcat -g tomcat "$@"; systemctl daemon-reload`, "sh", mirroredDir, share.Source); err != nil {
			return err
		}
	}

	text, err := c.Hactl(ctx, e2e.Nodes[0], "config", "show")
	if err != nil {
		return err
	}
	if err := applyConfig(ctx, c, text+fmt.Sprintf(filesGroup, mirroredDir, share.Source)); err != nil {
		return err
	}
	return c.WaitReady(ctx)
}
