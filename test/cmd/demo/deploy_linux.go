package main

import (
	"context"
	"fmt"
	"path/filepath"

	"hacluster/test/e2e"
)

// deploy installs a new version of the shop with `hactl deploy`, and prints the output of that command.
func (d *demo) deploy(ctx context.Context, c *e2e.Cluster, owner string) error {
	path := filepath.Join(c.Lab.Dir(), "shop.war")
	if err := d.writeShop(c.Lab, path, "The shop is open.\n"); err != nil {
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
