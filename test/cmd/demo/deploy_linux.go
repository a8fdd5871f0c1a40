package main

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing/fstest"

	"hacluster/test/e2e"
)

// deploy installs a second application with `hactl deploy`, and prints the output of that command.
func (d *demo) deploy(ctx context.Context, c *e2e.Cluster, owner string) error {
	var war bytes.Buffer
	archive := zip.NewWriter(&war)
	if err := errors.Join(archive.AddFS(fstest.MapFS{"index.html": {Data: []byte("The shop is open.\n")}}), archive.Close()); err != nil {
		return err
	}
	path := filepath.Join(c.Lab.Dir(), "shop.war")
	if err := os.WriteFile(path, war.Bytes(), 0o644); err != nil {
		return err
	}

	d.printLine("$ hactl deploy shop.war --yes")
	node := c.Lab.Node(owner)
	cmd := node.Command(ctx, filepath.Join(c.Bin, "hactl"), "--socket", node.Path("run", "had.sock"), "deploy", path, "--yes")
	cmd.Stdout, cmd.Stderr = d.out, d.out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("running hactl deploy: %w", err)
	}
	return nil
}
